package core_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

func TestFingerprint_Mismatch(t *testing.T) {
	backend := core.Local()
	locks, remote := newLocks(t, backend), newLocks(t, backend)
	lease := acquire(t, locks, "k", core.WithFingerprint("apples"))
	check := func() {
		t.Helper()
		for _, engine := range []*core.Locks{locks, remote} {
			for fingerprint, want := range map[string]bool{"apples": false, "": false, "pears": true} {
				var busy *core.NotAcquiredError
				_, err := engine.Acquire(t.Context(), "k", core.WithFingerprint(fingerprint))
				if !errors.As(err, &busy) || busy.Mismatch != want {
					t.Errorf("fingerprint %q: got %#v, want Mismatch %v", fingerprint, err, want)
				}
			}
		}
	}

	check()
	must(t, lease.ReleaseAfter(t.Context(), time.Hour))
	check()
}

func TestFingerprint_MismatchSkipsTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		lease := acquire(t, newLocks(t, store), "submission:8e03", core.WithFingerprint("three apples"))
		locks := newLocks(t, store, core.WithWait(time.Minute))
		go func() { _, _ = locks.Acquire(t.Context(), "submission:8e03", core.WithFingerprint("three apples")) }()
		time.Sleep(time.Second)
		began := time.Now()
		_, err := locks.Acquire(t.Context(), "submission:8e03", core.WithFingerprint("four apples"))
		wantErr(t, err, core.ErrNotAcquired)
		if took := time.Since(began); took > 0 {
			t.Errorf("the mismatch was refused after %v, want at once", took)
		}
		must(t, lease.Complete(t.Context(), []byte("thanks"), time.Hour))
	})
}

func TestFingerprint_NoneQueuesWithoutACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		lease := acquire(t, newLocks(t, store), "order:42")
		var attempts atomic.Int32
		locks := newLocks(t, hookedBackend{store, func(call string, _ driver.Hold) error {
			if call == "acquire" {
				attempts.Add(1)
			}
			return nil
		}}, core.WithWait(time.Minute))
		go func() { release(t, acquire(t, locks, "order:42", core.WithFingerprint("three apples"))) }()
		synctest.Wait()
		attempts.Store(0)
		for range 10 {
			go func() { release(t, acquire(t, locks, "order:42")) }()
		}
		synctest.Wait()
		if n := attempts.Load(); n != 0 {
			t.Errorf("the backend was called %d times", n)
		}
		release(t, lease)
		time.Sleep(time.Minute)
	})
}

func TestFingerprint_MismatchGetsNoResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		for _, locks := range []*core.Locks{newLocks(t, store), newLocks(t, store)} {
			if lease, err := locks.Acquire(t.Context(), "submission:8e03", core.WithFingerprint("three apples")); err == nil {
				must(t, lease.Complete(t.Context(), []byte("thanks"), time.Hour))
			}
			var busy *core.NotAcquiredError
			_, err := locks.Acquire(t.Context(), "submission:8e03", core.WithFingerprint("four apples"))
			if !errors.As(err, &busy) || !busy.Completed || busy.Result != nil {
				t.Errorf("Acquire returned %v with the result %q, want a completed key without a result", err, busy.Result)
			}
		}
	})
}
