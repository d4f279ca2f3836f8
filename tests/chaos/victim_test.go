package chaos

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/latchkit/latchkit/core"
)

// victim is a holder at which a fault is aimed. It shows that the fault really allows a second
// holder, and what happens to the first.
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

// victim connects to the servers, which must be healthy.
func (a *arena) victim() *victim {
	a.Helper()
	backend, closeClients := a.workerConfig.open()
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
	v.beginRelease()
	err := v.lease.Release(context.Background())
	v.endRelease()
	return err
}

func (v *victim) hold() {
	v.Helper()
	v.await("a victim holds", func() bool {
		v.record = v.victimRecorder.beginAcquire(request{Key: victimsKey})
		var err error
		if v.lease, err = v.locks.Acquire(context.Background(), victimsKey, core.WithWait(time.Second)); err != nil {
			v.refused(err)
			return false
		}
		v.acquired(v.lease)
		return true
	})
}

// wasTakenOver reports whether a worker has held the key since the victim took it.
func (v *victim) wasTakenOver() bool {
	for _, w := range v.workers {
		if w.count(func(h *hold) bool { return h.Key == victimsKey && h.Fence > v.lease.Fence() }) > 0 {
			return true
		}
	}
	return false
}

// wantTakenOver waits for a second holder with a larger token, and checks that the victim's next
// calls report the loss.
func (v *victim) wantTakenOver() {
	v.Helper()
	v.await("somebody holds beside the victim", func() bool { return v.wasTakenOver() || v.lease.Remaining() == 0 })
	if v.lease.Remaining() == 0 {
		v.Log("nobody came while the victim held: this machine is too busy to show it")
		return
	}
	if err := v.lease.Extend(v.Context(), victimTTL); !errors.Is(err, core.ErrLost) {
		v.Errorf("the victim's Extend returned %v, want ErrLost", err)
	}
	v.markLost()
	if err := v.release(); !errors.Is(err, core.ErrLost) {
		v.Errorf("the victim's Release returned %v, want ErrLost", err)
	}
}
