package shop

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// A retry runs once, whichever of two neighboring releases get it and its first request.
func TestUseIdempotency_RollingDeployment(t *testing.T) {
	withPods(t, func(t *testing.T) {
		auth := func(c *gin.Context) { c.Set("userID", "7") }
		stored := map[string]bool{}
		old := func(c *gin.Context) {
			key := c.GetHeader("Idempotency-Key")
			if stored[key] {
				c.AbortWithStatus(http.StatusCreated)
				return
			}
			c.Next()
			stored[key] = true
		}

		releases := map[string]*gin.Engine{"old": gin.New(), "both": gin.New(), "new": gin.New()}
		releases["old"].Use(auth, old)
		useIdempotency(releases["both"], auth, old, sessionUser)
		releases["new"].Use(auth, ginlock.Idempotency(sessionUser, 24*time.Hour))
		runs := 0
		for _, r := range releases {
			r.POST("/", func(c *gin.Context) { runs++; c.Status(http.StatusCreated) })
		}

		for _, test := range []struct {
			first, retry string
			runs         int
		}{{"old", "both", 1}, {"both", "old", 1}, {"both", "new", 1}, {"new", "both", 1}, {"old", "new", 2}} {
			name := test.first + "-then-" + test.retry
			runs = 0
			for _, release := range []string{test.first, test.retry} {
				wantEqual(t, name, send(t.Context(), releases[release], "/", "", "Idempotency-Key", name).Code, http.StatusCreated)
			}
			wantEqual(t, name+": runs", runs, test.runs)
		}
	})
}

// The old middleware rejects a retry while an old instance runs the first request. That is not stored,
// although WithSuccess accepts its status, or its status is 200.
func TestUseIdempotency_OldRejection(t *testing.T) {
	belowServerError := ginlock.WithSuccess(func(c *gin.Context) bool { return c.Writer.Status() < 500 })
	for _, rejection := range []int{http.StatusConflict, http.StatusOK} {
		withPods(t, func(t *testing.T) {
			s, isBusy := newStorefront(t), true
			useIdempotency(s.r, s.auth, func(c *gin.Context) {
				if isBusy {
					c.AbortWithStatus(rejection)
				}
			}, sessionUser, belowServerError)
			s.r.POST("/orders", s.handle)

			s.want("a retry during the first request", keyedPost("/orders", "a"), rejection, 0)
			isBusy = false
			s.want("a retry after it has failed", keyedPost("/orders", "a"), http.StatusCreated, 1)
			s.want("the next retry", keyedPost("/orders", "a"), http.StatusCreated, 0)

			s.respond = func(c *gin.Context) { c.AbortWithStatus(http.StatusPaymentRequired) }
			s.want("a declined card", keyedPost("/orders", "b"), http.StatusPaymentRequired, 1)
			s.want("its retry", keyedPost("/orders", "b"), http.StatusPaymentRequired, 0)
		})
	}
}

func TestUseIdempotency_OrdinaryRequests(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		useIdempotency(s.r, s.auth, func(*gin.Context) {}, sessionUser)
		s.wantIdempotency(http.StatusCreated)
	})
}

func TestRequireKey(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		s.r.Use(s.auth, requireKey(sessionUser, "X-Request-Key"))
		s.r.Any("/orders", s.handle)

		for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodOptions} {
			s.want(method, shopRequest{method: method, path: "/orders"}, http.StatusCreated, 1)
		}
		s.want("the usual header", keyedPost("/orders", "a"), http.StatusBadRequest, 0)

		for _, method := range []string{http.MethodPost, http.MethodDelete} {
			req := shopRequest{method: method, path: "/orders", user: "7", keyHeader: "X-Request-Key", key: method}
			s.want(method, req, http.StatusCreated, 1)
			s.want("its retry", req, http.StatusCreated, 0)
			req.user = ""
			s.want("without a user", req, http.StatusBadRequest, 0)
		}
	})
}

type setNXLock interface {
	Lock(key string, ttl time.Duration) (token string, err error)
	Unlock(key, token string) error
}

func TestKeyLock(t *testing.T) {
	withPods(t, func(t *testing.T) {
		l := &KeyLock{Locks: locks[0]}
		testSetNXLock(t, l, l)

		token, err := l.Lock("order:1", time.Minute)
		wantError(t, err, nil)
		wantError(t, l.Unlock("order:2", token), core.ErrLost)
		time.Sleep(2 * time.Minute)
		for id := range l.leases.Range {
			t.Errorf("the map still has %v", id)
		}
	})
}

// Close waits for Unlock, and not for the TTL.
func TestKeyLock_Shutdown(t *testing.T) {
	withPods(t, func(t *testing.T) {
		l := &KeyLock{Locks: locks[0]}
		token, err := l.Lock("order:42", time.Hour)
		wantError(t, err, nil)

		began, closed := time.Now(), make(chan error, 1)
		go func() { closed <- locks[0].Close(t.Context()) }()
		synctest.Wait()
		wantEqual(t, "held during the shutdown", isHeld(t, "order:42"), true)
		wantError(t, l.Unlock("order:42", token), nil)
		wantError(t, <-closed, nil)
		wantEqual(t, "the time that Close took", time.Since(began), 0)
	})
}

func TestTokenLock(t *testing.T) {
	withPods(t, func(t *testing.T) {
		testSetNXLock(t, TokenLock{locks[0]}, TokenLock{locks[1]})

		token, err := TokenLock{locks[0]}.Lock("order:42", time.Hour)
		wantError(t, err, nil)
		wantError(t, locks[0].Close(t.Context()), nil)
		wantEqual(t, "held after the first process has stopped", isHeld(t, "order:42"), true)
		wantError(t, TokenLock{locks[1]}.Unlock("order:42", token), nil)
	})
}

// testSetNXLock locks with a and unlocks with b.
func testSetNXLock(t *testing.T, a, b setNXLock) {
	first, err := a.Lock("order:42", time.Minute)
	wantError(t, err, nil)
	for _, l := range []setNXLock{a, b} {
		_, err = l.Lock("order:42", time.Minute)
		wantError(t, err, core.ErrNotAcquired)
	}
	wantError(t, b.Unlock("order:42", first), nil)
	wantError(t, b.Unlock("order:42", first), core.ErrLost)

	expired, err := a.Lock("order:42", time.Minute)
	wantError(t, err, nil)
	time.Sleep(59 * time.Second)
	wantEqual(t, "held before the TTL ends", isHeld(t, "order:42"), true)
	time.Sleep(2 * time.Second)
	next, err := a.Lock("order:42", time.Minute)
	wantError(t, err, nil)
	wantError(t, b.Unlock("order:42", expired), core.ErrLost)
	wantEqual(t, "held after a late Unlock", isHeld(t, "order:42"), true)
	wantError(t, b.Unlock("order:42", next), nil)

	_, err = a.Lock("order:42", 0)
	wantError(t, err, core.ErrInvalidOption)
	wantEqual(t, "held after an invalid TTL", isHeld(t, "order:42"), false)
}

// countedConn counts its writes. Each command or pipeline is one.
type countedConn struct {
	net.Conn
	writes *atomic.Int32
}

func (c countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// Both types exclude SET NX, and take as many round trips as the page says.
func TestSetNXLocks_OnRedis(t *testing.T) {
	server, trips := redistest.Start(t), new(atomic.Int32)
	old := server.Client()
	rdb := server.NewClient(func(o *redis.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return countedConn{conn, trips}, err
		}
	})
	startPods(t, core.Redis(rdb))
	setNX := func() bool {
		ok, err := old.SetNX(t.Context(), "shop:lock:order:42", "old", time.Minute).Result()
		wantError(t, err, nil)
		return ok
	}

	for want, l := range map[int32]setNXLock{2: &KeyLock{Locks: locks[0]}, 6: TokenLock{locks[0]}} {
		wantEqual(t, "SET NX of a free key", setNX(), true)
		_, err := l.Lock("order:42", time.Minute)
		wantError(t, err, core.ErrNotAcquired)
		wantEqual(t, "the old token unlocks", l.Unlock("order:42", "old") == nil, false)
		wantError(t, old.Del(t.Context(), "shop:lock:order:42").Err(), nil)

		for range 2 { // the first round loads the scripts
			trips.Store(0)
			token, err := l.Lock("order:42", time.Minute)
			wantError(t, err, nil)
			wantEqual(t, "SET NX of a held key", setNX(), false)
			wantError(t, l.Unlock("order:42", token), nil)
		}
		wantEqual(t, "round trips", trips.Load(), want)
	}
}

// The lock excludes SET NX, which is how redsync and redislock acquire theirs, and waits for it.
func TestUpdateOrder_BesideAnotherLibrary(t *testing.T) {
	rdb := redistest.Start(t).Client()
	startPods(t, core.Redis(rdb))
	setNX := func(value string) bool {
		ok, err := rdb.SetNX(t.Context(), "shop:lock:order:42", value, 300*time.Millisecond).Result()
		wantError(t, err, nil)
		return ok
	}
	work = func(ctx context.Context) error {
		wantEqual(t, "the other library acquires a held key", setNX("second"), false)
		wantEqual(t, "the first holder is still there", rdb.Get(ctx, "shop:lock:order:42").Val() == "first", false)
		return errWork
	}

	wantEqual(t, "the other library acquires a free key", setNX("first"), true)
	wantError(t, updateOrder(t.Context(), "42"), errWork)
	wantEqual(t, "the other library acquires a released key", setNX("third"), true)
}

// The release with both locks leads neither beside the release before it nor beside the one after it.
func TestLeadUnderBothLocks(t *testing.T) {
	startPodsOnPostgres(t)
	old, err := db.Conn(t.Context())
	wantError(t, err, nil)
	defer old.Close()
	oldCalls := func(function string) (ok bool) {
		wantError(t, old.QueryRowContext(t.Context(), "SELECT "+function+"(7)").Scan(&ok), nil)
		return ok
	}

	var leads atomic.Bool
	work = func(ctx context.Context) error { leads.Store(true); <-ctx.Done(); return ctx.Err() }
	ctx, shutDown := context.WithCancel(t.Context())
	defer shutDown()
	ended := make(chan error, 1)

	wantEqual(t, "the old release leads", oldCalls("pg_try_advisory_lock"), true)
	go func() { ended <- leadUnderBothLocks(ctx, db, 7) }()
	testwait.Until(t, "the wait for the old release", func() bool {
		return leads.Load() || queryNumber(t, `SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted`) == 1
	})
	wantEqual(t, "it leads beside the old release", leads.Load(), false)

	stopNext := hold(t, "jobs")
	oldCalls("pg_advisory_unlock")
	testwait.Until(t, "the wait for the next release", func() bool { return leads.Load() || len(locks[0].Waiting()) == 1 })
	wantEqual(t, "it leads beside the next release", leads.Load(), false)

	stopNext()
	testwait.Until(t, "it to lead", leads.Load)
	wantEqual(t, "the old release can lead meanwhile", oldCalls("pg_try_advisory_lock"), false)
	shutDown()
	wantError(t, <-ended, context.Canceled)
	wantEqual(t, "the old release can lead afterwards", oldCalls("pg_try_advisory_lock"), true)
}
