package admit

import (
	"fmt"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/plain"
)

// KeyError says why a request has no usable key.
type KeyError struct {
	// Reason selects the status of the response. It is Misuse for a programming error.
	Reason Reason
	// Text describes the problem and may be shown to the client. It names what was looked for and
	// never repeats what the client sent.
	Text string
	// Absent is set if the only problem is that the request does not contain the value.
	Absent bool
	// Values are the values of an ambiguous name. They are never printed.
	Values []string
	// Cause is only for logs and errors.Is. It may be nil.
	Cause error
	// IsCustom is set if Cause is the error of a user's own key function. It is logged, because the
	// fault may be the server's and the client is not told.
	IsCustom bool
}

// maxCause is how many bytes of its cause a KeyError prints. Parsers quote their whole input.
const maxCause = 200

// Error returns the text and the beginning of the cause, for logs.
func (e *KeyError) Error() string {
	if e.Cause == nil {
		return "latchkit: " + e.Text
	}
	return "latchkit: " + e.Text + ": " + plain.Shorten(e.Cause.Error(), maxCause)
}

// Unwrap returns the cause.
func (e *KeyError) Unwrap() error { return e.Cause }

// Is reports whether target is [core.ErrInvalidKey] and the client sent an unusable key.
func (e *KeyError) Is(target error) bool {
	return target == core.ErrInvalidKey && e.Reason == BadKey
}

// Missing returns the error for an absent or empty value. what names the value, for example
// `header "X-Order"`.
func Missing(what string) *KeyError {
	return &KeyError{Reason: BadKey, Text: what + " is missing or empty", Absent: true}
}

// Repeated returns the error for an ambiguous value: the handler might read either occurrence.
func Repeated(what string) *KeyError {
	return &KeyError{Reason: BadKey, Text: what + " is given more than once with different values"}
}

// Invalid returns the error for a request that the client must correct. text says what is wrong.
func Invalid(text string, cause error) *KeyError {
	return &KeyError{Reason: BadKey, Text: text, Cause: cause}
}

// TooLargeBody returns the error for a body of more than limit bytes.
func TooLargeBody(limit int64, cause error) *KeyError {
	return &KeyError{Reason: TooLarge, Text: fmt.Sprintf("the body is larger than %d bytes", limit), Cause: cause}
}

// checkKey returns an error unless key has 1 to maxKey bytes.
func checkKey(key string) error {
	if key == "" {
		return Missing("key")
	}
	if len(key) > maxKey {
		return &KeyError{Reason: BadKey, Text: fmt.Sprintf("the key is longer than %d bytes", maxKey)}
	}
	return nil
}

// NotDeclared returns the error for a key function that reads something the route or message does
// not declare. That is a programming error.
func NotDeclared(what string) *KeyError {
	return &KeyError{Reason: Misuse, Text: what + " is not declared"}
}
