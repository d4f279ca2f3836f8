//go:build unix

package sqllock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/sqllock"
)

// twoInstances is a service with a fallback. Its route is that of docs/payments.md, on any database
// and through any client. No constraint in the database prevents a second payment.
type twoInstances struct {
	db        *database
	fence     fenceFunc
	isSwapped bool   // the order's lock is outside Idempotency
	onUnpaid  func() // called between the check and the payment

	locks     [2]*core.Locks
	routers   [2]*gin.Engine
	lastOrder atomic.Int64
}

func withoutFence(context.Context, sqllock.Tx, *core.Lease) error { return nil }

func (s *twoInstances) start(clients ...*redis.Client) {
	user := func(*gin.Context) (string, error) { return "ada", nil }
	for i, rdb := range clients {
		s.locks[i], s.routers[i] = newLocksWithFallback(s.db.t, rdb), gin.New()
		locker := ginlock.WithLocker(s.locks[i])
		middlewares := gin.HandlersChain{ginlock.Idempotency(user, replayKeep, locker), ginlock.ByParam("order", locker)}
		if s.isSwapped {
			slices.Reverse(middlewares)
		}
		s.routers[i].POST("/orders/:order/pay", append(middlewares, s.handle)...)
	}
}

// statusPaidBefore tells the handler's own refusal from the middleware's 409.
const statusPaidBefore = http.StatusGone

func (s *twoInstances) handle(c *gin.Context) {
	switch err := s.pay(c.Request.Context(), c.Param("order")); {
	case err == nil:
		c.Status(http.StatusCreated)
	case errors.Is(err, errAlreadyPaid):
		c.Status(statusPaidBefore)
	default:
		c.Status(http.StatusInternalServerError)
		_ = c.Error(err)
	}
}

func (s *twoInstances) pay(ctx context.Context, order string) error {
	tx, err := s.db.beginTx(ctx, sql.LevelDefault)
	if err != nil {
		return err
	}
	defer tx.rollback()

	_, err = sqllock.Once(ctx, tx.in, sqllock.SubmissionOf(ctx), func() (string, error) {
		lease, _ := core.FromContext(ctx)
		if err := s.fence(ctx, tx.in, lease); err != nil {
			return "", err
		}

		var payments int
		if err := tx.scan(`SELECT count(*) FROM charges WHERE submission = '`+order+`'`, &payments); err != nil {
			return "", err
		}
		if payments > 0 {
			return "", errAlreadyPaid
		}
		s.onUnpaid()
		return order, tx.exec(`INSERT INTO charges (submission) VALUES ('` + order + `')`)
	})
	if err != nil {
		return err
	}
	return tx.commit()
}

// click pays an order at one instance, with that instance's own idempotency key.
func (s *twoInstances) click(instance int, order int64) (status int) {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, fmt.Sprintf("/orders/%d/pay", order), nil)
	r.Header.Set("Idempotency-Key", fmt.Sprint("click-", order, "-", instance))
	s.routers[instance].ServeHTTP(w, r)
	return w.Code
}

// wantRace pays a new order at the instance first, and then at the other. The first click stops after
// its check until the second has got as far as it can, so both pay unless something excludes them.
func (s *twoInstances) wantRace(when string, first int, want [2]int) {
	t := s.db.t
	t.Helper()
	var (
		order    = s.lastOrder.Add(1)
		statuses [2]int
		clicks   sync.WaitGroup
		arrived  atomic.Int32 // the clicks that have found the order unpaid, or have ended
	)
	mayPay, letPay := context.WithCancel(t.Context())
	s.onUnpaid = func() { arrived.Add(1); <-mayPay.Done() }

	for i, instance := range []int{first, 1 - first} {
		clicks.Go(func() { statuses[i] = s.click(instance, order); arrived.Add(1) })
		testwait.Until(t, "the click to reach the payment, to end or to wait for the order's row", func() bool {
			return int(arrived.Load()) > i || i == 1 && s.db.isBlocked("INSERT INTO latchkit")
		})
	}
	letPay()
	clicks.Wait()

	if statuses != want {
		t.Errorf("%s: the clicks got %v, want %v", when, statuses, want)
	}
	wantPayments := 0
	for _, status := range want {
		if status == http.StatusCreated {
			wantPayments++
		}
	}
	s.db.wantRows(fmt.Sprintf("charges WHERE submission = '%d'", order), wantPayments)
}

// The statuses of two clicks.
var (
	secondIsBusy = [2]int{http.StatusCreated, http.StatusConflict}
	paidOnce     = [2]int{http.StatusCreated, statusPaidBefore}
	paidTwice    = [2]int{http.StatusCreated, http.StatusCreated}
	bothRefused  = [2]int{http.StatusServiceUnavailable, http.StatusServiceUnavailable}
)

// outage is a way for Redis to fail and to return.
type outage struct {
	name       string
	begin, end func()
}

func outagesOf(server *redistest.Server) []outage {
	return []outage{{"Redis is stopped", server.Kill, server.Restart}, {"Redis hangs", server.Pause, server.Resume}}
}

func raceThroughOutages(t *testing.T, db *database, fence fenceFunc, wantInOutage [2]int) {
	server, s := redistest.Start(t), &twoInstances{db: db, fence: fence}
	s.start(server.NewClient(dialOnce), server.NewClient(dialOnce))
	s.wantRace("before the outages", 0, secondIsBusy)

	for _, outage := range outagesOf(server) {
		outage.begin()
		waitUntilDegraded(t, true, s.locks[:]...)
		s.wantRace(outage.name, 0, wantInOutage)
		s.wantRace(outage.name, 1, wantInOutage)

		outage.end()
		waitUntilDegraded(t, false, s.locks[:]...)
		s.wantRace("after "+outage.name, 0, secondIsBusy)
	}
}

func TestOutage_FenceAllowDegradedPaysOnce(t *testing.T) {
	gin.SetMode(gin.ReleaseMode)
	onEachClient(t, func(t *testing.T, db *database) { raceThroughOutages(t, db, sqllock.FenceAllowDegraded, paidOnce) })
}

func TestOutage_OnceAlonePaysTwice(t *testing.T) {
	gin.SetMode(gin.ReleaseMode)
	onEachEngine(t, func(t *testing.T, db *database) {
		db.skipSQLite() // there the first statement of Once already excludes the other click
		raceThroughOutages(t, db, withoutFence, paidTwice)
	})
}

// The first instance is cut off, and the second still locks in Redis.
func TestOutage_OneInstanceStillHasRedis(t *testing.T) {
	gin.SetMode(gin.ReleaseMode)
	onEachClient(t, func(t *testing.T, db *database) {
		server, s := redistest.Start(t), &twoInstances{db: db, fence: sqllock.FenceAllowDegraded}
		proxy := server.Proxy(t)
		s.start(proxy.NewClient(dialOnce), server.NewClient(dialOnce))
		proxy.Refuse()
		waitUntilDegraded(t, true, s.locks[0])
		waitUntilDegraded(t, false, s.locks[1])

		s.wantRace("the degraded lease comes first", 0, paidOnce)
		s.wantRace("the lease of Redis comes first", 1, paidOnce)
	})
}

func TestOutage_Refusals(t *testing.T) {
	gin.SetMode(gin.ReleaseMode)
	onEachEngine(t, func(t *testing.T, db *database) {
		server := redistest.Start(t)
		server.Kill()
		for name, s := range map[string]*twoInstances{
			"Fence":               {db: db, fence: sqllock.Fence},
			"swapped middlewares": {db: db, fence: sqllock.FenceAllowDegraded, isSwapped: true},
		} {
			s.start(server.NewClient(dialOnce), server.NewClient(dialOnce))
			waitUntilDegraded(t, true, s.locks[:]...)
			s.wantRace(name, 0, bothRefused)
		}
	})
}

// clickUntilFinal retries as a client should, and returns 0 if ctx ends first.
func (s *twoInstances) clickUntilFinal(ctx context.Context, instance int, order int64) (status int) {
	const retryDelay = 20 * time.Millisecond
	for ctx.Err() == nil {
		if status = s.click(instance, order); status == http.StatusCreated || status == statusPaidBefore {
			return status
		}
		time.Sleep(retryDelay)
	}
	return 0
}

// Customers keep clicking twice while Redis fails and returns, so some transactions are open at each change.
func TestOutage_SellsThroughEveryChange(t *testing.T) {
	if testing.Short() {
		t.Skip("not with -short: it takes many seconds")
	}
	gin.SetMode(gin.ReleaseMode)
	onEachEngine(t, func(t *testing.T, db *database) {
		const customers, ordersPerPhase, providerDelay = 4, 25, 20 * time.Millisecond
		server := redistest.Start(t)
		s := &twoInstances{db: db, fence: sqllock.FenceAllowDegraded, onUnpaid: func() { time.Sleep(providerDelay) }}
		s.start(server.NewClient(dialOnce), server.NewClient(dialOnce))

		var (
			shopping sync.WaitGroup
			sold     atomic.Int64
			isClosed atomic.Bool
		)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer shopping.Wait()
		defer cancel()
		for range customers {
			shopping.Go(func() {
				for !isClosed.Load() && ctx.Err() == nil {
					order := s.lastOrder.Add(1)
					other := async(func() (int, error) { return s.clickUntilFinal(ctx, 1, order), nil })
					first := s.clickUntilFinal(ctx, 0, order)
					second, _ := other()
					if min(first, second) != http.StatusCreated || max(first, second) != statusPaidBefore {
						t.Errorf("the clicks on order %d got %d and %d, want one payment and one refusal", order, first, second)
					}
					sold.Add(1)
				}
			})
		}
		waitForSales := func(when string) {
			want := sold.Load() + ordersPerPhase
			testwait.Until(t, "sales "+when, func() bool { return sold.Load() >= want })
		}

		waitForSales("before the outages")
		for _, outage := range outagesOf(server) {
			outage.begin()
			waitForSales("while " + outage.name)
			outage.end()
			waitUntilDegraded(t, false, s.locks[:]...)
			waitForSales("after " + outage.name)
		}
		isClosed.Store(true)
		shopping.Wait()

		orders := int(s.lastOrder.Load())
		db.wantRows("charges", orders)
		db.wantRows("(SELECT DISTINCT submission FROM charges) AS paid", orders)
	})
}
