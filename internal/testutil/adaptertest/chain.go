package adaptertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// chainCases are about what the middlewares on either side of a lock see and do.
var chainCases = []struct {
	name string
	in   string // the frameworks, separated by spaces
	run  func(*testing.T, chainMount)
}{
	{"ErrAbortHandler panics through", everywhere, abortHandlerPanicsThrough},
	{"only the handler has the lease", everywhere, onlyHandlerHasLease(do())},
	{"only the handler has the lease; it replaces its context", everywhere, onlyHandlerHasLease(replaceContext)},
	{"the outer request and writer are restored", "gin echo4 echo5", outerRequestIsRestored},
	{"an outer middleware responds to a panic", everywhere, outerRespondsToPanic},
	{"lease lost; error", withErrors, lossGets503},
	{"lease lost; an outer middleware sees the error", "gin echo4 echo5", outerSeesLoss}, // fiber responds instead
	{"lease lost; 200, error", "gin echo4 echo5", responseOutlastsLoss(do(sendText(200), returnCancellation))},
	{"lease lost; error, 200", "gin", responseOutlastsLoss(do(returnCancellation, sendText(200)))},
	{"lease lost; an inner writer is left in place", bothEchos, innerWriterLeftInPlace},
	{"a body limiter responds; nothing", bothEchos, bodyLimiterResponds(do())},
	{"a body limiter responds; JSON", bothEchos, bodyLimiterResponds(sendJSON(400))},
	{"a body limiter responds; text", bothEchos, bodyLimiterResponds(sendText(400))},
}

// Link is one element of a chain of handlers: Step if that is set, and otherwise a lock on the
// parameter "id".
type Link struct {
	Step func(Actions)
	Lock HTTPOptions
	// IsKeyless makes the lock's key an optional header that the request lacks.
	IsKeyless bool
}

// Actions are what a middleware or handler can do, each in the way that is usual in its framework.
// One that the framework lacks is nil.
type Actions struct {
	Next       func() // runs the rest of the chain
	Context    func() context.Context
	SetContext func(context.Context)
	Self       context.Context     // the framework's own context, if that is a context.Context
	Writer     http.ResponseWriter // the writer when the step began
	SetWriter  func(http.ResponseWriter)

	Request       func() *http.Request
	CurrentWriter func() http.ResponseWriter
	Lease         func() (*core.Lease, bool)
	Errors        func() []error // those that the rest of the chain has reported

	NoteStatus func(status int) // chooses a status without sending it
	NoContent  func(status int)
	JSON       func(status int)
	Text       func(status int) // sends "body"
	Error      func(error)      // the service responds 500 to it, unless a response was sent
	Abort      func()
	DropErrors func() // as if the service had no error middleware

	MarkDone, MarkFailed func()
}

// chainMount returns a service with the chain at POST /:id, which responds 500 to a panic.
type chainMount func(chain []Link) http.Handler

// RunChain runs the cases about a lock between other middlewares. Its arguments are those of
// [RunSuccess].
func RunChain(t *testing.T, framework string, mount func(chain []Link) http.Handler) {
	requireFramework(t, framework)
	discardLogs(t)

	for _, c := range chainCases {
		if isAmong(framework, c.in) {
			t.Run(c.name, func(t *testing.T) { c.run(t, chainMount(mount).namingMissing(t)) })
		}
	}
}

func isAmong(framework, frameworks string) bool {
	return slices.Contains(strings.Fields(frameworks), framework)
}

func requireFramework(t *testing.T, framework string) {
	t.Helper()
	if !isAmong(framework, everywhere) {
		t.Fatalf("unknown framework %q, want one of %s", framework, everywhere)
	}
}

func lockLink(options Options) Link { return Link{Lock: HTTPOptions{Options: options}} }

func sendText(status int) func(Actions) { return func(a Actions) { a.Text(status) } }

func replaceContext(a Actions) { a.SetContext(context.Background()) }

func returnCancellation(a Actions) { a.Error(fmt.Errorf("query: %w", a.Context().Err())) }

// nextRecovering runs the rest of the chain, and returns the value of its panic.
func nextRecovering(a Actions) (value any) {
	defer func() { value = recover() }()
	a.Next()
	return nil
}

// forEachEnding runs test with and without a cooldown, for a handler that returns and one that panics.
func forEachEnding(t *testing.T, test func(t *testing.T, lock Link, end func(Actions))) {
	for name, end := range map[string]func(Actions){"return": do(), "panic": crash} {
		for _, cooldown := range []time.Duration{0, time.Minute} {
			t.Run(fmt.Sprintf("%s, cooldown %v", name, cooldown), func(t *testing.T) {
				test(t, lockLink(Options{Locker: locktest.New(t), Cooldown: cooldown}), end)
			})
		}
	}
}

func abortHandlerPanicsThrough(t *testing.T, mount chainMount) {
	locks := locktest.New(t)
	var got any
	Post(mount([]Link{
		{Step: func(a Actions) { got = nextRecovering(a) }},
		lockLink(Options{Locker: locks}),
		{Step: func(Actions) { panic(http.ErrAbortHandler) }},
	}), "/1", "")

	if got != http.ErrAbortHandler {
		t.Errorf("the outer middleware recovered %v, want ErrAbortHandler", got)
	}
	release(t, hold(t, locks, "id:1"))
}

func onlyHandlerHasLease(then func(Actions)) func(*testing.T, chainMount) {
	return func(t *testing.T, mount chainMount) {
		forEachEnding(t, func(t *testing.T, lock Link, end func(Actions)) {
			outer := func(a Actions) {
				nextRecovering(a)
				if _, found := a.Lease(); found || a.Context().Err() != nil {
					t.Errorf("after the handler: has a lease %v, context error %v; want neither", found, a.Context().Err())
				}
			}
			var lease *core.Lease
			var found bool
			handler := func(a Actions) { lease, found = a.Lease() }
			Post(mount([]Link{{Step: outer}, lock, {Step: do(handler, then, end)}}), "/1", "")

			if !found {
				t.Fatal("the handler has no lease")
			}
			if cause := context.Cause(lease.Context()); lease.Key() != "id:1" || !errors.Is(cause, core.ErrReleased) {
				t.Errorf("the lease on %q ended with %v, want id:1 and ErrReleased", lease.Key(), cause)
			}
		})
	}
}

// A recovery middleware uses the request and the writer after a panic.
func outerRequestIsRestored(t *testing.T, mount chainMount) {
	forEachEnding(t, func(t *testing.T, lock Link, end func(Actions)) {
		var sameRequest, sameWriter bool
		outer := func(a Actions) {
			request := a.Request()
			nextRecovering(a)
			sameRequest, sameWriter = a.Request() == request, a.CurrentWriter() == a.Writer
		}
		Post(mount([]Link{{Step: outer}, lock, {Step: do(replaceContext, end)}}), "/1", "")

		if !sameRequest || !sameWriter {
			t.Errorf("after the handler: same request %v, same writer %v; want both", sameRequest, sameWriter)
		}
	})
}

func outerRespondsToPanic(t *testing.T, mount chainMount) {
	recovery := func(a Actions) {
		if nextRecovering(a) != nil {
			a.NoContent(http.StatusTeapot)
		}
	}
	handler := crash
	service := mount([]Link{
		{Step: recovery},
		lockLink(Options{Locker: locktest.New(t), Cooldown: time.Minute}),
		{Step: func(a Actions) { handler(a) }},
	})

	for i, want := range []int{http.StatusTeapot, http.StatusOK, http.StatusConflict} {
		if w := Post(service, "/1", ""); w.Code != want {
			t.Errorf("request %d got %d, want %d", i+1, w.Code, want)
		}
		handler = do()
	}
}

// postAndLose sends a request through outer to a handler that loses its lease and then calls end.
func postAndLose(t *testing.T, mount chainMount, retryAfter time.Duration, outer, end func(Actions)) *httptest.ResponseRecorder {
	locks := locktest.New(t)
	lose := func(a Actions) {
		if err := locks.ForceRelease(t.Context(), "id:1"); err != nil {
			t.Errorf("ForceRelease: %v", err)
			return
		}
		<-a.Context().Done()
	}
	return Post(mount([]Link{{Step: outer}, lockLink(Options{Locker: locks, RetryAfter: retryAfter}), {Step: do(lose, end)}}), "/1", "")
}

func collectErrors(errs *[]error) func(Actions) {
	return func(a Actions) {
		a.Next()
		*errs = a.Errors()
	}
}

func lossGets503(t *testing.T, mount chainMount) {
	for retryAfter, want := range map[time.Duration]string{0: "1", 2 * time.Second: "2"} {
		w := postAndLose(t, mount, retryAfter, func(a Actions) { a.Next() }, returnCancellation)
		if got := w.Header().Get("Retry-After"); w.Code != http.StatusServiceUnavailable || got != want {
			t.Errorf("got %d with Retry-After %q, want 503 with %q", w.Code, got, want)
		}
	}
}

func outerSeesLoss(t *testing.T, mount chainMount) {
	for _, end := range []func(Actions){returnCancellation, func(a Actions) { a.Error(a.Context().Err()) }} {
		var errs []error
		postAndLose(t, mount, 0, collectErrors(&errs), end)
		if len(errs) == 0 || !errors.Is(errs[len(errs)-1], core.ErrLost) {
			t.Errorf("the outer middleware sees %v, want ErrLost last", errs)
		}
	}
}

func responseOutlastsLoss(end func(Actions)) func(*testing.T, chainMount) {
	return func(t *testing.T, mount chainMount) {
		var errs []error
		w := postAndLose(t, mount, 0, collectErrors(&errs), end)
		if w.Code != http.StatusOK || w.Body.String() != "body" {
			t.Errorf("got %d %q, want the handler's 200 and body", w.Code, w.Body)
		}
		if len(errs) != 1 || !errors.Is(errs[0], context.Canceled) || errors.Is(errs[0], core.ErrLost) {
			t.Errorf("the outer middleware sees %v, want only the handler's error", errs)
		}
	}
}

// An inner middleware may leave its writer in place, as gzip does. A rejection must not go to that
// writer.
func innerWriterLeftInPlace(t *testing.T, mount chainMount) {
	w := Post(mount([]Link{
		lockLink(Options{Locker: locktest.New(t)}),
		{Step: func(a Actions) { a.SetWriter(httptest.NewRecorder()); a.Next() }},
		{Step: func(a Actions) { a.Error(core.ErrLost) }},
	}), "/1", "")

	if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "interrupted") {
		t.Errorf("got %d %s, want 503 for an interrupted request", w.Code, w.Body)
	}
}

// The limiter's response is a failure, whatever the handler does about the error of its read.
func bodyLimiterResponds(onReadError func(Actions)) func(*testing.T, chainMount) {
	limiter := func(a Actions) {
		LimitBody(a.Request(), 10, func() { a.NoContent(http.StatusRequestEntityTooLarge) })
		a.Next()
	}
	handler := func(a Actions) {
		if _, err := io.ReadAll(a.Request().Body); err != nil {
			onReadError(a)
			return
		}
		a.NoContent(http.StatusCreated)
	}

	return func(t *testing.T, mount chainMount) {
		service := mount([]Link{{Step: limiter}, lockLink(Options{Locker: locktest.New(t), Cooldown: time.Minute}), {Step: handler}})
		first, corrected := Post(service, "/1", "more than ten bytes"), Post(service, "/1", "less")
		if first.Code != http.StatusRequestEntityTooLarge || corrected.Code != http.StatusCreated {
			t.Errorf("got %d, and %d for the corrected request; want 413 and 201", first.Code, corrected.Code)
		}
	}
}
