package core_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// After a call has returned, its caller may reuse the memory of the arguments. fiber does that with
// the strings of a request; tests/stacks has that case on a real server.

// reusable returns a string with the given text, and a function that overwrites it in place.
func reusable(text string) (s string, overwrite func(with string)) {
	buffer := []byte(text)
	return unsafe.String(&buffer[0], len(buffer)), func(with string) { copy(buffer, with) }
}

func wantText(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s is %q, want %q", what, got, want)
	}
}

func wantHeld(t *testing.T, locks *core.Locks, key string, want bool) {
	t.Helper()
	info, err := locks.Inspect(t.Context(), key)
	if err != nil || info.Held != want {
		t.Errorf("%s is held: %v, with error %v; want %v", key, info.Held, err, want)
	}
}

func TestAcquire_CopiesTheKey(t *testing.T) {
	runInBubble(t, "lease", func(t *testing.T) {
		locks := newLocks(t, core.Local())
		key, overwrite := reusable("order:1")
		lease := acquire(t, locks, key)
		overwrite("order:2")

		time.Sleep(2 * core.DefaultTTL)
		wantText(t, "the lease's key", lease.Key(), "order:1")
		wantHeld(t, locks, "order:1", true)
		release(t, lease)
		wantHeld(t, locks, "order:1", false)
	})

	runInBubble(t, "refusal", func(t *testing.T) {
		store := core.Local()
		defer release(t, acquire(t, newLocks(t, store), "order:1"))
		key, overwrite := reusable("order:1")
		_, err := newLocks(t, store).Acquire(t.Context(), key)
		overwrite("order:2")

		var busy *core.NotAcquiredError
		if !errors.As(err, &busy) {
			t.Fatalf("got error %v, want a NotAcquiredError", err)
		}
		wantText(t, "the error's key", busy.Key, "order:1")
	})
}

func TestAcquireAll_CopiesTheKeys(t *testing.T) {
	locks := newLocks(t, core.Local())
	key, overwrite := reusable("account:1")
	keys := []string{key, "account:2"}
	both, err := core.AcquireAll(t.Context(), locks, keys)
	must(t, err)
	overwrite("account:3")
	clear(keys)

	wantText(t, "the first key", both.Leases()[0].Key(), "account:1")
	must(t, core.Do(both.Context(), locks, "account:1", func(context.Context) error { return nil }))
	must(t, both.Release(t.Context()))
	wantHeld(t, locks, "account:1", false)
}

// The waiter inherits the hold of a Do that has returned.
func TestDo_CopiesTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		key, overwrite := reusable("k")
		var result func() (*core.Lease, error)
		must(t, core.Do(t.Context(), locks, key, func(context.Context) error {
			result = startWaiter(t, locks)
			time.Sleep(time.Millisecond) // a hand-off needs a microsecond for its fencing token
			return nil
		}))
		next, err := result()
		must(t, err)
		overwrite("x")

		wantText(t, "the waiter's key", next.Key(), "k")
		release(t, next)
		wantHeld(t, locks, "k", false)
	})
}

// The engine stores the result after Once has returned.
func TestOnce_CopiesTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, recovery := core.Local(), time.Now().Add(time.Second)
		locks := newLocks(t, hookedBackend{store, func(call string, _ driver.Hold) error {
			if call == "release" && time.Now().Before(recovery) {
				return core.ErrUnavailable
			}
			return nil
		}}, core.WithLogger(slog.New(slog.DiscardHandler)))

		key, overwrite := reusable("event:1")
		_, err := core.Once(t.Context(), locks, key, time.Hour, func(context.Context) (int, error) { return 1, nil })
		must(t, err)
		overwrite("event:2")

		time.Sleep(time.Minute)
		elsewhere := newLocks(t, store)
		wantResult(t, completedState(t, elsewhere, "event:1"), "1")
		release(t, acquire(t, elsewhere, "event:2"))
	})
}

func TestOnce_ErrorCopiesTheKey(t *testing.T) {
	locks := newLocks(t, core.Local())
	must(t, acquire(t, locks, "unusable").Complete(t.Context(), []byte("no number"), time.Hour))

	for _, name := range []string{"unusable", "not stored"} {
		key, overwrite := reusable(name)
		_, err := core.Once(t.Context(), locks, key, time.Hour, func(context.Context) (float64, error) { return math.NaN(), nil })
		overwrite("xxx")

		wantErr(t, err, core.ErrResultDropped)
		if want := `once "` + name + `"`; !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %q, want it to contain %s", err, want)
		}
	}
}

// lateHandler is a log handler that reads a record a minute after the call, as one with a full
// buffer would.
type lateHandler struct{ slog.Handler }

func (h lateHandler) Handle(ctx context.Context, r slog.Record) error {
	r = r.Clone()
	time.AfterFunc(time.Minute, func() { h.Handler.Handle(ctx, r) })
	return nil
}

func TestLead_CopiesTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logtest.Buffer
		locks := newLocks(t, core.Local(), core.WithLogger(slog.New(lateHandler{slog.NewTextHandler(&log, nil)})))
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()

		key, overwrite := reusable("job:1")
		err := core.Lead(ctx, locks, key, func(context.Context) error { return errors.New("failed") })
		wantErr(t, err, context.DeadlineExceeded)
		overwrite("job:2")

		time.Sleep(time.Hour)
		if text := log.String(); !strings.Contains(text, "key=job:1") {
			t.Errorf("the log lacks key=job:1:\n%s", text)
		}
	})
}

// slowInspector is a backend that takes a second to begin a forced release.
type slowInspector struct {
	core.Backend
	driver.Inspector
}

func (b slowInspector) ForceRelease(ctx context.Context, key driver.Key) error {
	time.Sleep(time.Second)
	return b.Inspector.ForceRelease(ctx, key)
}

// The backend's call goes on after ForceRelease has returned.
func TestForceRelease_CopiesTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		holder := newLocks(t, store)
		forced, other := acquire(t, holder, "order:1"), acquire(t, holder, "order:2")
		operator := newLocks(t, slowInspector{store, store.(driver.Inspector)})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()

		key, overwrite := reusable("order:1")
		wantErr(t, operator.ForceRelease(ctx, key), context.Canceled)
		overwrite("order:2")

		time.Sleep(2 * time.Second)
		release(t, other)
		wantErr(t, forced.Release(t.Context()), core.ErrLost)
	})
}

func TestInspect_CopiesTheKey(t *testing.T) {
	for name, c := range map[string]struct {
		backend core.Backend
		err     error
	}{
		"inspector":    {core.Local(), nil},
		"no inspector": {localWithLatency(0), core.ErrInvalidOption},
	} {
		t.Run(name, func(t *testing.T) {
			key, overwrite := reusable("order:1")
			info, err := newLocks(t, c.backend).Inspect(t.Context(), key)
			overwrite("order:2")

			wantErr(t, err, c.err)
			wantText(t, "the key of the Info", info.Key, "order:1")
		})
	}
}

func TestJoinKey_CopiesASinglePart(t *testing.T) {
	part, overwrite := reusable("1")
	key := core.JoinKey(part)
	overwrite("2")
	wantText(t, "the key", key, "1")
}

// The tests of the options overwrite the string before the Option is used, because a caller may keep one.

func TestWithFingerprint_CopiesItsArgument(t *testing.T) {
	locks := newLocks(t, core.Local())
	fingerprint, overwrite := reusable("body 1")
	option := core.WithFingerprint(fingerprint)
	overwrite("body 2")

	must(t, acquire(t, locks, "k", option).Complete(t.Context(), []byte("receipt"), time.Hour))
	overwrite("body 3")
	wantResultOnlyFor(t, locks, "body 1", "receipt")
}

func TestWithPrefix_CopiesItsArgument(t *testing.T) {
	store := core.Local()
	prefix, overwrite := reusable("shop 1:")
	option := core.WithPrefix(prefix)
	overwrite("shop 2:")

	defer release(t, acquire(t, newLocks(t, store), "k", option))
	wantHeld(t, newLocks(t, store, core.WithPrefix("shop 1:")), "k", true)
}

func TestWithLabel_CopiesItsArgument(t *testing.T) {
	locks := newLocks(t, core.Local())
	label, overwrite := reusable("worker 1")
	option := core.WithLabel(label)
	overwrite("worker 2")

	defer release(t, acquire(t, locks, "k", option))
	wantText(t, "the label", locks.Leases()[0].Label, "worker 1")
}

func TestWithName_CopiesItsArgument(t *testing.T) {
	tracer := &recordingTracer{}
	name, overwrite := reusable("order")
	option := core.WithName(name)
	overwrite("stock")

	release(t, acquire(t, newLocks(t, core.Local(), core.WithTracer(tracer)), "k", option))
	wantText(t, "the name", tracer.last.Name, "order")
}

// fixedNoter is a Noter that always returns the same string.
type fixedNoter struct {
	*recordingTracer
	note string
}

func (n fixedNoter) Note(context.Context) string { return n.note }

func TestNoter_NoteIsCopied(t *testing.T) {
	note, overwrite := reusable("request 1")
	locks := newLocks(t, core.Local(), core.WithTracer(fixedNoter{&recordingTracer{}, note}))
	defer release(t, acquire(t, locks, "k"))
	overwrite("request 2")

	wantText(t, "the note", locks.Leases()[0].Note, "request 1")
}

func TestComplete_CopiesTheResult(t *testing.T) {
	locks := newLocks(t, core.Local())
	outer := acquire(t, locks, "k")
	inner, err := locks.Acquire(context.WithoutCancel(outer.Context()), "k")
	must(t, err)

	result := []byte("receipt 1")
	must(t, outer.Complete(t.Context(), result, time.Hour))
	copy(result, "receipt 2")
	release(t, inner) // stores the result
	wantResult(t, completedState(t, locks, "k"), "receipt 1")
}
