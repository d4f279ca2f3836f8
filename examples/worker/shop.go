package main

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
)

// queueTime is how long a job may wait for a worker before the order is unlocked.
const queueTime = time.Minute

// A job is the message from the request to the worker.
type job struct {
	Key   string `json:"key"`
	Token string `json:"token"` // a secret: do not log it
}

// newShop returns the web service. enqueue sends a message to the workers.
func newShop(locks *core.Locks, enqueue func(ctx context.Context, message []byte) error) http.Handler {
	ship := func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		lease, _ := core.FromContext(ctx)
		token, err := lease.Transfer(ctx, queueTime)
		if err != nil {
			http.Error(w, "try again later", http.StatusServiceUnavailable)
			return
		}

		message, err := json.Marshal(job{Key: lease.Key(), Token: token})
		if err == nil {
			err = enqueue(ctx, message)
		}
		if err != nil {
			// No worker will come, so take the lock back and free it.
			if resumed, err := locks.Resume(context.WithoutCancel(ctx), token); err == nil {
				_ = resumed.Release(ctx)
			}
			http.Error(w, "try again later", http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusAccepted)
	}

	lock := httplock.By(httplock.Param("order"), httplock.WithLocker(locks))
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/ship", lock(http.HandlerFunc(ship)))
	return mux
}
