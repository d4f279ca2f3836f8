// Package redlock makes one store out of several that know nothing of each other: a lock is held while a majority of them say so.
//
// Two majorities share a node, and that one has given the key to one of them only. Three things could undo this, and each has a
// file: a node forgets what it has granted (memory.go), what was asked of a node is done there later than its undoing (member.go),
// and nodes disagree about which fence is the next (fence.go). Package tests/model explores what can come of the rules.
//
// Source: https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/
package redlock

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	// DefaultNodeTimeout is for how long a node is waited for, unless WithNodeTimeout says otherwise.
	DefaultNodeTimeout = 250 * time.Millisecond
	// DefaultMaxTTL is the longest TTL, unless WithMaxTTL says otherwise.
	DefaultMaxTTL = time.Minute

	fewestNodes, mostNodes = 3, 15
)

// Option sets how a RedLock behaves.
type Option func(*RedLock)

// WithNodeTimeout is core.WithNodeTimeout.
func WithNodeTimeout(d time.Duration) Option {
	return func(r *RedLock) { r.set(&r.timeout, "WithNodeTimeout", d, time.Millisecond, 10*time.Second) }
}

// WithMaxTTL is core.WithMaxTTL.
func WithMaxTTL(d time.Duration) Option {
	return func(r *RedLock) { r.set(&r.maxTTL, "WithMaxTTL", d, 10*time.Millisecond, 24*time.Hour) }
}

// WithStrictRestart is core.WithStrictRestart.
func WithStrictRestart() Option { return func(r *RedLock) { r.strict = true } }

func (r *RedLock) set(to *time.Duration, option string, d, least, most time.Duration) {
	if d < least || d > most {
		r.invalid = driver.Invalid(option, d, fmt.Sprintf("%v to %v", least, most))
	}
	*to = d
}

// RedLock is a driver.Backend, Inspector, Checker and Reporter.
type RedLock struct {
	nodes   []*member
	quorum  int
	timeout time.Duration
	maxTTL  time.Duration
	strict  bool
	invalid error
	gap     atomic.Int64 // when a node has last left something unanswered, in ns since 1970

	mu      sync.Mutex
	fenced  int64 // the greatest fence that was handed out
	looked  *look // the latest
	tells   []func(event any)
	watches map[driver.Key][]*watch
}

// New returns a RedLock over 3 to 15 nodes. It asks them nothing yet; what is wrong with them, Check says.
func New(nodes []Node, opts ...Option) *RedLock {
	r := &RedLock{quorum: len(nodes)/2 + 1, timeout: DefaultNodeTimeout, maxTTL: DefaultMaxTTL, watches: map[driver.Key][]*watch{}}
	if len(nodes) < fewestNodes || len(nodes) > mostNodes {
		r.invalid = fmt.Errorf("%w: RedLock of %d nodes: allowed are %d to %d", driver.ErrInvalidOption, len(nodes), fewestNodes, mostNodes)
	}
	for i, n := range nodes {
		r.nodes = append(r.nodes, &member{Node: n, queues: map[string][]func(){}, repeats: map[string]*time.Timer{}})
		if n == nil {
			r.invalid = fmt.Errorf("%w: RedLock: node %d is nil", driver.ErrInvalidOption, i)
		} else if c, ok := n.(driver.Checker); ok && c.Check() != nil {
			r.invalid = fmt.Errorf("RedLock: node %d: %w", i, c.Check())
		}
	}
	for _, o := range opts {
		if o != nil {
			o(r)
		}
	}
	return r
}

// Name implements driver.Backend.
func (*RedLock) Name() string { return "redlock" }

// Check implements driver.Checker: it refuses a server that is given twice, and enrols the nodes that answer.
func (r *RedLock) Check() error {
	if r.invalid != nil {
		return r.invalid
	}
	l := r.look(0)
	<-l.over
	return l.err
}

// refuses returns why h cannot be held here, whatever the nodes say.
func (r *RedLock) refuses(h driver.Hold) error {
	var why string
	switch {
	case r.invalid != nil:
		return r.invalid
	case h.Fair:
		why = "WithFair: its nodes have no common order of arrival"
	case h.Kind == driver.Limited:
		why = "WithLimit: two majorities of its nodes share one, but three need not, so they cannot count"
	case h.Join != "":
		why = "a hold of another process cannot be joined: its nodes may disagree about whether that stands"
	case h.Replicas > 0:
		why = "WithReplicas: its nodes stand for each other"
	case h.TTL > r.maxTTL:
		why = fmt.Sprintf("a TTL of %v: allowed is up to %v, see WithMaxTTL", h.TTL, r.maxTTL)
	default:
		return nil
	}
	return fmt.Errorf("%w: RedLock: %s", driver.ErrInvalidOption, why)
}

// Close implements driver.Backend. Nodes that are silent are told of releases for a minute yet, and of completed work as long as it is
// kept.
func (r *RedLock) Close() error {
	if r.invalid != nil {
		return nil
	}
	var all sync.WaitGroup
	for _, m := range r.nodes {
		all.Go(func() { _ = m.Close() }) // one that hangs takes half a second
	}
	all.Wait()
	return nil
}

// Report implements driver.Reporter.
func (r *RedLock) Report(tell func(event any)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tells = append(r.tells, tell)
}
