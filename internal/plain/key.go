package plain

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Key returns key in the notation of the debug page and lockctl: unchanged if it consists of
// letters, digits and harmless punctuation, otherwise as [Quote] writes it.
func Key(key string) string {
	if key == "" || strings.ContainsFunc(key, needsQuotes) {
		return Quote(key)
	}
	return key
}

func needsQuotes(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(":/._-@%+=,", r)
}

// Quote returns key in double quotes, with only the escapes that Go and redis-cli share: \\, \",
// \n, \r, \t and \xNN. It also escapes the characters that a shell expands inside double quotes, so
// pasting a key that a client chose cannot run a command.
func Quote(key string) string {
	quoted := []byte{'"'}
	for len(key) > 0 {
		r, size := utf8.DecodeRuneInString(key)
		switch i := strings.IndexRune("\\\"\n\r\t", r); {
		case i >= 0:
			quoted = append(quoted, '\\', `\"nrt`[i])
		case r == utf8.RuneError, !strconv.IsPrint(r), strings.ContainsRune("$`!", r):
			for _, b := range []byte(key[:size]) {
				quoted = fmt.Appendf(quoted, `\x%02x`, b)
			}
		default:
			quoted = append(quoted, key[:size]...)
		}
		key = key[size:]
	}
	return string(append(quoted, '"'))
}

// KeyData returns key for a JSON field or a log attribute, whose encoder does its own quoting. It
// is unchanged unless it is invalid UTF-8, which JSON cannot represent. Then it is [Quote](key).
func KeyData(key string) string {
	if utf8.ValidString(key) {
		return key
	}
	return Quote(key)
}

// ParseKey returns the keys that pasted text may stand for, without duplicates, most decoded first.
// The last one is text itself.
//
// There can be several because text may or may not have lost its quotes to a shell, may come from a
// source that prints keys raw (redis-cli in a pipe), and may have been quoted twice (KeyData inside
// a log line).
func ParseKey(text string) []string {
	const maxLayers = 3

	keys := []string{text}
	for range maxLayers {
		if len(text) > 2 && text[0] == '"' && text[len(text)-1] == '"' {
			text = text[1 : len(text)-1]
		}
		text = unescape(text)
		if text == keys[len(keys)-1] {
			break
		}
		keys = append(keys, text)

		// Only quotes show that there is another layer. Decoding more would turn the escaped
		// backslash of one key into the escape of another.
		if !strings.HasPrefix(text, `"`) {
			break
		}
	}
	slices.Reverse(keys)
	return keys
}

// unescape decodes the escapes of a Go string. A backslash that starts no escape is kept, as in the
// `\:` of a joined key.
func unescape(text string) string {
	var decoded []byte
	for len(text) > 0 {
		if text[0] == '\\' {
			if r, isRune, rest, err := strconv.UnquoteChar(text, '"'); err == nil {
				if isRune {
					decoded = utf8.AppendRune(decoded, r)
				} else {
					decoded = append(decoded, byte(r))
				}
				text = rest
				continue
			}
		}
		decoded, text = append(decoded, text[0]), text[1:]
	}
	return string(decoded)
}

// HasPart reports whether key is a joined key with the given part, which is written without the
// escapes of core.JoinKey: `user\:7:cart\:3` has the parts "user:7" and "cart:3", but not "user:70".
// A part that ends in a colon stands for all values of that name.
func HasPart(key, part string) bool {
	if !strings.Contains(key, `\:`) {
		return false
	}

	// A space separates an operation from its key.
	flatten := strings.NewReplacer(`\`, "", " ", ":").Replace
	return strings.Contains(":"+flatten(key)+":", ":"+strings.TrimSuffix(flatten(part), ":")+":")
}
