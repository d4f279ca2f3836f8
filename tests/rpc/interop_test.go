package rpc

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/sqllock"
)

func newLocks(t *testing.T, redis *redistest.Server) *core.Locks {
	t.Helper()
	locks, err := core.New(core.Redis(redis.Client()), core.WithPrefix(t.Name()+":"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		if err := locks.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	return locks
}

// startPair starts a grpc-go and a connect server, each with its own engine, and returns every client
// that can call one of them.
func startPair(t *testing.T, redis *redistest.Server, config lockConfig, h handler) map[string]client {
	config.locker = newLocks(t, redis)
	grpcAddr := serveGRPC(t, newGRPCServer(config, h))
	config.locker = newLocks(t, redis)
	connectAddr := serveHTTP(t, newConnectHandler(config, h))

	var grpcOwner []grpclock.Option
	var connectOwner []connectlock.Option
	if config.secret != nil {
		grpcOwner, connectOwner = config.grpcOptions(), config.connectOptions()
	}
	dialOpts := []grpc.DialOption{
		grpc.WithUnaryInterceptor(grpclock.UnaryClientInterceptor(grpcOwner...)),
		grpc.WithStreamInterceptor(grpclock.StreamClientInterceptor(grpcOwner...)),
	}
	clientOpt := connect.WithInterceptors(connectlock.NewClientInterceptor(connectOwner...))

	return map[string]client{
		"grpc-go to grpc-go":  grpcClient(t, grpcAddr, dialOpts...),
		"gRPC to grpc-go":     connectClient(t, grpcAddr, connect.ProtocolGRPC, clientOpt),
		"grpc-go to connect":  grpcClient(t, connectAddr, dialOpts...),
		"Connect to connect":  connectClient(t, connectAddr, connect.ProtocolConnect, clientOpt, connect.WithProtoJSON()),
		"gRPC to connect":     connectClient(t, connectAddr, connect.ProtocolGRPC, clientOpt),
		"gRPC-Web to connect": connectClient(t, connectAddr, connect.ProtocolGRPCWeb, clientOpt),
	}
}

func TestInterop(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t)
	for name, test := range map[string]func(*testing.T, *redistest.Server){
		"exclusion": testExclusion, "replay": testReplay, "owner tokens": testOwnerTokens,
	} {
		t.Run(name, func(t *testing.T) { test(t, redis) })
	}
}

func testExclusion(t *testing.T, redis *redistest.Server) {
	started, finish := make(chan struct{}), make(chan struct{})
	var blocks atomic.Bool
	clients := startPair(t, redis, lockConfig{}, func(c call) (string, error) {
		if blocks.Swap(false) {
			started <- struct{}{}
			<-finish
		}
		return pay(c)
	})

	for holder, first := range clients {
		blocks.Store(true)
		results := make(chan result, 1)
		go func() { results <- first.unary(t.Context(), holder) }()
		select {
		case <-started:
		case got := <-results:
			t.Fatalf("%s: the call ended before its handler ran: %+v", holder, got)
		case <-time.After(waitTimeout):
			t.Fatalf("%s: the handler has not started", holder)
		}

		for name, second := range clients {
			for _, got := range []result{second.unary(t.Context(), holder), second.stream(t.Context(), holder)} {
				if got.code != codes.Aborted || got.reason != grpclock.ReasonBusy {
					t.Errorf("%s during %s: %+v", name, holder, got)
				}
			}
		}

		finish <- struct{}{}
		if got := await(t, results); got != paid(holder) {
			t.Errorf("the holder %s got %+v, want %+v", holder, got, paid(holder))
		}
	}
}

func testReplay(t *testing.T, redis *redistest.Server) {
	var runs atomic.Int32
	var declines atomic.Bool
	clients := startPair(t, redis, lockConfig{replay: time.Hour, wait: waitTimeout, acceptsDeclined: true}, func(c call) (string, error) {
		runs.Add(1)
		text, err := pay(c)
		if declines.Load() {
			err = errDeclined
		}
		return text, err
	})

	for _, declined := range []bool{false, true} {
		declines.Store(declined)
		for firstName, first := range clients {
			order := fmt.Sprint(firstName, declined)
			want := paid(order)
			if declined {
				want.code, want.message, want.text = codes.FailedPrecondition, "declined", ""
			}

			runs.Store(0)
			if got := first.unary(t.Context(), order); got != want {
				t.Errorf("%s: got %+v, want %+v", firstName, got, want)
			}
			for name, retry := range clients {
				if got := retry.unary(t.Context(), order); got != want.asReplay() || runs.Load() != 1 {
					t.Errorf("%s after %s: got %+v after %d runs, want %+v", name, firstName, got, runs.Load(), want)
				}
			}
		}
	}
}

func testOwnerTokens(t *testing.T, redis *redistest.Server) {
	clients := startPair(t, redis, lockConfig{secret: []byte("a secret that both ends know")}, func(c call) (string, error) {
		lease, _ := core.FromContext(c.ctx)
		text := fmt.Sprint(lease.Fence())
		if c.send != nil {
			return "", c.send(text)
		}
		return text, nil
	})
	lease, err := newLocks(t, redis).Acquire(t.Context(), "order:42")
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Release(t.Context())

	want := result{text: fmt.Sprint(lease.Fence())}
	for name, c := range clients {
		for _, got := range []result{c.unary(lease.Context(), "42"), c.stream(lease.Context(), "42")} {
			if got != want {
				t.Errorf("%s: got %+v, want %+v", name, got, want)
			}
		}
	}
}

// Both frameworks give sqllock the same submission, and reject its ErrMismatch without storing it.
func TestSubmissionOf(t *testing.T) {
	t.Parallel()
	submissions := make(chan sqllock.Submission, 1)
	h := func(c call) (string, error) {
		submissions <- sqllock.SubmissionOf(c.ctx)
		return "", fmt.Errorf("charge: %w", sqllock.ErrMismatch)
	}
	config := lockConfig{locker: locktest.New(t), replay: time.Hour}

	var unary, stream []sqllock.Submission
	for _, c := range []client{
		grpcClient(t, serveGRPC(t, newGRPCServer(config, h))),
		connectClient(t, serveHTTP(t, newConnectHandler(config, h)), connect.ProtocolConnect),
	} {
		if got := c.unary(t.Context(), "42"); got.code != codes.InvalidArgument || got.reason != grpclock.ReasonMismatch {
			t.Fatalf("unary: %+v", got)
		}
		unary = append(unary, await(t, submissions))
		if got := c.stream(t.Context(), "42"); got.code != codes.InvalidArgument || got.reason != grpclock.ReasonMismatch {
			t.Fatalf("stream: %+v", got)
		}
		stream = append(stream, await(t, submissions))
	}

	if s := unary[0]; s != unary[1] || s.Key != "order:42" || s.Fingerprint == "" || s.Keep != time.Hour {
		t.Errorf("unary: %+v", unary)
	}
	if want := (sqllock.Submission{Key: streamMethod + " order:42", Keep: time.Hour}); stream[0] != want || stream[1] != want {
		t.Errorf("stream: %+v, want %+v", stream, want)
	}
}
