package web

import (
	"errors"
	"net/http"
	"time"

	"github.com/latchkit/latchkit/internal/admit"
)

// Optional returns a key function that gives the keys of key, and [admit.ErrNoKey] if the value is
// absent or empty.
func Optional[C comparable](key Value[C]) Value[C] {
	admit.RequireFunc("Optional", key)

	source := keySource[C]{isCustom: true, value: key}
	if inner := sourceOf(key); inner != nil {
		source = *inner
	}

	read := source.value
	source.isOptional, source.parts = true, nil
	source.value = func(request C) (string, error) {
		value, err := read(request)
		if isEmpty := err == nil && value == ""; isEmpty || admit.IsAbsent(err) {
			return "", admit.ErrNoKey
		}
		return value, err
	}
	return newKeyFunc(&source)
}

// Prepared returns a key function that calls prepare as early as possible, but never for a request
// whose optional value is absent.
func Prepared[C comparable](key Value[C], prepare func(C) error) Value[C] {
	switch source := sourceOf(key); {
	case source == nil || !source.isOptional:
		return func(request C) (string, error) {
			if err := prepare(request); err != nil {
				return "", err
			}
			return key(request)
		}
	case source.parts != nil:
		return join(source.parts, prepare)
	default:
		return func(request C) (string, error) {
			k, err := key(request)
			if err != nil || k == "" {
				return "", err
			}
			return k, prepare(request)
		}
	}
}

// IdempotencyKey returns the key function of an adapter's Idempotency. header is the adapter's Header.
func IdempotencyKey[C comparable, F ~func(C) (string, error)](user F, header func(name string) F) F {
	admit.RequireFunc("Idempotency: user", user)
	key := Join([]F{user, Optional[C](header("Idempotency-Key"))})
	sourceOf[C](key).joinedName = "idempotency"
	return key
}

// SetIdempotency applies what an adapter's Idempotency has besides its key.
func (s *Settings) SetIdempotency(keep time.Duration) {
	admit.RequireKeep("Idempotency", keep)
	s.Replay, s.passesSafeMethods = keep, true
}

func isSafeMethod(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

// Passer is an [Exchange] whose adapter has optional keys.
type Passer interface {
	// Pass runs the handler with the framework's own writer, w, and with r in place of the
	// framework's request. Afterwards, also after a panic, it restores the request, unless a handler
	// has replaced it or its context. Outer middlewares then see that, as they would without the lock.
	Pass(w http.ResponseWriter, r *http.Request)
}

// passerFor reports whether the request of x passes without a lock, because reading its key has
// returned err.
func passerFor(x Exchange, err error) (_ Passer, ok bool) {
	if !errors.Is(err, admit.ErrNoKey) {
		return nil, false
	}
	passer, ok := x.(Passer)
	return passer, ok
}
