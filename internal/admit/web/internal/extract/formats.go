package extract

import (
	"bytes"
	"encoding/xml"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
)

// bodyFormat is the parser that a handler may choose for a body because of its Content-Type.
type bodyFormat uint8

const (
	formatOther bodyFormat = iota // not compared with the key
	formatURLEncoded
	formatMultipart
	formatJSON
	formatXML
	formatYAMLOrTOML
	formatBSON
	formatMsgPack
	formatProtobuf
)

// boundTypes are the media types that gin or echo bind.
var boundTypes = map[string]bodyFormat{
	"application/x-www-form-urlencoded": formatURLEncoded,
	"multipart/form-data":               formatMultipart,
	"application/json":                  formatJSON,
	"application/xml":                   formatXML,
	"text/xml":                          formatXML,
	"application/yaml":                  formatYAMLOrTOML,
	"application/x-yaml":                formatYAMLOrTOML,
	"application/toml":                  formatYAMLOrTOML,
	"application/bson":                  formatBSON,
	"application/msgpack":               formatMsgPack,
	"application/x-msgpack":             formatMsgPack,
	"application/x-protobuf":            formatProtobuf,
}

// formatOf returns the format in which net/http, gin or echo would bind the body. Letter case is
// ignored for forms by net/http, and for JSON and XML by echo from v5.5.0 on. Only gin binds the other
// formats, and only in lower case.
//
// Any other type is formatOther, although a handler may still parse its body: json.Decoder ignores
// the type, and echo 4.12.0 matches it by prefix, so it binds application/json-patch+json.
func formatOf(r *http.Request) bodyFormat {
	mediaType := reqbody.MediaType(r)
	switch format := boundTypes[strings.ToLower(mediaType)]; format {
	case formatURLEncoded, formatMultipart, formatJSON, formatXML:
		return format
	default:
		return boundTypes[mediaType]
	}
}

// hasExactJSONType reports whether the Content-Type is application/json as gin reads it: in lower
// case, and ended only by a space or a semicolon. With another spelling gin binds the query.
func hasExactJSONType(r *http.Request) bool {
	rest, found := strings.CutPrefix(r.Header.Get("Content-Type"), "application/json")
	return found && (rest == "" || rest[0] == ' ' || rest[0] == ';')
}

// hasXMLType reports whether the Content-Type begins with an XML type, in any letter case. A prefix
// is enough, because echo 4.12.0 also binds a type such as application/xml-dtd.
func hasXMLType(r *http.Request) bool {
	mediaType := strings.ToLower(reqbody.MediaType(r))
	return strings.HasPrefix(mediaType, "application/xml") || strings.HasPrefix(mediaType, "text/xml")
}

// decodedBody is [reqbody.Bytes] for callers that parse it. It rejects a body that is still compressed,
// because a middleware further in could decompress it to anything.
func decodedBody(r *http.Request) ([]byte, error) {
	body, err := reqbody.Bytes(r)
	if err == nil && isCompressed(r, body) {
		return nil, unsupported("the body is compressed (gzip or another Content-Encoding); send it uncompressed")
	}
	return body, err
}

// isCompressed reports whether body is compressed. The Content-Encoding alone does not show that,
// because decompressing middlewares often leave the header in place.
func isCompressed(r *http.Request, body []byte) bool {
	const gzipMagic, sampleSize = "\x1f\x8b\x08", 32

	if bytes.HasPrefix(body, []byte(gzipMagic)) {
		return true
	}
	if encoding := r.Header.Get("Content-Encoding"); encoding == "" || strings.EqualFold(encoding, "identity") {
		return false
	}
	if format := formatOf(r); format == formatBSON || format == formatMsgPack {
		return true // There is no telling for a binary format.
	}

	for i := 0; i < min(len(body), sampleSize); {
		c, size := utf8.DecodeRune(body[i:])
		isInvalid := c == utf8.RuneError && size == 1
		isControl := unicode.IsControl(c) && !unicode.IsSpace(c)
		if isInvalid || isControl {
			return true
		}
		i += size
	}
	return false
}

// inXML returns the values of the root element's attributes and children that are named like f.
// A syntax error ends the search, as it ends the handler's decoding.
func (f field) inXML(body []byte) ([]string, error) {
	decoder := newXMLDecoder(body)

	var values []string
	var text []byte // of the current child, if it is named like f
	depth, isInField := 0, false
	for {
		token, err := nextXMLToken(decoder, body)
		if err != nil {
			return values, nil //nolint:nilerr // See the doc comment.
		}

		switch token := token.(type) {
		case xml.StartElement:
			switch depth++; {
			case depth == 1:
				values = f.appendAttributes(values, token)
			case depth == 2:
				isInField, text = strings.EqualFold(token.Name.Local, f.name), text[:0]
			case depth > maxDepth:
				return nil, nestedTooDeeply("XML", nil)
			}
		case xml.CharData:
			if depth == 2 && isInField {
				text = append(text, token...)
			}
		case xml.EndElement:
			if depth == 2 && len(bytes.TrimSpace(text)) > 0 {
				values = AppendValue(values, string(text))
			}
			depth--
		}
	}
}

// hasXMLElement reports whether encoding/xml finds an element in body before any syntax error.
func hasXMLElement(body []byte) bool {
	decoder := newXMLDecoder(body)
	for {
		token, err := nextXMLToken(decoder, body)
		if err != nil {
			return false
		}
		if _, isElement := token.(xml.StartElement); isElement {
			return true
		}
	}
}

// newXMLDecoder returns a decoder that accepts any declared encoding, as a handler's might.
func newXMLDecoder(body []byte) *xml.Decoder {
	decoder := xml.NewDecoder(bytes.NewReader(body))
	decoder.CharsetReader = func(_ string, input io.Reader) (io.Reader, error) { return input, nil }
	return decoder
}

// longTagMu is held while a tag with very many attributes is parsed. encoding/xml allocates 50 times
// the size of such a tag, so the process parses one at a time.
var longTagMu sync.Mutex

// nextXMLToken returns the next token of a decoder that reads body.
func nextXMLToken(decoder *xml.Decoder, body []byte) (xml.Token, error) {
	if hasManyAttributes(body[decoder.InputOffset():]) {
		longTagMu.Lock()
		defer longTagMu.Unlock()
	}
	return decoder.RawToken()
}

// hasManyAttributes reports whether text begins with a start tag that has more attributes than a form
// may have fields.
func hasManyAttributes(text []byte) bool {
	if len(text) < 2 || text[0] != '<' || text[1] == '!' || text[1] == '?' {
		return false
	}

	for range maxFields + 1 {
		i := bytes.IndexAny(text, `>"'`)
		if i < 0 || text[i] == '>' {
			return false
		}
		_, text, _ = bytes.Cut(text[i+1:], text[i:i+1]) // skips the quoted value
	}
	return true
}

func (f field) appendAttributes(values []string, element xml.StartElement) []string {
	for _, attribute := range element.Attr {
		if strings.EqualFold(attribute.Name.Local, f.name) {
			values = AppendValue(values, attribute.Value)
		}
	}
	return values
}

// mayBeSetBy reports whether a body in a format that is not parsed here could set f. It errs on the
// side of true.
func (f field) mayBeSetBy(format bodyFormat, body []byte) bool {
	switch format {
	case formatYAMLOrTOML:
		return f.isMentionedIn(body)
	case formatBSON:
		return bytes.Contains(foldCase(body), foldCase([]byte(f.name)))
	case formatMsgPack:
		// An array fills a struct by position, without any names.
		isMap := body[0]&0xf0 == 0x80 || body[0] == 0xde || body[0] == 0xdf
		return !isMap || bytes.Contains(foldCase(body), foldCase([]byte(f.name)))
	default:
		return true // Protobuf has field numbers instead of names.
	}
}

// hiddenName matches the ways in which JSON, YAML or TOML can spell a name without its letters:
// escapes, an escaped line break, base64, and the zero bytes of UTF-16.
var hiddenName = regexp.MustCompile(`\\[xuU\r\n]|binary|\x00`)

// isMentionedIn reports whether text contains the name of f as a whole word, or could hide it.
func (f field) isMentionedIn(text []byte) bool {
	if hiddenName.Match(text) {
		return true
	}

	text, name := foldCase(text), foldCase([]byte(f.name))
	isWordByte := func(i int) bool {
		return i >= 0 && i < len(text) && (text[i] == '_' || 'a' <= text[i] && text[i] <= 'z')
	}
	for from := 0; ; {
		i := bytes.Index(text[from:], name)
		if i < 0 {
			return false
		}
		if start := from + i; !isWordByte(start-1) && !isWordByte(start+len(name)) {
			return true
		}
		from += i + 1
	}
}

// foldCase maps the letters that strings.EqualFold takes for equal to the same lower-case letter.
func foldCase(text []byte) []byte { return bytes.ToLower(bytes.ToUpper(text)) }
