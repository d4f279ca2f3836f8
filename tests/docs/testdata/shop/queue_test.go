package shop

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

// redeliver calls handle as a broker does that redelivers at once and gives up after 20 deliveries.
func redeliver(handle func() error) (err error) {
	for range 20 {
		if err = handle(); err == nil {
			break
		}
	}
	return err
}

// transfer locks key in the first pod, and returns a transfer token for it.
func transfer(t *testing.T, key string) string {
	t.Helper()
	lease, err := locks.Acquire(t.Context(), key)
	wantError(t, err, nil)
	defer lease.Release(t.Context())
	token, err := lease.Transfer(t.Context(), time.Minute)
	wantError(t, err, nil)
	return token
}

func TestHandleTask(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs := countWork(0)

		release := hold(t, "account:7")
		wantError(t, handleTask(t.Context(), "7"), errLater)
		wantEqual(t, "runs while the key is busy", runs.Load(), 0)
		release()
		wantError(t, handleTask(t.Context(), "7"), nil)
		wantEqual(t, "runs", runs.Load(), 1)

		defer hold(t, "inner")()
		work = func(ctx context.Context) error {
			return core.Do(ctx, locks, "inner", func(context.Context) error { return nil })
		}
		err := handleTask(t.Context(), "7")
		wantError(t, err, core.ErrNotAcquired)
		wantEqual(t, "a busy lock inside the work counts as later", errors.Is(err, errLater), false)
	})
}

func TestHandleMessage(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs := countWork(time.Second, errWork)
		first := make(chan error, 1)
		go func() { first <- handleMessage(t.Context(), "m1") }()
		synctest.Wait()

		// The duplicate must not be acknowledged unless it does the work, because the first delivery fails.
		wantError(t, handleMessage(onPod(t.Context(), 1), "m1"), nil)
		wantEqual(t, "runs after the duplicate", runs.Load(), 2)
		wantError(t, <-first, errWork)

		wantError(t, handleMessage(t.Context(), "m1"), nil)
		wantEqual(t, "a message without an id is refused", handleMessage(t.Context(), "") != nil, true)
		wantEqual(t, "runs", runs.Load(), 2)
	})
}

func TestHandleMessage_ConsumerDied(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs := countWork(0)
		_, err := locks[1].Acquire(t.Context(), "message:m1", core.WithoutRenewal())
		wantError(t, err, nil)

		wantError(t, redeliver(func() error { return handleMessage(t.Context(), "m1") }), nil)
		wantEqual(t, "runs", runs.Load(), 1)
	})
}

func TestSubmitJob(t *testing.T) {
	withPods(t, func(t *testing.T) {
		var key, token string
		queueErr := errWork
		r := gin.New()
		r.Use(ginlock.Idempotency(userHeader, time.Hour))
		r.POST("/:order", ginlock.ByParam("order"), func(c *gin.Context) {
			err := submitJob(c.Request.Context(), func(k, tok string) error { key, token = k, tok; return queueErr })
			wantError(t, err, queueErr)
			if err != nil {
				c.Status(http.StatusServiceUnavailable)
				return
			}
			c.Status(http.StatusAccepted)
		})
		submit := func(click string) int {
			return send(t.Context(), r, "/42", "", "User", "7", "Idempotency-Key", click).Code
		}

		submit("first")
		wantEqual(t, "held after the queue failed", isHeld(t, "order:42"), false)
		queueErr = nil
		wantEqual(t, "first request", submit("first"), http.StatusAccepted)
		wantEqual(t, "its retry", submit("first"), http.StatusAccepted)
		wantEqual(t, "another request while the job is queued", submit("second"), http.StatusConflict)

		runs := countWork(time.Second)
		first := make(chan error, 1)
		began := time.Now()
		go func() { first <- handleJob(onPod(t.Context(), 1), key, token) }()
		synctest.Wait()
		wantError(t, handleJob(t.Context(), key, token), nil)
		wantError(t, <-first, nil)
		wantEqual(t, "runs, with that of a duplicate", runs.Load(), 2)
		wantEqual(t, "they ran one after the other", time.Since(began) >= 2*time.Second, true)
		wantEqual(t, "held after the job", isHeld(t, "order:42"), false)
	})
}

func TestHandleJob_OtherPrefix(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs, token := countWork(0), transfer(t, "order:42")
		worker, err := core.New(core.Local(), core.WithPrefix("worker:lock:"))
		wantError(t, err, nil)
		defer worker.Close(t.Context())
		locks[1] = worker

		wantError(t, handleJob(onPod(t.Context(), 1), "order:42", token), core.ErrInvalidOption)
		wantEqual(t, "runs", runs.Load(), 0)
	})
}

func TestHandleJob_WorkerDied(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs, token := countWork(0), transfer(t, "order:42")
		_, err := locks[1].Resume(t.Context(), token, core.WithoutRenewal())
		wantError(t, err, nil)

		wantError(t, redeliver(func() error { return handleJob(t.Context(), "order:42", token) }), nil)
		wantEqual(t, "runs", runs.Load(), 1)
	})
}

func TestHandleJob_FailedAttempt(t *testing.T) {
	withPods(t, func(t *testing.T) {
		countWork(0, errWork)
		wantError(t, handleJob(t.Context(), "order:42", transfer(t, "order:42")), errWork)
		wantEqual(t, "held after a failed attempt", isHeld(t, "order:42"), false)

		var next string
		work = func(ctx context.Context) error {
			return submitJob(ctx, func(_, token string) error { next = token; return nil })
		}
		wantError(t, handleJob(t.Context(), "order:42", transfer(t, "order:42")), nil)
		wantEqual(t, "held after an attempt that queued the job again", isHeld(t, "order:42"), true)

		runs := countWork(0)
		wantError(t, handleJob(onPod(t.Context(), 1), "order:42", next), nil)
		wantEqual(t, "runs of the new message", runs.Load(), 1)
		wantEqual(t, "held after it", isHeld(t, "order:42"), false)
	})
}

// An attempt runs out of time, and queues the job again. Like a real one, the queue obeys its context.
func TestHandleJob_SubmitsAgainAfterItsContextHasEnded(t *testing.T) {
	same := func(ctx context.Context) context.Context { return ctx }
	for name, c := range map[string]struct {
		forSubmit, forQueue func(context.Context) context.Context
		wantErr             error
	}{
		"WithoutCancel for both": {context.WithoutCancel, context.WithoutCancel, nil},
		"only for submitJob":     {context.WithoutCancel, same, context.DeadlineExceeded},
		"only for the queue":     {same, context.WithoutCancel, context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			withPods(t, func(t *testing.T) {
				var next string
				work = func(ctx context.Context) error {
					ctx, cancel := context.WithTimeout(ctx, time.Second)
					defer cancel()
					<-ctx.Done()
					return submitJob(c.forSubmit(ctx), func(_, token string) error { next = token; return c.forQueue(ctx).Err() })
				}
				wantError(t, handleJob(t.Context(), "order:42", transfer(t, "order:42")), c.wantErr)
				wantEqual(t, "held after the attempt", isHeld(t, "order:42"), c.wantErr == nil)
				if c.wantErr != nil {
					return
				}

				lease, err := locks[1].Resume(t.Context(), next)
				wantError(t, err, nil)
				wantError(t, lease.Release(t.Context()), nil)
			})
		})
	}
}

// The lease's own context has ended, because a shutdown has canceled the attempt.
func TestHandleJob_SubmitsAgainDuringClose(t *testing.T) {
	withPods(t, func(t *testing.T) {
		var next string
		work = func(ctx context.Context) error {
			<-ctx.Done()
			return submitJob(context.WithoutCancel(ctx), func(_, token string) error { next = token; return nil })
		}
		token, handled := transfer(t, "order:42"), make(chan error, 1)
		go func() { handled <- handleJob(t.Context(), "order:42", token) }()
		synctest.Wait()
		wantError(t, locks[0].Close(t.Context()), nil)
		wantError(t, <-handled, nil)

		lease, err := locks[1].Resume(t.Context(), next)
		wantError(t, err, nil)
		wantError(t, lease.Release(t.Context()), nil)
	})
}

func TestHandleJob_Shutdown(t *testing.T) {
	withPods(t, func(t *testing.T) {
		work = func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) }
		token, handled := transfer(t, "order:42"), make(chan error, 1)
		go func() { handled <- handleJob(t.Context(), "order:42", token) }()
		synctest.Wait()
		wantError(t, locks[0].Close(t.Context()), nil)
		wantError(t, <-handled, core.ErrClosed)

		runs := countWork(0)
		wantError(t, handleJob(onPod(t.Context(), 1), "order:42", token), nil)
		wantEqual(t, "runs of the redelivery", runs.Load(), 1)
	})
}
