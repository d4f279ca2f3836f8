package adaptertest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/admit"
)

// What a retry gets. Under a cooldown, replayed stands for completed.
const (
	runsAgain = "runs again"
	replayed  = "replayed"
	completed = "completed"
)

// successCase is one row of the rule for success.
type successCase struct {
	name         string
	in           string        // the frameworks, separated by spaces
	outer, inner func(Actions) // middlewares on either side of the lock; may be nil
	innerLock    bool          // a second lock, without replay or a cooldown, follows inner
	handler      func(Actions)
	client       int // the status of the first response
	retry        string
}

const (
	everywhere = "gin echo4 echo5 fiber net/http"
	withErrors = "gin echo4 echo5 fiber"
	onNetHTTP  = "gin echo4 echo5 net/http"
	bothEchos  = "echo4 echo5"
)

var successCases = []successCase{
	{name: "201", in: everywhere, handler: sendJSON(201), client: 201, retry: replayed},
	{name: "204", in: everywhere, handler: noContent(204), client: 204, retry: replayed},
	{name: "303", in: everywhere, handler: noContent(303), client: 303, retry: replayed},
	{name: "nothing", in: everywhere, handler: do(), client: 200, retry: replayed},
	{name: "302", in: everywhere, handler: noContent(302), client: 302, retry: runsAgain},
	{name: "402", in: everywhere, handler: sendJSON(402), client: 402, retry: runsAgain},
	{name: "panic", in: everywhere, handler: crash, client: 500, retry: runsAgain},
	{name: "error", in: withErrors, handler: fail, client: 500, retry: runsAgain},

	// An error after a response.
	{name: "201, error", in: "gin echo4 echo5", handler: do(sendJSON(201), fail), client: 201, retry: replayed},
	{name: "201, error", in: "fiber", handler: do(sendJSON(201), fail), client: 500, retry: runsAgain},
	{name: "202, error", in: bothEchos, handler: do(noContent(202), fail), client: 202, retry: completed},
	{name: "202, error", in: "gin fiber", handler: do(noContent(202), fail), client: 500, retry: runsAgain},
	{name: "204, error", in: bothEchos, handler: do(noContent(204), fail), client: 204, retry: replayed},
	{name: "303, error", in: bothEchos, handler: do(noContent(303), fail), client: 303, retry: replayed},
	{name: "200, error", in: bothEchos, handler: do(noContent(200), fail), client: 200, retry: runsAgain},
	{name: "outer delays the status; 202, error", in: bothEchos, outer: delayStatus,
		handler: do(noContent(202), fail), client: 202, retry: completed},
	{name: "outer delays the status; 204, error", in: bothEchos, outer: delayStatus,
		handler: do(noContent(204), fail), client: 204, retry: replayed},
	{name: "outer delays the status; error", in: bothEchos, outer: delayStatus, handler: fail, client: 500, retry: runsAgain},
	{name: "outer hides the response; 202, error", in: bothEchos, outer: hideWriter,
		handler: do(noContent(202), fail), client: 202, retry: completed},

	// In gin an error may be only for the log. Abort says that it is not.
	{name: "no error middleware; error, 200", in: "gin", outer: dropErrors, handler: do(fail, noContent(200)), client: 200, retry: replayed},
	{name: "no error middleware; error, 204", in: "gin", outer: dropErrors, handler: do(fail, noContent(204)), client: 204, retry: replayed},
	{name: "no error middleware; error, 303, abort", in: "gin", outer: dropErrors,
		handler: do(fail, noContent(303), abort), client: 303, retry: replayed},
	{name: "no error middleware; 204, error", in: "gin", outer: dropErrors, handler: do(noContent(204), fail), client: 204, retry: replayed},
	{name: "no error middleware; 303, error", in: "gin", outer: dropErrors, handler: do(noContent(303), fail), client: 303, retry: replayed},
	{name: "204, abort", in: "gin", handler: do(noContent(204), abort), client: 204, retry: replayed},
	{name: "204 is sent, error, abort", in: "gin", handler: do(sendJSON(204), fail, abort), client: 204, retry: replayed},
	{name: "204, error, abort", in: "gin", handler: do(noContent(204), fail, abort), client: 500, retry: runsAgain},

	// A status that a middleware has only noted.
	{name: "inner notes 204; nothing", in: "gin fiber", inner: note(204), handler: do(), client: 204, retry: replayed},
	{name: "outer notes 204; nothing", in: "gin fiber", outer: note(204), handler: do(), client: 204, retry: replayed},
	{name: "inner notes 204; error, abort", in: "gin", inner: note(204), handler: do(fail, abort), client: 500, retry: runsAgain},
	{name: "inner notes 303; error, abort", in: "gin", inner: note(303), handler: do(fail, abort), client: 500, retry: runsAgain},
	{name: "inner notes 204; two locks; error, abort", in: "gin", inner: note(204), innerLock: true,
		handler: do(fail, abort), client: 500, retry: runsAgain},
	{name: "inner notes 201; error", in: withErrors, inner: note(201), handler: fail, client: 500, retry: runsAgain},
	{name: "inner notes 204; error", in: "echo4 echo5 fiber", inner: note(204), handler: fail, client: 500, retry: runsAgain},
	{name: "outer notes 204; error", in: withErrors, outer: note(204), handler: fail, client: 500, retry: runsAgain},
	{name: "inner notes 204; panic", in: withErrors, inner: note(204), handler: crash, client: 500, retry: runsAgain},

	// An outer timeout. The outcome is what the handler does after it. In echo v5 a handler can write
	// to the timeout's own writer too, so there a 200 needs MarkFailed.
	{name: "deadline; nothing", in: everywhere, outer: timeout(0), handler: awaitTimeout, client: 200, retry: runsAgain},
	{name: "deadline; 201", in: everywhere, outer: timeout(0), handler: do(awaitTimeout, sendJSON(201)), client: 201, retry: replayed},
	{name: "timeout sends 504; nothing", in: onNetHTTP, outer: timeout(504), handler: awaitTimeout, client: 504, retry: runsAgain},
	{name: "timeout sends 200; nothing", in: "gin echo4 net/http", outer: timeout(200), handler: awaitTimeout, client: 200, retry: runsAgain},
	{name: "timeout sends 200; two locks; nothing", in: "gin echo4 net/http", outer: timeout(200), innerLock: true,
		handler: awaitTimeout, client: 200, retry: runsAgain},
	{name: "timeout sends 200; error", in: "gin", outer: timeout(200), handler: do(awaitTimeout, fail), client: 200, retry: runsAgain},
	{name: "timeout sends 200; 402", in: onNetHTTP, outer: timeout(200), handler: do(awaitTimeout, noContent(402)), client: 200, retry: runsAgain},
	{name: "timeout sends 200; 204", in: "gin echo4 net/http", outer: timeout(200),
		handler: do(awaitTimeout, noContent(204)), client: 200, retry: replayed},
	{name: "timeout sends 200; 204", in: "echo5", outer: timeout(200), handler: do(awaitTimeout, noContent(204)), client: 200, retry: completed},
	{name: "timeout sends 200; MarkFailed", in: onNetHTTP, outer: timeout(200), handler: do(awaitTimeout, markFailed), client: 200, retry: runsAgain},
	{name: "timeout sends 200; MarkDone", in: onNetHTTP, outer: timeout(200), handler: do(awaitTimeout, markDone), client: 200, retry: completed},

	// A response through a writer from outside the lock, while the handler's context is alive.
	{name: "outer sends 413; nothing", in: "gin echo5", outer: lendWriter(413), handler: sendOutside, client: 413, retry: runsAgain},
	{name: "outer sends 201; nothing", in: "gin echo5", outer: lendWriter(201), handler: sendOutside, client: 201, retry: completed},
	{name: "timeout sends 504 without a deadline; nothing", in: "gin echo4 net/http", outer: lendWriter(504),
		handler: sendOutside, client: 504, retry: replayed},

	// Marks.
	{name: "MarkFailed, 200", in: everywhere, handler: do(markFailed, sendJSON(200)), client: 200, retry: runsAgain},
	{name: "MarkDone, 502", in: everywhere, handler: do(markDone, sendJSON(502)), client: 502, retry: completed},
	{name: "inner derives from c; MarkDone, error", in: "gin fiber", inner: deriveFromSelf,
		handler: do(markDone, fail), client: 500, retry: completed},
	{name: "inner derives from c; MarkFailed, 200", in: "gin fiber", inner: deriveFromSelf,
		handler: do(markFailed, sendJSON(200)), client: 200, retry: runsAgain},
	{name: "inner derives from c; MarkDone in a service, error", in: "gin fiber", inner: deriveFromSelf,
		handler: do(markDoneInService, fail), client: 500, retry: completed},
	{name: "inner derives from c; two locks; MarkDone, error", in: "gin fiber", inner: deriveFromSelf, innerLock: true,
		handler: do(markDone, fail), client: 500, retry: completed},
}

// RunSuccess runs the rule for success, under replay and under a cooldown. framework is one of the
// names in everywhere. mount returns a service with the chain at POST /:id, which responds 500 to a
// panic.
func RunSuccess(t *testing.T, framework string, mount func(chain []Link) http.Handler) {
	requireFramework(t, framework)
	Post(chainMount(mount).namingMissing(t)([]Link{{Step: sendJSON(200)}}), "/1", "") // a framework's own goroutines must start outside of synctest

	for _, c := range successCases {
		if !isAmong(framework, c.in) {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.run(t, mount, Options{Replay: keep})
				c.run(t, mount, Options{Cooldown: keep})
			})
		})
	}
}

func (c successCase) run(t *testing.T, mount chainMount, options Options) {
	mount = mount.namingMissing(t)
	options.Locker = locktest.New(t)
	chain := []Link{{Lock: HTTPOptions{Options: options}}}
	if c.outer != nil {
		chain = slices.Insert(chain, 0, Link{Step: c.outer})
	}
	if c.inner != nil {
		chain = append(chain, Link{Step: c.inner})
	}
	if c.innerLock {
		chain = append(chain, Link{Lock: HTTPOptions{Options: Options{Locker: locktest.New(t)}}})
	}

	runs := 0
	service := mount(append(chain, Link{Step: func(a Actions) { runs++; c.handler(a) }}))
	first, second := Post(service, "/1", ""), Post(service, "/1", "")

	result := reply{status: second.Code, header: second.Header(), body: second.Body.String()}.result()
	got := second.Result().Status
	switch {
	case runs == 2:
		got = runsAgain
	case result.Replayed:
		got = replayed
	case result.Reason == admit.Completed:
		got = completed
	}

	if advice := second.Header().Get("X-Should-Retry"); (advice == "false") != (got == completed) {
		t.Errorf("the retry: %s, with X-Should-Retry %q; want \"false\" exactly if it is rejected as completed", got, advice)
	}

	mode, want := "replay", c.retry
	if options.Cooldown > 0 {
		mode, want = "cooldown", strings.Replace(want, replayed, completed, 1)
	}
	if first.Code != c.client || got != want {
		t.Errorf("%s: the client got %d, its retry: %s; want %d, %s", mode, first.Code, got, c.client, want)
	}
}

func do(steps ...func(Actions)) func(Actions) {
	return func(a Actions) {
		for _, step := range steps {
			step(a)
		}
	}
}

func sendJSON(status int) func(Actions)  { return func(a Actions) { a.JSON(status) } }
func noContent(status int) func(Actions) { return func(a Actions) { a.NoContent(status) } }
func note(status int) func(Actions)      { return func(a Actions) { a.NoteStatus(status); a.Next() } }

func fail(a Actions)              { a.Error(errors.New("the database has failed")) }
func abort(a Actions)             { a.Abort() }
func crash(Actions)               { panic("test panic") }
func dropErrors(a Actions)        { a.Next(); a.DropErrors() }
func markDone(a Actions)          { a.MarkDone() }
func markFailed(a Actions)        { a.MarkFailed() }
func markDoneInService(a Actions) { httplock.MarkDone(a.Context()) }

type (
	tenantKey      struct{}
	sendOutsideKey struct{}
)

func deriveFromSelf(a Actions) {
	a.SetContext(context.WithValue(a.Self, tenantKey{}, "acme"))
	a.Next()
}

// lendWriter returns a middleware that sends status, unless that is 0, through its own writer when
// the handler calls sendOutside. That stands for another goroutine, but fixes the order of events.
func lendWriter(status int) func(Actions) {
	return func(a Actions) {
		a.SetContext(context.WithValue(a.Context(), sendOutsideKey{}, func() {
			if status != 0 {
				a.Writer.WriteHeader(status)
				_, _ = io.WriteString(a.Writer, `{"code":504}`)
			}
		}))
		a.Next()
	}
}

func sendOutside(a Actions) { a.Context().Value(sendOutsideKey{}).(func())() }

// timeout is lendWriter with a deadline.
func timeout(status int) func(Actions) {
	return func(a Actions) {
		ctx, cancel := context.WithTimeout(a.Context(), time.Second)
		defer cancel()
		a.SetContext(ctx)
		lendWriter(status)(a)
	}
}

func awaitTimeout(a Actions) {
	<-a.Context().Done()
	sendOutside(a)
}

// hideWriter wraps the writer in one that has no Unwrap.
func hideWriter(a Actions) {
	a.SetWriter(struct{ http.ResponseWriter }{a.Writer})
	a.Next()
	a.SetWriter(a.Writer)
}

// delayStatus sends the status only at the end or with the body, as compression does.
func delayStatus(a Actions) {
	w := &delayingWriter{ResponseWriter: a.Writer}
	a.SetWriter(w)
	a.Next()
	a.SetWriter(a.Writer)
	w.sendStatus()
}

type delayingWriter struct {
	http.ResponseWriter
	status int
}

func (w *delayingWriter) WriteHeader(status int)      { w.status = status }
func (w *delayingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *delayingWriter) Write(b []byte) (int, error) {
	w.sendStatus()
	return w.ResponseWriter.Write(b)
}

func (w *delayingWriter) sendStatus() {
	if w.status != 0 {
		w.ResponseWriter.WriteHeader(w.status)
		w.status = 0
	}
}
