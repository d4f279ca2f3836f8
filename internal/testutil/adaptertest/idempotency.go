package adaptertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// Idempotency is the API of an HTTP adapter for the usual idempotency contract. K, O and M are its
// types for a key function, an option and a middleware.
type Idempotency[K, O, M any] struct {
	Keys    Keys[K]
	Options OptionSet[O]

	By               func(K, ...O) M
	Idempotency      func(K, time.Duration, ...O) M
	Optional         func(K) K
	WithFailOpen     func() O
	WithReplayHeader func(string) O
	WithFingerprint  func(K) O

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

// RunIdempotency runs the cases of RunContract, and those that only HTTP has.
func RunIdempotency[K, O, M any](t *testing.T, a Idempotency[K, O, M]) {
	RunContract(t, a.contract())

	for _, test := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"Idempotency", a.testIdempotency},
		{"Idempotency shares its responses with By", a.testSameAsBy},
		{"an optional user", a.testOptionalUser},
		{"invalid arguments", a.testInvalidArguments},
		{"the error of a key function is logged", a.testKeyErrorIsLogged},
		{"the replay header", a.testReplayHeader},
		{"a notification that fails with 200", a.testFailedNotification},
		{"marks reach every middleware", a.testMarksReachEveryMiddleware},
		{"marks outside a middleware", a.testMarksOutsideMiddleware},
		{"absent, invalid and misplaced values", a.testOptionalValues},
		{"Optional changes no key", a.testOptionalChangesNoKey},
		{"Join reads optional parts first", a.testJoinOrder},
		{"an absent fingerprint", a.testAbsentFingerprint},
		{"a request that passes is left alone", a.testKeylessRequestIsLeftAlone},
		{"an upload that passes leaves no files", a.testKeylessUpload},
		{"a request that passes keeps an outer submission", a.testOuterSubmission},
	} {
		t.Run(test.name, test.run)
	}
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
	return start(t, "HTTP/1.1", a.Mount(middlewares, handle))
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

func (a Idempotency[K, O, M]) testKeyErrorIsLogged(t *testing.T) {
	failing := a.Keys.Custom(func(*http.Request) (string, error) { return "", errors.New("no session store") })
	opts := a.on(locktest.New(t))

	for name, c := range map[string]struct {
		middleware M
		wantLines  int
	}{
		"By":               {a.By(failing, opts...), 1},
		"Idempotency":      {a.Idempotency(a.Keys.Named("user", failing), keep, opts...), 1},
		"WithFingerprint":  {a.Idempotency(a.user(), keep, append(opts, a.WithFingerprint(failing))...), 1},
		"a missing header": {a.By(a.Keys.Header("Absent"), opts...), 0},
		"malformed JSON":   {a.By(a.Keys.JSON("id"), opts...), 0},
	} {
		t.Run(name, func(t *testing.T) {
			log := logtest.Capture(t)
			request := step{header: fromAda, body: "{", want: "bad key"}
			a.start(t, countRuns(), c.middleware).wantSteps(t, request, request, request)

			text := log.String()
			if strings.Count(text, "key function") != c.wantLines || strings.Count(text, "no session store") != c.wantLines {
				t.Errorf("want %d lines with the cause, got\n%s", c.wantLines, text)
			}
		})
	}
}

func (a Idempotency[K, O, M]) testReplayHeader(t *testing.T) {
	service := a.start(t, countRuns(), a.Idempotency(a.user(), keep, a.on(locktest.New(t), a.WithReplayHeader("x-cache-hit"))...))
	for _, want := range []string{"", "true"} {
		got := service.do(t.Context(), http.MethodPost, "/o/1", fromAda, nil)
		if got.body != "run 1" || got.header.Get("X-Cache-Hit") != want || got.header.Get("Idempotency-Replayed") != "" {
			t.Errorf("%+v, want X-Cache-Hit: %s", got, want)
		}
	}
}

// A payment provider delivers a notification until it gets the body "success".
func (a Idempotency[K, O, M]) testFailedNotification(t *testing.T) {
	var deliveries, bookings atomic.Int32
	notify := func(h Handling) error {
		body := "success"
		if deliveries.Add(1) == 1 {
			h.MarkFailed()
			body = "fail"
		} else {
			bookings.Add(1)
		}
		_, err := io.WriteString(h.W, body)
		return err
	}

	locks := locksOn(t, core.Redis(redistest.Start(t).Client()))
	acceptsAll := a.Options.Success(func(int) bool { return true })
	a.start(t, notify, a.By(a.Keys.Form("notify_id"), a.on(locks, a.Options.Replay(keep), acceptsAll)...)).wantSteps(t,
		step{header: formType, body: "notify_id=7", want: "fail"},
		step{header: formType, body: "notify_id=7", want: "success"},
		step{header: formType, body: "notify_id=7", want: "replayed success"},
	)
	if bookings.Load() != 1 {
		t.Errorf("booked %d times", bookings.Load())
	}
}

func (a Idempotency[K, O, M]) testMarksReachEveryMiddleware(t *testing.T) {
	locks := locktest.New(t)
	count := countRuns()
	handle := func(h Handling) error {
		switch h.R.Header.Get("Mark") {
		case "failed":
			h.MarkFailed()
		case "done":
			h.MarkDone()
			panic("after the commit")
		}
		return count(h)
	}

	a.start(t, handle,
		a.Idempotency(a.user(), keep, a.on(locks)...),
		a.By(a.Optional(a.Keys.Header("Absent")), a.on(locks)...),
		a.By(a.Keys.Header("Order"), a.on(locks, a.Options.Cooldown(keep))...),
	).wantSteps(t,
		step{header: withKey("a", "User", "ada", "Order", "1", "Mark", "failed"), want: "run 1"},
		step{header: withKey("a", "User", "ada", "Order", "1"), want: "run 2"},
		step{header: withKey("b", "User", "ada", "Order", "2", "Mark", "done"), want: "500"},
		step{header: withKey("b", "User", "ada", "Order", "3"), want: "completed"},
		step{header: withKey("c", "User", "ada", "Order", "2"), want: "completed"},
	)
}

func (a Idempotency[K, O, M]) testMarksOutsideMiddleware(t *testing.T) {
	count := countRuns()
	a.start(t, func(h Handling) error {
		h.MarkDone()
		h.MarkFailed()
		return count(h)
	}).wantSteps(t, step{want: "run 1"}, step{want: "run 2"})
}

func (a Idempotency[K, O, M]) testOuterSubmission(t *testing.T) {
	locks := locktest.New(t)
	showSubmission := func(h Handling) error {
		_, err := io.WriteString(h.W, admit.SubmissionOf(h.R.Context()).Key)
		return err
	}

	a.start(t, showSubmission,
		a.By(a.Keys.Param("id"), a.on(locks, a.Options.Replay(keep))...),
		a.Idempotency(a.user(), keep, a.on(locks)...),
	).wantSteps(t, step{want: "id:1"})
}
