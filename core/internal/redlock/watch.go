package redlock

import (
	"errors"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// watch is somebody who waits for a key. He is woken only when it may be free at a majority: an attempt that finds fewer is undone,
// and that is heard of as well, so those who wait would wake each other for as long as the key is held.
type watch struct {
	free map[*member]said // by nodes that have not failed to grant the key since
}

type said struct {
	turn string
	at   time.Time
}

// next returns the turn that most nodes name.
func (w *watch) next() (next string) {
	named, most := map[string]int{}, 0
	for _, s := range w.free {
		named[s.turn]++
		if n := named[s.turn]; n > most || n == most && s.turn < next {
			next, most = s.turn, n
		}
	}
	return next
}

// Watch implements driver.Backend.
func (r *RedLock) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	w := &watch{free: map[*member]said{}}
	r.mu.Lock()
	r.watches[key] = append(r.watches[key], w)
	r.mu.Unlock()
	var stops []func()
	for _, m := range r.nodes {
		stops = append(stops, m.Watch(key, func(turn string) {
			r.mu.Lock()
			if time.Now().After(m.shut) {
				w.free[m] = said{turn, time.Now()}
			}
			most, next := len(w.free) >= r.quorum, w.next()
			r.mu.Unlock()
			if most {
				wake(next)
			}
		}))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.watches[key] = slices.DeleteFunc(r.watches[key], func(other *watch) bool { return other == w })
		if len(r.watches[key]) == 0 {
			delete(r.watches, key)
		}
	}
}

// notFree notes why m has not granted key to one who asked then. What it has said since may be newer.
func (r *RedLock) notFree(key driver.Key, m *member, asked time.Time, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if quarantine := (*driver.QuarantineError)(nil); errors.As(why, &quarantine) {
		m.shut = time.Now().Add(quarantine.RetryAfter)
	}
	for _, w := range r.watches[key] {
		if w.free[m].at.Before(asked) {
			delete(w.free, m)
		}
	}
}
