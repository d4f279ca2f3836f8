package httplock_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestLock(t *testing.T) { adaptertest.LockCases.RunHTTP(t, adapter) }

func TestLock_AbortHandlerPanicsThrough(t *testing.T) {
	locks := locktest.New(t)
	mux := http.NewServeMux()
	mux.Handle("/o/{id}", httplock.ByParam("id", httplock.WithLocker(locks))(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	})))
	func() {
		defer func() {
			if p := recover(); p != http.ErrAbortHandler {
				t.Errorf("panic %v", p)
			}
		}()
		adaptertest.Post(mux, "/o/1", "")
	}()
	lease, err := locks.Acquire(context.Background(), "id:1")
	if err != nil {
		t.Fatal(err)
	}
	_ = lease.Release(context.Background())
}
