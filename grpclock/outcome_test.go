package grpclock_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// waitForClientToLeave blocks until the transport of the call has ended.
func waitForClientToLeave(ctx context.Context) {
	<-grpc.ServerTransportStreamFromContext(ctx).(interface{ Context() context.Context }).Context().Done()
}

func TestDetached_OutlivesClientTimeout(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]grpclock.Option{
		"WithReplay":   grpclock.WithReplay(time.Hour),
		"WithDetached": grpclock.WithDetached(),
	} {
		for kind, call := range map[string]func(context.Context, *shop) error{
			"unary": func(ctx context.Context, s *shop) error { return s.call(ctx, methodPay, order("42")) },
			"stream": func(ctx context.Context, s *shop) error {
				cs, err := s.tryOpenStream(ctx, methodFollow, order("42"))
				if err != nil {
					return err
				}
				return waitForEnd(cs)
			},
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				var started atomic.Bool
				results := make(chan error, 10)
				work := func(ctx context.Context) error {
					started.Store(true)
					waitForClientToLeave(ctx)
					if deadline, ok := ctx.Deadline(); ok {
						t.Errorf("the handler has the deadline %v", deadline)
					}
					results <- ctx.Err()
					return nil
				}
				s := startShop(t, handlers{
					unary: func(ctx context.Context, _ *dynamicpb.Message) error { return work(ctx) },
					stream: func(ss grpc.ServerStream) error {
						early := ss.Context()
						if err := receive(ss); err != nil {
							return err
						}
						return work(early)
					},
				}, byOrder, grpclock.WithLocker(locktest.New(t)), waitForLock, option)

				// On a loaded machine a call may time out before it reaches the handler.
				for timeout := 30 * time.Millisecond; !started.Load() && timeout < waitTimeout; timeout *= 2 {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					_ = call(ctx, s)
					cancel()
				}
				if err := await(t, results, "the handler's result"); err != nil {
					t.Errorf("the handler's context ended with %v", err)
				}
			})
		}
	}
}

func TestDetached_EndsAtServerDeadline(t *testing.T) {
	t.Parallel()
	timeout := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Millisecond)
		defer cancel()
		return h(ctx, req)
	}
	var runs atomic.Int32
	s := startServer(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
		runs.Add(1)
		<-ctx.Done()
		return status.FromContextError(ctx.Err()).Err()
	}}, []grpc.ServerOption{grpc.ChainUnaryInterceptor(timeout,
		grpclock.UnaryServerInterceptor(byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour),
			grpclock.WithSuccess(func(context.Context, any, error) bool { return true })))})

	// An interrupted handler is a failure whatever WithSuccess says, so the retry runs.
	ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
	defer cancel()
	testwait.Until(t, "a second run", func() bool {
		wantStatus(t, s.call(ctx, methodPay, order("42")), codes.DeadlineExceeded, "")
		return runs.Load() == 2
	})
	if ctx.Err() != nil {
		t.Error("the handler ran until the client's timeout")
	}
}

func TestWithReplay_Metadata(t *testing.T) {
	t.Parallel()
	declined := status.Error(codes.FailedPrecondition, "declined")
	for name, c := range map[string]struct {
		result       error
		clientLeaves bool
	}{
		"response":             {},
		"accepted error":       {result: declined},
		"client leaves midway": {clientLeaves: true},
	} {
		t.Run(name, func(t *testing.T) {
			var requests, runs atomic.Int32
			requestID := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
				_ = grpc.SetHeader(ctx, metadata.Pairs("x-request-id", fmt.Sprint(requests.Add(1))))
				return h(ctx, req)
			}
			first, leave := context.WithCancel(t.Context())
			defer leave()
			lock := grpclock.WithLocker(locktest.New(t))
			s := startServer(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
				runs.Add(1)
				err := grpc.SetHeader(ctx, metadata.Pairs("link", "a", "x-request-id", "upstream", "set-cookie", "session=1"))
				if c.clientLeaves {
					leave()
					waitForClientToLeave(ctx)
				}
				err = errors.Join(err, grpc.SendHeader(ctx, metadata.Pairs("link", "b")),
					grpc.SetTrailer(ctx, metadata.Pairs("sum-bin", "\x00\xff\r\n")))
				if err != nil {
					t.Error(err)
				}
				return c.result
			}}, []grpc.ServerOption{grpc.ChainUnaryInterceptor(requestID,
				grpclock.UnaryServerInterceptor(grpclock.Named("submission", byOrder), lock, grpclock.WithReplay(time.Hour),
					waitForLock, grpclock.WithSuccess(func(context.Context, any, error) bool { return true })),
				grpclock.UnaryServerInterceptor(byOrder, lock, grpclock.WithDetached()))})

			_ = s.call(first, methodPay, order("42"))
			var header, trailer metadata.MD
			err := s.call(t.Context(), methodPay, order("42"), grpc.Header(&header), grpc.Trailer(&trailer))
			if !errors.Is(err, c.result) || runs.Load() != 1 {
				t.Fatalf("%v after %d runs", err, runs.Load())
			}

			wantHeader := metadata.Pairs("content-type", "application/grpc", "idempotency-replayed", "true",
				"link", "a", "link", "b", "x-request-id", "2", "x-request-id", "upstream")
			if !reflect.DeepEqual(header, wantHeader) {
				t.Errorf("header is %v, want %v", header, wantHeader)
			}
			if want := metadata.Pairs("sum-bin", "\x00\xff\r\n"); !reflect.DeepEqual(trailer, want) {
				t.Errorf("trailer is %q, want %q", trailer, want)
			}
		})
	}
}

// An outer interceptor that has given up on the handler may set metadata while the handler still runs.
func TestWithReplay_OmitsLateMetadataOfOuterInterceptor(t *testing.T) {
	t.Parallel()
	for name, respondsFirst := range map[string]bool{"call has ended": true, "call is still open": false} {
		t.Run(name, func(t *testing.T) {
			started, finish, finished := make(chan struct{}), make(chan struct{}), make(chan struct{})
			var calls atomic.Int32
			giveUp := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
				if calls.Add(1) > 1 {
					return h(ctx, req)
				}
				go func() {
					defer close(finished)
					_, _ = h(ctx, req)
				}()

				<-started
				late := metadata.Pairs("timed-out", "true")
				_ = errors.Join(grpc.SetHeader(ctx, late), grpc.SetTrailer(ctx, late))
				if !respondsFirst {
					close(finish)
					<-finished
				}
				return nil, status.Error(codes.DeadlineExceeded, "timeout")
			}
			s := startServer(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
				err := grpc.SetTrailer(ctx, metadata.Pairs("receipt", "7"))
				close(started)
				<-finish
				return errors.Join(err, grpc.SetTrailer(ctx, metadata.Pairs("receipt", "8")))
			}}, []grpc.ServerOption{grpc.ChainUnaryInterceptor(giveUp, grpclock.UnaryServerInterceptor(byOrder,
				grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour), waitForLock))})

			wantStatus(t, s.call(t.Context(), methodPay, order("42")), codes.DeadlineExceeded, "")
			if respondsFirst {
				close(finish)
			}

			var header, trailer metadata.MD
			wantStatus(t, s.call(t.Context(), methodPay, order("42"), grpc.Header(&header), grpc.Trailer(&trailer)), codes.OK, "")
			if want := metadata.Pairs("receipt", "7", "receipt", "8"); !reflect.DeepEqual(trailer, want) || header["timed-out"] != nil {
				t.Errorf("header is %v and trailer is %v, want only the trailer %v", header, trailer, want)
			}
		})
	}
}

// nestedContext adds a frame to the call stack of each lookup.
type nestedContext struct{ context.Context }

func (c nestedContext) Value(key any) any { return c.Context.Value(key) }

// These functions of grpc-go accept only its own transport stream.
func TestWithReplay_CompressorFunctions(t *testing.T) {
	t.Parallel()
	check := func(ctx context.Context) error {
		for depth := range 50 {
			if names, err := grpc.ClientSupportedCompressors(ctx); !slices.Contains(names, gzip.Name) {
				t.Errorf("depth %d: the client's compressors are %q (%v)", depth, names, err)
			}
			if err := grpc.SetSendCompressor(ctx, gzip.Name); err != nil {
				t.Errorf("depth %d: %v", depth, err)
			}
			ctx = nestedContext{ctx}
		}

		stream, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ SendCompress() string })
		if !ok || stream.SendCompress() != gzip.Name {
			t.Error("the transport stream does not report the compressor")
		}
		return nil
	}

	lock := grpclock.WithLocker(locktest.New(t))
	s := startServer(t, handlers{
		unary:  func(ctx context.Context, _ *dynamicpb.Message) error { return check(ctx) },
		stream: func(ss grpc.ServerStream) error { return errors.Join(receive(ss), check(ss.Context())) },
	}, lockTenantThenOrder([]grpclock.Option{lock, grpclock.WithReplay(time.Hour)}, []grpclock.Option{lock, grpclock.WithDetached()}))

	wantStatus(t, s.call(withMetadata("tenant", "1"), methodPay, order("42")), codes.OK, "")
	wantStatus(t, waitForEnd(s.openFollow(withMetadata("tenant", "2"), order("42"))), codes.OK, "")
}

// grpc-go merges a deadline from InTapHandle with the client's timeout, so a detached handler ignores
// both. A deadline that is set inside of the lock always applies.
func TestDetached_DeadlineSources(t *testing.T) {
	t.Parallel()
	const limit = time.Minute
	withLimit := func(ctx context.Context) context.Context {
		ctx, cancel := context.WithTimeout(ctx, limit)
		t.Cleanup(cancel)
		return ctx
	}
	inTap := grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) { return withLimit(ctx), nil })
	timeout := grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		return h(withLimit(ctx), req)
	})
	lock := grpc.ChainUnaryInterceptor(grpclock.UnaryServerInterceptor(byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithDetached()))

	for name, c := range map[string]struct {
		server        []grpc.ServerOption
		clientTimeout time.Duration
		hasDeadline   bool
	}{
		"InTapHandle":                  {[]grpc.ServerOption{inTap, lock}, 2 * limit, false},
		"outside, before the client's": {[]grpc.ServerOption{timeout, lock}, 2 * limit, true},
		"outside, after the client's":  {[]grpc.ServerOption{timeout, lock}, limit / 2, false},
		"inside, after the client's":   {[]grpc.ServerOption{lock, timeout}, limit / 2, true},
		"between, after the client's":  {[]grpc.ServerOption{lock, timeout, lock}, limit / 2, true},
		"two locks, only the client's": {[]grpc.ServerOption{lock, lock}, limit, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
				if _, ok := ctx.Deadline(); ok != c.hasDeadline {
					t.Errorf("the handler has a deadline: %v, want %v", ok, c.hasDeadline)
				}
				return nil
			}}, c.server)

			ctx, cancel := context.WithTimeout(t.Context(), c.clientTimeout)
			defer cancel()
			wantStatus(t, s.call(ctx, methodPay, order("42")), codes.OK, "")
		})
	}
}

// grpc-go gives the errors of package context their own codes, and so must a replay.
func TestWithReplay_AcceptedContextError(t *testing.T) {
	t.Parallel()
	for code, cause := range map[codes.Code]error{codes.DeadlineExceeded: context.DeadlineExceeded, codes.Canceled: context.Canceled} {
		s := startShop(t, handlers{unary: func(context.Context, *dynamicpb.Message) error { return fmt.Errorf("provider: %w", cause) }},
			byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour), waitForLock,
			grpclock.WithSuccess(func(context.Context, any, error) bool { return true }))

		for _, wantReplay := range []bool{false, true} {
			if _, replayed, err := s.callForText(t.Context(), methodPay, order("42")); status.Code(err) != code || replayed != wantReplay {
				t.Errorf("got %v, replayed %v; want %v, replayed %v", err, replayed, code, wantReplay)
			}
		}
	}
}

func TestErrMismatch_IsRejectedAndNotStored(t *testing.T) {
	t.Parallel()
	mismatch := fmt.Errorf("charge: %w", admit.ErrMismatch)
	s := startShop(t, handlers{
		unary:  func(context.Context, *dynamicpb.Message) error { return mismatch },
		stream: func(ss grpc.ServerStream) error { return errors.Join(receive(ss), mismatch) },
	}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour),
		grpclock.WithSuccess(func(context.Context, any, error) bool { return true }))

	for range 2 {
		_, replayed, err := s.callForText(t.Context(), methodPay, order("42"))
		wantStatus(t, err, codes.InvalidArgument, grpclock.ReasonMismatch)
		if replayed {
			t.Error("the mismatch was replayed")
		}
		wantStatus(t, waitForEnd(s.openFollow(t.Context(), order("42"))), codes.InvalidArgument, grpclock.ReasonMismatch)
	}
}

func TestWithReplay_Fingerprints(t *testing.T) {
	t.Parallel()
	const (
		first      = `{"order":{"id":"42","number":"5"},"card":"a"}`
		otherCard  = `{"order":{"id":"42","number":"5"},"card":"b"}`
		otherTotal = `{"order":{"id":"42","number":"6"},"card":"a"}`
		noTotal    = `{"order":{"id":"42"},"card":"a"}`

		replayed, mismatch = "", grpclock.ReasonMismatch
	)
	byTotal := grpclock.Field("order.number")
	for name, c := range map[string]struct {
		option grpclock.Option
		want   map[string]string
	}{
		"default": {nil, map[string]string{first: replayed, otherCard: mismatch, otherTotal: mismatch}},
		"WithFingerprint": {grpclock.WithFingerprint(byTotal),
			map[string]string{otherCard: replayed, otherTotal: mismatch, noTotal: grpclock.ReasonInvalidKey}},
		"WithFingerprint of another method": {grpclock.WithFingerprint(grpclock.PerMethod(map[string]grpclock.KeyFunc{methodCancel: byTotal})),
			map[string]string{first: replayed, otherCard: mismatch}},
		"WithoutFingerprint": {grpclock.WithoutFingerprint(), map[string]string{otherCard: replayed, otherTotal: replayed}},
	} {
		t.Run(name, func(t *testing.T) {
			s := startShop(t, handlers{}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour), waitForLock, c.option)
			wantStatus(t, s.call(t.Context(), methodPay, first), codes.OK, "")

			for request, reason := range c.want {
				_, wasReplayed, err := s.callForText(t.Context(), methodPay, request)
				if reason != replayed {
					wantStatus(t, err, codes.InvalidArgument, reason)
				} else if err != nil || !wasReplayed {
					t.Errorf("%s: replayed %v, %v", request, wasReplayed, err)
				}
			}
			wantStatus(t, s.call(t.Context(), methodCancel, first), codes.InvalidArgument, mismatch)
		})
	}
}

// A stream's outcome depends on what the handler did, and not on what reached the client.
func TestStream_OutcomeAfterClientLeft(t *testing.T) {
	t.Parallel()
	send := func(ss grpc.ServerStream) error { return ss.SendMsg(&emptypb.Empty{}) }
	sendUntilError := func(ss grpc.ServerStream) error {
		for {
			if err := send(ss); err != nil {
				return status.Errorf(codes.Internal, "send: %v", err)
			}
		}
	}
	contextError := func(ss grpc.ServerStream) error { return ss.Context().Err() }

	for name, c := range map[string]struct {
		sendsFirst bool
		end        func(grpc.ServerStream) error
		completed  bool
	}{
		"send fails": {end: sendUntilError, completed: true},
		"sets metadata": {completed: true, end: func(ss grpc.ServerStream) error {
			md := metadata.Pairs("a", "b")
			return errors.Join(ss.SetHeader(md), ss.SendHeader(md), grpc.SetTrailer(ss.Context(), md))
		}},
		"context ends after a send":  {sendsFirst: true, end: contextError, completed: true},
		"context ends before a send": {end: contextError},
		"receive fails after a send": {sendsFirst: true, end: receive, completed: true},
		"receive fails before the first send": {completed: true, end: func(ss grpc.ServerStream) error {
			return errors.Join(receive(ss), send(ss))
		}},
		"receive fails and nothing is sent": {end: receive},
		"own error after a send":            {sendsFirst: true, end: func(grpc.ServerStream) error { return errors.New("failed") }},
	} {
		t.Run(name, func(t *testing.T) {
			first, leave := context.WithCancel(t.Context())
			defer leave()
			var runs atomic.Int32
			s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
				if err := receive(ss); err != nil || runs.Add(1) > 1 {
					return err
				}
				if c.sendsFirst {
					_ = send(ss)
				}
				leave()
				<-ss.Context().Done()
				return c.end(ss)
			}}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithCooldown(time.Hour), waitForLock)

			wantStatus(t, waitForEnd(s.openFollow(first, order("42"))), codes.Canceled, "")
			err := waitForEnd(s.openFollow(t.Context(), order("42")))
			if c.completed {
				wantStatus(t, err, codes.AlreadyExists, grpclock.ReasonCompleted)
			} else {
				wantStatus(t, err, codes.OK, "")
			}
		})
	}
}

// validatingStream refuses a message for order 0, as a validating interceptor does.
type validatingStream struct{ grpc.ServerStream }

func (s validatingStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if key, _ := byOrder(s.Context(), m); key == "order.id:0" {
		return status.Error(codes.InvalidArgument, "order 0 does not exist")
	}
	return nil
}

// A client whose message was refused has not left. It must be able to try again with a correct one.
func TestStream_RefusedMessageIsFailure(t *testing.T) {
	t.Parallel()
	validate := func(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, h grpc.StreamHandler) error {
		return h(srv, validatingStream{ss})
	}
	lock := grpclock.StreamServerInterceptor(byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithCooldown(time.Hour), waitForLock)
	s := startServer(t, handlers{stream: func(ss grpc.ServerStream) error {
		if err := errors.Join(receive(ss), ss.SendMsg(&emptypb.Empty{})); err != nil {
			return err
		}
		return receive(ss)
	}}, []grpc.ServerOption{grpc.ChainStreamInterceptor(validate, lock), grpc.MaxRecvMsgSize(100)})

	for name, c := range map[string]struct {
		message any
		code    codes.Code
	}{
		"too large": {payRequest(t, shopProto, fmt.Sprintf(`{"card":"%0200d"}`, 7)), codes.ResourceExhausted},
		"malformed": {wrapperspb.Bytes([]byte{0xff}), codes.Internal},
		"invalid":   {payRequest(t, shopProto, order("0")), codes.InvalidArgument},
	} {
		t.Run(name, func(t *testing.T) {
			first := s.openFollow(t.Context(), order(name))
			if err := first.SendMsg(c.message); err != nil {
				t.Fatal(err)
			}
			wantStatus(t, waitForEnd(first), c.code, "")
			wantStatus(t, waitForEnd(s.openFollow(t.Context(), order(name), `{"card":"7"}`)), codes.OK, "")
		})
	}
}

// An outer lock that has lost its lease withholds messages. That does not complete an inner lock's key.
func TestStream_OuterLeaseLostIsFailure(t *testing.T) {
	t.Parallel()
	locks := locktest.New(t)
	lock := grpclock.WithLocker(locks)
	var runs atomic.Int32
	s := startServer(t, handlers{stream: func(ss grpc.ServerStream) error {
		if err := errors.Join(receive(ss), ss.SendMsg(&emptypb.Empty{})); err != nil || runs.Add(1) > 1 {
			return err
		}
		_ = locks.ForceRelease(t.Context(), "tenant:1")
		<-ss.Context().Done()
		return status.Errorf(codes.Internal, "receive: %v", receive(ss))
	}}, lockTenantThenOrder([]grpclock.Option{lock, waitForLock}, []grpclock.Option{lock, waitForLock, grpclock.WithCooldown(time.Hour)}))

	wantStatus(t, waitForEnd(s.openFollow(withMetadata("tenant", "1"), order("42"), order("42"))), codes.Internal, "")
	wantStatus(t, waitForEnd(s.openFollow(withMetadata("tenant", "1"), order("42"))), codes.OK, "")
}

// WithSuccess can keep a stream resumable, because its context shows that the client has left.
func TestStream_WithSuccessKeepsItResumable(t *testing.T) {
	t.Parallel()
	first, leave := context.WithCancel(t.Context())
	defer leave()
	var runs atomic.Int32
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		if err := errors.Join(receive(ss), ss.SendMsg(&emptypb.Empty{})); err != nil || runs.Add(1) > 1 {
			return err
		}
		leave()
		return receive(ss)
	}}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour), waitForLock,
		grpclock.WithSuccess(func(ctx context.Context, _ any, err error) bool { return err == nil && ctx.Err() == nil }))

	wantStatus(t, waitForEnd(s.openFollow(first, order("42"))), codes.Canceled, "")
	wantStatus(t, waitForEnd(s.openFollow(t.Context(), order("42"))), codes.OK, "")
	wantStatus(t, waitForEnd(s.openFollow(t.Context(), order("42"))), codes.AlreadyExists, grpclock.ReasonCompleted)
}

// A handler that tests for io.EOF must not take a closed Redis connection for an empty stream.
func TestStream_RejectionIsNotEOF(t *testing.T) {
	t.Parallel()
	down := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, fmt.Errorf("%w: %w", core.ErrUnavailable, io.EOF)
	})
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		if err := receive(ss); errors.Is(err, io.EOF) || !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("RecvMsg returned %v, which must match ErrUnavailable and not io.EOF", err)
		}
		return nil
	}}, byOrder, grpclock.WithLocker(down))
	wantStatus(t, waitForEnd(s.openFollow(t.Context(), order("42"))), codes.Unavailable, grpclock.ReasonUnavailable)
}
