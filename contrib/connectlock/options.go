package connectlock

import (
	"context"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// Option configures an interceptor. Options panic on invalid values.
type Option func(*config)

type config struct{ settings rpc.Settings }

func newOption(apply rpc.Option) Option { return func(c *config) { apply(&c.settings) } }

func newSettings(opts []Option) rpc.Settings {
	c := config{rpc.DefaultSettings()}
	for _, apply := range opts {
		if apply != nil {
			apply(&c)
		}
	}
	return c.settings
}

// WithLocker sets the locker. The default is [core.Default] at the time of each call. If there is
// none, the client receives INTERNAL.
func WithLocker(l core.Locker) Option { return newOption(rpc.WithLocker(l)) }

// WithAcquire adds options to each Acquire, such as [core.WithWait] to queue calls instead of
// rejecting them. An option that the backend does not support fails each call with INTERNAL.
func WithAcquire(opts ...core.Option) Option { return newOption(rpc.WithAcquire(opts)) }

// WithCooldown rejects repetitions of a successful call with ALREADY_EXISTS for d, which may be up to
// 31 days. Zero disables it. After a failure or a lost lease the next call runs at once.
//
// A cooldown compares only the method and the key, so another user or amount also gets
// ALREADY_EXISTS. For calls that may repeat, such as partial refunds, use [WithReplay] on the user's
// idempotency key, and a lock without a cooldown.
//
// The cooldown applies to the method and the key, while the lock applies to the key alone: after Pay
// a second Pay is rejected, but Cancel of the same order runs. That takes a second key, and so a
// second round trip.
//
// [core.WithWait] applies to each of the two keys, so a call may wait twice as long.
func WithCooldown(d time.Duration) Option { return newOption(rpc.WithCooldown(d)) }

// WithReplay stores the response of a successful call for keep, from 5 s to 31 days, and replays it
// to retries with the header "idempotency-replayed". Zero disables it. The key must identify one
// submission of one user. Another request with the same key receives INVALID_ARGUMENT. After a
// failure the next call runs. It replaces [WithCooldown].
//
// It implies [WithDetached]. Make it the outermost lock, because a handler whose client has left
// does not notice the loss of an outer one.
//
// The response message is stored, or the status if [WithSuccess] accepts an error. So are the headers
// and trailers that the handler sets, except for cookies. An outer interceptor must read a replayed
// message with the response's Any method, because the response is not a *connect.Response.
//
// Streams cannot be replayed, so for them this option acts as [WithCooldown] with [WithDetached].
//
// In [rare cases] a retry receives ALREADY_EXISTS instead of the response.
//
// [rare cases]: https://github.com/latchkit/latchkit/blob/main/docs/rpc.md#rare-cases
func WithReplay(keep time.Duration) Option { return newOption(rpc.WithReplay(keep)) }

// WithDetached keeps the handler's context alive when the client disconnects or its timeout expires.
// The context still ends with the lease, and at a deadline that the server has set. A call that is
// waiting for the lock ends with its client, unless an outer lock has detached it.
//
// Use this option on the outermost lock that every call takes: [Optional] does not detach a call
// without a key.
//
// If the request has a timeout header, every deadline from outside the outermost lock is ignored,
// because connect does not reveal when the client's timeout began. [core.WithMaxHold] gives every
// handler a time limit, but one that ignores its context can then overlap with a retry.
func WithDetached() Option { return newOption(rpc.WithDetached()) }

// WithFingerprint makes [WithReplay] recognize a retry by the method and the result of key, instead
// of the whole request message. Use it if retries differ in a field such as a timestamp. If key
// fails, the client receives INVALID_ARGUMENT.
func WithFingerprint(key KeyFunc) Option { return newOption(framework.WithFingerprint(key)) }

// WithoutFingerprint makes [WithReplay] treat every call of the same method with the same key as a
// retry, whatever its request message. A call of another method is still rejected, because its
// response has another type.
func WithoutFingerprint() Option { return newOption(rpc.WithoutFingerprint()) }

// WithMaxReplay sets the maximum size of a stored response, including its metadata. The default is
// 64 KiB. The retry of a call with a larger response receives ALREADY_EXISTS. With 0, no response is
// stored.
func WithMaxReplay(n int) Option { return newOption(rpc.WithMaxReplay(n)) }

// WithRetryAfter sets the delay in the RetryInfo and the pushback of a rejection. The default, which
// 0 selects too, is 1 s. The delay never exceeds the rest of the holder's lease. The rest of a
// cooldown or of a RedLock quarantine is always reported exactly. The pushback is longer than the
// delay by a random 0 to 50 %, so that rejected callers do not retry in step.
func WithRetryAfter(d time.Duration) Option { return newOption(rpc.WithRetryAfter(d)) }

// WithMethods locks only the given methods. They are named in full, such as "/shop.Orders/Pay".
// Generated code has constants for these names.
func WithMethods(fullMethods ...string) Option {
	return newOption(framework.WithMethods(fullMethods))
}

// WithPerMethod makes the method part of the key, so that Pay and Cancel of one order may run
// concurrently.
func WithPerMethod() Option { return newOption(rpc.WithPerMethod()) }

// WithAllowDegraded sets whether a call runs when a fallback grants its lock without the backend.
// The default is true. With false, the client receives UNAVAILABLE.
func WithAllowDegraded(allow bool) Option { return newOption(rpc.WithAllowDegraded(allow)) }

// WithFailOpen runs the handler without the lock while the backend is down, so duplicates may run too.
// It logs that at most every 10s. Only an outage counts: a call that meets a busy key, denied access,
// a wrong set-up or closed locks is rejected as usual. The option has no effect together with
// WithAllowDegraded(false), and a lease that is lost still ends the handler.
//
// While the backend hangs, a call first waits up to 2s in each lock interceptor. Package fallback
// avoids that delay. [Failing open] says what counts as an outage.
//
// [Failing open]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#failing-open
func WithFailOpen() Option { return newOption(rpc.WithFailOpen()) }

// WithSuccess sets which results count as a success for [WithCooldown] and [WithReplay]. By default
// only OK does. success receives the handler's response message and error. resp is nil for streams.
// For a stream that began to send and failed only because it was cut off, err is nil.
//
// Do not accept a failure under a cooldown, because clients take ALREADY_EXISTS for a success. The
// same holds in a stream and under WithMaxReplay(0). Your function must also accept every real success.
func WithSuccess(success func(ctx context.Context, resp any, err error) bool) Option {
	return newOption(rpc.WithSuccess(success))
}

// WithOwnerSecret lets a server share the locks of the services that call it. Give the same secret,
// of at least 16 bytes, to the server's interceptor and to the callers' [NewClientInterceptor].
//
// Anyone with the secret can act for any holder whose tokens they see. Share it only between
// services that trust each other, and encrypt their connections. See "Calls between services" in the
// package documentation.
func WithOwnerSecret(secret []byte) Option { return newOption(framework.WithOwnerSecret(secret)) }
