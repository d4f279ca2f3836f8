package shop

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

// withPods runs test on two pods with a fake clock.
func withPods(t *testing.T, test func(t *testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		startPods(t, core.Local())
		test(t)
	})
}

func TestHandleTask(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs, requeued := countWork(0), 0
		requeue := func(time.Duration) error { requeued++; return nil }

		release := hold(t, "account:7")
		wantError(t, handleTask(t.Context(), "7", requeue), nil)
		wantEqual(t, "runs while the key is busy", runs.Load(), 0)
		release()
		wantError(t, handleTask(t.Context(), "7", requeue), nil)
		wantEqual(t, "runs", runs.Load(), 1)

		defer hold(t, "inner")()
		work = func(ctx context.Context) error {
			return core.Do(ctx, locks, "inner", func(context.Context) error { return nil })
		}
		wantError(t, handleTask(t.Context(), "7", requeue), core.ErrNotAcquired)
		wantEqual(t, "requeued tasks", requeued, 1)
	})
}

func TestHandleMessage(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs := countWork(time.Second, errWork)
		first := make(chan error)
		go func() { first <- handleMessage(t.Context(), "m1") }()
		synctest.Wait()

		wantError(t, handleMessage(onPod(t.Context(), 1), "m1"), core.ErrNotAcquired)
		wantError(t, <-first, errWork)
		wantError(t, handleMessage(onPod(t.Context(), 1), "m1"), nil)
		wantError(t, handleMessage(t.Context(), "m1"), nil)
		wantEqual(t, "a message without an id is refused", handleMessage(t.Context(), "") != nil, true)
		wantEqual(t, "runs", runs.Load(), 2)
	})
}

func TestRunScheduler(t *testing.T) {
	withPods(t, func(t *testing.T) {
		var runs [2]atomic.Int32
		work = func(ctx context.Context) error {
			runs[ctx.Value(podKey{}).(int)].Add(1)
			time.Sleep(20 * time.Second)
			return nil
		}
		start := func(pod int) (stop func()) {
			ctx, cancel := context.WithCancel(onPod(t.Context(), pod))
			ended := make(chan error)
			go func() { ended <- runScheduler(ctx) }()
			synctest.Wait()
			return func() { cancel(); wantError(t, <-ended, context.Canceled) }
		}
		stopLeader, stopStandby := start(0), start(1)
		defer stopStandby()

		time.Sleep(3*time.Minute + time.Second)
		began := time.Now()
		stopLeader()
		wantEqual(t, "the leader's wait for its job", time.Since(began), 19*time.Second)
		wantEqual(t, "runs of the leader", runs[0].Load(), 3)
		wantEqual(t, "runs of the standby", runs[1].Load(), 0)

		time.Sleep(2*time.Minute + 30*time.Second)
		wantEqual(t, "runs after the takeover", runs[1].Load(), 2)
	})
}

func TestSubmitJob(t *testing.T) {
	withPods(t, func(t *testing.T) {
		var key, token string
		queueErr := errWork
		r := gin.New()
		r.POST("/:order", ginlock.ByParam("order"), func(c *gin.Context) {
			err := submitJob(c.Request.Context(), func(k, tok string) error { key, token = k, tok; return queueErr })
			wantError(t, err, queueErr)
			c.Status(http.StatusAccepted)
		})

		send(t.Context(), r, "/42", "")
		wantEqual(t, "held after the queue failed", isHeld(t, "order:42"), false)
		queueErr = nil
		wantEqual(t, "first request", send(t.Context(), r, "/42", "").Code, http.StatusAccepted)
		wantEqual(t, "request while the job is queued", send(t.Context(), r, "/42", "").Code, http.StatusConflict)

		runs, worker := countWork(time.Second), onPod(t.Context(), 1)
		first := make(chan error)
		go func() { first <- handleJob(worker, key, token) }()
		synctest.Wait()
		wantError(t, handleJob(t.Context(), key, token), core.ErrNotAcquired)
		wantError(t, <-first, nil)
		wantEqual(t, "held after the job", isHeld(t, "order:42"), false)

		wantError(t, handleJob(worker, key, token), nil)
		wantEqual(t, "runs, with that of a used token", runs.Load(), 2)

		wantError(t, handleJob(worker, key, token[:10]), nil)
		wantEqual(t, "runs, with that of a damaged token", runs.Load(), 3)
	})
}

func TestStartExport(t *testing.T) {
	withPods(t, func(t *testing.T) {
		ended := make(chan error, 1)
		work = func(ctx context.Context) error {
			select {
			case <-time.After(10 * time.Minute):
			case <-ctx.Done():
			}
			ended <- context.Cause(ctx)
			return nil
		}
		r := gin.New()
		r.POST("/:account", startExport)

		request, endRequest := context.WithCancel(t.Context())
		wantEqual(t, "first request", send(request, r, "/7", "").Code, http.StatusAccepted)
		endRequest()
		time.Sleep(5 * time.Minute)
		wantEqual(t, "request during the work", send(onPod(t.Context(), 1), r, "/7", "").Code, http.StatusConflict)
		wantError(t, <-ended, nil)
		synctest.Wait()

		wantEqual(t, "request after the work", send(t.Context(), r, "/7", "").Code, http.StatusAccepted)
		wantError(t, locks[0].Close(t.Context()), nil)
		wantError(t, <-ended, core.ErrClosed)
	})
}

// provider is a tokenStore whose refresh takes a second.
type provider struct {
	refreshes atomic.Int32
	saved     atomic.Value
}

func (p *provider) Load(context.Context) (string, error) {
	token, _ := p.saved.Load().(string)
	return token, nil
}

func (p *provider) Refresh(ctx context.Context) (string, error) {
	token := "token " + strconv.Itoa(int(p.refreshes.Add(1)))
	time.Sleep(time.Second)
	if err := ctx.Err(); err != nil {
		return "", err
	}
	p.saved.Store(token)
	return token, nil
}

func TestAccessToken(t *testing.T) {
	withPods(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond) // ends during the refresh
		defer cancel()

		var store provider
		var callers sync.WaitGroup
		for i := range 10 {
			callers.Go(func() {
				token, err := accessToken(onPod(ctx, i%2), &store)
				wantEqual(t, "error", err, nil)
				wantEqual(t, "token", token, "token 1")
			})
		}
		callers.Wait()
		wantEqual(t, "refreshes", store.refreshes.Load(), 1)
	})
}

func TestLimitByPlan(t *testing.T) {
	withPods(t, func(t *testing.T) {
		r := gin.New()
		r.POST("/:plan", func(c *gin.Context) { c.Set("plan", c.Param("plan")) }, limitByPlan(userHeader),
			func(*gin.Context) { time.Sleep(time.Second) })

		var requests sync.WaitGroup
		defer requests.Wait()
		for plan, limit := range map[string]int{"free": 2, "pro": 10} {
			for i := range limit {
				requests.Go(func() {
					wantEqual(t, plan, send(onPod(t.Context(), i%2), r, "/"+plan, "", "User", plan).Code, http.StatusOK)
				})
			}
			synctest.Wait()

			resp := send(t.Context(), r, "/"+plan, "", "User", plan)
			wantEqual(t, plan+" over its limit", resp.Code, http.StatusTooManyRequests)
			wantEqual(t, "Retry-After", resp.Header().Get("Retry-After"), "1")
		}
		wantEqual(t, "no user", send(t.Context(), r, "/free", "").Code, http.StatusBadRequest)
	})
}

func TestEnvelope(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs := countWork(0, errWork)
		r := gin.New()
		r.Use(ginlock.Idempotency(userHeader, time.Hour, envelope))
		r.POST("/:order", ginlock.ByParam("order", envelope), func(c *gin.Context) {
			if work(c) != nil {
				fail(c, 7, "declined")
				return
			}
			c.JSON(http.StatusOK, gin.H{"code": 0})
		})
		wantBody := func(want string) {
			t.Helper()
			resp := send(t.Context(), r, "/42", "", "User", "7", "Idempotency-Key", "click")
			wantEqual(t, "status", resp.Code, http.StatusOK)
			wantEqual(t, "body", resp.Body.String(), want)
		}

		release := hold(t, "order:42")
		wantBody(`{"code":409,"msg":"Another request for this resource is being handled."}`)
		release()
		wantBody(`{"code":7,"msg":"declined"}`)
		wantBody(`{"code":0}`)
		wantBody(`{"code":0}`)
		wantEqual(t, "runs", runs.Load(), 2)
	})
}

func TestRouteNotifications(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs := countWork(0, errWork)
		r := gin.New()
		routeNotifications(r, func(c *gin.Context) {
			if c.PostForm("sign") == "" {
				c.AbortWithStatus(http.StatusForbidden)
			}
		})

		for i, want := range []string{"fail", "success", "success"} {
			resp := send(onPod(t.Context(), i%2), r, "/notify", "notify_id=n1&sign="+strconv.Itoa(i))
			wantEqual(t, "response", resp.Body.String(), want)
		}
		wantEqual(t, "no signature", send(t.Context(), r, "/notify", "notify_id=n1").Code, http.StatusForbidden)
		wantEqual(t, "runs", runs.Load(), 2)
	})
}

func TestSendCode(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs, other := countWork(0), onPod(t.Context(), 1)
		wantError(t, sendCode(t.Context(), "7"), nil)
		wantError(t, locks[0].Close(t.Context()), nil)

		time.Sleep(20 * time.Second)
		var busy *core.NotAcquiredError
		if err := sendCode(other, "7"); !errors.As(err, &busy) || busy.RetryAfter != 40*time.Second {
			t.Fatalf("got %v, want to retry in 40s", err)
		}

		time.Sleep(41 * time.Second)
		wantError(t, sendCode(other, "7"), nil)
		wantEqual(t, "runs", runs.Load(), 2)
	})
}

func TestOpenLocks(t *testing.T) {
	server := miniredis.RunT(t)
	server.RequireAuth("secret")
	engine, shutdown, err := openLocks(server.Addr(), "secret")
	wantError(t, err, nil)

	wantError(t, core.Do(t.Context(), engine, "order:42", func(context.Context) error {
		wantEqual(t, "the key is in Redis", server.Exists("shop:lock:order:42"), true)
		return nil
	}), nil)

	wantError(t, shutdown(t.Context()), nil)
	_, err = engine.Acquire(t.Context(), "order:42")
	wantError(t, err, core.ErrClosed)
}
