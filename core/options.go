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

// Forever, passed to [WithWait], waits until the context ends. Passed to [WithMaxHold], it sets no limit.
const Forever = time.Duration(math.MaxInt64)

// The bounds and the default of a lease's TTL.
const (
	MinTTL     = 10 * time.Millisecond
	MaxTTL     = 24 * time.Hour
	DefaultTTL = 30 * time.Second
)

// MaxKeep is the longest time for which a key can stay completed.
const MaxKeep = 31 * 24 * time.Hour

// MaxResult is the maximum size of a stored result in bytes.
//
// Every caller of a completed key reads the whole result, over connections that other locks share.
// If concurrent reads exceed what the network delivers in a second or two, callers get
// [ErrUnavailable] from a healthy server. When many callers read a large result, store it elsewhere
// and complete the key with a reference to it.
//
// A result above Redis's proto-max-bulk-len or client-query-buffer-limit is dropped, and the key is
// completed without it.
const MaxResult = 16 << 20

const (
	maxLimit       = 1 << 20
	maxLabel       = 128
	maxNote        = 128
	maxFingerprint = 128

	maxReplicas       = 64
	maxReplicaTimeout = time.Second
)

// Option configures an Acquire. Options passed to [New] are the defaults for every Acquire.
type Option func(*settings)

// An option copies its string when it is created, not when it is applied, because the caller may
// keep the Option and reuse the string's memory.

type settings struct {
	// Hold has the settings that are passed to the backend, including the prefix in Key.
	driver.Hold
	wait         time.Duration
	renew        bool
	asyncRelease bool
	maxHold      time.Duration
	tracer       Tracer
	name         string          // not in Hold, because holds that differ are not handed off
	logger       *slog.Logger    // nil means slog.Default
	closing      <-chan struct{} // the engine's; see watchClose
	err          error           // the error of the first invalid option
}

func defaults() settings {
	return settings{Hold: driver.Hold{TTL: DefaultTTL, Label: processLabel}, renew: true}
}

// apply applies opts, and returns the error of the first invalid one.
func (s *settings) apply(opts []Option) error {
	for _, opt := range opts {
		if opt != nil {
			opt(s)
		}
	}
	return s.err
}

// require records the error of the first invalid option. It is generic so that a valid option does
// not allocate by converting its value to an interface.
func require[T any](s *settings, valid bool, option string, value T, rule string) {
	if !valid && s.err == nil {
		s.err = driver.Invalid(option, value, rule)
	}
}

// WithTTL sets the lease's time to live, between 10 ms and 24 h. The default is 30 s.
//
// The TTL limits how long a crashed holder blocks the key. It does not limit the work, because the
// lease is renewed every third of the TTL, and it does not limit the wait.
func WithTTL(d time.Duration) Option {
	return func(s *settings) {
		require(s, d >= MinTTL && d <= MaxTTL, "WithTTL", d, "between 10ms and 24h")
		s.TTL = d
	}
}

// WithWait sets how long Acquire waits for the key. The default, 0, tries once. [Forever] waits
// until the context ends.
func WithWait(d time.Duration) Option {
	return func(s *settings) {
		require(s, d >= 0, "WithWait", d, "at least 0")
		s.wait = d
	}
}

// WithoutRenewal turns off automatic renewal, so the lease ends with its TTL unless [Lease.Extend]
// is called. The holder then learns of a deleted key only from Extend or Release.
func WithoutRenewal() Option { return func(s *settings) { s.renew = false } }

// WithMaxHold cancels the lease's context with [ErrMaxHold] after d, which must be at least 1 ms,
// and stops renewal. The key stays locked until Release or [Lease.Deadline], so work that ignores its
// context loses the key at most one TTL later, and can then overlap with the next holder. On a
// reentrant lease the option cancels only that lease's context, and the outer lease is still renewed.
//
// Without this option, a lock that a middleware or a unary interceptor has held for five minutes is
// reported as stuck at its next renewal, and stays held. For a request that is meant to take longer,
// such as a WebSocket or a long upload, pass [Forever] to each of its locks.
func WithMaxHold(d time.Duration) Option {
	return func(s *settings) {
		require(s, d >= time.Millisecond, "WithMaxHold", d, "at least 1ms")
		s.maxHold = d
	}
}

// WithFair makes the lock a fair lock: waiters of all processes are served in the order in which
// they reached the server. A caller without WithFair can still take the key at a moment when it is
// free.
//
// Each fair waiter sends a heartbeat about three times a second. A waiter that has been silent for
// 1 s, because its process died or is paused, is skipped and may lose its place. An engine queues at
// most 1,024 waiters for one key on the server; further ones wait locally, in order, for a place.
func WithFair() Option { return func(s *settings) { s.Fair = true } }

// WithShared takes the read side of a read-write lock. Any number of readers can hold the key, but
// not together with an exclusive holder.
//
// A waiting writer blocks new readers, so a constant supply of writers starves readers unless all
// callers use [WithFair]. Each reader has its own TTL.
//
// A reader cannot upgrade its lock. That error matches both [ErrInvalidOption] and [ErrNotAcquired],
// so check for the first before you retry.
func WithShared() Option {
	return func(s *settings) {
		require(s, s.Kind != Limited, "WithShared", "", "used without WithLimit")
		s.Kind = Shared
	}
}

// WithLimit makes the key a semaphore with n permits, between 1 and 1,048,576, and takes one of
// them. The permit of a crashed holder returns when its TTL ends.
//
// The limit belongs to the caller, not to the key: a caller is admitted while there are fewer than
// its own n holders. If callers disagree, as they do while a new limit is deployed, the largest n
// bounds the holders, and callers with a smaller n wait longer.
func WithLimit(n int) Option {
	return func(s *settings) {
		require(s, n >= 1 && n <= maxLimit, "WithLimit", n, "between 1 and 1048576")
		require(s, s.Kind != Shared, "WithLimit", n, "used without WithShared")
		s.Kind, s.Limit = Limited, n
	}
}

// WithPrefix sets a prefix for every key in the backend. The default is none. Pass it to [New],
// because Inspect and ForceRelease use the engine's prefix. Choose one that no cache uses, such as
// "shop:lock:", because deleting a lock's key frees the lock.
//
// The prefix must not contain "latchkit~", which marks latchkit's own keys. It may contain "{" only
// as part of a complete {tag}; otherwise Redis Cluster would put a lock and its wait queue in
// different slots.
func WithPrefix(prefix string) Option {
	prefix = strings.Clone(prefix)
	return func(s *settings) {
		require(s, !strings.Contains(prefix, driver.ReservedPrefix), "WithPrefix", strconv.Quote(prefix), "a string without "+driver.ReservedPrefix)
		_, tag, tagged := strings.Cut(prefix, "{")
		require(s, !tagged || strings.Index(tag, "}") > 0, "WithPrefix", strconv.Quote(prefix), "a string without {, or with a complete {tag}")
		s.Key.Prefix = prefix
	}
}

// WithReplicas makes Acquire wait until n replicas of the Redis server, between 0 and 64, have the
// lock. If that takes longer than timeout, between 1 ms and 1 s, the lock is rolled back and Acquire
// returns [ErrUnavailable]. The default, n = 0, waits for none. Renewals do not wait.
//
// This makes it unlikely, but not impossible, that a failover loses the lock, because a replica
// without it may be promoted. Backends other than [Redis] and [Timestamp] return [ErrInvalidOption].
func WithReplicas(n int, timeout time.Duration) Option {
	return func(s *settings) {
		require(s, n >= 0 && n <= maxReplicas, "WithReplicas", n, "between 0 and 64 replicas")
		require(s, n == 0 || timeout >= time.Millisecond && timeout <= maxReplicaTimeout, "WithReplicas", timeout, "between 1ms and 1s")
		s.Replicas, s.ReplicaTimeout = n, timeout
	}
}

// WithLabel names the holder for people who inspect the key. The label has at most 128 bytes and
// must not contain secrets. The default is host/pid.
func WithLabel(label string) Option {
	label = strings.Clone(label)
	return func(s *settings) {
		require(s, len(label) <= maxLabel, "WithLabel", len(label), "at most 128 bytes")
		s.Label = label
	}
}

// WithName tells the [Tracer] what kind of lock this is, such as "order" for the key "order:42". The
// name is not stored, and does not affect who gets the lock. Use a constant and never a part of the
// key, because names appear on spans and may become metric labels.
//
// The default is none, also for [Do], [Once] and [Lead]. A middleware names its locks after its key
// function, which overrides a name that was passed to [New].
func WithName(name string) Option {
	name = strings.Clone(name)
	return func(s *settings) { s.name = name }
}

// WithFingerprint identifies the work, for example by a hash of the request, in at most 128 bytes.
// A caller that finds the key held or completed under a different fingerprint fails at once, with
// Mismatch set in its [NotAcquiredError] and without the stored result.
func WithFingerprint(fingerprint string) Option {
	fingerprint = strings.Clone(fingerprint)
	return func(s *settings) {
		require(s, len(fingerprint) <= maxFingerprint, "WithFingerprint", len(fingerprint), "at most 128 bytes")
		s.Fingerprint = fingerprint
	}
}

// WithLogger sets the logger for lost leases and other problems that no caller sees. Pass it to
// [New]. The default is [slog.Default]. Middlewares always log to slog.Default.
//
// A logger that blocks delays a call or an election by up to a second for each line.
func WithLogger(l *slog.Logger) Option { return func(s *settings) { s.logger = l } }

// WithTracer sets the [Tracer]; package otellock provides one. The default, nil, means none. Events
// of the backend go to the Tracer that was passed to [New].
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
