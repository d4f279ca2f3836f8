package redisconn

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// Without that time, the first probe of an outage would have to run to its end.
func TestTimeProbe_AfterFirstWrite(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		rt := New(redistest.Start(t).Client())
		rt.TimeProbe()
		rt.NoteWrite()
		testwait.Until(t, "a probe has been timed", func() bool { return rt.entry.health.probeTime.Load() > 0 })
	})
}

// A healthy server behind a slow dialer must not look hung while a probe is dialing.
func TestFailsProbe_AllowsForSlowDials(t *testing.T) {
	const dialTime, timeout = 400 * time.Millisecond, 250 * time.Millisecond

	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		h := newServerHealth(&redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) {
			time.Sleep(dialTime)
			client, server := net.Pipe()
			if !hangs.Load() {
				go func() {
					_, _ = server.Read(make([]byte, 64))
					time.Sleep(time.Millisecond)
					_, _ = server.Write([]byte("+PONG\r\n"))
				}()
			}
			return client, nil
		}})
		s := &Router{entry: &node{health: h}}
		failsAfter := func(wait time.Duration) bool {
			defer time.Sleep(5 * time.Second) // until the probe is forgotten
			s.StartProbe()
			time.Sleep(wait)
			return s.FailsProbe(timeout)
		}

		if failsAfter(dialTime - time.Millisecond) {
			t.Error("the first probe fails while it is dialing")
		}
		if failsAfter(dialTime - time.Millisecond) {
			t.Error("a probe fails sooner than the last one succeeded")
		}
		hangs.Store(true)
		if !failsAfter(2*dialTime + 10*time.Millisecond) {
			t.Error("an overdue probe does not fail")
		}
	})
}
