package chaos

import (
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/latchkit/latchkit/core"
)

// hold is an Acquire and its lease, as the holder saw them. Times come from now, and are 0
// for events that have not happened.
type hold struct {
	Process string
	ID      int64
	request

	Requested int64
	Refused   string
	Start     int64 // Acquire returned it
	Fence     int64
	Until     int64 // the last deadline that is known
	Seen      int64 // when its holder last saw it live
	Lost      int64 // its holder was notified of the loss
	Released  int64 // Release was called
	Finished  bool  // and has returned
}

// request is the arguments of an Acquire.
type request struct {
	Key   string
	Kind  core.Kind
	Limit int
	Fair  bool
}

// now returns the machine's monotonic clock in nanoseconds. All processes share it, it runs while
// one is paused, and Go's monotonic times come from it.
func now() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err)
	}
	return t.Nano()
}

// trustedEnd returns when the holder stopped trusting the lease. For a lost lease that is when it
// last saw it live, because the notification may be recorded late.
func (h *hold) trustedEnd() int64 {
	if h.Lost != 0 {
		return h.before(min(h.Until, h.Seen))
	}
	return h.before(h.Until)
}

// knownEnd returns the latest time at which the holder knew that the lease had ended.
func (h *hold) knownEnd() int64 {
	if h.Lost != 0 {
		return h.before(min(h.Until, h.Lost))
	}
	return h.before(h.Until)
}

func (h *hold) before(end int64) int64 {
	if h.Released != 0 {
		end = min(end, h.Released)
	}
	return max(end, h.Start)
}

func (h *hold) String() string {
	ms := func(t int64) time.Duration { return time.Duration(t).Truncate(time.Microsecond) }
	return fmt.Sprintf("%s/%d %v %q fence %d: requested %v, held %v to %v (until %v, lost %v, released %v)", h.Process, h.ID, h.Kind, h.Key,
		h.Fence, ms(h.Requested), ms(h.Start), ms(h.trustedEnd()), ms(h.Until), ms(h.Lost), ms(h.Released))
}

// recorder reports the holds of a process. Each line has one hold's whole state, and replaces the
// earlier lines about it.
type recorder struct {
	process string
	out     io.Writer
	last    atomic.Int64
}

// record is a hold that is being reported.
type record struct {
	recorder *recorder
	mu       sync.Mutex
	hold
}

func (r *record) update(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	line, _ := json.Marshal(&r.hold)
	_, _ = r.recorder.out.Write(append(line, '\n')) // one write, so that a kill cannot tear the line
}

// beginAcquire is called right before Acquire.
func (r *recorder) beginAcquire(q request) *record {
	e := &record{recorder: r, hold: hold{Process: r.process, ID: r.last.Add(1), request: q}}
	e.update(func() { e.Requested = now() })
	return e
}

func (r *record) refused(err error) { r.update(func() { r.Refused = err.Error() }) }

// acquired is called right after Acquire has returned a lease.
func (r *record) acquired(lease *core.Lease) {
	at, left := now(), time.Until(lease.Deadline())
	r.update(func() { r.Start, r.Seen, r.Until, r.Fence = at, at, at+int64(left), lease.Fence() })
}

// observe reports whether the lease is live, and records its deadline.
func (r *record) observe(lease *core.Lease) bool {
	at, left := now(), time.Until(lease.Deadline())
	if lease.Remaining() <= 0 {
		return false
	}
	r.update(func() { r.Seen, r.Until = at, max(r.Until, at+int64(left)) })
	return true
}

func (r *record) markLost() { at := now(); r.update(func() { r.Lost = at }) }

// beginRelease is called right before Release, and endRelease when it has returned.
func (r *record) beginRelease() { at := now(); r.update(func() { r.Released = at }) }
func (r *record) endRelease()   { r.update(func() { r.Finished = true }) }
