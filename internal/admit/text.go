package admit

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/latchkit/latchkit/core"
)

// maxKey is the maximum length of a request's key in bytes. Clients choose keys, and a key stays in
// memory while its request waits.
const maxKey = 4 << 10

// Key returns "name:value" for a value that a client chose. The name comes from the program and is
// not escaped, so "shop:order" and "{orders}" are valid names.
func Key(name, value string) string {
	return name + ":" + Escape(value)
}

// Escape escapes backslashes and colons as [core.JoinKey] does, so that "7:checkout" stays one
// value, and braces as [WithoutBraces] does. Different values give different results.
func Escape(value string) string {
	if !strings.ContainsAny(value, `\:{}`) {
		return value
	}
	return WithoutBraces(core.JoinKey(value))
}

// WithoutBraces replaces braces by `\(` and `\)`. In Redis Cluster braces select the slot, and a
// client that selects slots can direct all load at one node.
func WithoutBraces(key string) string { return braces.Replace(key) }

var braces = strings.NewReplacer(`{`, `\(`, `}`, `\)`)

// Only returns the one value that all occurrences of a name agree on. The first occurrence is the
// one that handlers usually read, so it must not be empty: the handler might use a default instead.
// Later empty occurrences count as absent.
func Only(what string, values ...string) (string, error) {
	for _, value := range values {
		if value != "" && value != values[0] {
			err := Repeated(what)
			err.Values = slices.Clone(values)
			return "", err
		}
	}

	if len(values) == 0 || values[0] == "" {
		return "", Missing(what)
	}
	return values[0], nil
}

// IdempotencyKey is [Only] for an Idempotency-Key. The value may be quoted, as in
// draft-ietf-httpapi-idempotency-key-header, or bare, as most clients send it.
func IdempotencyKey(what string, values ...string) (string, error) {
	bare := make([]string, len(values))
	for i, value := range values {
		if len(value) > 1 && value[0] == '"' && value[len(value)-1] == '"' {
			value = value[1 : len(value)-1]
		}
		if strings.ContainsAny(value, `"\`) {
			return "", Invalid(what+" contains a backslash or a stray quotation mark", nil)
		}
		bare[i] = value
	}
	return Only(what, bare...)
}

// Fingerprint returns a 128-bit hash of parts, by which a retry of a request is recognized.
func Fingerprint(parts ...[]byte) string {
	hash := sha256.New()
	for _, part := range parts {
		// The length prefix keeps ("ab", "c") apart from ("a", "bc").
		hash.Write(binary.AppendUvarint(nil, uint64(len(part))))
		hash.Write(part)
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}
