package otellock_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	. "github.com/latchkit/latchkit/otellock"
)

// The alert needs a series that exists at 0 before the lock is stuck, and that stops growing afterwards.
func TestMetrics_StuckRenewals(t *testing.T) {
	logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t, WithMetricsByName())
		locks := l.locks(core.Local())
		stuckAfter := func(d time.Duration, name string) int64 {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			n, series := l.sum("latchkit.renewal.stuck", attrName.String(name))
			if series != 1 {
				t.Errorf("%s has %d series, want 1", name, series)
			}
			return n
		}

		job := mustAcquire(t, locks, t.Context(), "report", core.WithName("report"))
		defer job.Release(t.Context())
		lock := httplock.By(httplock.Query("order"), httplock.WithLocker(locks))
		handler := lock(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(6 * time.Minute) }))
		go handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/pay?order=42", nil))

		if n := stuckAfter(5*time.Minute-time.Second, "order"); n != 0 {
			t.Errorf("within five minutes %d renewals are stuck, want 0", n)
		}
		first, last := stuckAfter(15*time.Second, "order"), stuckAfter(time.Minute, "order")
		if later := stuckAfter(10*time.Minute, "order"); first == 0 || last <= first || later != last {
			t.Errorf("the counter is %d, then %d at the request's end and %d later; want it to grow only until that end", first, last, later)
		}
		if n := stuckAfter(0, "report"); n != 0 {
			t.Errorf("%d renewals of the job are stuck, want 0", n)
		}
	})
}
