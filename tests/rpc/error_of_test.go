package rpc

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/grpc/codes"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/sqllock"
)

// account is the key that a handler locks itself. No status may name it.
const account = "account:7"

// The rows of "Statuses" in docs/rpc.md. None has the pushback trailer.
var (
	statusBusy         = result{code: codes.Aborted, reason: grpclock.ReasonBusy, hasRetryInfo: true, message: "another request for this resource is being handled"}
	statusCooldown     = result{code: codes.AlreadyExists, reason: grpclock.ReasonCompleted, hasRetryInfo: true, message: "the request was completed before"}
	statusCompleted    = result{code: codes.AlreadyExists, reason: grpclock.ReasonCompleted, message: "the request was completed before"}
	statusMismatch     = result{code: codes.InvalidArgument, reason: grpclock.ReasonMismatch, message: "the key belongs to another request"}
	statusInvalidKey   = result{code: codes.InvalidArgument, reason: grpclock.ReasonInvalidKey, message: "the request has no usable key"}
	statusUnavailable  = result{code: codes.Unavailable, reason: grpclock.ReasonUnavailable, hasRetryInfo: true, message: "the request cannot be handled now"}
	statusWaitEnded    = result{code: codes.Canceled, reason: grpclock.ReasonWaitEnded, message: "the call ended while it was waiting for the lock"}
	statusWaitTimedOut = result{code: codes.DeadlineExceeded, reason: grpclock.ReasonWaitEnded, message: statusWaitEnded.message}
	statusMisuse       = result{code: codes.Internal, reason: grpclock.ReasonMisuse, message: "the server is not set up to handle this request"}
	statusLeaseLost    = result{code: codes.Aborted, reason: grpclock.ReasonLeaseLost, hasRetryInfo: true, message: "the request was interrupted"}
)

// ownLock is a handler's call, with an engine that only this call uses.
type ownLock struct {
	call
	t     *testing.T
	locks *core.Locks
}

// hold locks the account until the test ends, as another call would.
func (o ownLock) hold(opts ...core.Option) *core.Lease {
	lease, err := o.locks.Acquire(context.Background(), account, opts...)
	if err != nil {
		o.t.Error(err)
	}
	o.t.Cleanup(func() { _ = lease.Release(context.Background()) })
	return lease
}

// busy returns the error for an account that another call holds.
func (o ownLock) busy() error {
	o.hold()
	_, err := core.AcquireAll(o.ctx, o.locks, []string{"account:3", account})
	return err
}

// transfer is the handler of docs/rpc.md.
func (o ownLock) transfer(work func(context.Context) error, opts ...core.Option) error {
	both, err := core.AcquireAll(o.ctx, o.locks, []string{"account:3", account}, opts...)
	if err != nil {
		return o.errorOf(o.ctx, err)
	}
	defer both.Release(o.ctx)
	return o.errorOf(both.Context(), work(both.Context()))
}

// loseInDo loses the lease of core.Do, whose function then returns err.
func (o ownLock) loseInDo(err error) error {
	return o.errorOf(o.ctx, core.Do(o.ctx, o.locks, account, func(context.Context) error {
		locktest.Lose(o.t, o.locks, account)
		return err
	}))
}

func succeed(context.Context) error { return nil }

func workUntilCanceled(ctx context.Context) error {
	<-ctx.Done()
	return fmt.Errorf("debit %s: %w", account, ctx.Err())
}

// returning is a handler whose backend fails with err.
func returning(err error) func(ownLock) error {
	return func(o ownLock) error {
		return o.errorOf(o.ctx, fmt.Errorf("acquire %s at redis.internal:6379: %w", account, err))
	}
}

var errorsOfLatchkit = map[string]struct {
	handle func(ownLock) error
	want   result
	cause  error
}{
	"busy": {func(o ownLock) error { return o.errorOf(o.ctx, o.busy()) }, statusBusy, core.ErrNotAcquired},
	"busy, wrapped": {func(o ownLock) error {
		return o.errorOf(o.ctx, fmt.Errorf("transfer: %w", o.busy()))
	}, statusBusy, core.ErrNotAcquired},
	"busy, joined to a status": {func(o ownLock) error {
		return o.errorOf(o.ctx, errors.Join(o.newStatus(codes.NotFound, errDatabase), o.busy()))
	}, statusBusy, core.ErrNotAcquired},
	"busy, converted twice": {func(o ownLock) error {
		return o.errorOf(o.ctx, o.errorOf(o.ctx, o.busy()))
	}, statusBusy, core.ErrNotAcquired},
	"a cooldown": {func(o ownLock) error {
		_ = o.hold().ReleaseAfter(o.ctx, time.Minute)
		return o.transfer(succeed)
	}, statusCooldown, core.ErrNotAcquired},
	"another fingerprint": {func(o ownLock) error {
		o.hold(core.WithFingerprint("first"))
		return o.transfer(succeed, core.WithFingerprint("second"))
	}, statusMismatch, core.ErrNotAcquired},
	"sqllock's mismatch": {returning(sqllock.ErrMismatch), statusMismatch, sqllock.ErrMismatch},
	"an empty key": {func(o ownLock) error {
		return o.errorOf(o.ctx, core.Do(o.ctx, o.locks, "", succeed))
	}, statusInvalidKey, core.ErrInvalidKey},
	"an outage":        {returning(core.ErrUnavailable), statusUnavailable, core.ErrUnavailable},
	"too many waiters": {returning(core.ErrTooManyWaiters), statusUnavailable, core.ErrTooManyWaiters},
	"the wait is canceled": {func(o ownLock) error {
		o.hold()
		ctx, cancel := context.WithCancel(o.ctx)
		defer cancel()
		errs := make(chan error, 1)
		go func() { errs <- core.Do(ctx, o.locks, account, succeed, core.WithWait(core.Forever)) }()
		for len(o.locks.Waiting()) == 0 && len(errs) == 0 {
			runtime.Gosched()
		}
		cancel()
		return o.errorOf(ctx, <-errs)
	}, statusWaitEnded, context.Canceled},
	"the wait times out": {func(o ownLock) error {
		ctx, cancel := context.WithTimeout(o.ctx, 0)
		defer cancel()
		return o.errorOf(ctx, errors.Join(o.busy(), ctx.Err()))
	}, statusWaitTimedOut, context.DeadlineExceeded},
	"an invalid option":   {func(o ownLock) error { return o.transfer(succeed, core.WithTTL(0)) }, statusMisuse, core.ErrInvalidOption},
	"no locker":           {returning(core.ErrNoLocker), statusMisuse, core.ErrNoLocker},
	"a value at the key":  {returning(core.ErrConflict), statusMisuse, core.ErrConflict},
	"a wrong password":    {returning(core.ErrDenied), statusMisuse, core.ErrDenied},
	"lost, in an outage":  {returning(errors.Join(core.ErrUnavailable, core.ErrLost)), statusLeaseLost, core.ErrUnavailable},
	"lost, after success": {func(o ownLock) error { return o.loseInDo(nil) }, statusLeaseLost, core.ErrLost},
	"lost, joined to a status": {func(o ownLock) error {
		return o.loseInDo(o.newStatus(codes.Unavailable, errDatabase))
	}, statusLeaseLost, core.ErrLost},
	"lost, with a dropped result": {func(o ownLock) error { return o.loseInDo(core.ErrResultDropped) }, statusLeaseLost, core.ErrLost},
	"lost, shown by the context": {func(o ownLock) error {
		return o.transfer(func(ctx context.Context) error {
			locktest.Lose(o.t, o.locks, account)
			return workUntilCanceled(ctx)
		})
	}, statusLeaseLost, core.ErrLost},
	"lost, and then another lock fails": {func(o ownLock) error {
		return o.transfer(func(context.Context) error {
			locktest.Lose(o.t, o.locks, account)
			return core.ErrUnavailable
		})
	}, statusLeaseLost, core.ErrUnavailable},
	"held for its maximum time, in Do": {func(o ownLock) error {
		return o.errorOf(o.ctx, core.Do(o.ctx, o.locks, account, func(ctx context.Context) error {
			return o.errorOf(ctx, workUntilCanceled(ctx))
		}, core.WithMaxHold(10*time.Millisecond)))
	}, statusLeaseLost, core.ErrMaxHold},
	"held for its maximum time": {func(o ownLock) error {
		return o.transfer(workUntilCanceled, core.WithMaxHold(10*time.Millisecond))
	}, statusLeaseLost, core.ErrMaxHold},
	"used after its release": {func(o ownLock) error {
		lease := o.hold()
		_ = lease.Release(o.ctx)
		return o.errorOf(o.ctx, lease.Extend(o.ctx, time.Minute))
	}, statusLeaseLost, core.ErrNotHeld},
	"closed before the work": {func(o ownLock) error {
		_ = o.locks.Close(o.ctx)
		return o.transfer(succeed)
	}, statusLeaseLost, core.ErrClosed},
	"closed during the work": {func(o ownLock) error {
		closed := make(chan error, 1)
		defer func() { <-closed }()
		return o.transfer(func(ctx context.Context) error {
			go func() { closed <- o.locks.Close(context.Background()) }()
			return workUntilCanceled(ctx)
		})
	}, statusLeaseLost, core.ErrClosed},
	"a dropped result": {func(o ownLock) error {
		_, err := core.Once(o.ctx, o.locks, account, time.Hour, func(context.Context) (float64, error) { return math.NaN(), nil })
		return o.errorOf(o.ctx, err)
	}, statusCompleted, core.ErrResultDropped},
}

var errDatabase = errors.New("dial db.internal:5432: connection refused")

// serveBoth starts a grpc-go and a connect server, and returns their clients.
func serveBoth(t *testing.T, config lockConfig, h handler) map[string]client {
	grpcAddr, connectAddr := serveGRPC(t, newGRPCServer(config, h)), serveHTTP(t, newConnectHandler(config, h))
	return map[string]client{
		"grpc-go to grpc-go": grpcClient(t, grpcAddr),
		"grpc-go to connect": grpcClient(t, connectAddr),
		"Connect to connect": connectClient(t, connectAddr, connect.ProtocolConnect),
	}
}

// withAndWithoutInterceptor runs test without a lock around the handler, and with one that would
// store any error.
func withAndWithoutInterceptor(t *testing.T, test func(t *testing.T, config lockConfig)) {
	t.Run("without an interceptor", func(t *testing.T) { test(t, lockConfig{}) })
	t.Run("under WithReplay", func(t *testing.T) {
		test(t, lockConfig{locker: locktest.New(t), replay: time.Hour, acceptsAll: true})
	})
}

// All calls are for one order, so a status that was stored would keep the next from running.
func TestErrorOf_Statuses(t *testing.T) {
	t.Parallel()
	for name, c := range errorsOfLatchkit {
		t.Run(name, func(t *testing.T) {
			withAndWithoutInterceptor(t, func(t *testing.T, config lockConfig) {
				var runs atomic.Int32
				clients := serveBoth(t, config, func(call call) (string, error) {
					runs.Add(1)
					err := c.handle(ownLock{call, t, locktest.New(t)})
					if !errors.Is(err, c.cause) || strings.Contains(fmt.Sprint(err), account) {
						t.Errorf("ErrorOf returned %q, want an error that matches %q and does not name the key", err, c.cause)
					}
					return "", err
				})

				for name, client := range clients {
					unary, stream := client.unary(t.Context(), "42"), client.stream(t.Context(), "42")
					if n := runs.Swap(0); unary != c.want || stream != c.want || n != 2 {
						t.Errorf("%s: a call got %+v and a stream %+v in %d runs, want %+v in 2", name, unary, stream, n, c.want)
					}
				}
			})
		})
	}
}

func TestErrorOf_LeavesOtherErrorsUnchanged(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		newError func(call) error
		want     result
	}{
		"nil":                {func(call) error { return nil }, result{}},
		"the database's":     {func(call) error { return errDatabase }, result{code: codes.Unknown, message: errDatabase.Error()}},
		"a context's":        {func(call) error { return context.DeadlineExceeded }, result{code: codes.DeadlineExceeded, message: "context deadline exceeded"}},
		"a canceled context": {func(call) error { return context.Canceled }, result{code: codes.Canceled, message: "context canceled"}},
		"a status": {func(c call) error { return c.newStatus(codes.NotFound, errDatabase) },
			result{code: codes.NotFound, message: errDatabase.Error()}},
		"a status whose cause is latchkit's": {func(c call) error { return c.newStatus(codes.ResourceExhausted, core.ErrNotAcquired) },
			result{code: codes.ResourceExhausted, message: core.ErrNotAcquired.Error()}},
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutInterceptor(t, func(t *testing.T, config lockConfig) {
				clients := serveBoth(t, config, func(call call) (string, error) {
					given := c.newError(call)
					err := call.errorOf(call.ctx, given)
					if err != given { //nolint:errorlint // it must be the same error
						t.Errorf("ErrorOf returned %#v, want %#v", err, given)
					}
					return "", err
				})

				for name, client := range clients {
					unary, stream := client.unary(t.Context(), name), client.stream(t.Context(), name+", stream")
					if unary != c.want || stream != c.want {
						t.Errorf("%s: a call got %+v and a stream %+v, want %+v", name, unary, stream, c.want)
					}
					// This shows that the interceptor of TestErrorOf_Statuses stores other errors.
					if retry := client.unary(t.Context(), name); retry.replayed != (config.locker != nil) {
						t.Errorf("%s: the retry got %+v, want a replay only under WithReplay", name, retry)
					}
				}
			})
		})
	}
}

// The transfer is committed, so ABORTED would make a client repeat it.
func TestErrorOf_SuccessAfterALostLease(t *testing.T) {
	t.Parallel()
	withAndWithoutInterceptor(t, func(t *testing.T, config lockConfig) {
		clients := serveBoth(t, config, func(c call) (string, error) {
			own := ownLock{c, t, locktest.New(t)}
			return "transferred", own.transfer(func(ctx context.Context) error {
				locktest.Lose(t, own.locks, account)
				<-ctx.Done()
				return nil
			})
		})

		want := result{text: "transferred"}
		for name, client := range clients {
			unary, stream := client.unary(t.Context(), name), client.stream(t.Context(), name+", stream")
			if unary != want || stream.code != codes.OK {
				t.Errorf("%s: a call got %+v and a stream %+v, want %+v and OK", name, unary, stream, want)
			}
		}
	})
}

// A stream that has sent a message counts as done if it is cut off, but not if it is refused.
func TestErrorOf_AfterTheFirstMessage(t *testing.T) {
	t.Parallel()
	withAndWithoutInterceptor(t, func(t *testing.T, config lockConfig) {
		clients := serveBoth(t, config, func(c call) (string, error) {
			if err := c.send("started"); err != nil {
				return "", err
			}
			return "", c.errorOf(c.ctx, ownLock{c, t, locktest.New(t)}.busy())
		})

		want := statusBusy
		want.text = "started"
		for name, client := range clients {
			if got := client.stream(t.Context(), "42"); got != want {
				t.Errorf("%s: the stream got %+v, want %+v", name, got, want)
			}
		}
	})
}

// The work has succeeded and its lease is lost. Only the mark keeps the retry from repeating it.
func TestErrorOf_AfterMarkDone(t *testing.T) {
	t.Parallel()
	clients := serveBoth(t, lockConfig{locker: locktest.New(t), replay: time.Hour}, func(c call) (string, error) {
		locks := locktest.New(t)
		return "", c.errorOf(c.ctx, core.Do(c.ctx, locks, account, func(ctx context.Context) error {
			c.markDone(ctx)
			locktest.Lose(t, locks, account)
			return nil
		}))
	})

	for name, client := range clients {
		first, retry := client.unary(t.Context(), name), client.unary(t.Context(), name)
		if first != statusLeaseLost || retry != statusCompleted {
			t.Errorf("%s: the call got %+v and its retry %+v, want %+v and %+v", name, first, retry, statusLeaseLost, statusCompleted)
		}
	}
}

// A handler may drop the status, and its response must then be stored and have no trailer.
func TestErrorOf_ResultIsNotReturned(t *testing.T) {
	t.Parallel()
	clients := serveBoth(t, lockConfig{locker: locktest.New(t), replay: time.Hour}, func(c call) (string, error) {
		_ = c.errorOf(c.ctx, ownLock{c, t, locktest.New(t)}.busy())
		return "queued", nil
	})

	want := result{text: "queued"}
	for name, client := range clients {
		if first, retry := client.unary(t.Context(), name), client.unary(t.Context(), name); first != want || retry != want.asReplay() {
			t.Errorf("%s: the call got %+v and its retry %+v, want %+v and its replay", name, first, retry, want)
		}
	}
}
