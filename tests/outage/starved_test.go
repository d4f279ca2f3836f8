//go:build unix

package outage_test

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

var runStarved = flag.Bool("outages.starved", false, "run the cases that keep two cores busy for minutes")

func requireStarved(t *testing.T) {
	t.Helper()
	if !*runStarved {
		t.Skip("make test-starved runs this case")
	}
}

// The instance has a quarter of a core for 50 requests that compute, and Redis is healthy.
func TestStarved_DoesNotFallBackBesideAHealthyRedis(t *testing.T) {
	requireStarved(t)
	cert := redistest.NewCertificate(t)
	server, tlsAddr := redistest.StartTLS(t, cert)
	in := startInstance(t, tlsAddr, cert)

	other, err := core.New(core.Redis(server.Client()))
	must(t, err)
	defer other.Close(t.Context())
	lease, err := other.Acquire(t.Context(), "order:42")
	must(t, err)
	defer lease.Release(t.Context())
	testwait.Until(t, "the instance finds the order locked", func() bool { return in.post("/orders/42/pay") == http.StatusConflict })

	in.keepBusy(t, 50)
	stopThrottling := in.throttle(t)
	stopPaying := in.startPaying(t, 200*time.Millisecond, func(int) string { return "42" })
	time.Sleep(45 * time.Second)
	stopThrottling()
	statuses := stopPaying()

	t.Logf("the payments got the statuses %v", statuses)
	for status, n := range statuses {
		if status != http.StatusConflict && status != http.StatusServiceUnavailable {
			t.Errorf("%d payments of the locked order got %d, want 409 or 503", n, status)
		}
	}
	if changes := in.stateChanges(); len(changes) > 0 {
		t.Errorf("the breaker changed its state %d times, want it to stay closed", len(changes))
	}
}

// A busy instance takes longer to find a hang. It must then stay on local locks until Redis is back.
func TestStarved_FallsBackInAHang(t *testing.T) {
	requireStarved(t)
	for _, c := range []struct {
		requests int
		usesTLS  bool
	}{{0, false}, {4, false}, {16, false}, {48, false}, {16, true}, {48, true}} {
		t.Run(fmt.Sprint(c.requests, " requests, TLS ", c.usesTLS), func(t *testing.T) {
			cert := redistest.NewCertificate(t)
			server, addr := redistest.StartTLS(t, cert)
			if !c.usesTLS {
				addr, cert = server.Addr(), nil
			}
			in := startInstance(t, addr, cert)
			testwait.Until(t, "the instance takes a payment", func() bool { return in.post("/orders/first/pay") == http.StatusCreated })
			in.keepBusy(t, c.requests)

			server.Pause()
			paused := time.Now()
			stopPaying := in.startPaying(t, 50*time.Millisecond, orderName)
			testwait.Until(t, "the breaker opens", func() bool { return len(in.stateChanges()) > 0 })
			t.Logf("the breaker opened after %.1f s", in.stateChanges()[0].at.Sub(paused).Seconds())

			time.Sleep(20 * time.Second) // long enough for several probes of the open breaker
			t.Logf("the payments got the statuses %v", stopPaying())
			if changes := in.stateChanges(); len(changes) > 1 {
				t.Errorf("the breaker closed after %.1f s, want it to stay open during the hang", changes[1].at.Sub(paused).Seconds())
			}

			server.Resume()
			testwait.Until(t, "the breaker closes", func() bool {
				changes := in.stateChanges()
				return !changes[len(changes)-1].isOpen
			})
		})
	}
}

// throttle leaves the instance a quarter of a core, as a container's limit would: its two threads
// run for an eighth of each period of 100 ms.
func (in *instance) throttle(t *testing.T) (stop func()) {
	const period = 100 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	var throttling sync.WaitGroup
	throttling.Go(func() {
		for ctx.Err() == nil {
			in.process.Signal(syscall.SIGSTOP)
			time.Sleep(period - period/8)
			in.process.Signal(syscall.SIGCONT)
			time.Sleep(period / 8)
		}
	})
	t.Cleanup(throttling.Wait)
	return func() { cancel(); throttling.Wait() }
}

// startPaying sends a payment in each interval. stop returns how often each status has occurred.
func (in *instance) startPaying(t *testing.T, interval time.Duration, order func(i int) string) (stop func() (statuses map[int]int)) {
	return startRequests(t, interval, func(i int) int { return in.post("/orders/" + order(i) + "/pay") })
}
