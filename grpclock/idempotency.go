package grpclock

import "github.com/latchkit/latchkit/internal/admit/rpc"

// Optional lets a call run without a lock if the value of key is absent or empty. Your own function
// says so by returning "" and no error. For an invalid or ambiguous value the client still receives
// INVALID_ARGUMENT, and so it does if the first message of a stream has no key and a later one has.
// The keys are those of key.
//
// A [Join] reads its optional parts first. If one is absent, the call passes and the other parts are
// not called. In [WithFingerprint] an absent value selects the default fingerprint.
func Optional(key KeyFunc) KeyFunc { return framework.Optional(key) }

// WithFailOpen runs the handler without the lock while the backend is down, so duplicates may run too.
// It logs that at most every 10s. Only an outage counts, as the [Redis guide] and the
// [PostgreSQL guide] define it: a call that meets a busy key, denied access, a wrong set-up or closed
// locks is rejected as usual. The option has no effect together with WithAllowDegraded(false), and a
// lease that is lost still ends the handler.
//
// While the backend hangs, each call first waits up to 2s for it. Package fallback avoids that delay.
//
// A call fails open only after its whole [core.WithWait], and is rejected if its deadline or wait
// ends before the outage is known. It has no lease, so [core.WithMaxHold] does not limit it.
//
// [Redis guide]: https://github.com/latchkit/latchkit/blob/main/docs/redis.md#what-counts-as-an-outage
// [PostgreSQL guide]: https://github.com/latchkit/latchkit/blob/main/docs/postgres.md#failures
func WithFailOpen() Option { return newOption(rpc.WithFailOpen()) }
