package redlock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Of five nodes, some have lost the hold and some hang. The others confirm it.
func TestMajority_DecidesEachCall(t *testing.T) {
	unknown, gone := driver.ErrUnavailable, driver.ErrGone
	states := []struct {
		lost, hung                        int
		extend, complete, release, forced error
	}{
		{2, 0, nil, nil, nil, nil},
		{1, 1, nil, nil, nil, nil},
		{0, 2, nil, nil, nil, nil},
		{1, 2, unknown, unknown, nil, nil},
		{2, 2, unknown, unknown, nil, nil},
		{0, 3, unknown, unknown, unknown, unknown},
		{1, 3, unknown, unknown, unknown, unknown},
		{3, 0, gone, gone, gone, nil},
	}

	for _, kind := range []driver.Kind{driver.Exclusive, driver.Shared} {
		for _, state := range states {
			check := func(name string, want error, call func(r *RedLock, h driver.Hold) error) {
				onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
					h := hold("k")
					h.Kind = kind
					mustAcquire(t, r, &h)
					for _, n := range nodes[:state.lost] {
						n.loseData()
					}
					for _, n := range nodes[state.lost:][:state.hung] {
						n.stop()
						defer n.resume()
					}

					if err := call(r, h); !errors.Is(err, want) {
						t.Errorf("%s (%v), with %d nodes empty and %d hung: got %v, want %v",
							name, kind, state.lost, state.hung, err, want)
					}
				})
			}

			ctx := context.Background()
			check("Extend", state.extend, func(r *RedLock, h driver.Hold) error { return errorOf(r.Extend(ctx, h)) })
			check("the completion", state.complete, func(r *RedLock, h driver.Hold) error {
				return errorOf(r.Release(ctx, h, driver.After{Keep: time.Hour, Result: []byte("paid")}))
			})
			check("Release", state.release, func(r *RedLock, h driver.Hold) error { return errorOf(r.Release(ctx, h, driver.After{})) })
			check("ForceRelease", state.forced, func(r *RedLock, h driver.Hold) error { return r.ForceRelease(ctx, h.Key) })
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

// failsExtend is a node that grants holds, but then returns err.
type failsExtend struct {
	Node
	err error
}

func (f failsExtend) Extend(context.Context, driver.Hold) (driver.Grant, error) {
	return driver.Grant{}, f.err
}

// The clocks are so far apart that the next token could be smaller, unless a majority has this one.
func TestMajority_MustReceiveTheFence(t *testing.T) {
	for nodeErr, want := range map[error]error{driver.ErrInconclusive: driver.ErrUnavailable, driver.ErrGone: driver.ErrNotAcquired} {
		for _, kind := range []driver.Kind{driver.Exclusive, driver.Shared} {
			synctest.Test(t, func(t *testing.T) {
				nodes, _ := newNodes(3)
				nodes[1].clock, nodes[2].clock = time.Minute, 2*time.Minute
				r := newEnrolled(t, []Node{failsExtend{nodes[0], nodeErr}, failsExtend{nodes[1], nodeErr}, nodes[2]})

				h := hold("k")
				h.Kind = kind
				if _, err := r.Acquire(t.Context(), h); !errors.Is(err, want) {
					t.Errorf("%v: Acquire returned %v, want %v", kind, err, want)
				}
				time.Sleep(10 * time.Second) // let the background work finish
			})
		}
	}
}
