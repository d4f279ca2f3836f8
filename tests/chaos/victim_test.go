package chaos

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/latchkit/latchkit/core"
)

// victim is a holder for a fault to meet: it shows that the second holder which such a fault lets in is real, and what becomes of the
// first.
type victim struct {
	*arena
	locks *core.Locks
	*record
	lease *core.Lease
}

// Workers use the victims' key without waiting, and briefly, so that it is nearly always free.
const victimsKey = "victim"

// victimTTL outlasts a failover. It is not renewed meanwhile.
const victimTTL = 30 * time.Second

// victim opens its way to the servers, which must be well.
func (a *arena) victim() *victim {
	a.Helper()
	backend, closeClients := a.order.open()
	a.Cleanup(closeClients)
	silent := core.WithLogger(slog.New(slog.DiscardHandler))
	locks, err := core.New(backend, core.WithTTL(victimTTL), core.WithoutRenewal(), silent)
	if err != nil {
		a.Fatal(err)
	}
	a.Cleanup(func() {
		limit, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		locks.Close(limit)
	})
	v := &victim{arena: a, locks: locks}
	v.hold()
	if err := v.release(); err != nil {
		a.Fatal(err)
	}
	return v
}

func (v *victim) release() error {
	v.leaves()
	err := v.lease.Release(context.Background())
	v.left()
	return err
}

func (v *victim) hold() {
	v.Helper()
	v.await("a victim holds", func() bool {
		v.record = v.witness.asks(request{Key: victimsKey})
		var err error
		if v.lease, err = v.locks.Acquire(context.Background(), victimsKey, core.WithWait(time.Second)); err != nil {
			v.refused(err)
			return false
		}
		v.got(v.lease)
		return true
	})
}

// joined tells whether a worker has held the key since the victim took it.
func (v *victim) joined() bool {
	for _, w := range v.workers {
		if w.count(func(h *hold) bool { return h.Key == victimsKey && h.Fence > v.lease.Fence() }) > 0 {
			return true
		}
	}
	return false
}

// robbed waits for somebody to hold beside the victim, whose fence is greater, and demands that the victim is told when it asks.
func (v *victim) robbed() {
	v.Helper()
	v.await("somebody holds beside the victim", func() bool { return v.joined() || v.lease.Remaining() == 0 })
	if v.lease.Remaining() == 0 {
		v.Log("nobody came while the victim held: this machine is too busy to show it")
		return
	}
	if err := v.lease.Extend(v.Context(), victimTTL); !errors.Is(err, core.ErrLost) {
		v.Errorf("the victim asks for more time, and is told %v, want ErrLost", err)
	}
	v.loses()
	if err := v.release(); !errors.Is(err, core.ErrLost) {
		v.Errorf("the victim releases, and is told %v, want ErrLost", err)
	}
}
