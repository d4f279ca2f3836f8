package grpclock

import (
	"context"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// KeyFunc returns the key of a call from its context, its request message, or both. It is called
// concurrently and must not modify req. If it returns an error or an empty key, the client receives
// INVALID_ARGUMENT, without the error's text. A key may have up to 4 KB.
//
// In a stream it is called for every message. The first must have the key. For a later message
// without a key, return "" and no error, because an error rejects the stream.
//
// The key functions of this package return "name:value" and escape colons, backslashes and braces
// in the value, so that a client can reach neither another name nor a chosen Redis Cluster slot. The
// result of your own function is used as it is. Wrap it in [Named] to have it escaped.
type KeyFunc func(ctx context.Context, req any) (string, error)

// Field reads a field of the request by its dotted path of names in the .proto file:
// Field("order.id") gives "order.id:42". The field may be a string, bytes, an integer, an enum (its
// number) or a bool, and may be a member of a oneof.
//
// The client receives INVALID_ARGUMENT if the field or a message on its path is not set, or if the
// value is empty. For a field without presence, such as a plain proto3 field, zero and false count
// as not set. The client receives INTERNAL if the request type has no such field, or if the field is
// repeated, a map or of another type.
func Field(path string) KeyFunc { return framework.Field(path) }

// Metadata reads the call's metadata, ignoring the case of name: Metadata("Idempotency-Key") gives
// "idempotency-key:value". The client receives INVALID_ARGUMENT if the value is missing or empty, or
// is sent several times with different values.
//
// A name that ends in "-bin" has binary values. An idempotency key is the same with and without
// quotation marks.
func Metadata(name string) KeyFunc { return framework.MetadataKey("Metadata", name) }

// Named replaces the name of a key: Named("order", Field("order.id")) gives "order:42", the same
// lock that another method or an HTTP route takes under that name. For your own function, the whole
// key becomes the value.
func Named(name string, key KeyFunc) KeyFunc { return framework.Named(name, key) }

// Int reads the value of key as a decimal integer of any size and gives it one spelling, so that
// "042" and "+42" both lock "order:42". Use it for a number in a string field or in metadata. For
// any other value the client receives INVALID_ARGUMENT. It panics if key is a [Join].
func Int(key KeyFunc) KeyFunc { return framework.Canonical(admit.Int, key) }

// UUID reads the value of key as a UUID in any letter case, with or without hyphens, braces or
// "urn:uuid:", and spells it in lower case with hyphens. For any other value the client receives
// INVALID_ARGUMENT. It panics if key is a [Join].
func UUID(key KeyFunc) KeyFunc { return framework.Canonical(admit.UUID, key) }

// Join combines keys into one that is unambiguous whatever they contain. It keeps each part's name,
// so all callers need the same names in the same order. See core.JoinKey.
func Join(keys ...KeyFunc) KeyFunc { return rpc.Join(framework, keys) }

// Optional lets a call run without a lock if the value of key is absent or empty. Your own function
// says so by returning "" and no error. For an invalid or ambiguous value the client still receives
// INVALID_ARGUMENT, and so it does if the first message of a stream has no key and a later one has.
// The keys are those of key.
//
// A [Join] reads its optional parts first. If one is absent, the call passes and the other parts are
// not called. In [WithFingerprint] an absent value selects the default fingerprint.
func Optional(key KeyFunc) KeyFunc { return framework.Optional(key) }

// PerMethod selects a key function by the full name of the method, such as "/shop.Orders/Pay".
// Methods that are not in the map run without a lock.
func PerMethod(keys map[string]KeyFunc) KeyFunc { return rpc.PerMethod(framework, keys) }
