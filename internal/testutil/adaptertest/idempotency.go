package adaptertest

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// Idempotency is the API of an HTTP adapter for the usual idempotency contract. K, O and M are its
// types for a key function, an option and a middleware.
type Idempotency[K, O, M any] struct {
	Keys    Keys[K]
	Options OptionSet[O]

	By                 func(K, ...O) M
	ByParam            func(string, ...O) M
	Idempotency        func(K, time.Duration, ...O) M
	Optional           func(K) K
	WithFailOpen       func() O
	WithReplayHeader   func(string) O
	WithFingerprint    func(K) O
	WithoutFingerprint func() O

	// Mount makes a service with the route /o/:id for all methods, and the framework's recovery
	// outside the middlewares.
	Mount func(middlewares []M, handle func(Handling) error) http.Handler
	// Buffered is as in HTTP.
	Buffered bool
}

// Handling is a request in its handler.
type Handling struct {
	W http.ResponseWriter
	R *http.Request
	// MarkFailed and MarkDone call the adapter's functions as its users do.
	MarkFailed, MarkDone func()
	// IsWriterWrapped is set if W is not the writer that the framework had before the middlewares.
	IsWriterWrapped bool
}

// RunIdempotency runs the cases about the function Idempotency.
func (a Idempotency[K, O, M]) RunIdempotency(t *testing.T) {
	a = namingMissing(a)
	discardLogs(t)
	t.Run("Idempotency", a.testIdempotency)
	t.Run("Idempotency shares its responses with By", a.testSameAsBy)
	t.Run("an optional user", a.testOptionalUser)
	t.Run("invalid arguments", a.testInvalidArguments)
}

type handlingKey struct{}

func (a Idempotency[K, O, M]) contract() Contract {
	handlingOf := func(ctx context.Context) Handling { return ctx.Value(handlingKey{}).(Handling) }
	return Contract{
		Adapter:    Adapter{Serve: a.serveContract},
		MarkFailed: func(ctx context.Context) { handlingOf(ctx).MarkFailed() },
		MarkDone:   func(ctx context.Context) { handlingOf(ctx).MarkDone() },
	}
}

func (a Idempotency[K, O, M]) serveContract(t *testing.T, s Service) Call {
	key, opts := a.Keys.Named("order", a.Keys.Header("Order-Id")), a.Options.Make(HTTPOptions{Options: s.Options})
	if s.Options.OptionalKey {
		key = a.Optional(key)
	}
	if s.Options.FailOpen {
		opts = append(opts, a.WithFailOpen())
	}

	var runs atomic.Int32
	service := a.start(t, func(h Handling) error {
		if err := s.Handle(context.WithValue(h.R.Context(), handlingKey{}, h), "pay"); err != nil {
			return respond(h.W, err)
		}
		_, err := fmt.Fprintf(h.W, "run %d", runs.Add(1))
		return err
	}, a.By(key, opts...))

	return func(ctx context.Context, op, id string) Result {
		return service.do(ctx, http.MethodPost, "/o/"+op, http.Header{"Order-Id": {id}}, nil).result()
	}
}

func (a Idempotency[K, O, M]) start(t *testing.T, handle func(Handling) error, middlewares ...M) *service {
	return start(t, "HTTP/1.1", a.Mount(middlewares, func(h Handling) error { return handle(failingOnMissing(t, h)) }))
}

// countRuns returns a handler that responds with the number of its run.
func countRuns() func(Handling) error {
	var runs atomic.Int32
	return func(h Handling) error {
		_, err := fmt.Fprintf(h.W, "run %d", runs.Add(1))
		return err
	}
}

// user returns a user's own key function, which reads the header User.
func (a Idempotency[K, O, M]) user() K {
	return a.Keys.Custom(func(r *http.Request) (string, error) { return r.Header.Get("User"), nil })
}

// on returns the options for locks, followed by more.
func (a Idempotency[K, O, M]) on(locks core.Locker, more ...O) []O {
	return append([]O{a.Options.Locker(locks), a.Options.Acquire(waitForFirst...)}, more...)
}

// step is a request to /o/1, and the summary of its response.
type step struct {
	method string // POST unless set
	header http.Header
	body   string
	want   string
}

func (s *service) wantSteps(t *testing.T, steps ...step) {
	t.Helper()
	for i, step := range steps {
		if step.method == "" {
			step.method = http.MethodPost
		}
		got := s.do(t.Context(), step.method, "/o/1", step.header, strings.NewReader(step.body)).summary()
		if got != step.want {
			t.Errorf("step %d, %s %v: got %q, want %q", i+1, step.method, step.header, got, step.want)
		}
	}
}

// summary returns the reason of a rejection, the status of another failure, or the body.
func (r reply) summary() string {
	switch result := r.result(); {
	case result.Err != nil:
		return result.Err.Error()
	case result.Reason != 0:
		return result.Reason.String()
	case result.Failed:
		return fmt.Sprint(r.status)
	case result.Replayed:
		return "replayed " + result.Text
	default:
		return result.Text
	}
}

var fromAda = withKey("k", "User", "ada")

func (a Idempotency[K, O, M]) testIdempotency(t *testing.T) {
	locks := locksOn(t, core.Redis(redistest.Start(t).Client()))
	a.start(t, countRuns(), a.Idempotency(a.user(), keep, a.on(locks)...)).wantSteps(t,
		step{header: fromAda, want: "run 1"},
		step{header: fromAda, want: "replayed run 1"},
		step{header: withKey(`"k"`, "User", "ada"), want: "replayed run 1"},
		step{header: fromAda, body: "another", want: "mismatch"},
		step{header: withKey("k", "User", "bob"), want: "run 2"},
		step{header: withKey("k"), want: "bad key"},
		step{header: withKey(`k\`, "User", "ada"), want: "bad key"},
		step{want: "run 3"},
		step{header: withKey("", "User", "ada"), want: "run 4"},
		step{method: http.MethodGet, header: fromAda, want: "run 5"},
		step{method: http.MethodGet, header: withKey(`k\`), want: "run 6"},
		step{method: http.MethodHead, header: fromAda, want: ""},
		step{method: http.MethodOptions, header: fromAda, want: "run 8"},
		step{method: http.MethodDelete, header: withKey("d", "User", "ada"), want: "run 9"},
		step{method: http.MethodDelete, header: withKey("d", "User", "ada"), want: "replayed run 9"},
	)
}

// A service can switch from the long form in a rolling deploy, even if user reads the body.
func (a Idempotency[K, O, M]) testSameAsBy(t *testing.T) {
	locks := locktest.New(t)
	user := a.Keys.Join(a.user(), a.Keys.Form("tenant"))
	request := step{header: withKey("k", "User", "ada", "Content-Type", formType.Get("Content-Type")), body: "tenant=7"}

	request.want = "run 1"
	longForm := a.By(a.Keys.Join(user, a.Keys.Header("Idempotency-Key")), a.on(locks, a.Options.Replay(keep))...)
	a.start(t, countRuns(), longForm).wantSteps(t, request)

	request.want = "replayed run 1"
	a.start(t, countRuns(), a.Idempotency(user, keep, a.on(locks)...)).wantSteps(t, request)
}

func (a Idempotency[K, O, M]) testOptionalUser(t *testing.T) {
	a.start(t, countRuns(), a.Idempotency(a.Optional(a.user()), keep, a.on(locktest.New(t))...)).wantSteps(t,
		step{header: withKey("k"), want: "run 1"},
		step{header: withKey("k"), want: "run 2"},
		step{header: fromAda, want: "run 3"},
		step{header: fromAda, want: "replayed run 3"},
	)
}

func (a Idempotency[K, O, M]) testInvalidArguments(t *testing.T) {
	var nilKey K
	for want, create := range map[string]func(){
		"Idempotency(0s)":              func() { a.Idempotency(a.user(), 0) },
		"Idempotency(1s)":              func() { a.Idempotency(a.user(), time.Second) },
		"Idempotency: user":            func() { a.Idempotency(nilKey, keep) },
		"Optional: nil":                func() { a.Optional(nilKey) },
		"Int: a joined key":            func() { a.Keys.Int(a.Optional(a.Keys.Join(a.user(), a.user()))) },
		`WithReplayHeader("")`:         func() { a.WithReplayHeader("") },
		`WithReplayHeader("X Replay")`: func() { a.WithReplayHeader("X Replay") },
		`WithReplayHeader("X\r\nY")`:   func() { a.WithReplayHeader("X\r\nY") },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("the panic is %s, want %s", got, want)
				}
			}()
			create()
		}()
	}
}
