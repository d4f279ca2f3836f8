package core

import (
	"fmt"
	"log/slog"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Forever as a wait means until ctx ends: WithWait(Forever).
const Forever = time.Duration(math.MaxInt64)

// The bounds and the default of a lease's TTL.
const (
	MinTTL     = 10 * time.Millisecond
	MaxTTL     = 24 * time.Hour
	DefaultTTL = 30 * time.Second
)

// MaxKeep is for how long a key may be kept after the work was done.
const MaxKeep = 31 * 24 * time.Hour

// MaxResult is how many bytes a result that is kept may have. A server takes a larger value slowly, or never.
//
// Everybody who asks for the key reads all of it, on connections that other locks share. What is read at the same time has to come
// within half a second, which is some 50 MB at 1 Gbit/s: else callers get ErrUnavailable from a server that is well. So where many ask
// at once, keep the name of a large result, and the result elsewhere.
const MaxResult = 16 << 20

const (
	maxLimit       = 1 << 20
	maxLabel       = 128
	maxNote        = 128
	maxFingerprint = 128

	maxReplicas       = 64
	maxReplicaTimeout = time.Second
)

// Option sets how Acquire behaves. Options given to New are the defaults of every Acquire.
type Option func(*settings)

type settings struct {
	// driver.Hold has what the store is told: TTL, Kind, Limit, Fair, Label, Fingerprint, Replicas, and the prefix in Key.
	driver.Hold
	wait    time.Duration
	renew   bool
	maxHold time.Duration
	tracer  Tracer
	logger  *slog.Logger    // nil: slog.Default
	closing <-chan struct{} // the engine's; see watchClose
	err     error           // the first option out of range
}

func defaults() settings {
	return settings{Hold: driver.Hold{TTL: DefaultTTL, Label: processLabel}, renew: true}
}

// with returns the settings with opts applied, or the error of the first that is out of range.
func (s settings) with(opts []Option) (settings, error) {
	for _, o := range opts {
		if o == nil {
			continue
		}
		o(&s)
	}
	return s, s.err
}

// require keeps the error of the first option that is out of range. It has a type parameter since an option within its range is not to
// cost the memory of an interface.
func require[T any](s *settings, within bool, option string, given T, allowed string) {
	if !within && s.err == nil {
		s.err = driver.Invalid(option, given, allowed)
	}
}

// WithTTL sets the lease's time to live, 10 ms to 24 h; 30 s unless set. It bounds how long the key outlives a
// holder that crashes, not how long a hold may take: the watchdog renews it at a third. It does not bound the wait.
func WithTTL(d time.Duration) Option {
	return func(s *settings) {
		require(s, d >= MinTTL && d <= MaxTTL, "WithTTL", d, "between 10ms and 24h")
		s.TTL = d
	}
}

// WithWait sets how long Acquire waits for another holder: 0, the default, tries once; Forever waits until ctx ends.
func WithWait(d time.Duration) Option {
	return func(s *settings) {
		require(s, d >= 0, "WithWait", d, "at least 0")
		s.wait = d
	}
}

// WithoutRenewal leaves the lease to end with its TTL; Extend still works.
func WithoutRenewal() Option { return func(s *settings) { s.renew = false } }

// WithMaxHold ends the lease's context with ErrMaxHold after d, at least 1 ms, and stops renewal. The key stays
// until Release or until the TTL has passed. On a lease that re-enters another it ends the context only, while others work on.
func WithMaxHold(d time.Duration) Option {
	return func(s *settings) {
		require(s, d >= time.Millisecond, "WithMaxHold", d, "at least 1ms")
		s.maxHold = d
	}
}

// WithFair serves the waiters of all processes in order of arrival by the server's clock. Nobody passes them who asks
// with WithFair as well; one that does not, and comes when the key is free, may. A process that has not been heard of for
// 1 s, since it has died or stands still, is passed over, and has to stand at the end again. So each of those who wait
// says three times a second that it does.
func WithFair() Option { return func(s *settings) { s.Fair = true } }

// WithShared takes the key as one of many readers: no exclusive holder beside them. While an exclusive one waits, no new
// readers come in; where one always does, only WithFair, for all of them, lets readers in. A reader dies alone: its end
// keeps nobody out for longer than its own TTL.
func WithShared() Option {
	return func(s *settings) {
		require(s, s.Kind != Limited, "WithShared", "", "used without WithLimit")
		s.Kind = Shared
	}
}

// WithLimit takes the key as one of at most n holders, 1 to 1,048,576. A permit whose holder dies comes back with its
// TTL.
//
// The number belongs to the caller, not to the key: it is let in while fewer than its own n hold the key, whatever the
// others said. So where callers differ, as they do while a new number is deployed, the greatest n is how many there may
// be, and those with a smaller one wait for longer: after a change from 10 to 5 none comes in until fewer than 5 are left.
func WithLimit(n int) Option {
	return func(s *settings) {
		require(s, n >= 1 && n <= maxLimit, "WithLimit", n, "between 1 and 1048576")
		require(s, s.Kind != Shared, "WithLimit", n, "used without WithShared")
		s.Kind, s.Limit = Limited, n
	}
}

// WithPrefix stands before every key in the backend; none unless set. It must not contain "latchkit~", which names
// companions, nor a { without a whole {tag}, which would part them from their lock in a Cluster. Give it to New: Inspect and ForceRelease
// go by that one.
func WithPrefix(prefix string) Option {
	return func(s *settings) {
		require(s, !strings.Contains(prefix, driver.ReservedPrefix), "WithPrefix", strconv.Quote(prefix), "a string without "+driver.ReservedPrefix)
		_, tag, tagged := strings.Cut(prefix, "{")
		require(s, !tagged || strings.Index(tag, "}") > 0, "WithPrefix", strconv.Quote(prefix), "a string without {, or with a complete {tag}")
		s.Key.Prefix = prefix
	}
}

// WithReplicas has Acquire wait until n replicas of the Redis server, 0 to 64, have the lock: at most timeout, 1 ms to 1 s.
// If fewer have it by then, the lock is undone and Acquire says ErrUnavailable. It makes it unlikely, not impossible,
// that a failover forgets the lock: a replica without it may be the one that is promoted. Renewals do not wait. n = 0,
// the default, waits for none. Only Redis and Timestamp can do it; elsewhere it is an ErrInvalidOption.
func WithReplicas(n int, timeout time.Duration) Option {
	return func(s *settings) {
		require(s, n >= 0 && n <= maxReplicas, "WithReplicas", n, "between 0 and 64 replicas")
		require(s, n == 0 || timeout >= time.Millisecond && timeout <= maxReplicaTimeout, "WithReplicas", timeout, "between 1ms and 1s")
		s.Replicas, s.ReplicaTimeout = n, timeout
	}
}

// WithLabel says who holds the key, for people who inspect it: at most 128 bytes, host/pid unless set. No secrets.
func WithLabel(label string) Option {
	return func(s *settings) {
		require(s, len(label) <= maxLabel, "WithLabel", len(label), "at most 128 bytes")
		s.Label = label
	}
}

// WithFingerprint says what the work is done for, such as a hash of the request: at most 128 bytes. Whoever is kept out learns
// it (NotAcquiredError.Fingerprint). One that asks with another fingerprint than the holder's does not wait: it is not the same
// work, and will not be after the wait.
func WithFingerprint(fingerprint string) Option {
	return func(s *settings) {
		require(s, len(fingerprint) <= maxFingerprint, "WithFingerprint", len(fingerprint), "at most 128 bytes")
		s.Fingerprint = fingerprint
	}
}

// WithLogger sets where an engine logs lost leases; slog.Default() unless set. Give it to New.
func WithLogger(l *slog.Logger) Option { return func(s *settings) { s.logger = l } }

// WithTracer has t told what happens; see Tracer, and otellock for one. Nil, the default, means none. A Backend hears of
// the one that New is given.
func WithTracer(t Tracer) Option { return func(s *settings) { s.tracer = t } }

// watchClose returns an Option that sets *closing to a channel that is closed when the engine's
// Close begins. Being an Option, it reaches the engine through any Locker that wraps it.
func watchClose(closing *<-chan struct{}) Option {
	return func(s *settings) { *closing = s.closing }
}

// processLabel is the default label: host/pid.
var processLabel = func() string {
	host, err := os.Hostname()
	if err != nil {
		host = "?"
	}
	label := fmt.Sprintf("%s/%d", host, os.Getpid())
	return label[max(0, len(label)-maxLabel):]
}()
