package stacks_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

const (
	// longTimeout bounds whatever must happen, and is the timeout of requests that must not hit it.
	longTimeout = 30 * time.Second

	// Each attempt has its own request ID and origin, which outer middlewares put on its response.
	firstTry, secondTry = "first", "second"
)

var origins = []string{"https://first.example", "https://second.example"}

// service is the state behind one server.
type service struct {
	framework framework
	url       string
	locks     *core.Locks
	client    *http.Client
	upstream  string
	proxy     *httputil.ReverseProxy
	file      string

	lastID atomic.Int64
	trials sync.Map // by ID
}

func newService(t *testing.T, f framework) *service {
	s := &service{
		framework: f,
		locks:     locktest.New(t, core.WithWait(longTimeout)),
		file:      filepath.Join(t.TempDir(), "invoice.txt"),
	}
	if err := os.WriteFile(s.file, []byte(largeBody), 0o600); err != nil {
		t.Fatal(err)
	}

	s.client = &http.Client{
		Transport:     newTransport(t),
		Timeout:       longTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}

	upstream, err := url.Parse(listen(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Request-Id", "upstream")
		w.Header().Set("Set-Cookie", "upstream=secret")
		w.Header().Set("Content-Type", "text/plain")
		w.Header().Set("Content-Length", strconv.Itoa(len(largeBody)))
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, largeBody)
	})))
	if err != nil {
		t.Fatal(err)
	}
	s.upstream = upstream.String()
	s.proxy = httputil.NewSingleHostReverseProxy(upstream)
	s.proxy.Transport, s.proxy.ErrorLog = newTransport(t), discardLog
	return s
}

var discardLog = log.New(io.Discard, "", 0)

func newTransport(t *testing.T) *http.Transport {
	transport := &http.Transport{MaxIdleConnsPerHost: 32}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

func listen(t *testing.T, handler http.Handler) string {
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = discardLog
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

// serve starts a server for handler that tells each trial what happens to its requests.
func (s *service) serve(t *testing.T, handler http.Handler) string {
	return listen(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		trial := s.trial(r.URL.Path)
		if r.Header.Get("X-Request-Id") == firstTry {
			context.AfterFunc(r.Context(), func() { close(trial.disconnected) })
		} else {
			close(trial.retryArrived)
		}
		if trial.observer != nil {
			defer close(trial.observer.finished)
			w = &observedWriter{ResponseWriter: w, observer: trial.observer}
		}
		handler.ServeHTTP(w, r)
	}))
}

// trial is one submission, which is sent twice.
type trial struct {
	*service
	id    string
	mode  mode
	style style
	pause func(ctx context.Context) // called in the first run, before the handler responds

	observer *observer // nil unless the trial is sent once, to see what an outer middleware gets

	runs         atomic.Int32
	disconnected chan struct{} // closed when the first attempt's connection context has ended
	retryArrived chan struct{}

	missedDisconnect atomic.Bool // the first run waited in vain for its own context to end
}

func (s *service) newTrial(m mode, style style) *trial {
	tr := &trial{
		service: s, id: strconv.FormatInt(s.lastID.Add(1), 10), mode: m, style: style,
		disconnected: make(chan struct{}), retryArrived: make(chan struct{}),
	}
	s.trials.Store(tr.id, tr)
	return tr
}

func (s *service) trial(urlPath string) *trial {
	tr, _ := s.trials.Load(path.Base(urlPath))
	return tr.(*trial)
}

// work stands for the payment that a handler commits before it responds.
func (s *service) work(ctx context.Context, urlPath string) *trial {
	tr := s.trial(urlPath)
	if tr.runs.Add(1) == 1 && tr.pause != nil {
		tr.pause(ctx)
	}
	return tr
}

func (tr *trial) awaitRelease(t *testing.T) {
	t.Helper()
	isOurs := func(l core.HeldLease) bool { return strings.HasSuffix(l.Key, "id:"+tr.id) }
	for end := time.Now().Add(longTimeout); slices.ContainsFunc(tr.locks.Leases(), isOurs); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the lock was not released")
		}
	}
}

// send makes one attempt. Timeout middlewares take their duration from its header.
func (tr *trial) send(ctx context.Context, try string, timeout time.Duration) response {
	return tr.sendWith(ctx, tr.client, try, timeout)
}

// sendWith is like send, with another client than the service's.
func (tr *trial) sendWith(ctx context.Context, client *http.Client, try string, timeout time.Duration) response {
	return do(ctx, client, tr.url+"/"+string(tr.mode)+"/"+tr.id, `{"amount":5}`,
		"X-Request-Id", try, "Origin", "https://"+try+".example", "X-Timeout", timeout.String())
}

func timeoutOf(r *http.Request) time.Duration {
	timeout, _ := time.ParseDuration(r.Header.Get("X-Timeout"))
	return timeout
}

// timeoutHandler is http.TimeoutHandler with the duration that the request asks for.
func timeoutHandler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.TimeoutHandler(next, timeoutOf(r), "timeout").ServeHTTP(w, r)
	})
}

type response struct {
	status int
	header http.Header
	body   string
	err    error
}

func (r response) String() string {
	return fmt.Sprintf("%d %v, %d bytes %.100q, error %v", r.status, r.header, len(r.body), r.body, r.err)
}

// do posts JSON. header holds names and values in turn.
func do(ctx context.Context, client *http.Client, target, body string, header ...string) response {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, target, strings.NewReader(body))
	if err != nil {
		return response{err: err}
	}
	r.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}

	res, err := client.Do(r)
	if err != nil {
		return response{err: err}
	}
	defer func() { _ = res.Body.Close() }()

	content, err := io.ReadAll(res.Body)
	return response{status: res.StatusCode, header: res.Header, body: string(content), err: err}
}

func await(t *testing.T, done <-chan struct{}, what string) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(longTimeout):
		t.Fatalf("timed out waiting for %s", what)
	}
}
