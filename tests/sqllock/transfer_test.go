//go:build unix

package sqllock_test

import (
	"database/sql"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestFence_AfterResume(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		rdb := redistest.Start(t).Client()
		db.exec(`INSERT INTO orders VALUES (1, 0, 0)`)
		db.exec(`UPDATE orders SET total = 10`)
		sellUnder := func(lease *core.Lease) error {
			_, err := db.sellAndCommit(sql.LevelDefault, lease)
			return err
		}

		// The request calls a service, which joins its lock. That lease has the request's token and
		// does not learn of the transfer, so only the database can reject it.
		request := acquire(t, newLocksOn(t, core.Redis(rdb)), "order:1")
		secret := []byte("0123456789abcdef")
		exported, err := request.Export(secret, time.Minute)
		must(t, err)
		service, err := newLocksOn(t, core.Redis(rdb)).Acquire(core.ContextWithOwner(t.Context(), secret, exported), "order:1")
		must(t, err)
		defer service.Release(t.Context())
		must(t, sellUnder(request))

		token, err := request.Transfer(t.Context(), time.Minute)
		must(t, err)
		worker, err := newLocksOn(t, core.Redis(rdb)).Resume(t.Context(), token)
		must(t, err)
		defer worker.Release(t.Context())
		must(t, sellUnder(service))
		must(t, sellUnder(worker))

		wantError(t, sellUnder(request), core.ErrLost)
		wantError(t, sellUnder(service), core.ErrLost)
		if stock := db.queryInt(`SELECT total FROM orders`); stock != 7 {
			t.Errorf("the stock is %d after 3 of 10 were sold", stock)
		}
	})
}
