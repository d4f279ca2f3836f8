//go:build unix

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/checkout/standin"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// isProcessing reports whether a client retries, by the rule of docs/providers.md.
func isProcessing(r reply) bool {
	return r.status == http.StatusAccepted || r.status >= 500 || r.header.Get("Retry-After") != ""
}

// race sends two clicks and a cancellation of a new order at once, and checks that one of them wins.
func (f *fixture) race() {
	order := f.newOrder()
	clicks := [3]click{payClick(order, standin.CardGood), payClick(order, standin.CardGood), cancelClick(order)}

	var replies [3]reply
	var customers sync.WaitGroup
	for n := range clicks {
		i := (n + int(order)) % len(clicks) // each gets its turn to start first
		customers.Go(func() { replies[i] = f.sendWhile(clicks[i], f.urls[n%2], isProcessing) })
	}
	customers.Wait()

	statuses := [3]int{replies[0].status, replies[1].status, replies[2].status}
	if strings.Contains(replies[2].body, ": canceled") {
		statuses[2] = http.StatusOK // it lost its lease during the commit, and this was its retry
	}
	switch statuses {
	case [3]int{201, 409, 409}, [3]int{409, 201, 409}:
		f.wantState(order, "paid")
	case [3]int{409, 409, 200}:
		f.wantState(order, "canceled")
	default:
		// The clients have retried whatever a delay can cause, so this is never repeated.
		redistest.Strict(f.TB).Errorf("two clicks and a cancellation of order %d got %v, want one success and 409 twice", order, statuses)
		f.FailNow()
	}
}

// hasBreakers reports whether the breakers of both engines are in a state. It takes a lock first,
// because a breaker opens only when calls fail.
func (f *fixture) hasBreakers(state string) bool {
	for _, locks := range f.engines {
		if lease, err := locks.Acquire(f.Context(), "traffic:"+rand.Text()); err == nil {
			lease.Release(f.Context())
		}
		if breakers := locks.Breakers(); len(breakers) == 0 || breakers[0].State != state {
			return false
		}
	}
	return true
}

func (f *fixture) stopRedis() {
	f.redis.Kill()
	testwait.Until(f, "both breakers are open", func() bool { return f.hasBreakers("open") })
}

func testRace(f *fixture) {
	for range 15 {
		f.race()
	}
}

func testRaceInOutage(f *fixture) {
	f.stopRedis()
	testRace(f)

	// The jobs need no Redis either.
	unpaid, open := f.newOrder(), f.newOrder()
	f.want("a payment whose reply is lost", payClick(open, standin.CardLostReply), http.StatusInternalServerError)
	f.age(orderLifetime + time.Minute)
	f.runJobs()
	f.wantState(unpaid, "canceled")
	f.wantState(open, "paid")

	// One charge lasts through the whole recovery, and the races continue beside it.
	slow := payClick(f.newOrder(), standin.CardGood)
	duringCharge := f.holdCharges(1)
	slowReply := make(chan reply, 1)
	go func() { slowReply <- f.sendWhile(slow, f.urls[0], isProcessing) }()
	duringCharge(func() {
		f.redis.Restart()
		testwait.Until(f, "both breakers are closed", func() bool {
			f.race()
			return f.hasBreakers("closed")
		})
	})
	if got := <-slowReply; got.status != http.StatusCreated {
		f.Errorf("the payment during the recovery got %d %s, want 201", got.status, got.body)
	}
	f.race()
}

// The first holder does not know that Redis has lost its lock, so only the fence can refuse it.
func testStaleHolder(f *fixture) {
	order := f.newOrder()
	stale, err := f.engines[0].Acquire(f.Context(), fmt.Sprint("order:", order), core.WithTTL(time.Hour))
	f.must(err)
	defer stale.Release(f.Context())

	f.must(f.redis.Client().FlushAll(f.Context()).Err())
	f.sendWhile(payClick(order, standin.CardDeclined), f.urls[1], isLockRejection)
	if err := f.shop.cancelUnpaid(stale.Context(), order); !errors.Is(err, core.ErrLost) {
		f.Errorf("the stale holder's cancellation returned %v, want ErrLost", err)
	}
}

// A statement that takes neither the lock nor the fence cancels an order while its payment begins.
func testWriterWithoutLock(f *fixture) {
	c := payClick(f.newOrder(), standin.CardGood)
	tx, err := f.shop.db.BeginTx(f.Context(), nil)
	f.must(err)
	_, err = tx.Exec(`UPDATE orders SET state = 'canceled' WHERE state = 'unpaid'`)
	f.must(err)

	replies := make(chan reply, 1)
	go func() { replies <- f.sendWhile(c, f.urls[0], isLockRejection) }()
	testwait.Until(f, "the payment waits for the transaction", func() bool {
		if f.config.PostgresURL == "" {
			return f.shop.db.Stats().InUse == 2
		}
		waiters, err := queryAll[int64](f.Context(), f.shop.db, `SELECT pid FROM pg_locks WHERE NOT granted`)
		f.must(err)
		return len(waiters) > 0
	})
	f.must(tx.Commit())

	if got := <-replies; got.status != http.StatusConflict {
		f.Errorf("the payment got %d %s, want 409", got.status, got.body)
	}
}

// holdCharges delays the replies to the next n charges. The result waits until all of them are in
// the ledger, runs an action, and then lets the provider reply.
func (f *fixture) holdCharges(n int) (duringCharges func(action func())) {
	held, release := context.WithCancel(f.Context())
	var arrived atomic.Int64
	f.provider.SetHooks(standin.Hooks{BeforeReply: func() {
		if arrived.Add(1) <= int64(n) {
			<-held.Done()
		}
	}})

	return func(action func()) {
		defer release()
		testwait.Until(f, "all charges have arrived", func() bool { return arrived.Load() >= int64(n) })
		action()
	}
}

// payWhile pays n new orders at once, and runs action while all of them are being charged.
func (f *fixture) payWhile(n int, action func()) {
	duringCharges := f.holdCharges(n)
	var customers sync.WaitGroup
	defer customers.Wait()
	for range n {
		c := payClick(f.newOrder(), standin.CardGood)
		customers.Go(func() {
			if got := f.sendWhile(c, f.urls[1], isLockRejection); got.status != http.StatusCreated {
				f.Errorf("%s got %d %s, want 201", c.path, got.status, got.body)
			}
		})
	}
	duringCharges(action)
}

func testNoConnectionDuringCharge(f *fixture) {
	wantNoConnection := func() {
		if n := f.shop.db.Stats().InUse; n != 0 {
			f.Errorf("%d connections are in use during the charges, want 0", n)
		}
	}
	f.payWhile(maxConnections+2, wantNoConnection)

	// The job charges an attempt whose process died before the call.
	f.exec(`INSERT INTO orders (id, cents, state) VALUES (100, 1, 'paying')`)
	f.exec(`INSERT INTO attempts (key, order_id, card, cents) VALUES ('left', 100, 'good', 1)`)
	f.provider.SetHooks(standin.Hooks{BeforeReply: wantNoConnection})
	f.age(2 * time.Minute)
	f.runJobs()
	f.wantState(100, "paid")
}

// The provider's 409 is no decline.
func testJobDuringCharge(f *fixture) {
	f.payWhile(1, func() {
		f.age(2 * time.Minute)
		f.wantErrorLogged("key_in_use", f.runJobs)
		f.wantState(f.lastOrder, "paying")
	})
}
