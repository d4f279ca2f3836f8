//go:build unix

package sqllock_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// deployment is a Redis, a database and the instances of the payment service that share them.
type deployment struct {
	db     *database
	redis  *redis.Client
	proxy  *commitProxy // between the instances and the database; nil for SQLite
	config instanceConfig
	a, b   *instance
}

func deploy(t *testing.T, db *database, cooldown time.Duration) *deployment {
	server := redistest.Start(t)
	d := &deployment{db: db, redis: server.Client(), config: instanceConfig{
		Dialect: db.dialect, Driver: db.driver, DSN: db.directDSN(), Cooldown: cooldown,
		Redis: server.Addr(), DeadRedis: fmt.Sprintf("127.0.0.1:%d", redistest.Port(t)),
	}}
	if db.server != nil {
		d.proxy = startCommitProxy(t, db.server.Socket())
		d.config.DSN = db.dsn(d.proxy.socket)
	}
	d.a, d.b = startInstance(t, d.config), startInstance(t, d.config)
	return d
}

func (d *deployment) instanceA() *instance { return d.a }
func (d *deployment) instanceB() *instance { return d.b }

// sendUntilHandled sends p to instance A with a fault, again if the lock rejects it.
func (d *deployment) sendUntilHandled(t *testing.T, p payment, fault string) {
	testwait.Until(t, "the payment's commit", func() bool {
		p.try(d.a, fault)
		return d.charges(p) > 0
	})
}

func (d *deployment) charges(p payment) int {
	return d.db.queryInt(`SELECT count(*) FROM charges WHERE submission = ?`, p.key)
}

// retryDuring retries p on instance B, and calls unblock once B's handler has started.
func (d *deployment) retryDuring(t *testing.T, p payment, unblock func()) (string, error) {
	retry := async(func() (string, error) { return p.retry(d.instanceB) })
	testwait.Until(t, "the retry to pass the lock", func() bool { return d.b.count("handling "+p.key) > 0 })
	unblock()
	return retry()
}

// Each fault harms a payment on instance A, and returns the receipt of its retry on instance B.
var faults = []struct {
	name       string
	route      string
	needsProxy bool
	inject     func(t *testing.T, d *deployment, p payment) (receipt string, err error)
}{
	{"killed after the commit", "redis", false, func(t *testing.T, d *deployment, p payment) (string, error) {
		d.sendUntilHandled(t, p, killAfterCommit)
		d.a = startInstance(d.db.t, d.config)
		return p.retry(d.instanceB)
	}},
	{"panic after the commit", "redis", false, func(t *testing.T, d *deployment, p payment) (string, error) {
		d.sendUntilHandled(t, p, panicAfterCommit)
		return p.retry(d.instanceB)
	}},
	{"paused past the TTL", "redis", false, func(t *testing.T, d *deployment, p payment) (string, error) {
		pauses := d.a.count("pausing")
		first := async(func() (struct{}, error) {
			for d.a.count("pausing") == pauses && t.Context().Err() == nil {
				p.try(d.a, pauseBeforeCommit)
			}
			return struct{}{}, nil
		})
		testwait.Until(t, "the pause", func() bool { return d.a.count("pausing") > pauses })
		receipt, err := d.retryDuring(t, p, func() { must(t, d.a.process.Signal(syscall.SIGCONT)) })
		first()
		return receipt, err
	}},
	{"FLUSHALL", "redis", false, func(t *testing.T, d *deployment, p payment) (string, error) {
		testwait.Until(t, "the stored response", func() bool {
			_, replayed, _ := p.try(d.a, "")
			return replayed
		})
		must(t, d.redis.FlushAll(t.Context()).Err())
		return p.retry(d.instanceB)
	}},
	{"two processes on the fallback", "fallback", false, func(t *testing.T, d *deployment, p payment) (string, error) {
		_, err := p.retry(d.instanceA)
		must(t, err)
		return p.retry(d.instanceB)
	}},
	{"the reply to COMMIT is lost", "redis", true, func(t *testing.T, d *deployment, p payment) (string, error) {
		fault := d.proxy.loseNextCommitReply()
		d.sendUntilHandled(t, p, "")
		testwait.Until(t, "the lost reply", fault.done.Load)
		return p.retry(d.instanceB)
	}},
	{"COMMIT arrives after the retry has begun", "redis", true, func(t *testing.T, d *deployment, p payment) (string, error) {
		fault := d.proxy.delayNextCommit()
		testwait.Until(t, "the delayed COMMIT", func() bool {
			p.try(d.a, "")
			return d.proxy.nextFault.Load() == nil
		})
		receipt, err := d.retryDuring(t, p, func() { close(fault.deliver) })
		testwait.Until(t, "the late COMMIT", fault.done.Load)
		return receipt, err
	}},
}

// Every fault must charge twice without sqllock, which shows that it is real, and once with it.
func TestFaults(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		d := deploy(t, db, 100*time.Millisecond)
		order := 0
		for _, fault := range faults {
			if fault.needsProxy && d.proxy == nil {
				continue
			}
			for _, protection := range []string{fencedUpdate, withSQLLock} {
				order++
				db.exec(`INSERT INTO orders VALUES (?, 0, 0)`, order)
				p := payment{key: fmt.Sprint("payment-", order), path: fmt.Sprintf("/%s/%s/%d", fault.route, protection, order)}

				receipt, err := fault.inject(t, d, p)
				if err != nil {
					t.Fatalf("%s, %s: the client never got a receipt: %v", fault.name, protection, err)
				}
				charges := d.charges(p)
				if charges == 0 || (charges == 1) != (protection == withSQLLock) {
					t.Errorf("%s, %s: charged %d times", fault.name, protection, charges)
				}
				if db.queryInt(`SELECT count(*) FROM charges WHERE receipt = ?`, receipt) != 1 {
					t.Errorf("%s, %s: the client's receipt is not in the database", fault.name, protection)
				}
			}
		}
	})
}
