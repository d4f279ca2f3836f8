package stacks_test

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/httplock"
)

// framework is one adapter with the middleware that its users put around it.
type framework struct {
	name   string
	stacks []stack
	// ownStyles are the styles that only this framework has, and lacks those that it does not have.
	ownStyles []style
	lacks     []string
	// ignoresDisconnects is set if a request's context does not end when its client leaves.
	ignoresDisconnects bool
}

// stack is a combination of middleware outside the lock.
type stack struct {
	name    string
	timeout timeoutKind
	// allClients is set if the stack is tried with clients that leave, too.
	allClients bool
	// start serves POST /MODE/:id for the three modes, and returns the base URL.
	start func(t *testing.T, s *service) string
}

type timeoutKind uint8

const (
	noTimeout        timeoutKind = iota
	deadlineOnly                 // sets a deadline and waits for the handler
	respondsEarly                // responds while the handler runs, and sets no deadline
	deadlineAndEarly             // does both
)

// mode is how a route is locked, and the first segment of its path.
type mode string

const (
	unlocked mode = "unlocked"
	cooldown mode = "cooldown"
	replay   mode = "replay"
)

// client is what becomes of the first attempt.
type client string

const (
	reads          client = "reads"
	hangsUp        client = "hangs up"         // and retries when the handler has finished
	timesOut       client = "times out"        // and retries while the handler still runs
	serverTimesOut client = "server times out" // before the handler responds
)

var frameworks = []framework{ginFramework, echoFramework, echo5Framework, httpFramework, fiberFramework}

// TestRetry sends a request twice, for every combination of framework, middleware, way to respond,
// client and mode. It checks how often the handler ran and what the retry got.
func TestRetry(t *testing.T) {
	for _, f := range frameworks {
		for _, st := range f.stacks {
			t.Run(f.name+"/"+st.name, func(t *testing.T) {
				t.Parallel()
				s := newService(t, f)
				s.url = st.start(t, s)

				// The styles run concurrently, because much of their time is spent waiting.
				var all sync.WaitGroup
				for _, style := range slices.Concat(styles, f.ownStyles) {
					if !slices.Contains(f.lacks, style.name) {
						all.Go(func() { t.Run(style.name, func(t *testing.T) { testStyle(t, s, st, style) }) })
					}
				}
				all.Wait()
			})
		}
	}
}

func testStyle(t *testing.T, s *service, st stack, style style) {
	want := s.newTrial(unlocked, style).send(t.Context(), secondTry, longTimeout)
	if want.status == 0 && style.outcome != failure {
		t.Fatalf("without a lock: %v", want.err)
	}

	// gin-contrib/gzip removes these headers from an empty response, as the replay must show. Without a
	// lock it is too late for that, because AbortWithStatus has already sent them.
	isGinGzip := s.framework.name == "gin" && want.header.Get("Content-Encoding") == "gzip"
	if isGinGzip && want.status == http.StatusNoContent {
		want.header.Del("Content-Encoding")
		want.header.Del("Vary")
	}

	clients := []client{reads}
	if st.allClients {
		clients = append(clients, hangsUp, timesOut)
	}
	if st.timeout != noTimeout {
		clients = append(clients, serverTimesOut)
	}

	for _, c := range clients {
		for _, m := range []mode{cooldown, replay} {
			t.Run(string(c)+"/"+string(m), func(t *testing.T) {
				trial, retry := sendTwice(t, s, st, c, m, style)
				checkRetry(t, trial, expectedOutcome(s.framework, st, c, m, style), retry, want)
			})
		}
	}
}

func expectedOutcome(f framework, st stack, c client, m mode, style style) outcome {
	clientLeft := (c == hangsUp || c == timesOut) && !f.ignoresDisconnects
	deadlinePassed := c == serverTimesOut && st.timeout != respondsEarly
	contextEnded := deadlinePassed || clientLeft && m == cooldown

	switch {
	case style.outcome == failure, style.name == "nothing" && contextEnded:
		return failure
	case m == cooldown, style.isStreamed && contextEnded:
		return completed
	}
	return style.outcome
}

// sendTwice makes the first attempt as c does, and returns the response to the second.
func sendTwice(t *testing.T, s *service, st stack, c client, m mode, style style) (*trial, response) {
	if c == serverTimesOut {
		return sendTwiceWithTimeout(t, s, st, m, style)
	}

	trial := s.newTrial(m, style)
	if c == reads {
		trial.send(t.Context(), firstTry, longTimeout)
		return trial, trial.send(t.Context(), secondTry, longTimeout)
	}

	running, resume := make(chan struct{}), make(chan struct{})
	trial.pause = func(ctx context.Context) {
		close(running)
		<-resume

		// The outcome depends on the handler's context, which ends a moment after the connection's.
		// With replay it is detached, and does not end.
		if m == cooldown && !s.framework.ignoresDisconnects {
			select {
			case <-ctx.Done():
			case <-time.After(longTimeout / 2): // before the waits for this handler time out
				trial.missedDisconnect.Store(true)
			}
		}
	}
	resumeOnce := sync.OnceFunc(func() { close(resume) })
	defer resumeOnce()

	// A client that leaves closes its connection, so it shares none. net/http reuses a connection just
	// before it delivers a response without a body, whose request would then fail as canceled.
	leaver := &http.Client{Transport: newTransport(t)}
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	left := make(chan struct{})
	go func() {
		defer close(left)
		trial.sendWith(ctx, leaver, firstTry, longTimeout)
	}()
	await(t, running, "the handler")

	leave()
	await(t, left, "the client to leave")
	if !s.framework.ignoresDisconnects {
		await(t, trial.disconnected, "the server to see the disconnect")
	}

	if c == hangsUp {
		resumeOnce()
		trial.awaitRelease(t)
		return trial, trial.send(t.Context(), secondTry, longTimeout)
	}

	retry := make(chan response, 1)
	go func() { retry <- trial.send(t.Context(), secondTry, longTimeout) }()
	await(t, trial.retryArrived, "the retry")
	resumeOnce()
	return trial, <-retry
}

// sendTwiceWithTimeout keeps the first handler busy until the timeout middleware has fired.
func sendTwiceWithTimeout(t *testing.T, s *service, st stack, m mode, style style) (*trial, response) {
	// On a loaded machine a short timeout may fire before the handler has started.
	for timeout := 50 * time.Millisecond; timeout < longTimeout; timeout *= 2 {
		trial := s.newTrial(m, style)
		responded := make(chan struct{})
		trial.pause = func(ctx context.Context) {
			if st.timeout != respondsEarly {
				<-ctx.Done()
			}
			if st.timeout != deadlineOnly {
				<-responded
			}
		}

		trial.send(t.Context(), firstTry, timeout)
		hasStarted := trial.runs.Load() == 1
		close(responded)
		if hasStarted {
			return trial, trial.send(t.Context(), secondTry, longTimeout)
		}
	}
	t.Fatal("the handler never started before the timeout")
	return nil, response{}
}

func checkRetry(t *testing.T, trial *trial, outcome outcome, got, want response) {
	t.Helper()

	if trial.missedDisconnect.Load() {
		t.Error("the handler's context did not end after its client had left")
	}

	wantRuns := int32(1)
	if outcome == failure {
		wantRuns = 2
	}
	if runs := trial.runs.Load(); runs != wantRuns {
		t.Errorf("the handler ran %d times, want %d; the retry got %v", runs, wantRuns, got)
	}

	if outcome == completed {
		if got.status != http.StatusConflict || !strings.Contains(got.body, httplock.TypeCompleted) {
			t.Errorf("the retry got %v, want completed", got)
		}
		return
	}

	if isReplayed := got.header.Get("Idempotency-Replayed") == "true"; isReplayed != (outcome == replayed) {
		t.Errorf("replayed is %v: %v", isReplayed, got)
	}

	// fiber's session middleware is outside the lock, and gives every request a cookie of its own.
	isOuter := func(cookie string) bool { return strings.HasPrefix(cookie, "session_id=") }
	if cookies := slices.DeleteFunc(slices.Clone(got.header["Set-Cookie"]), isOuter); outcome == replayed && len(cookies) > 0 {
		t.Errorf("the replay sets the cookies %q", cookies)
	}
	checkSameResponse(t, got, want)
}

func checkSameResponse(t *testing.T, got, want response) {
	t.Helper()
	sameHeader := maps.EqualFunc(comparableHeader(got.header), comparableHeader(want.header), slices.Equal)
	if got.status != want.status || got.body != want.body || !sameHeader || (got.err == nil) != (want.err == nil) {
		t.Errorf("the retry got\n%v\nwant\n%v", got, want)
	}
}

// comparableHeader leaves out the framing, and what differs in every response.
func comparableHeader(header http.Header) http.Header {
	header = header.Clone()
	for _, name := range []string{"Content-Length", "Date", "Idempotency-Replayed", "Set-Cookie"} {
		header.Del(name)
	}
	return header
}
