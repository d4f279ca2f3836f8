package redisconn

import (
	"errors"
	"runtime"
	"sync/atomic"
	"time"
)

// In a process that is short of CPU, each step of a probe waits behind the other goroutines. A fixed
// timeout would then say more about the process than about the server.
const (
	probeSteps      = 10 // how many such waits a dial with TLS, or a reply, is allowed
	maxCPUAllowance = 30 * time.Second
)

// errDialCutShort means that a dialer's own timeout has passed within the allowance. go-redis's
// DialTimeout, 5 s by default, includes the TLS handshake, for which a starved process can need longer.
var errDialCutShort = errors.New("the dialer gave up while the process was short of CPU")

// testHookYield lets a test add to the wait that cpuAllowance measures.
var testHookYield atomic.Pointer[func()]

// cpuAllowance returns how much to add to a timeout of a probe that starts now. With a free core it
// is a few microseconds.
func cpuAllowance() time.Duration {
	began := time.Now()
	runtime.Gosched()
	if hook := testHookYield.Load(); hook != nil {
		(*hook)()
	}
	return min(probeSteps*time.Since(began), maxCPUAllowance)
}
