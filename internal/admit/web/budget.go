package web

import (
	"sync/atomic"

	"github.com/latchkit/latchkit/internal/admit"
)

const (
	// DefaultBodyBudget is how many bytes of request bodies a process buffers for requests whose
	// handlers have not read them yet.
	DefaultBodyBudget = 64 << 20

	// smallBody is the size up to which a buffer is not counted. It costs about as much as its
	// connection does, and large uploads must not be able to starve ordinary requests.
	smallBody = 32 << 10
)

// bodyBudget is shared by all middlewares in the process.
var bodyBudget struct {
	limit atomic.Int64 // 0 means DefaultBodyBudget
	used  atomic.Int64
}

// SetBodyBudget sets the budget in bytes. Buffers that exist already are kept.
func SetBodyBudget(n int64) {
	admit.RequireBytes("SetBodyBudget", n, 1)
	bodyBudget.limit.Store(n)
}

func bodyBudgetLimit() int64 {
	if limit := bodyBudget.limit.Load(); limit != 0 {
		return limit
	}
	return DefaultBodyBudget
}

// reservation is one request's share of the budget. A nil reservation is unlimited.
type reservation struct {
	size atomic.Int64 // atomic because any goroutine may finish reading the body

	// isReadingKey is set while the user's key functions run. One of them may read the whole body,
	// which stays in memory nevertheless.
	isReadingKey atomic.Bool

	// isOptional is set when the request can do without a buffer. It then uses only the first half
	// of the budget, and leaves the rest to requests that would otherwise be rejected.
	isOptional bool
}

// hasRoom reports whether the other requests leave room for a buffer of size bytes. Any room is
// enough, so that a body larger than the whole budget can still be served. The budget is therefore
// exceeded by one body at most.
func (res *reservation) hasRoom(size, used int64) bool {
	if res == nil || size <= smallBody {
		return true
	}

	limit := bodyBudgetLimit()
	if res.isOptional {
		limit = (limit + 1) / 2
	}
	return used-res.size.Load() < limit
}

// grow raises the reservation to size bytes and reports whether there was room.
func (res *reservation) grow(size int64) bool {
	if res == nil || size <= max(smallBody, res.size.Load()) {
		return true
	}

	for {
		used := bodyBudget.used.Load()
		if !res.hasRoom(size, used) {
			return false
		}
		if bodyBudget.used.CompareAndSwap(used, used+size-res.size.Load()) {
			res.size.Store(size)
			return true
		}
	}
}

// release returns the reservation to the budget. It may be called more than once.
func (res *reservation) release() {
	if res == nil {
		return
	}
	if size := res.size.Swap(0); size > 0 {
		bodyBudget.used.Add(-size)
	}
}

// releaseAfterRead is called when the body has been read to its end.
func (res *reservation) releaseAfterRead() {
	if res != nil && !res.isReadingKey.Load() {
		res.release()
	}
}

var errOverBudget = &admit.KeyError{
	Reason: admit.Overloaded,
	Text:   "too many large requests are waiting; send this one again later",
}
