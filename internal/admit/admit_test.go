package admit

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func TestRequire(t *testing.T) {
	for what, fn := range map[string]func(){
		"empty name":        func() { RequireName("x", "") },
		"nil function":      func() { RequireFunc("x", (func())(nil)) },
		"nil interface":     func() { RequireFunc("x", nil) },
		"nil pointer":       func() { RequireFunc("x", (*int)(nil)) },
		"negative duration": func() { RequireDuration("x", -1) },
		"no unit":           func() { RequireDuration("x", 5) },
		"a long duration":   func() { RequireDuration("x", 31*24*time.Hour+1) },
		"no keys":           func() { RequireKeys("x", []func(){}) },
		"a nil key":         func() { RequireKeys("x", []func(){nil}) },
		"no body":           func() { RequireBytes("x", 0, 1) },
		"a short replay":    func() { RequireReplay(5*time.Second - 1) },
		"a long replay":     func() { RequireReplay(31*24*time.Hour + 1) },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s: no panic", what)
				}
			}()
			fn()
		}()
	}
}

// leave ends an admission whose handler produced response.
func concludeAndRelease(a *Admission, success bool, response []byte) {
	a.Conclude(Report{Reply: OKReply, Accepted: success, Encode: func() []byte { return response }})
	a.Release()
}

func endedBy(cause error) context.Context {
	ctx, stop := context.WithCancelCause(context.Background())
	stop(cause)
	return ctx
}

func TestClassify(t *testing.T) {
	live, gone, shutdown := context.Background(), endedBy(nil), endedBy(errors.New("shutting down"))
	late, stop := context.WithTimeout(live, 0)
	defer stop()
	busy := &core.NotAcquiredError{Key: "k", RetryAfter: time.Second}
	for _, c := range []struct {
		name string
		ctx  context.Context
		err  error
		want Reason
	}{
		{"busy", live, busy, Busy},
		{"busy, wrapped", live, fmt.Errorf("x: %w", busy), Busy},
		{"busy by a Locker's own error", live, core.ErrNotAcquired, Busy},
		{"completed", live, &core.NotAcquiredError{Completed: true}, Completed},
		{"busy, and the client has left meanwhile", gone, busy, Busy},
		{"gone", gone, fmt.Errorf("%w: %w", core.ErrNotAcquired, context.Canceled), Gone},
		{"the server shuts down", shutdown, fmt.Errorf("%w: %w", core.ErrNotAcquired, context.Canceled), Deadline},
		{"deadline", late, fmt.Errorf("%w: %w", core.ErrNotAcquired, context.DeadlineExceeded), Deadline},
		{"deadline, bare", late, context.DeadlineExceeded, Deadline},
		{"a timeout of the backend's", live, fmt.Errorf("%w: %w", core.ErrUnavailable, context.DeadlineExceeded), Unavailable},
		{"unavailable", live, core.ErrUnavailable, Unavailable},
		{"quarantine", live, fmt.Errorf("x: %w", &core.QuarantineError{RetryAfter: time.Minute}), Unavailable},
		{"closed", live, core.ErrClosed, Unavailable},
		{"too many", live, core.ErrTooManyWaiters, Unavailable},
		{"reentry into a lost lease", live, core.ErrLost, Unavailable},
		{"conflict", live, core.ErrConflict, Misuse},
		{"option", live, core.ErrInvalidOption, Misuse},
		{"denied", live, core.ErrDenied, Misuse},
		{"none", live, core.ErrNoLocker, Misuse},
		{"unknown", live, errors.New("?"), Misuse},
		{"invalid key", live, core.ErrInvalidKey, BadKey},
		{"missing", live, Missing("x"), BadKey},
		{"not declared", live, NotDeclared("x"), Misuse},
		{"too large", live, TooLargeBody(1, nil), TooLarge},
	} {
		v := classify(c.ctx, c.err)
		if v.Reason != c.want || !errors.Is(v, c.err) {
			t.Errorf("%s: %v (%v), want %v", c.name, v.Reason, v.Err, c.want)
		}
	}
}

// Any error of a key function is the client's fault, and its text is not shown.
func TestRefuseKey(t *testing.T) {
	secret := errors.New("secret")
	var g Guard
	v := g.RefuseKey(context.Background(), secret)
	if v.Reason != BadKey || !errors.Is(v, secret) || !errors.Is(v, core.ErrInvalidKey) || v.Text() == "" {
		t.Errorf("RefuseKey returned %+v, want BadKey with a text, wrapping the cause and ErrInvalidKey", v)
	}
	if v := g.RefuseKey(context.Background(), core.ErrUnavailable); v.Reason != BadKey {
		t.Errorf("RefuseKey(ErrUnavailable) returned %+v, want BadKey", v)
	}
	if v := g.RefuseKey(endedBy(nil), context.Canceled); v.Reason != Gone {
		t.Errorf("RefuseKey after the client has left returned %+v, want Gone", v)
	}
}

func TestRelease(t *testing.T) {
	locks := locktest.New(t)
	ctx := context.Background()
	for _, c := range []struct {
		name    string
		success bool
		lose    bool
		dead    bool
		want    Reason // of the next; 0: admitted
	}{
		{"success", true, false, false, Completed},
		{"success after the client has left", true, false, true, Completed},
		{"failure", false, false, false, 0},
		{"lost", true, true, false, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := Guard{Locker: locks, Cooldown: time.Minute}
			pay := Request{Key: c.name, Operation: "pay"}
			under, cancel := context.WithCancel(ctx)
			defer cancel()
			admission, v := g.Enter(under, pay)
			if v != nil {
				t.Fatalf("Enter was rejected: %v", v)
			}
			if c.lose {
				if err := locks.ForceRelease(ctx, "pay "+c.name); err != nil {
					t.Fatal(err)
				}
				<-admission.Context().Done()
			}
			if c.dead {
				cancel()
			}
			concludeAndRelease(admission, c.success, nil)
			admission, v = g.Enter(ctx, pay)
			if c.want == 0 && v != nil || c.want != 0 && (v == nil || v.Reason != c.want) {
				t.Errorf("the next: %+v, want %v", v, c.want)
			}
			if v == nil {
				admission.Release()
			}
		})
	}
}

// The work counts as done even if its response cannot be stored.
func TestRelease_ResponseTooLarge(t *testing.T) {
	g := Guard{Locker: locktest.New(t), Replay: time.Minute}
	admission, v := g.Enter(context.Background(), Request{Key: "submission"})
	if v != nil {
		t.Fatalf("Enter was rejected: %v", v)
	}
	concludeAndRelease(admission, true, make([]byte, core.MaxResult+1))
	if _, v = g.Enter(context.Background(), Request{Key: "submission"}); v == nil || v.Reason != Completed {
		t.Errorf("the next: %+v, want %v", v, Completed)
	}
}

// If a Locker skips the operation's key, the cooldown must not fall on the resource instead.
func TestCooldown_NeverOnResource(t *testing.T) {
	locks := locktest.New(t)
	g := Guard{Cooldown: time.Minute, Locker: core.LockerFunc(func(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
		if key != "order:42" {
			return nil, nil
		}
		return locks.Acquire(ctx, key, opts...)
	})}
	for _, operation := range []string{"pay", "cancel"} {
		admission, v := g.Enter(t.Context(), Request{Key: "order:42", Operation: operation})
		if v != nil {
			t.Fatalf("Enter for %s was rejected: %+v", operation, v)
		}
		concludeAndRelease(admission, true, nil)
	}
}

// The client may retry when the handler reports the end of any lease.
func TestConclude_LeaseLost(t *testing.T) {
	locks := locktest.New(t)
	ctx := context.Background()
	g := &Guard{Locker: locks, RetryAfter: 3 * time.Second}
	admission, v := g.Enter(ctx, Request{Key: "k"})
	if v != nil {
		t.Fatalf("Enter was rejected: %v", v)
	}
	defer admission.Release()
	if v := admission.Conclude(Report{Err: context.Canceled}); v != nil {
		t.Errorf("a live lease: Conclude returned %+v, want nil", v)
	}
	if v := admission.Conclude(Report{Err: errors.Join(errors.New("other"), core.ErrMaxHold)}); v == nil || v.Reason != LeaseLost {
		t.Errorf("the loss of another lease: Conclude returned %+v, want the reason LeaseLost", v)
	}
	if err := locks.ForceRelease(ctx, "k"); err != nil {
		t.Fatal(err)
	}
	<-admission.Context().Done()
	for err, want := range map[error]bool{
		context.Canceled: true, context.Cause(admission.Context()): true, errors.New("other"): false, nil: true,
	} {
		v := admission.Conclude(Report{Err: err})
		if (v != nil) != want {
			t.Errorf("Conclude(%v) returned %+v, want a rejection: %v", err, v, want)
		}
		if v != nil && (v.Reason != LeaseLost || !errors.Is(v, core.ErrLost) || v.RetryAfter != g.RetryAfter) {
			t.Errorf("Conclude(%v) returned %+v, want LeaseLost with ErrLost and the guard's RetryAfter", err, v)
		}
	}
}

// A reader cannot become a writer, so the client is not advised to retry.
func TestEnter_WriterInsideReader(t *testing.T) {
	locks := locktest.New(t)
	outer := Guard{Locker: locks, Acquire: []core.Option{core.WithShared()}}
	admission, v := outer.Enter(t.Context(), Request{Key: "k"})
	if v != nil {
		t.Fatalf("the outer Enter was rejected: %v", v)
	}
	defer admission.Release()
	inner := Guard{Locker: locks}
	if _, v = inner.Enter(admission.Context(), Request{Key: "k"}); v == nil || v.Reason != Misuse || v.RetryAfter != 0 {
		t.Errorf("%+v, want %v", v, Misuse)
	}
}

// A Locker may append to the options it is given; requests must not write into each other's.
func TestEnter_OptionsAreNotShared(t *testing.T) {
	g := Guard{Acquire: make([]core.Option, 1, 8)}
	g.Locker = core.LockerFunc(func(_ context.Context, _ string, opts ...core.Option) (*core.Lease, error) {
		if cap(opts) != len(opts) {
			t.Errorf("the Locker got %d options with room for %d, want no spare capacity", len(opts), cap(opts))
		}
		return nil, nil
	})
	admission, v := g.Enter(context.Background(), Request{Key: "k"})
	if v != nil {
		t.Fatalf("Enter was rejected: %v", v)
	}
	concludeAndRelease(admission, true, nil) // no lock was needed
}

// slowClock is a context that ends a moment after its deadline, as any does.
type slowClock struct {
	context.Context
	deadline time.Time
}

func (c slowClock) Deadline() (time.Time, bool) { return c.deadline, true }

func TestEnter_DetachedDeadline(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	g := Guard{Detached: true, Locker: core.LockerFunc(func(ctx context.Context, _ string, _ ...core.Option) (*core.Lease, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})}
	if _, v := g.Enter(slowClock{ctx, time.Now()}, Request{Key: "k"}); v == nil || v.Reason != Deadline {
		t.Errorf("%+v, want %v", v, Deadline)
	}
}

func TestEnter_EmptyKey(t *testing.T) {
	if _, v := new(Guard).Enter(context.Background(), Request{}); v == nil || v.Reason != BadKey || !errors.Is(v, core.ErrInvalidKey) {
		t.Errorf("Enter returned %+v, want BadKey with ErrInvalidKey", v)
	}
}
