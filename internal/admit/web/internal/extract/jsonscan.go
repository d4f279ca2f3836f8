package extract

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/latchkit/latchkit/internal/admit"
)

// maxDepth is the deepest nesting that encoding/json and encoding/xml decode.
const maxDepth = 10_000

var byteOrderMark = []byte("\ufeff")

// validJSONPrefix returns the part of body that a json.Decoder can read: one or more complete
// values, without a byte order mark. If anything else follows, it also returns an error that says
// what is wrong there.
func validJSONPrefix(body []byte) ([]byte, error) {
	body = bytes.TrimPrefix(body, byteOrderMark)
	if json.Valid(body) {
		return body, nil
	}

	decoder := json.NewDecoder(bytes.NewReader(body))
	for {
		end := decoder.InputOffset()
		if len(bytes.TrimLeft(body[end:], jsonSpace)) == 0 {
			return body[:end], nil
		}
		if err := decoder.Decode(new(discardedJSON)); err != nil {
			return body[:end], explainInvalidJSON(body, err)
		}
	}
}

// discardedJSON accepts any JSON value without building it.
type discardedJSON struct{}

func (*discardedJSON) UnmarshalJSON([]byte) error { return nil }

func explainInvalidJSON(body []byte, err error) error {
	var syntax *json.SyntaxError
	switch {
	case !utf8.Valid(body) || bytes.IndexByte(body, 0) >= 0:
		return admit.Invalid("the body is not JSON encoded in UTF-8", err)
	case !errors.As(err, &syntax):
		return admit.Invalid("the JSON body ends before its last value is complete", err)
	case strings.Contains(syntax.Error(), "exceeded max depth"): // encoding/json has no sentinel for it.
		return nestedTooDeeply("JSON", err)
	default:
		return admit.Invalid(fmt.Sprintf("the body is not valid JSON: syntax error near byte %d", syntax.Offset), err)
	}
}

func nestedTooDeeply(format string, cause error) error {
	return admit.Invalid(fmt.Sprintf("the %s body is nested more than %d levels deep", format, maxDepth), cause)
}

const jsonSpace = " \t\r\n"

// jsonScanner walks JSON without copying it. encoding/json's tokenizer allocates for every token and
// hides invalid UTF-8. The input must have passed validJSONPrefix, because nothing is checked here.
type jsonScanner struct {
	rest []byte
}

// peek skips white space and separators and returns the first byte of the next token, or 0 at the
// end of the input.
func (s *jsonScanner) peek() byte {
	for ; len(s.rest) > 0; s.rest = s.rest[1:] {
		if c := s.rest[0]; c > ' ' && c != ',' && c != ':' {
			return c
		}
	}
	return 0
}

// token consumes and returns the next bracket, string (with its quotes), number or literal.
func (s *jsonScanner) token() []byte {
	n := 1
	switch first := s.peek(); first {
	case '{', '}', '[', ']':
	case '"':
		for ; s.rest[n] != '"'; n++ {
			if s.rest[n] == '\\' {
				n++
			}
		}
		n++
	case 't', 'n':
		n = len("true")
	case 'f':
		n = len("false")
	default:
		for n < len(s.rest) && strings.IndexByte("0123456789.eE+-", s.rest[n]) >= 0 {
			n++
		}
	}

	token := s.rest[:n]
	s.rest = s.rest[n:]
	return token
}

// more reports whether the current object or array has another element. If not, it consumes the
// closing bracket.
func (s *jsonScanner) more() bool {
	if c := s.peek(); c != '}' && c != ']' {
		return true
	}
	s.token()
	return false
}

// value consumes and returns the next value with everything nested in it.
func (s *jsonScanner) value() []byte {
	s.peek()
	start := s.rest
	for depth := 0; ; {
		switch s.token()[0] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		if depth == 0 {
			return start[:len(start)-len(s.rest)]
		}
	}
}

// find consumes the next value and calls found with everything at path inside it. Member names
// match in any letter case and may repeat, because encoding/json accepts both.
func (s *jsonScanner) find(path []string, found func(value []byte)) {
	first := s.peek()
	switch {
	case len(path) == 0:
		found(s.value())
		return
	case first != '{' && first != '[':
		s.token()
		return
	}

	s.token()
	for i := 0; s.more(); i++ {
		var matches bool
		if first == '{' {
			matches = bytes.EqualFold(unquoteJSON(s.token()), []byte(path[0]))
		} else {
			matches = strconv.Itoa(i) == path[0]
		}

		if matches {
			s.find(path[1:], found)
		} else {
			s.value()
		}
	}
}

// unquoteJSON decodes a string token. Unlike encoding/json it does not replace invalid UTF-8 and
// lone surrogates by U+FFFD. They stay invalid UTF-8, so different strings stay different.
func unquoteJSON(token []byte) []byte {
	text := token[1 : len(token)-1]
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}

	decoded := make([]byte, 0, len(text))
	for {
		before, escape, found := bytes.Cut(text, []byte{'\\'})
		decoded = append(decoded, before...)
		if !found {
			return decoded
		}
		if escape[0] != 'u' {
			decoded = append(decoded, "\"\\/\b\f\n\r\t"[strings.IndexByte(`"\/bfnrt`, escape[0])])
			text = escape[1:]
			continue
		}

		r := hexRune(escape[1:5])
		text = escape[5:]
		if bytes.HasPrefix(text, []byte(`\u`)) {
			if pair := utf16.DecodeRune(r, hexRune(text[2:6])); pair != unicode.ReplacementChar {
				r, text = pair, text[6:]
			}
		}
		if utf16.IsSurrogate(r) {
			decoded = append(decoded, 0xed, 0x80|byte(r>>6)&0x3f, 0x80|byte(r)&0x3f)
		} else {
			decoded = utf8.AppendRune(decoded, r)
		}
	}
}

func hexRune(digits []byte) rune {
	n, _ := strconv.ParseUint(string(digits), 16, 16) // The digits were validated.
	return rune(n)
}
