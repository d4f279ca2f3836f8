package admit

import (
	"sync"
	"time"
)

// logInterval is how often a continuing problem is logged. One line per request would flood
// the log.
const logInterval = 10 * time.Second

// outageHint is what an operator should check in an outage.
const outageHint = "check that the backend is up, reachable, writable and not full"

// The counters are shared by the whole process, because they concern the backend and not one
// middleware. denials counts the requests for which it refused the credentials or permissions.
var outages, denials logThrottle

// countersMu guards every logThrottle. They have no mutex of their own, because a Guard contains
// one and is copied while it is set up.
var countersMu sync.Mutex

// logThrottle limits one kind of log line to one per logInterval, and counts the requests in between.
type logThrottle struct {
	logged   time.Time
	unlogged int // requests since logged
}

// count records one request. It returns the number of requests to log, or 0 if it is too early
// for another line.
func (c *logThrottle) count(now time.Time) (n int) {
	countersMu.Lock()
	defer countersMu.Unlock()

	c.unlogged++
	if now.Sub(c.logged).Abs() < logInterval {
		return 0
	}
	n, c.logged, c.unlogged = c.unlogged, now, 0
	return n
}
