package core

import "strings"

// JoinKey builds an unambiguous key from parts, so that ("a:b", "c") and ("a", "b:c") are different
// keys. It joins the parts with ":" and escapes backslashes and colons inside a part with a
// backslash. Without parts it returns "".
//
// The middlewares also escape braces, so an id that has them gives another key there, and the
// two locks do not exclude each other.
func JoinKey(parts ...string) string {
	if len(parts) == 1 {
		// Replace and Join may return the part itself, whose memory the caller may reuse.
		return strings.Clone(joinEscape.Replace(parts[0]))
	}

	escaped := make([]string, len(parts))
	for i, part := range parts {
		escaped[i] = joinEscape.Replace(part)
	}
	return strings.Join(escaped, ":")
}

// The number of unescaped colons gives the number of parts, so empty parts are preserved. The only
// collision is between no parts and one empty part, and Acquire rejects that empty key.
var joinEscape = strings.NewReplacer(`\`, `\\`, `:`, `\:`)
