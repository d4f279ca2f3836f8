package echolock

import (
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// KeyFunc returns the lock key of a request. Requests with equal keys never run at the same time.
// An error or an empty key results in 400, and the text of your error is not shown to the client.
// A KeyFunc is called concurrently.
//
// The handler must read the value as the key function does, and reject an empty one. Otherwise a
// client can lock order 42 while the handler works on 43. See [Lock what the handler uses].
//
// The key functions of this package return "name:value", and reject a key longer than 4 KiB, or a
// name that is repeated with different values where they read it. They escape colons, backslashes
// and braces in the value, so a client can neither reach another name nor choose a Redis Cluster
// slot. The result of your own function is used as it is. Wrap it in [Named] to have it escaped.
//
// [Lock what the handler uses]: https://github.com/latchkit/latchkit/blob/main/docs/keys.md#lock-what-the-handler-uses
type KeyFunc func(c echo.Context) (string, error)

// Header returns a key function for a header. An Idempotency-Key may be quoted, as in the IETF
// draft, or bare.
func Header(name string) KeyFunc { return web.Keyed(name, onRequest(web.Header(name))) }

// Query returns a key function for a query parameter. The handler must read it from the query too.
// As a safety net, a body whose Content-Type is one that handlers bind, such as a form or JSON, is
// buffered (see [WithMaxBody]) and must not give the name a different value.
func Query(name string) KeyFunc { return web.Keyed(name, onRequest(web.Query(name))) }

// Cookie returns a key function for a cookie.
func Cookie(name string) KeyFunc { return web.Keyed(name, onRequest(web.Cookie(name))) }

// Form returns a key function for a field of a URL-encoded or multipart body. In the handler, read
// the field with c.FormValue. The whole body remains readable. See [WithMaxBody].
func Form(name string) KeyFunc { return web.Keyed(name, onRequest(web.Form(name))) }

// JSON returns a key function for a string or number in a JSON body. The path lists member names
// and array indexes, separated by dots: "order.id" or "events.0.id". Names match in any letter case,
// as in encoding/json, and 42 and 42.0 are the same key. The Content-Type need not say JSON. The
// handler can still read the whole body. See [WithMaxBody].
//
// In the handler, decode the body into a struct with json.Decoder, and reject an empty value. c.Bind
// is safe too if the field has no param, query or form tag.
//
// [Keys] has the rules for other places that name the value, and for very large numbers.
//
// [Keys]: https://github.com/latchkit/latchkit/blob/main/docs/keys.md
func JSON(path string) KeyFunc { return web.Keyed(path, onRequest(web.JSON(path))) }

// BodyHash returns a key function that produces "body:" and the SHA-256 of the body in hexadecimal.
// A multipart boundary is left out, because each click has a new one. The handler can still read the
// whole body. See [WithMaxBody].
//
// The hash covers neither the path nor the query, and the key has no user, so join the user and the
// parameters of both. Otherwise the same review of tickets 1 and 2 counts as a duplicate:
//
//	By(Join(user, Param("id"), BodyHash()), WithCooldown(10*time.Second), WithDetached())
//
// [WithDetached] keeps a second click from canceling the first request. Give such a handler
// [a deadline], because a hung one keeps its key.
//
// [a deadline]: https://github.com/latchkit/latchkit/blob/main/docs/echo.md#middleware-order
func BodyHash() KeyFunc { return web.Keyed("body", onRequest(web.BodyHash)) }

// JSONHash is like [BodyHash] for a JSON body, but ignores member order, white space and string
// escapes. Numbers are compared as they are written, so large ones are never rounded and 1.0 differs
// from 1. A body that is not JSON results in 400.
func JSONHash() KeyFunc { return web.Keyed("body", onRequest(web.JSONHash)) }

// Int treats the value of key as a decimal integer of any size, so that 042, +42 and 42 lock the same
// key, "order:42". Any other value results in 400. Use it whenever the handler or the database
// parses the value as a number.
//
// If key is your own function, it may return "042" or "order:042". Int panics if key is a [Join].
//
// Do not parse the value with base 0, for which 042 is 34. While Int or [UUID] is being rolled out,
// old and new processes exclude each other only for values that are already canonical.
func Int(key KeyFunc) KeyFunc { return web.Canonical(admit.Int, key) }

// UUID is like [Int] for a UUID. It accepts any letter case, with or without hyphens, braces or
// "urn:uuid:", and writes the value in lower case with hyphens.
func UUID(key KeyFunc) KeyFunc { return web.Canonical(admit.UUID, key) }

// Named replaces the name of a key: Named("order", Param("id")) produces "order:42". If key is your
// own function, its whole result is the value.
func Named(name string, key KeyFunc) KeyFunc { return web.Named(name, key) }

// Join combines several keys into one, which is unambiguous whatever the parts contain. It keeps each
// part's name, so all callers need the same names in the same order. See
// [github.com/latchkit/latchkit/core.JoinKey].
func Join(keys ...KeyFunc) KeyFunc { return web.Join(keys) }

// Optional lets a request pass without a lock if the value of key is absent or empty. Your own
// function says so by returning "" and no error. An invalid or ambiguous value still gets 400, and
// so does a value in another place that key checks, such as a form for [Query]. The keys are those
// of key. A handler that reads an empty value must leave the resource alone.
//
// A [Join] reads its optional parts first. If one is absent, the request passes and the other parts
// are not called. In [WithFingerprint] an absent value selects the default fingerprint.
//
// For a request that passes, the middleware does not turn sqllock.ErrMismatch or a lost lease into
// 422 or 503.
func Optional(key KeyFunc) KeyFunc { return web.Optional(key) }

func onRequest(value web.Value[*http.Request]) web.Value[echo.Context] {
	return func(c echo.Context) (string, error) { return value(c.Request()) }
}
