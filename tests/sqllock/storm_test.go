//go:build unix

package sqllock_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

var stormDuration = flag.Duration("storm.duration", 0, "how long TestStorm goes on after it has injected each fault once")

const (
	stormClients = 4
	stormOrders  = 6
)

// TestStorm has clients pay a few orders and retry, while faults strike in random order. It is not
// parallel, because it crashes the servers that the other tests share.
func TestStorm(t *testing.T) {
	for _, engine := range databaseNames(t) {
		if engine == "sqlite" {
			continue // it has no server to crash
		}
		for _, protection := range []string{fencedUpdate, withSQLLock} {
			t.Run(engine+"/"+protection, func(t *testing.T) {
				db := newDatabase(t, engine).withTables()
				receipts := runStorm(t, db, protection)

				charges := db.queryInt(`SELECT count(*) FROM charges`)
				duplicates := charges - db.queryInt(`SELECT count(DISTINCT submission) FROM charges`)
				t.Logf("%d submissions, %d duplicates", len(receipts), duplicates)
				if (duplicates == 0) != (protection == withSQLLock) {
					t.Errorf("%d duplicates in %d submissions", duplicates, len(receipts))
				}
				if total := db.queryInt(`SELECT sum(total) FROM orders`); total != charges {
					t.Errorf("an update was lost: the orders count %d of %d charges", total, charges)
				}
				db.wantCommitted(receipts)
			})
		}
	}
}

// wantCommitted checks that the table has every receipt that a client was given.
func (db *database) wantCommitted(receipts []string) {
	rows, err := db.Query(`SELECT receipt FROM charges`)
	must(db.t, err)
	defer rows.Close()

	committed := map[string]bool{}
	for rows.Next() {
		var receipt string
		must(db.t, rows.Scan(&receipt))
		committed[receipt] = true
	}
	must(db.t, rows.Err())

	for _, receipt := range receipts {
		if !committed[receipt] {
			db.t.Errorf("the payment with receipt %q was lost", receipt)
		}
	}
}

// runStorm returns one receipt for each submission.
func runStorm(t *testing.T, db *database, protection string) (receipts []string) {
	for order := range stormOrders {
		db.exec(`INSERT INTO orders VALUES (?, 0, 0)`, order)
	}
	db.SetMaxIdleConns(0) // a crash would leave dead connections in the test's pool

	d := deploy(t, db, 0)
	var instances [2]atomic.Pointer[instance]
	instances[0].Store(d.a)
	instances[1].Store(d.b)
	anyInstance := func() *instance { return instances[rand.N(2)].Load() }

	var (
		clients sync.WaitGroup
		stopped atomic.Bool
		paid    atomic.Int64
		mu      sync.Mutex // guards receipts
	)
	defer clients.Wait()
	defer stopped.Store(true)
	for client := range stormClients {
		clients.Go(func() {
			for n := 0; !stopped.Load(); n++ {
				p := payment{key: fmt.Sprint(client, "-", n), path: fmt.Sprintf("/redis/%s/%d", protection, rand.N(stormOrders))}
				receipt, err := p.retry(anyInstance)
				if err != nil {
					t.Errorf("submission %s never succeeded: %v", p.key, err)
					return
				}
				mu.Lock()
				receipts = append(receipts, receipt)
				mu.Unlock()
				paid.Add(1)
			}
		})
	}

	strikes := []func(){
		func() {
			victim := &instances[rand.N(2)]
			victim.Load().stop()
			victim.Store(startInstance(t, d.config))
		},
		func() {
			victim := anyInstance()
			must(t, victim.process.Signal(syscall.SIGSTOP))
			time.Sleep(instanceTTL + 100*time.Millisecond)
			must(t, victim.process.Signal(syscall.SIGCONT))
		},
		func() { must(t, d.redis.FlushAll(t.Context()).Err()) },
		func() { testwait.Until(t, "a lost reply to COMMIT", d.proxy.loseNextCommitReply().done.Load) },
		func() {
			server := db.server
			if db.engine == "pgbouncer" {
				server = requireServer(t, sqltest.SharedPostgres)
			}
			must(t, server.Crash())
		},
	}
	waitForTraffic := func() {
		target := paid.Load() + 5 + rand.N[int64](10)
		testwait.Until(t, "more payments", func() bool { return paid.Load() >= target })
	}

	for end, over := time.Now().Add(*stormDuration), false; !over; over = time.Now().After(end) {
		for _, i := range rand.Perm(len(strikes)) {
			waitForTraffic()
			strikes[i]()
		}
	}
	waitForTraffic()

	stopped.Store(true)
	clients.Wait()
	return receipts
}
