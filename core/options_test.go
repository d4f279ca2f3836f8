package core_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// The error names the option and its range, and nothing is sent.
func TestOptions_OutOfRange(t *testing.T) {
	for name, c := range map[string]struct {
		option core.Option
		rng    string
	}{
		"WithTTL short":    {core.WithTTL(9 * time.Millisecond), "between 10ms and 24h"},
		"WithTTL long":     {core.WithTTL(24*time.Hour + 1), "between 10ms and 24h"},
		"WithTTL overflow": {core.WithTTL(1<<63 - 1), "between 10ms and 24h"},
		"WithWait":         {core.WithWait(-1), "at least 0"},
		"WithMaxHold":      {core.WithMaxHold(0), "at least 1ms"},
		"WithLimit none":   {core.WithLimit(0), "between 1 and 1048576"},
		"WithLimit large":  {core.WithLimit(1<<20 + 1), "between 1 and 1048576"},
		"WithLabel":        {core.WithLabel(strings.Repeat("x", 129)), "at most 128 bytes"},
		"WithPrefix":       {core.WithPrefix("a latchkit~b"), "latchkit~"},
		"WithPrefix tag":   {core.WithPrefix("a{b"), "{tag}"},
		"WithPrefix empty": {core.WithPrefix("{}a"), "{tag}"},
	} {
		t.Run(name, func(t *testing.T) {
			locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
				t.Errorf("the backend got the call %s, want none for an invalid option", call)
				return nil
			}})
			_, err := locks.Acquire(t.Context(), "k", c.option)
			wantErr(t, err, core.ErrInvalidOption)
			word, _, _ := strings.Cut(name, " ")
			if !strings.Contains(err.Error(), word) || !strings.Contains(err.Error(), c.rng) {
				t.Errorf("%q does not name %s and its range %q", err, word, c.rng)
			}
			if _, err := core.New(core.Local(), c.option); err == nil {
				t.Error("New takes it")
			}
		})
	}
}

// Methods validate their arguments like options, and leave the lease unchanged.
func TestLease_DurationsOutOfRange(t *testing.T) {
	locks := newLocks(t, core.Local())
	lease := acquire(t, locks, "k")
	deadline := lease.Deadline()
	for _, d := range []time.Duration{-1, 24*time.Hour + 1, 1<<63 - 1} {
		wantErr(t, lease.Extend(t.Context(), d), core.ErrInvalidOption)
		wantErr(t, lease.ReleaseAfter(t.Context(), max(d, 31*d)), core.ErrInvalidOption)
		_, err := lease.Export(secret, d)
		wantErr(t, err, core.ErrInvalidOption)
	}
	if !lease.Deadline().Equal(deadline) {
		t.Errorf("the deadline is %v, want it unchanged at %v", lease.Deadline(), deadline)
	}
	release(t, lease)
}

func TestOptions_AtTheirBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		for _, opt := range []core.Option{core.WithTTL(10 * time.Millisecond), core.WithTTL(24 * time.Hour),
			core.WithWait(0), core.WithWait(core.Forever), core.WithMaxHold(time.Millisecond), core.WithLimit(1),
			core.WithLimit(1 << 20), core.WithLabel(strings.Repeat("x", 128)), core.WithTracer(nil), nil} {
			lease, err := locks.Acquire(t.Context(), "k", opt)
			if err != nil {
				t.Error(err)
			}
			lease.Release(t.Context())
		}
		_, err := locks.Acquire(t.Context(), "k", core.WithShared(), core.WithLimit(2))
		wantErr(t, err, core.ErrInvalidOption)
	})
}

func TestNew_NilBackend(t *testing.T) {
	_, err := core.New(nil)
	wantErr(t, err, core.ErrInvalidOption)
	_, err = core.New(core.Redis(nil))
	wantErr(t, err, core.ErrInvalidOption)
	_, err = newLocks(t, struct{ core.Backend }{core.Redis(nil)}).Acquire(t.Context(), "k") // the wrapper hides the Checker from New
	wantErr(t, err, core.ErrInvalidOption)
}
