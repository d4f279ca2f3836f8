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
)

func TestRelease_Overdue(t *testing.T) {
	const maxHold = time.Second
	for name, c := range map[string]struct {
		option    core.Option
		work      time.Duration
		isOverdue bool
		isLost    bool
	}{
		"in time":                 {core.WithTTL(time.Minute), maxHold / 2, false, false},
		"late":                    {core.WithTTL(time.Minute), 2 * maxHold, true, false},
		"asynchronous, in time":   {core.WithAsyncRelease(), maxHold / 2, false, false},
		"asynchronous, late":      {core.WithAsyncRelease(), 2 * maxHold, true, false},
		"later than the TTL, too": {core.WithTTL(time.Minute), time.Hour, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			logtest.Capture(t)
			synctest.Test(t, func(t *testing.T) {
				l := newFixture(t)
				lease := mustAcquire(t, l.locks(core.Local()), t.Context(), "k", core.WithMaxHold(maxHold), c.option)
				time.Sleep(c.work)
				lease.Release(t.Context())
				synctest.Wait()

				span := l.span("lock.release")
				if c.isOverdue {
					wantAttributes(t, span, attrOverdue.Bool(true))
				} else {
					wantNoAttributes(t, span, attrOverdue)
				}
				if c.isLost {
					wantAttributes(t, span, attrErrorType.String("lost"))
				} else {
					wantNoAttributes(t, span, attrErrorType)
				}
			})
		})
	}
}

// The next holder gets the same hold by a hand-off, but a limit of its own.
func TestRelease_OverdueIsNotHandedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t)
		locks := l.locks(core.Local(), core.WithMaxHold(time.Millisecond))
		first := mustAcquire(t, locks, t.Context(), "k")
		time.AfterFunc(2*time.Millisecond, func() { first.Release(t.Context()) })
		second := mustAcquire(t, locks, t.Context(), "k", core.WithWait(time.Minute))
		synctest.Wait()
		second.Release(t.Context())

		spans := l.spansNamed("lock.release")
		wantAttributes(t, spans[0], attrOverdue.Bool(true), attrHandOff.Bool(true))
		wantNoAttributes(t, spans[1], attrOverdue)
	})
}

func TestRelease_OverdueRequest(t *testing.T) {
	logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t)
		lock := httplock.By(httplock.Query("order"), httplock.WithLocker(l.locks(core.Local(), core.WithMaxHold(time.Second))))
		handler := lock(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))

		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/pay?order=42", nil))
		if w.Code != http.StatusServiceUnavailable {
			t.Errorf("the request got %d, want 503", w.Code)
		}
		wantAttributes(t, l.span("lock.release"), attrOverdue.Bool(true))
	})
}
