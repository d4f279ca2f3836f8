package fallback

import (
	"log/slog"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core/driver"
)

// Policy says who may pass while the store cannot serve.
type Policy uint8

const (
	// Local grants locks that exclude within this process. It is the default.
	Local Policy = iota
	// Allow grants whatever is asked for, beside all other holders, for work that may run twice rather than not at all.
	Allow
)

// Option sets how the fallback behaves. One that is out of its range is an error of core.New.
type Option func(*settings)

type settings struct {
	policy       Policy
	breaker      gobreaker.Settings
	maxLocalHold time.Duration
	onDegraded   func(Degradation)
	logger       *slog.Logger
	err          error // the first option out of range
}

func defaults() settings {
	return settings{breaker: gobreaker.Settings{
		Interval:     10 * time.Second,
		BucketPeriod: time.Second,
		Timeout:      2 * time.Second,
		ReadyToTrip:  func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= 3 },
	}}
}

func (s *settings) require(within bool, option string, given any, allowed string) {
	if !within && s.err == nil {
		s.err = driver.Invalid("fallback."+option, given, allowed)
	}
}

// WithPolicy sets who may pass while the store cannot serve; Local unless set.
func WithPolicy(p Policy) Option {
	return func(s *settings) {
		s.require(p <= Allow, "WithPolicy", uint8(p), "Local or Allow")
		s.policy = p
	}
}

// WithBreaker sets the breakers, of which each node has one, in place of the default: open after three failures in a row within
// 10 s, and ask again after 2 s. Fields that are zero have gobreaker's meaning. All failures within 100 ms count as one.
//
// OnStateChange is called in order, with Name and the node, from a goroutine that holds no lock, so it may use the locks. The
// other functions are called under a lock and may not. They are asked only about calls that the store could not serve.
func WithBreaker(st gobreaker.Settings) Option {
	if st.Timeout <= 0 {
		st.Timeout = time.Minute // as gobreaker has it
	}
	return func(s *settings) { s.breaker = st }
}

// WithMaxLocalHold bounds how long a lease is renewed without the store: it is lost with the renewal that would take it past d. The TTL
// that it has is not cut short, so choose d above that. 0, the default, sets no bound.
func WithMaxLocalHold(d time.Duration) Option {
	return func(s *settings) {
		s.require(d >= 0, "WithMaxLocalHold", d, "0 or more")
		s.maxLocalHold = d
	}
}

// WithOnDegraded has fn told of every lease that is held without the store. Calls come in order, from a goroutine that holds no
// lock, so fn may use the locks; one that is slow delays the later ones. At most 1,024 wait; Degradation.Missed counts the others.
func WithOnDegraded(fn func(Degradation)) Option { return func(s *settings) { s.onDegraded = fn } }

// WithLogger sets where it is logged that the store is away, and that it is back; slog.Default unless set.
func WithLogger(l *slog.Logger) Option { return func(s *settings) { s.logger = l } }

// Degradation tells of a lease that is held without the store.
type Degradation struct {
	What Crossing
	Key  string // prefix included
	Node string // the store's name for the node; "" where there is one only
	At   time.Time
	// Missed is how many were dropped before this one, because the function was too slow.
	Missed int
}

// Crossing is how a lease came to be degraded.
type Crossing uint8

const (
	// Granted here: the lease was acquired while the store was away.
	Granted Crossing = iota + 1
	// CarriedOver: the store granted the lease, and then could not renew it.
	CarriedOver
	// TakenElsewhere: when the store was back, another process had the key there. The lease here is lost; until then both held it.
	TakenElsewhere
)

func (c Crossing) String() string {
	return map[Crossing]string{Granted: "granted", CarriedOver: "carried over", TakenElsewhere: "taken elsewhere"}[c]
}
