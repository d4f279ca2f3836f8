package admit

import (
	"sync"
	"time"
)

// outageLogInterval is how often a continuing outage is logged. One line per request would flood
// the log.
const outageLogInterval = 10 * time.Second

// outageHint is what an operator should check in an outage.
const outageHint = "check that the backend is up, reachable, writable and not full"

// The counters are shared by the whole process, because they concern the backend and not one
// middleware. denials counts the requests for which it refused the credentials or permissions.
var outages, denials outageCounter

// countersMu guards every outageCounter. They have no mutex of their own, because a Guard contains
// one and is copied while it is set up.
var countersMu sync.Mutex

// outageCounter counts requests for which no lock could be taken.
type outageCounter struct {
	logged   time.Time
	rejected int // since logged
}

// count records one request. It returns the number of requests to log, or 0 if it is too early
// for another line.
func (c *outageCounter) count(now time.Time) (n int) {
	countersMu.Lock()
	defer countersMu.Unlock()

	c.rejected++
	if now.Sub(c.logged).Abs() < outageLogInterval {
		return 0
	}
	n, c.logged, c.rejected = c.rejected, now, 0
	return n
}
