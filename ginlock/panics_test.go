package ginlock_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
)

const bug = "the session is nil"

func panicking(*gin.Context) { panic(bug) }

// recoverOnce returns a recovery that calls respond and does not abort. It must get exactly one panic.
func recoverOnce(t *testing.T, respond gin.HandlerFunc) gin.HandlerFunc {
	var panics []any
	t.Cleanup(func() {
		if len(panics) != 1 || panics[0] != bug {
			t.Errorf("the recovery got the panics %q, want one with %q", panics, bug)
		}
	})
	return gin.CustomRecoveryWithWriter(io.Discard, func(c *gin.Context, value any) {
		panics = append(panics, value)
		respond(c)
	})
}

// panicSites returns a chain for each function of a user's that runs before the handler. That
// function calls fail.
func panicSites(locks core.Locker, fail func()) map[string]gin.HandlersChain {
	locker := ginlock.WithLocker(locks)
	key := func(*gin.Context) (string, error) { fail(); return "order", nil }
	skipper := ginlock.WithSkipper(func(*gin.Context) bool { fail(); return false })
	middleware := func(*gin.Context) { fail() }
	failingLocker := core.LockerFunc(func(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
		fail()
		return locks.Acquire(ctx, key, opts...)
	})
	idempotency := ginlock.Idempotency(ada, time.Hour, locker)

	return map[string]gin.HandlersChain{
		"skipper":                   {ginlock.By(ada, locker, skipper)},
		"key":                       {ginlock.By(key, locker)},
		"user":                      {ginlock.Idempotency(key, time.Hour, locker)},
		"fingerprint":               {ginlock.Idempotency(ada, time.Hour, locker, ginlock.WithFingerprint(key))},
		"Locker":                    {ginlock.By(ada, ginlock.WithLocker(failingLocker))},
		"key of an inner lock":      {idempotency, ginlock.By(key, locker)},
		"middleware":                {ginlock.By(ada, locker, ginlock.WithCooldown(time.Hour)), middleware},
		"middleware in two locks":   {idempotency, ginlock.By(ada, locker), middleware},
		"middleware without a key":  {ginlock.By(ginlock.Optional(ginlock.Header("Absent")), locker), middleware},
		"middleware after a status": {idempotency, func(c *gin.Context) { c.Status(http.StatusAccepted) }, middleware},
	}
}

// panicOnce returns a function that panics on its first call.
func panicOnce() func() {
	calls := 0
	return func() {
		if calls++; calls == 1 {
			panic(bug)
		}
	}
}

func TestPanic_HandlerDoesNotRunOutsideTheLock(t *testing.T) {
	recoveries := map[string]gin.HandlerFunc{
		"500 ":      func(*gin.Context) {},
		"502 sorry": func(c *gin.Context) { c.String(http.StatusBadGateway, "sorry") },
		"200 sorry": func(c *gin.Context) { c.String(http.StatusOK, "sorry") },
	}
	for site := range panicSites(locktest.New(t), nil) {
		for want, respond := range recoveries {
			t.Run(site+"/"+want, func(t *testing.T) {
				engine := gin.New()
				engine.Use(recoverOnce(t, respond))
				engine.Use(panicSites(locktest.New(t), panicOnce())[site]...)
				engine.POST("/", numberOrders())
				wantResponses(t, engine, "", want, "201 order 1")
			})
		}
	}
}

func TestPanic_BeforeAHandlerOfNoRoute(t *testing.T) {
	engine := gin.New()
	engine.Use(recoverOnce(t, func(*gin.Context) {}))
	engine.Use(panicSites(locktest.New(t), panicOnce())["user"]...)
	engine.NoRoute(numberOrders())
	wantResponses(t, engine, "", "500 ", "201 order 1", "201 order 1")
}

// The outer lock sees no panic, so only the status keeps it from storing an empty 200.
func TestPanic_RecoveryBetweenTwoLocks(t *testing.T) {
	locks := locktest.New(t)
	engine := gin.New()
	engine.Use(ginlock.Idempotency(ada, time.Hour, ginlock.WithLocker(locks)), recoverOnce(t, func(*gin.Context) {}))
	engine.Use(panicSites(locks, panicOnce())["key"]...)
	engine.POST("/", numberOrders())
	wantResponses(t, engine, "", "500 ", "201 order 1", "201 order 1")
}

func TestPanic_ResponseIsKept(t *testing.T) {
	locker := ginlock.WithLocker(locktest.New(t))
	lock := ginlock.By(ada, locker)
	accept := func(c *gin.Context) { c.Status(http.StatusAccepted) }
	success := ginlock.WithSuccess(func(*gin.Context) bool { panic(bug) })
	errorHandler := ginlock.WithErrorHandler(func(*gin.Context, error) { panic(bug) })

	for name, test := range map[string]struct {
		chain       gin.HandlersChain
		want        string
		wantAborted bool
	}{
		"the last handler":  {gin.HandlersChain{lock, accept, panicking}, "202 ", false},
		"after the handler": {gin.HandlersChain{lock, inSequence((*gin.Context).Next, panicking), accept}, "202 ", false},
		"WithSuccess":       {gin.HandlersChain{ginlock.Idempotency(ada, time.Hour, locker, success), accept}, "202 ", false},
		"WithErrorHandler":  {gin.HandlersChain{ginlock.By(ginlock.Header("Absent"), locker, errorHandler), numberOrders()}, "400 ", true},
		"after a write":     {gin.HandlersChain{lock, numberOrders(), panicking, numberOrders()}, "201 order 1", true},
	} {
		t.Run(name, func(t *testing.T) {
			engine := gin.New()
			engine.Use(recoverOnce(t, func(c *gin.Context) {
				if c.IsAborted() != test.wantAborted {
					t.Errorf("in the recovery IsAborted is %v, want %v", c.IsAborted(), test.wantAborted)
				}
			}))
			engine.POST("/", test.chain...)
			wantResponses(t, engine, "", test.want)
		})
	}
}

func TestPanic_RecycledContextIsNotAborted(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	defer end()
	recycle := func(c *gin.Context) {
		end()
		c.Request = httptest.NewRequest(http.MethodPost, "/other", nil) // as the engine does when it reuses the context
	}

	engine := gin.New()
	engine.Use(recoverOnce(t, func(c *gin.Context) {
		if c.IsAborted() || c.Writer.Status() != http.StatusOK {
			t.Errorf("the other request has IsAborted %v and the status %d, want false and 200", c.IsAborted(), c.Writer.Status())
		}
	}))
	engine.POST("/", ginlock.By(ada, ginlock.WithLocker(locktest.New(t))), recycle, panicking, func(*gin.Context) {})
	engine.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil))
}
