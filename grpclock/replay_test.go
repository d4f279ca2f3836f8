package grpclock_test

import (
	"context"
	"errors"
	"fmt"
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
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// An error that counts as a success is replayed like a response.
func TestReplay_Status(t *testing.T) {
	runs := 0
	declined := status.Error(codes.FailedPrecondition, "declined")
	s := startShop(t, handlers{unary: func(context.Context, *dynamicpb.Message) error { runs++; return declined }}, byOrder,
		grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour), waitForLock,
		grpclock.WithSuccess(func(_ context.Context, _ any, err error) bool {
			return err == nil || status.Code(err) == codes.FailedPrecondition
		}))
	for range 2 {
		if err := s.call(context.Background(), methodPay, order("42")); !errors.Is(err, declined) || runs != 1 {
			t.Errorf("got %v after %d runs, want %v after 1", err, runs, declined)
		}
	}
}

// Setting metadata after the client has left must not fail, or the retry would pay again.
func TestReplay_ClientDisconnects(t *testing.T) {
	ctx, hangUp := context.WithCancel(context.Background())
	runs, handlerErr := 0, make(chan error, 1)
	var call context.Context // ends when the server knows that the client has gone
	outer := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		call = ctx
		return h(ctx, req)
	}
	s := startServer(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
		if runs++; runs > 1 {
			return nil
		}
		hangUp()
		<-call.Done()
		location := metadata.Pairs("location", "/orders/42")
		for end := time.Now().Add(5 * time.Second); grpc.SetHeader(call, location) == nil && time.Now().Before(end); {
			time.Sleep(time.Millisecond) // the transport ends a moment later
		}
		err := errors.Join(grpc.SetHeader(ctx, location), grpc.SendHeader(ctx, location), grpc.SetTrailer(ctx, location))
		handlerErr <- err
		return err
	}}, []grpc.ServerOption{grpc.ChainUnaryInterceptor(outer,
		grpclock.UnaryServerInterceptor(byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour)))})
	wantStatus(t, s.call(ctx, methodPay, order("42")), codes.Canceled, "")
	if err := await(t, handlerErr, "the handler's end"); err != nil {
		t.Errorf("setting metadata failed: %v", err)
	}
	testwait.Until(t, "the response", func() bool { return s.call(context.Background(), methodPay, order("42")) == nil })
	if runs != 1 {
		t.Errorf("paid %d times, want 1", runs)
	}
}

func TestReplay_OtherMessage(t *testing.T) {
	s := startShop(t, handlers{}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour))
	if err := s.call(context.Background(), methodPay, `{"order":{"id":"42"},"card":"1"}`); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, s.call(context.Background(), methodPay, `{"order":{"id":"42"},"card":"2"}`), codes.InvalidArgument, grpclock.ReasonMismatch)
}

func TestReplay_StreamIsCompleted(t *testing.T) {
	s := startShop(t, handlers{stream: receive}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour))
	if err := waitForEnd(s.openFollow(context.Background(), order("42"))); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, waitForEnd(s.openFollow(context.Background(), order("42"))), codes.AlreadyExists, grpclock.ReasonCompleted)
}

func TestReplay_Metadata(t *testing.T) {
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
				t.Fatalf("got %v after %d runs, want %v after 1", err, runs.Load(), c.result)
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
func TestReplay_OmitsLateMetadataOfOuterInterceptor(t *testing.T) {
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

// These functions of grpc-go accept only its own transport stream.
func TestReplay_CompressorFunctions(t *testing.T) {
	t.Parallel()
	check := func(ctx context.Context) error {
		for depth := range 50 {
			if names, err := grpc.ClientSupportedCompressors(ctx); !slices.Contains(names, gzip.Name) {
				t.Errorf("depth %d: the client's compressors are %q (%v), want gzip among them", depth, names, err)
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

// grpc-go gives the errors of package context their own codes, and so must a replay.
func TestReplay_AcceptedContextError(t *testing.T) {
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

func TestReplay_Fingerprints(t *testing.T) {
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
					t.Errorf("%s: replayed %v, %v; want a replay without an error", request, wasReplayed, err)
				}
			}
			wantStatus(t, s.call(t.Context(), methodCancel, first), codes.InvalidArgument, mismatch)
		})
	}
}

func TestReplay_MismatchIsRejectedAndNotStored(t *testing.T) {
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

// nestedContext adds a frame to the call stack of each lookup.
type nestedContext struct{ context.Context }

func (c nestedContext) Value(key any) any { return c.Context.Value(key) }
