package adaptertest

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// RunHTTPOnRedis runs the cases of Run on a real Redis server, and then stops the server.
func RunHTTPOnRedis(t *testing.T, h HTTP) {
	discardLogs(t)
	server := redistest.Start(t)
	rdb := server.Client()
	a := h.adapter("HTTP/1.1")
	// Each store gets a new client, because go-redis 9.17 races if it clones one that is connecting.
	a.Locks = func(t *testing.T) *core.Locks { return locksOn(t, core.Redis(server.Client())) }
	a.Lose = func(ctx context.Context, _ *core.Locks, _ string) error {
		return rdb.FlushDB(ctx).Err()
	}
	Run(t, a)
	t.Run("the server is down", func(t *testing.T) {
		call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), RetryAfter: 3 * time.Second}, Handle: succeed})
		if result := call(t.Context(), "pay", "42"); !result.handled() {
			t.Fatalf("%+v", result)
		}
		server.Kill()
		if result := call(t.Context(), "pay", "42"); result.Reason != admit.Unavailable || result.RetryAfter != 3*time.Second {
			t.Errorf("%+v, want unavailable", result)
		}
	})
	t.Run("key names in Redis", func(t *testing.T) {
		server.Restart()
		service := h.start(t, "HTTP/1.1", Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: a.locks(t)}},
			Handler: func(w http.ResponseWriter, r *http.Request) error {
				key := t.Name() + ":id:42"
				if n, err := rdb.Exists(r.Context(), key).Result(); n != 1 || err != nil {
					t.Errorf("%s: %d, %v", key, n, err)
				}
				return respond(w, nil)
			}})
		if got := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil); got.status != http.StatusCreated {
			t.Errorf("%+v", got)
		}
	})
}
