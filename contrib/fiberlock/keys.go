package fiberlock

import (
	"net/http"
	"strconv"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// KeyFunc returns the lock key of a request. Requests with equal keys never run at the same time.
// An error or an empty key results in 400, and the text of your error is not shown to the client.
// A KeyFunc is called concurrently. Its result is copied, so it may be one of fiber's reused strings.
//
// The handler must read the value as the key function does, and reject an empty one. Otherwise a
// client can lock order 42 while the handler works on 43. See [Lock what the handler uses].
//
// The key functions of this package return "name:value", and reject a key longer than 4 KiB, or a
// name that is repeated with different values where they read it. They escape colons, backslashes
// and braces in the value, so a client can neither reach another name nor choose a Redis Cluster
// slot. The result of your own function is used as it is. Wrap it in [Named] to have it escaped.
//
// For [Query], [Form] and [JSON], order[]=7 and order=7; count as values of order, and get 400 if
// they differ from the key.
//
// [Lock what the handler uses]: https://github.com/latchkit/latchkit/blob/main/docs/keys.md#lock-what-the-handler-uses
type KeyFunc func(c fiber.Ctx) (string, error)

// Param returns a key function for a path parameter; "*" is the first wildcard. The value is decoded
// exactly once, so it does not depend on how the client escaped the path.
//
// In the handler, read the id with c.Params, and leave it out of the struct for the body. The body
// is not checked, so it can name an order that is not locked.
//
// Unless the app has UnescapePath, always pass the result of c.Params to url.PathUnescape, or one id
// can get two locks.
//
// On a group or the app it reads the parameter of the route that will handle the request. A parameter
// that the route does not declare results in 500 and is logged.
func Param(name string) KeyFunc { return web.Param(name, param(name)) }

// Header returns a key function for a header. An Idempotency-Key may be quoted, as in the IETF
// draft, or bare.
func Header(name string) KeyFunc { return web.Keyed(name, header(name)) }

// Query returns a key function for a query parameter. The handler must read it from the query too.
// As a safety net, a body whose Content-Type is one that handlers bind, such as a form or JSON, is
// buffered (see [WithMaxBody]) and must not give the name a different value. A CBOR body gets 415,
// and so does a compressed one that Bind parses.
func Query(name string) KeyFunc {
	read := uncompressed(web.Query(name), isBoundType)
	return web.Keyed(name, field("query parameter "+strconv.Quote(name), read, name))
}

// Cookie returns a key function for a cookie.
func Cookie(name string) KeyFunc { return web.Keyed(name, cookie(name)) }

// Form returns a key function for a field of a URL-encoded or multipart body. In the handler, read
// the field with c.FormValue. The whole body remains readable. See [WithMaxBody]. A compressed body
// gets 415.
func Form(name string) KeyFunc {
	read := uncompressed(web.Form(name), anyType)
	return web.Keyed(name, field("form field "+strconv.Quote(name), read, name))
}

// JSON returns a key function for a string or number in a JSON body. The path lists member names
// and array indexes, separated by dots: "order.id" or "events.0.id". Names match in any letter case,
// as in encoding/json, and 42 and 42.0 are the same key. The Content-Type need not say JSON. The
// handler can still read the whole body. See [WithMaxBody]. A compressed body gets 415.
//
// In the handler, decode the body into a struct with c.Bind().JSON, and reject an empty value.
// Bind().Body lets the client choose another parser, which can find another value.
//
// [Keys] has the rules for other places that name the value, and for very large numbers.
//
// [Keys]: https://github.com/latchkit/latchkit/blob/main/docs/keys.md
func JSON(path string) KeyFunc {
	read := uncompressed(web.JSON(path), anyType)
	return web.Keyed(path, field("JSON field "+strconv.Quote(path), read, path))
}

// BodyHash returns a key function that produces "body:" and the SHA-256 of the body in hexadecimal.
// A multipart boundary is left out, because each click has a new one. The handler can still read the
// whole body. See [WithMaxBody].
//
// The hash covers neither the path nor the query, and the key has no user, so join the user and the
// parameters of both. Otherwise the same review of tickets 1 and 2 counts as a duplicate:
//
//	By(Join(user, Param("id"), BodyHash()), WithCooldown(10*time.Second), WithDetached())
//
// [WithDetached] keeps an outer middleware from canceling the first request. Give such a handler
// [a deadline], because a hung one keeps its key.
//
// [a deadline]: https://github.com/latchkit/latchkit/blob/main/docs/fiber.md#timeouts
func BodyHash() KeyFunc { return web.Keyed("body", onBody(web.BodyHash)) }

// JSONHash is like [BodyHash] for a JSON body, but ignores member order, white space and string
// escapes. Numbers are compared as they are written, so large ones are never rounded and 1.0 differs
// from 1. A body that is not JSON results in 400.
func JSONHash() KeyFunc { return web.Keyed("body", onBody(web.JSONHash)) }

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

// onBody adapts a function that reads the body. Its request has only the headers Content-Type and
// Content-Encoding, so read any other header as header does.
func onBody(read web.Value[*http.Request]) web.Value[fiber.Ctx] {
	return func(c fiber.Ctx) (string, error) { return requestOf(c).readBody(read) }
}
