package shop

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestCoreComment_WorksOnlyUnderTheLock(t *testing.T) {
	rdb := redistest.Start(t).Client()
	startPods(t, core.Redis(rdb))
	runs := countWork(0)
	ship := func(ctx context.Context) error {
		locks := locks[0]
		//docs:block core/doc.go locks.Acquire(
		return nil
	}

	release := hold(t, "order:42")
	impatient, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err := ship(impatient)
	release()
	wantError(t, err, context.DeadlineExceeded)
	wantEqual(t, "runs while the key is busy", runs.Load(), 0)

	wantError(t, ship(t.Context()), nil)
	wantEqual(t, "runs", runs.Load(), 1)
	wantEqual(t, "held afterwards", isHeld(t, "order:42"), false)
}

// An instance that adopts one of these blocks still excludes the instances that have not.
func TestEngines_KeepThePrefix(t *testing.T) {
	rdb := redistest.Start(t).Client()
	startPods(t, core.Redis(rdb))
	defer hold(t, "order:42")()

	for name, open := range map[string]func() (*core.Locks, error){
		"fallback.md": func() (*core.Locks, error) {
			//docs:block docs/fallback.md fallback.Wrap(
			return locks, err
		},
		"package fallback": func() (*core.Locks, error) {
			//docs:block fallback/doc.go fallback.Wrap(
			return locks, err
		},
		"time.md": func() (*core.Locks, error) {
			//docs:block docs/time.md core.WithAsyncRelease(
			return locks, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			engine, err := open()
			wantError(t, err, nil)
			defer engine.Close(t.Context())
			wantError(t, core.Do(t.Context(), engine, "order:42", func(context.Context) error { return nil }), core.ErrNotAcquired)
		})
	}
}

func TestDebugPage(t *testing.T) {
	startPods(t, core.Local())
	defer hold(t, "order:42")()
	mux, locks := http.NewServeMux(), locks[1]
	admin := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("User") == "admin" {
				next.ServeHTTP(w, r)
			}
		})
	}
	//docs:block docs/operations.md httplock.DebugHandler(

	for _, user := range []string{"admin", ""} {
		req, resp := httptest.NewRequest(http.MethodGet, "/debug/locks?q=order", nil), httptest.NewRecorder()
		req.Header.Set("User", user)
		mux.ServeHTTP(resp, req)
		wantEqual(t, "the key is shown to "+user, strings.Contains(resp.Body.String(), "order:42"), user == "admin")
	}
	wantEqual(t, "a POST", send(t.Context(), mux, "/debug/locks", "", "User", "admin").Code, http.StatusMethodNotAllowed)
}
