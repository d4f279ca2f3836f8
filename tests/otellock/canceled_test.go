//go:build unix

package otellock_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/codes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/pglock"
)

// These tests check the outcome of an acquire whose caller leaves. It is an error if the backend
// hangs, and canceled otherwise.

// replyTimeout is how long a backend must be silent before the engine reports it as unavailable.
const replyTimeout = 100 * time.Millisecond

const noReply = "latchkit: backend unavailable: no reply"

// A frontEnd starts a server that locks key for each request. It returns a function that sends one
// request, and returns when ctx ends.
type frontEnd func(t *testing.T, locks core.Locker, key string) (send func(ctx context.Context))

var frontEnds = map[string]frontEnd{
	"HTTP":             httpFrontEnd(),
	"HTTP with replay": httpFrontEnd(httplock.WithReplay(time.Hour)),
	"gRPC":             grpcFrontEnd(),
	"gRPC with replay": grpcFrontEnd(grpclock.WithReplay(time.Hour)),
}

func httpFrontEnd(opts ...httplock.Option) frontEnd {
	return func(t *testing.T, locks core.Locker, key string) func(context.Context) {
		keyFunc := func(*http.Request) (string, error) { return key, nil }
		lock := httplock.By(keyFunc, append([]httplock.Option{httplock.WithLocker(locks)}, opts...)...)
		server := httptest.NewServer(lock(http.NotFoundHandler()))
		t.Cleanup(server.Close)

		return func(ctx context.Context) {
			r, _ := http.NewRequestWithContext(ctx, http.MethodPost, server.URL, nil)
			if response, err := server.Client().Do(r); err == nil {
				response.Body.Close()
			}
		}
	}
}

func grpcFrontEnd(opts ...grpclock.Option) frontEnd {
	return func(t *testing.T, locks core.Locker, key string) func(context.Context) {
		keyFunc := func(context.Context, any) (string, error) { return key, nil }
		lock := grpclock.UnaryServerInterceptor(keyFunc, append([]grpclock.Option{grpclock.WithLocker(locks)}, opts...)...)
		server := grpc.NewServer(grpc.UnaryInterceptor(lock))
		testpb.RegisterTestServiceServer(server, testpb.UnimplementedTestServiceServer{})

		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go server.Serve(listener)
		t.Cleanup(server.Stop)

		conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })

		return func(ctx context.Context) {
			testpb.NewTestServiceClient(conn).EmptyCall(ctx, &testpb.Empty{})
		}
	}
}

func TestClientLeaves_Redis(t *testing.T) {
	server := redistest.Start(t)
	newBackend := func() core.Backend { return core.Redis(server.Client()) }
	testClientLeaves(t, newBackend, server.Pause, server.Resume)
}

func TestClientLeaves_Postgres(t *testing.T) {
	sqltest.Require(t, "postgres")
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Stop)

	source := fmt.Sprintf("host=%s user=postgres dbname=postgres sslmode=disable", filepath.Dir(server.Socket()))
	db, err := sql.Open("pgx", source)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(1) // so that BEGIN and ROLLBACK reach the same session

	exec := func(statements string) {
		if _, err := db.Exec(statements); err != nil {
			t.Errorf("%s: %v", statements, err)
		}
	}
	exec(pglock.Schema())

	newBackend := func() core.Backend { return pglock.Backend("pgx", source) }
	testClientLeaves(t, newBackend, func() { exec(`BEGIN; LOCK TABLE latchkit_locks`) }, func() { exec(`ROLLBACK`) })
}

// testClientLeaves runs each case through each front end. The backend does not reply between hang
// and resume.
func testClientLeaves(t *testing.T, newBackend func() core.Backend, hang, resume func()) {
	logtest.Capture(t)

	for name, serve := range frontEnds {
		t.Run(name+"/the backend hangs", func(t *testing.T) {
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			leaveLater := sync.OnceFunc(func() { time.AfterFunc(replyTimeout, leave) })

			l := newFixture(t)
			locks := l.locks(hookedBackend{newBackend(), func(context.Context, driver.Hold) error {
				leaveLater()
				return nil
			}})
			send := serve(t, locks, t.Name())

			hang()
			defer resume()
			send(ctx)

			testwait.Until(t, "the span of the acquire", func() bool { return len(l.spansNamed("lock.acquire")) > 0 })
			wantAttributes(t, l.span("lock.acquire"), attrOutcome.String("error"))
			l.wantFailure("unavailable", noReply)
		})

		t.Run(name+"/the key is held", func(t *testing.T) {
			l := newFixture(t)
			locks := l.locks(newBackend(), core.WithWait(time.Minute))
			defer mustAcquire(t, locks, t.Context(), t.Name()).Release(t.Context())
			l.spans.Reset()

			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			go serve(t, locks, t.Name())(ctx)
			testwait.Until(t, "a waiter", func() bool { n, _ := l.sum("latchkit.waiting"); return n == 1 })
			leave()

			l.wantCanceled()
		})
	}
}

// wantCanceled waits for the only acquire, and fails the test unless it is canceled and no error.
func (l *fixture) wantCanceled() {
	l.t.Helper()
	testwait.Until(l.t, "the span of the acquire", func() bool { return len(l.spansNamed("lock.acquire")) > 0 })

	span := l.span("lock.acquire")
	wantAttributes(l.t, span, attrOutcome.String("canceled"))
	wantNoAttributes(l.t, span, attrErrorType)
	if got := span.Status(); got.Code != codes.Unset {
		l.t.Errorf("the span has the status %v, want none", got)
	}
	if n, _ := l.histogramTotals("latchkit.acquire.duration", attrOutcome.String("canceled")); n != 1 {
		l.t.Errorf("the metric has %d canceled acquires, want 1", n)
	}
}

// The clock is simulated, because a real server on a busy machine may be silent for replyTimeout.
func TestCallerLeaves_DuringACall(t *testing.T) {
	leaveAfter := func(t *testing.T, silence time.Duration) *fixture {
		l := newFixture(t)
		locks := l.locks(hookedBackend{core.Local(), func(context.Context, driver.Hold) error {
			time.Sleep(2 * replyTimeout)
			return nil
		}})

		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		time.AfterFunc(silence, leave)
		locks.Acquire(ctx, "k")
		return l
	}

	synctest.Test(t, func(t *testing.T) { leaveAfter(t, replyTimeout-time.Millisecond).wantCanceled() })
	synctest.Test(t, func(t *testing.T) { leaveAfter(t, replyTimeout).wantFailure("unavailable", noReply) })
}

// Calls that were abandoned earlier keep timing out. That must not look like a backend that replies.
func TestCallerLeaves_OneKeyOnAHungBackend(t *testing.T) {
	logtest.Capture(t)
	for _, wait := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			recovery := time.Now().Add(10 * time.Second)
			l := newFixture(t)
			locks := l.locks(hookedBackend{core.Local(), func(context.Context, driver.Hold) error {
				if time.Now().After(recovery) {
					return nil
				}
				time.Sleep(driver.TripLimit)
				return driver.ErrUnavailable
			}})

			const callers = 200
			var all sync.WaitGroup
			for range callers {
				ctx, leave := context.WithCancel(t.Context())
				time.AfterFunc(time.Second, leave)
				all.Go(func() { locks.Acquire(ctx, "k", core.WithWait(wait)) })
				time.Sleep(30 * time.Millisecond)
			}
			all.Wait()

			if n, _ := l.histogramTotals("latchkit.acquire.duration", attrErrorType.String("unavailable")); n != callers {
				t.Errorf("with a wait of %v, %d acquires are unavailable, want all %d", wait, n, callers)
			}
			time.Sleep(time.Hour) // until the rollbacks have ended
		})
	}
}

func TestCallerLeaves_WhileAnotherProcessHoldsTheKey(t *testing.T) {
	for name, cause := range map[string]error{
		"without a cause": nil,
		// The backend has replied to this acquire, whatever happened to the outer lock.
		"because an outer lock is lost": fmt.Errorf("%w: %w", core.ErrLost, core.ErrUnavailable),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				backend := core.Local()
				defer mustAcquire(t, newFixture(t).locks(backend), t.Context(), "k").Release(t.Context())

				ctx, leave := context.WithCancelCause(t.Context())
				time.AfterFunc(time.Second, func() { leave(cause) })
				l := newFixture(t)
				l.locks(backend).Acquire(ctx, "k", core.WithWait(time.Minute))
				l.wantCanceled()
			})
		})
	}
}
