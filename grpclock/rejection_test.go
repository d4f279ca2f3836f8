package grpclock_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

func TestRejection_Statuses(t *testing.T) {
	failing := func(err error) core.LockerFunc {
		return func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, err }
	}
	for name, c := range map[string]struct {
		locker core.Locker
		key    grpclock.KeyFunc
		code   codes.Code
		reason string
		delay  time.Duration // -1: no RetryInfo
		push   int           // the least pushback; 0: none
		logged bool
	}{
		"busy": {locker: failing(&core.NotAcquiredError{Key: "k", RetryAfter: 20 * time.Second}),
			code: codes.Aborted, reason: grpclock.ReasonBusy, delay: 700 * time.Millisecond, push: 700},
		"busy, nearly over": {locker: failing(&core.NotAcquiredError{Key: "k", RetryAfter: 1500 * time.Microsecond}),
			code: codes.Aborted, reason: grpclock.ReasonBusy, delay: 1500 * time.Microsecond, push: 2},
		"busy, unknown": {locker: failing(&core.NotAcquiredError{Key: "k"}),
			code: codes.Aborted, reason: grpclock.ReasonBusy, delay: 700 * time.Millisecond, push: 700},
		"completed": {locker: failing(&core.NotAcquiredError{Key: "k", Completed: true, RetryAfter: 4321 * time.Millisecond}),
			code: codes.AlreadyExists, reason: grpclock.ReasonCompleted, delay: 4321 * time.Millisecond},
		"redis down": {locker: failing(fmt.Errorf("%w: dial tcp: secret-host", core.ErrUnavailable)),
			code: codes.Unavailable, reason: grpclock.ReasonUnavailable, delay: 700 * time.Millisecond},
		"closed": {locker: failing(core.ErrClosed),
			code: codes.Unavailable, reason: grpclock.ReasonUnavailable, delay: 700 * time.Millisecond},
		"too many waiters": {locker: failing(core.ErrTooManyWaiters),
			code: codes.Unavailable, reason: grpclock.ReasonUnavailable, delay: 700 * time.Millisecond},
		"conflict":       {locker: failing(core.ErrConflict), code: codes.Internal, reason: grpclock.ReasonMisuse, delay: -1, logged: true},
		"invalid option": {locker: failing(core.ErrInvalidOption), code: codes.Internal, reason: grpclock.ReasonMisuse, delay: -1, logged: true},
		"undeclared field": {key: grpclock.Field("order.number.x"), locker: failing(nil),
			code: codes.Internal, reason: grpclock.ReasonMisuse, delay: -1, logged: true},
		"custom key fails": {key: func(context.Context, any) (string, error) { return "", errors.New("secret-host") }, locker: failing(nil),
			code: codes.InvalidArgument, reason: grpclock.ReasonInvalidKey, delay: -1},
		"custom key is empty": {key: func(context.Context, any) (string, error) { return "", nil }, locker: failing(nil),
			code: codes.InvalidArgument, reason: grpclock.ReasonInvalidKey, delay: -1},
		"no locker": {code: codes.Internal, reason: grpclock.ReasonMisuse, delay: -1, logged: true},
	} {
		t.Run(name, func(t *testing.T) {
			log := logtest.Capture(t)
			opts := []grpclock.Option{grpclock.WithRetryAfter(700 * time.Millisecond)}
			if c.locker != nil {
				opts = append(opts, grpclock.WithLocker(c.locker))
			}
			if c.key == nil {
				c.key = byOrder
			}
			ran := false
			s := startShop(t, handlers{unary: func(context.Context, *dynamicpb.Message) error { ran = true; return nil }}, c.key, opts...)
			var header, trailer metadata.MD
			err := s.call(context.Background(), methodPay, order("42"), grpc.Header(&header), grpc.Trailer(&trailer))
			wantStatus(t, err, c.code, c.reason)
			if retryInfo(err) != c.delay {
				t.Errorf("RetryInfo is %v, want %v", retryInfo(err), c.delay)
			}
			wantPushback(t, trailer, c.push)
			if strings.Contains(fmt.Sprint(status.Convert(err).Proto(), header, trailer), "secret-host") {
				t.Errorf("got %v, want a status and metadata without secret-host", err)
			}
			if ran {
				t.Error("the handler ran")
			}
			if strings.Contains(log.String(), "level=ERROR") != c.logged { // an outage is logged as a warning
				t.Errorf("the log is %q; want a line at level ERROR: %v", log.String(), c.logged)
			}
		})
	}
}

// Outer interceptors can match the cause, and wrapping the error reveals nothing to the client.
func TestRejection_WrapsCoreError(t *testing.T) {
	var seen error
	outer := func(ctx context.Context, req any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		_, seen = h(ctx, req)
		return nil, fmt.Errorf("outer: %w", seen)
	}
	locker := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, &core.NotAcquiredError{Key: "secret-key"}
	})
	s := startServer(t, handlers{}, []grpc.ServerOption{grpc.ChainUnaryInterceptor(outer,
		grpclock.UnaryServerInterceptor(byOrder, grpclock.WithLocker(locker)))})
	err := s.call(context.Background(), methodPay, order("42"))
	wantStatus(t, err, codes.Aborted, grpclock.ReasonBusy)
	if strings.Contains(err.Error(), "secret-key") {
		t.Errorf("the client got %v, want it without the key", err)
	}
	var held *core.NotAcquiredError
	if !errors.Is(seen, core.ErrNotAcquired) || !errors.As(seen, &held) || held.Key != "secret-key" {
		t.Errorf("got %v, want a NotAcquiredError for secret-key that matches ErrNotAcquired", seen)
	}
}

// wantPushback fails the test unless the pushback is least plus 0 to 50 %, or is absent if least is 0.
func wantPushback(t *testing.T, trailer metadata.MD, least int) {
	t.Helper()
	text := strings.Join(trailer.Get("grpc-retry-pushback-ms"), ",")
	if got, _ := strconv.Atoi(text); got < least || got > least*3/2 || least == 0 && text != "" {
		t.Errorf("pushback is %q, want %d to %d", text, least, least*3/2)
	}
}

// A client's service config retries after the pushback instead of its own, much longer backoff.
func TestRejection_PushbackDelaysClientRetries(t *testing.T) {
	const pushback = 60 * time.Millisecond
	config := `{"methodConfig":[{"name":[{}],"retryPolicy":{"maxAttempts":4,"initialBackoff":"100s",` +
		`"maxBackoff":"100s","backoffMultiplier":1,"retryableStatusCodes":["ABORTED"]}}]}`
	locks := locktest.New(t)
	tries := make(chan time.Time, 9)
	var lease *core.Lease
	locker := core.LockerFunc(func(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
		tries <- time.Now()
		if len(tries) == 3 { // after two rejections
			_ = lease.Release(ctx)
		}
		return locks.Acquire(ctx, key, opts...)
	})
	opts := []grpclock.Option{grpclock.WithLocker(locker), grpclock.WithRetryAfter(pushback)}
	s := startServer(t, handlers{stream: receive}, []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(grpclock.UnaryServerInterceptor(byOrder, opts...)),
		grpc.ChainStreamInterceptor(grpclock.StreamServerInterceptor(byOrder, opts...)),
	}, grpc.WithDefaultServiceConfig(config))
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for name, call := range map[string]func() error{
		"unary":  func() error { return s.call(ctx, methodPay, order("42")) },
		"stream": func() error { return waitForEnd(s.openFollow(ctx, order("42"))) },
	} {
		t.Run(name, func(t *testing.T) {
			var err error
			if lease, err = locks.Acquire(ctx, "order.id:42"); err != nil {
				t.Fatal(err)
			}
			if err := call(); err != nil {
				t.Fatal(err)
			}
			before := <-tries
			for len(tries) > 0 {
				next := <-tries
				if waited := next.Sub(before); waited < pushback {
					t.Errorf("the client retried after %v, want at least %v", waited, pushback)
				}
				before = next
			}
			wantFree(t, locks, "order.id:42")
		})
	}
}

// A handler that tests for io.EOF must not take a closed Redis connection for an empty stream.
func TestRejection_InStreamIsNotEOF(t *testing.T) {
	t.Parallel()
	down := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, fmt.Errorf("%w: %w", core.ErrUnavailable, io.EOF)
	})
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		if err := receive(ss); errors.Is(err, io.EOF) || !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("RecvMsg returned %v, want an error that matches ErrUnavailable and not io.EOF", err)
		}
		return nil
	}}, byOrder, grpclock.WithLocker(down))
	wantStatus(t, waitForEnd(s.openFollow(t.Context(), order("42"))), codes.Unavailable, grpclock.ReasonUnavailable)
}

func TestRejection_StreamHandlerCannotHideIt(t *testing.T) {
	for name, handler := range map[string]func(ss grpc.ServerStream) error{
		"swallows it": func(ss grpc.ServerStream) error { _ = receive(ss); return nil },
		"fails in its own way": func(ss grpc.ServerStream) error {
			_ = receive(ss)
			return errors.New("custom")
		},
		"waits for the end of its context": func(ss grpc.ServerStream) error {
			go func() { _ = receive(ss) }()
			<-ss.Context().Done()
			return nil
		},
		"receives again": func(ss grpc.ServerStream) error {
			_ = receive(ss)
			if err := receive(ss); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("the next message comes with %v, want ErrNotAcquired", err)
			}
			return nil
		},
		"responds": func(ss grpc.ServerStream) error {
			_ = receive(ss)
			if err := ss.SendHeader(metadata.Pairs("a", "b")); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("SendHeader returned %v, want ErrNotAcquired", err)
			}
			if err := ss.SendMsg(&emptypb.Empty{}); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("SendMsg returned %v, want ErrNotAcquired", err)
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			locks := locktest.New(t)
			holdKey(t, locks, "order.id:42")
			s := startShop(t, handlers{stream: handler}, byOrder, grpclock.WithLocker(locks))
			cs := s.openFollow(context.Background(), order("42"))
			if err := cs.RecvMsg(&emptypb.Empty{}); err == nil {
				t.Fatal("the client got a response")
			} else {
				wantStatus(t, err, codes.Aborted, grpclock.ReasonBusy)
			}
			wantPushback(t, cs.Trailer(), 1000)
		})
	}
}
