package core_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// The function has ended its lease, and needs another second, for example to send the token.
func TestClose_WaitsForAFunctionThatOutlastsItsLease(t *testing.T) {
	for name, end := range map[string]func(testing.TB, *core.Lease){
		"Transfer": func(t testing.TB, lease *core.Lease) { transfer(t, lease) },
		"Release":  release,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks, result := newLocks(t, core.Local()), make(chan error, 1)
				go func() {
					result <- core.Do(t.Context(), locks, "k", func(ctx context.Context) error {
						lease, _ := core.FromContext(ctx)
						end(t, lease)
						time.Sleep(time.Second)
						return nil
					})
				}()
				synctest.Wait()

				began := time.Now()
				must(t, locks.Close(t.Context()))
				if took := time.Since(began); took != time.Second {
					t.Errorf("Close took %v, want 1s", took)
				}
				must(t, <-result)
			})
		})
	}
}

func TestClose_GivesUpOnAFunctionThatHasTransferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		must(t, core.Do(t.Context(), locks, "k", func(ctx context.Context) error {
			lease, _ := core.FromContext(ctx)
			transfer(t, lease)

			closeCtx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			wantErr(t, locks.Close(closeCtx), context.DeadlineExceeded)
			must(t, locks.Close(t.Context())) // a second Close does not wait again
			return ctx.Err()                  // the token can still be sent
		}))
	})
}

func TestResume_CloseLeavesTheTokenUsable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local := core.Local()
		other := newLocks(t, local)
		token := transfer(t, acquire(t, other, "k"))

		worker := newLocks(t, hookedBackend{local, func(call string, _ driver.Hold) error {
			if call == "acquire" {
				time.Sleep(10 * time.Millisecond)
			}
			return nil
		}})
		closed := make(chan error, 1)
		time.AfterFunc(time.Millisecond, func() { closed <- worker.Close(t.Context()) })
		wantResumeErr(t, worker, token, core.ErrClosed)
		must(t, <-closed)

		wantKeyHeld(t, other, "k")
		release(t, resume(t, other, token))
		release(t, acquire(t, other, "k"))
	})
}
