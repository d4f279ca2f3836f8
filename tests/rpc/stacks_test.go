package rpc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/auth"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/recovery"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/core/locktest"
)

// connectionKey holds the context of a call as it was outside of the lock. Handlers wait on it for
// the client to leave.
type connectionKey struct{}

func rememberConnection(ctx context.Context) (context.Context, error) {
	return context.WithValue(ctx, connectionKey{}, ctx), nil
}

var panicToStatus = recovery.WithRecoveryHandler(func(p any) error { return status.Errorf(codes.Internal, "%v", p) })

func grpcMiddleware() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(recovery.UnaryServerInterceptor(panicToStatus), auth.UnaryServerInterceptor(rememberConnection)),
		grpc.ChainStreamInterceptor(recovery.StreamServerInterceptor(panicToStatus), auth.StreamServerInterceptor(rememberConnection)),
	}
}

func connectStack(protocol string, opts ...connect.ClientOption) func(*testing.T, lockConfig, handler) client {
	return func(t *testing.T, config lockConfig, h handler) client {
		service := newConnectHandler(config, h, connect.WithRecover(func(_ context.Context, _ connect.Spec, _ http.Header, p any) error {
			return connect.NewError(connect.CodeInternal, fmt.Errorf("%v", p))
		}))
		return connectClient(t, serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx, _ := rememberConnection(r.Context())
			service.ServeHTTP(w, r.WithContext(ctx))
		})), protocol, opts...)
	}
}

// stacks are the servers and clients around the lock.
var stacks = map[string]func(*testing.T, lockConfig, handler) client{
	"grpc-go": func(t *testing.T, config lockConfig, h handler) client {
		return grpcClient(t, serveGRPC(t, newGRPCServer(config, h, grpcMiddleware()...)))
	},
	"grpc-go, OpenTelemetry plugin": func(t *testing.T, config lockConfig, h handler) client {
		return grpcClient(t, serveGRPC(t, newGRPCServer(config, h, append(grpcMiddleware(), newPlugin())...)))
	},
	"grpc-go in net/http, gzip": func(t *testing.T, config lockConfig, h handler) client {
		addr := serveHTTP(t, newGRPCServer(config, h, grpcMiddleware()...))
		return grpcClient(t, addr, grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name)))
	},
	"grpc-gateway": func(t *testing.T, config lockConfig, h handler) client {
		return gatewayClient(t, serveGateway(t, serveGRPC(t, newGRPCServer(config, h, grpcMiddleware()...))))
	},
	"kratos":            kratosStack,
	"connect, JSON":     connectStack(connect.ProtocolConnect, connect.WithProtoJSON()),
	"connect, gRPC":     connectStack(connect.ProtocolGRPC),
	"connect, gRPC-Web": connectStack(connect.ProtocolGRPCWeb),
}

// style is a way in which a handler responds after it has done its work.
type style struct {
	respond           handler
	isStream, isError bool

	needsClientToLeave bool // respond returns only after the client has left
}

func sendUntilError(c call) (string, error) {
	for {
		if err := c.send("a"); err != nil {
			return "", err
		}
	}
}

var styles = map[string]style{
	"message":  {respond: func(call) (string, error) { return "paid", nil }},
	"empty":    {respond: func(call) (string, error) { return "", nil }},
	"metadata": {respond: func(c call) (string, error) { _, err := pay(c); return "paid", err }},
	"error":    {respond: func(call) (string, error) { return "", errDeclined }, isError: true},
	"panic":    {respond: func(call) (string, error) { panic("bug") }, isError: true},

	"stream":         {respond: func(c call) (string, error) { return "", errors.Join(c.send("a"), c.send("b")) }, isStream: true},
	"endless stream": {respond: sendUntilError, isStream: true, needsClientToLeave: true},
	"empty stream":   {respond: func(call) (string, error) { return "", nil }, isStream: true},
	"stream error":   {respond: func(call) (string, error) { return "", errDeclined }, isStream: true, isError: true},
}

type clientBehavior string

const (
	reads    clientBehavior = "reads"
	hangsUp  clientBehavior = "hangs up"
	timesOut clientBehavior = "times out"
)

// scenario is one order, and what its first client does.
type scenario struct {
	style
	behavior clientBehavior
	detached bool

	runs   atomic.Int32
	hangUp context.CancelFunc
}

func (s *scenario) handle(c call) (string, error) {
	if isFirst := s.runs.Add(1) == 1; isFirst && s.behavior != reads {
		if s.behavior == hangsUp {
			s.hangUp()
		}
		<-c.ctx.Value(connectionKey{}).(context.Context).Done()

		// A real handler fails in its next database call if its context has ended.
		if err := c.ctx.Err(); s.detached && err != nil {
			return "", err
		}
	}
	if s.needsClientToLeave && s.runs.Load() > 1 {
		return "", nil // checkRetry reports the second run.
	}
	return s.respond(c)
}

// Whatever the stack, the response and the client's behavior, a success runs once and a failure runs
// again. The retry gets what a call without the lock gets, or is told that the call is completed.
func TestStacks(t *testing.T) {
	t.Parallel()
	for stackName, start := range stacks {
		for mode, config := range map[string]lockConfig{"replay": {replay: time.Hour}, "cooldown": {cooldown: time.Hour}} {
			t.Run(stackName+"/"+mode, func(t *testing.T) {
				t.Parallel()
				var scenarios sync.Map
				config.locker, config.wait = locktest.New(t), waitTimeout
				locked := start(t, config, func(c call) (string, error) {
					s, _ := scenarios.Load(c.order)
					return s.(*scenario).handle(c)
				})
				unlocked := start(t, lockConfig{}, func(c call) (string, error) { return styles[c.order].respond(c) })

				// The rows mostly wait, so they run concurrently regardless of -parallel.
				var rows sync.WaitGroup
				defer rows.Wait()
				orders := 0
				for styleName, style := range styles {
					lockedCall, unlockedCall := locked.unary, unlocked.unary
					if style.isStream {
						lockedCall, unlockedCall = locked.stream, unlocked.stream
					}
					if lockedCall == nil {
						continue
					}

					for _, behavior := range []clientBehavior{reads, hangsUp, timesOut} {
						if style.needsClientToLeave && behavior == reads {
							continue
						}
						orders++
						order, s := strconv.Itoa(orders), &scenario{style: style, behavior: behavior, detached: config.replay > 0}
						first, hangUp := context.WithCancel(t.Context())
						s.hangUp = hangUp
						scenarios.Store(order, s)

						rows.Go(func() {
							t.Run(styleName+"/"+string(behavior), func(t *testing.T) {
								defer hangUp()
								s.callFirst(first, func(ctx context.Context) { lockedCall(ctx, order) })
								s.checkRetry(t, lockedCall(t.Context(), order), func() result { return unlockedCall(t.Context(), styleName) })
							})
						})
					}
				}
			})
		}
	}
}

// callFirst makes the first call that reaches the handler.
func (s *scenario) callFirst(ctx context.Context, call func(context.Context)) {
	if s.behavior != timesOut {
		call(ctx)
		return
	}

	// On a loaded machine a call may time out before it reaches the handler.
	for timeout := 100 * time.Millisecond; s.runs.Load() == 0 && timeout < waitTimeout; timeout *= 2 {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		call(ctx)
		cancel()
	}
}

func (s *scenario) checkRetry(t *testing.T, got result, callUnlocked func() result) {
	var want result
	wantRuns := int32(1)
	switch {
	case s.isError:
		// callFirst may have run the handler more than once.
		want, wantRuns = callUnlocked(), max(2, s.runs.Load())
	case s.isStream || !s.detached:
		want = statusCooldown
	default:
		want = callUnlocked().asReplay()
	}

	if runs := s.runs.Load(); got != want || runs != wantRuns {
		t.Errorf("the retry got %+v after %d runs, want %+v after %d", got, runs, want, wantRuns)
	}
}

// abandonAt runs call in another goroutine, as a timeout middleware does, and gives up on it when
// expired receives a value.
func abandonAt[T any](ctx context.Context, expired <-chan struct{}, call func(context.Context) (T, error)) (resp T, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call(ctx)
		done <- err
	}()

	select {
	case err := <-done:
		return result, err
	case <-expired:
		return resp, context.DeadlineExceeded
	}
}

// A timeout middleware outside of the lock responds while the handler still runs. If the handler then
// succeeds, the retry gets its response.
func TestStacks_OuterTimeout(t *testing.T) {
	t.Parallel()
	expired := make(chan struct{})
	grpcTimeout := grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		return abandonAt(ctx, expired, func(ctx context.Context) (any, error) { return h(ctx, req) })
	})
	connectTimeout := connect.WithInterceptors(connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			return abandonAt(ctx, expired, func(ctx context.Context) (connect.AnyResponse, error) { return next(ctx, req) })
		}
	}))

	for name, start := range map[string]func(*testing.T, lockConfig, handler) client{
		"grpc-go": func(t *testing.T, config lockConfig, h handler) client {
			return grpcClient(t, serveGRPC(t, newGRPCServer(config, h, grpcTimeout)))
		},
		"connect": func(t *testing.T, config lockConfig, h handler) client {
			return connectClient(t, serveHTTP(t, newConnectHandler(config, h, connectTimeout)), connect.ProtocolConnect)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var runs atomic.Int32
			finish := make(chan struct{})
			c := start(t, lockConfig{locker: locktest.New(t), replay: time.Hour, wait: waitTimeout}, func(c call) (string, error) {
				// Set the metadata first, because connect reads it as soon as the middleware returns.
				text, err := pay(c)
				if runs.Add(1) == 1 {
					expired <- struct{}{}
				}
				<-finish
				return text, errors.Join(err, c.ctx.Err())
			})

			if first := c.unary(t.Context(), "42"); first.code != codes.DeadlineExceeded {
				t.Errorf("the first call got %+v", first)
			}
			close(finish)
			if retry := c.unary(t.Context(), "42"); retry != paid("42").asReplay() || runs.Load() != 1 {
				t.Errorf("the retry got %+v after %d runs", retry, runs.Load())
			}
		})
	}
}

// paid returns what a client receives from pay.
func paid(order string) result {
	return result{text: "paid " + order, receipt: "a,b", sum: "\x00\xff"}
}
