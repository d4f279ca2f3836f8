package web

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"net/http"
	"slices"

	"github.com/latchkit/latchkit/internal/admit"
)

// JSONHash returns a SHA-256 of a JSON body that does not depend on member order, white space or
// string escapes. Numbers are hashed as they are written.
//
// Responses are stored under this hash, so the encoding below must never change.
func JSONHash(r *http.Request) (string, error) {
	body, err := decodedBody(r)
	if err != nil {
		return "", err
	}
	valid, err := validJSONPrefix(body)
	if err != nil {
		return "", err
	}
	if len(valid) == 0 {
		return "", admit.Missing("the body")
	}

	var encoded []byte
	for s := (jsonScanner{valid}); s.peek() != 0; {
		encoded = appendCanonicalJSON(encoded, &s)
	}
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:]), nil
}

// appendCanonicalJSON consumes the next value and appends an unambiguous encoding of it.
func appendCanonicalJSON(encoded []byte, s *jsonScanner) []byte {
	switch token := s.token(); token[0] {
	case '{':
		return appendCanonicalObject(encoded, s)
	case '[':
		encoded = append(encoded, '[')
		for s.more() {
			encoded = appendCanonicalJSON(encoded, s)
		}
		return append(encoded, ']')
	case '"':
		return appendTagged(encoded, '"', unquoteJSON(token))
	default:
		return appendTagged(encoded, '#', token)
	}
}

// appendCanonicalObject appends the hash of an object's sorted members. Appending the members
// themselves would copy a nested object once per level, which takes quadratic time.
func appendCanonicalObject(encoded []byte, s *jsonScanner) []byte {
	type member struct {
		name       []byte
		start, end int // in encoded
	}

	objectStart := len(encoded)
	var members []member
	for s.more() {
		name, start := unquoteJSON(s.token()), len(encoded)
		encoded = appendCanonicalJSON(appendTagged(encoded, '"', name), s)
		members = append(members, member{name, start, len(encoded)})
	}

	// Members with the same name keep their order, because the last one wins in a decoder.
	slices.SortFunc(members, func(a, b member) int {
		if order := bytes.Compare(a.name, b.name); order != 0 {
			return order
		}
		return a.start - b.start
	})

	hash := sha256.New()
	for _, m := range members {
		hash.Write(encoded[m.start:m.end])
	}
	return hash.Sum(append(encoded[:objectStart], '{'))
}

func appendTagged(encoded []byte, tag byte, data []byte) []byte {
	encoded = binary.AppendUvarint(append(encoded, tag), uint64(len(data)))
	return append(encoded, data...)
}
