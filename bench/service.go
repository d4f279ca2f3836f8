package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bsm/redislock"
	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

// route is one way to protect a handler with latchkit.
type route struct {
	title, path      string
	replay, cooldown bool
}

var (
	lockRoute   = route{title: "a lock", path: "/lock/"}
	replayRoute = route{title: "replay and a lock", path: "/replay/", replay: true}

	routes = []route{lockRoute, replayRoute, {title: "replay and a cooldown", path: "/cooldown/", replay: true, cooldown: true}}
)

// service is one instance of a gin service on a socket, with connections of its own.
type service struct {
	server *httptest.Server
	rdb    *redis.Client // only for startService
	db     *sql.DB       // only for bare statements
	locks  *core.Locks   // nil for bare statements
	runs   atomic.Int64  // of the handler
}

// startService starts a service on Redis whose routes are protected in the way that candidate names.
func startService(addr, candidate string) *service {
	s := &service{rdb: redis.NewClient(&redis.Options{Addr: addr})}

	var opts []core.Option
	if candidate == asyncName {
		opts = append(opts, core.WithAsyncRelease())
	}
	var err error
	s.locks, err = core.New(core.Redis(s.rdb), opts...)
	check(err)

	s.listen(candidate)
	return s
}

// capacityCallers is the greatest number of clients that call a service at once.
const capacityCallers = 512

func (s *service) listen(candidate string) {
	r := newGin()
	for _, route := range routes {
		r.POST(route.path+":order", append(s.middleware(candidate, route), s.respond)...)
	}
	s.serve(r)
}

func (s *service) serve(handler http.Handler) {
	s.server = httptest.NewServer(handler)
	s.server.Client().Transport = &http.Transport{MaxIdleConnsPerHost: capacityCallers}
}

func (s *service) respond(c *gin.Context) {
	s.runs.Add(1)
	c.String(http.StatusCreated, "paid")
}

func (s *service) middleware(candidate string, route route) (chain []gin.HandlerFunc) {
	switch candidate {
	case unlocked:
		return nil
	case roundTripName:
		return append(chain, func(c *gin.Context) { check(s.rdb.Ping(c.Request.Context()).Err()) })
	case redislockName:
		return append(chain, redislockMiddleware(redislock.New(s.rdb)))
	case bareSQLName:
		return append(chain, bareSQLMiddleware(s.db))
	}

	opts := []ginlock.Option{ginlock.WithLocker(s.locks)}
	if route.replay {
		chain = append(chain, ginlock.By(ginlock.Header("Idempotency-Key"), opts[0], ginlock.WithReplay(time.Minute)))
	}
	if route.cooldown {
		opts = append(opts, ginlock.WithCooldown(time.Minute))
	}
	return append(chain, ginlock.ByParam("order", opts...))
}

// redislockMiddleware is the middleware that a service would write with redislock.
func redislockMiddleware(client *redislock.Client) gin.HandlerFunc {
	return func(c *gin.Context) {
		ctx := c.Request.Context()
		lock, err := client.Obtain(ctx, "order:"+c.Param("order"), lockTTL, nil)
		if errors.Is(err, redislock.ErrNotObtained) {
			c.AbortWithStatus(http.StatusConflict)
			return
		}
		check(err)

		defer func() { check(lock.Release(context.WithoutCancel(ctx))) }()
		c.Next()
	}
}

// post sends a request for an order, which is also its idempotency key, and returns the status.
func (s *service) post(route route, order string) int {
	request, err := http.NewRequest(http.MethodPost, s.server.URL+route.path+order, http.NoBody)
	check(err)
	request.Header.Set("Idempotency-Key", order)

	response, err := s.server.Client().Do(request)
	check(err)
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	check(err)
	return response.StatusCode
}

// flood sends requests for new orders, and reads the counters of servers. Each caller sends its next
// request when it has a response, and the clock runs until the last. A 503 counts as an error.
func (s *service) flood(callers int, duration time.Duration, servers []*redis.Client) sample {
	var (
		running sync.WaitGroup
		mu      sync.Mutex // guards seen
		seen    sample
	)
	finish, end := startSample(servers), time.Now().Add(duration)
	for range callers {
		running.Go(func() {
			for began := time.Now(); began.Before(end); began = time.Now() {
				status := s.post(lockRoute, rand.Text())
				took := time.Since(began)

				mu.Lock()
				if status == http.StatusServiceUnavailable {
					seen.Errors++
				} else {
					checkStatus(status, http.StatusCreated)
					seen.Ops++
					seen.Latency.add(took)
				}
				mu.Unlock()
			}
		})
	}
	running.Wait()

	measured := finish(0)
	measured.merge(seen)
	return measured
}

func (s *service) close() {
	s.server.Close()
	if s.locks != nil {
		check(s.locks.Close(context.Background()))
	}
	if s.rdb != nil {
		check(s.rdb.Close())
	}
	if s.db != nil {
		check(s.db.Close())
	}
}
