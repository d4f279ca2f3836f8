package adaptertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// HTTP is an adapter for HTTP.
type HTTP struct {
	// Mount makes a service of the adapter's framework, with its recovery outside.
	Mount func(t *testing.T, routes ...Route) http.Handler
	// Levels are where the framework allows a middleware.
	Levels []Level
	// NoHandlerErrors is as in Adapter.
	NoHandlerErrors bool
	// ReadsPlusAsSpace is set if the router decodes some plus signs in paths as spaces. Such a request
	// is ambiguous and is rejected.
	ReadsPlusAsSpace bool
	// Accessors are the usual ways of its handlers to read a value.
	Accessors []Accessor
	// Binders are the usual ways of its handlers to fill a struct from a JSON body.
	Binders []Binder
	// Buffered is set for a framework that is not built on net/http and sends a response only after
	// its handler has returned. It neither streams nor sniffs, and an error replaces the response.
	Buffered bool
	// NoRedis leaves out the cases on Redis. It is for a second router under an adapter that runs them.
	NoRedis bool
	// Skip gives, by the name of a case about keys, the reason why it does not apply.
	Skip map[string]string
}

func (h HTTP) skipIfBuffered(t *testing.T) {
	t.Helper()
	if h.Buffered {
		t.Skip("this framework sends a response only after the handler has returned")
	}
}

func (h HTTP) skipIfListed(t *testing.T, name string) {
	t.Helper()
	if reason, ok := h.Skip[name]; ok {
		t.Skip(reason)
	}
}

// Level is where a middleware is installed.
type Level string

// The levels.
const (
	AtRoute  Level = "route"
	AtGroup  Level = "group" // the group is /g, so the route's Path must begin with that
	AtRouter Level = "router"
)

// Route is a route with the adapter's middleware in front of its handler.
type Route struct {
	Level   Level // AtRoute unless set
	Method  string
	Path    string // with ":name" for parameters, and "*rest" for all that follows
	Key     Key
	Options HTTPOptions
	// Handler handles the request. Its error is passed to the framework; net/http has no errors and
	// responds 500.
	Handler func(w http.ResponseWriter, r *http.Request) error
}

// HTTPOptions are those of HTTP adapters.
type HTTPOptions struct {
	Options
	MaxBody  int64
	Detached bool
	Skip     func(*http.Request) bool
	OnError  func(http.ResponseWriter, *http.Request, error)
	Success  func(status int) bool
}

// OptionSet are the options of an adapter. A case that needs one which an adapter has not set fails
// with "OptionSet.Name is not set".
type OptionSet[O any] struct {
	Locker               func(core.Locker) O
	Acquire              func(...core.Option) O
	Cooldown, RetryAfter func(time.Duration) O
	Replay               func(time.Duration) O
	MaxReplay            func(int) O
	PerRoute, Detached   func() O
	MaxBody              func(int64) O
	AllowDegraded        func(bool) O
	Skipper              func(func(*http.Request) bool) O
	ErrorHandler         func(func(http.ResponseWriter, *http.Request, error)) O
	Success              func(func(status int) bool) O
}

// Make makes the adapter's options for o. It calls the function of a new option only if its value is
// set, because the tests of released nested modules lack that function.
//
// It ignores o.FailOpen. To test an option with it, add a method of [Idempotency] to failopen.go and
// call it from [Idempotency.RunFailOpen]. Append a.WithFailOpen() to the options, and take the backend
// from stoppedRedis.
func (set OptionSet[O]) Make(o HTTPOptions) []O {
	set = namingMissing(set)
	opts := []O{
		set.Acquire(o.Acquire...), set.Cooldown(o.Cooldown), set.RetryAfter(o.RetryAfter), set.AllowDegraded(!o.RefuseDegraded),
	}
	if o.Replay > 0 {
		opts = append(opts, set.Replay(o.Replay))
	}
	if o.MaxReplay > 0 {
		opts = append(opts, set.MaxReplay(o.MaxReplay))
	}
	if o.Detached {
		opts = append(opts, set.Detached())
	}
	if o.Locker != nil {
		opts = append(opts, set.Locker(o.Locker))
	}
	if o.PerRoute {
		opts = append(opts, set.PerRoute())
	}
	if o.MaxBody > 0 {
		opts = append(opts, set.MaxBody(o.MaxBody))
	}
	if o.Skip != nil {
		opts = append(opts, set.Skipper(o.Skip))
	}
	if o.OnError != nil {
		opts = append(opts, set.ErrorHandler(o.OnError))
	}
	if o.Success != nil {
		opts = append(opts, set.Success(o.Success))
	}
	return opts
}

// adapter makes the neutral cases run over HTTP.
func (h HTTP) adapter(proto string) Adapter {
	return Adapter{NoHandlerErrors: h.NoHandlerErrors, Serve: func(t *testing.T, s Service) Call {
		var routes []Route
		var runs atomic.Int32
		for _, op := range []string{"pay", "cancel"} {
			routes = append(routes, Route{
				Method: http.MethodPost, Path: "/orders/:id/" + op, Key: named("order", byParam("id")),
				Options: HTTPOptions{Options: s.Options},
				Handler: func(w http.ResponseWriter, r *http.Request) error {
					if err := s.Handle(r.Context(), op); err != nil {
						return respond(w, err)
					}
					w.WriteHeader(http.StatusCreated)
					_, err := fmt.Fprintf(w, "run %d", runs.Add(1))
					return err
				},
			})
		}
		serve := start
		if s.InBubble {
			serve = startInBubble
		}
		service := serve(t, proto, withDeadline(s.Deadline, h.mount(t, routes...)))
		return func(ctx context.Context, op, id string) Result {
			return service.do(ctx, http.MethodPost, "/orders/"+id+"/"+op, nil, nil).result()
		}
	}}
}

func respond(w http.ResponseWriter, err error) error {
	switch {
	case err == nil:
		w.WriteHeader(http.StatusCreated)
		return nil
	case errors.Is(err, ErrFailed):
		http.Error(w, "failed", http.StatusUnprocessableEntity)
		return nil
	case errors.Is(err, context.Canceled), errors.Is(err, core.ErrLost), errors.Is(err, core.ErrMaxHold), errors.Is(err, core.ErrClosed):
		return err
	default:
		http.Error(w, "failed", http.StatusBadGateway)
		return nil
	}
}

func withDeadline(d time.Duration, next http.Handler) http.Handler {
	if d == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), d)
		defer cancel()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// service is a server on a loopback port.
type service struct {
	url    string
	client *http.Client
}

func start(t *testing.T, proto string, handler http.Handler) *service {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Proto != proto {
			t.Errorf("served over %s, want %s", r.Proto, proto)
		}
		handler.ServeHTTP(w, r)
	}))
	logged := new(logtest.Buffer)
	server.Config.ErrorLog = log.New(logged, "", 0)

	// HTTP/2 runs without TLS, whose handshakes would take most of the suite's time.
	protocols := onlyProtocol(proto == "HTTP/2.0")
	server.Config.Protocols = protocols
	server.Start()
	t.Cleanup(func() {
		server.Close()
		if text := logged.String(); strings.Contains(text, "WriteHeader") {
			t.Errorf("the server logged %q, want nothing about WriteHeader", text)
		}
	})

	client := server.Client()
	client.Transport.(*http.Transport).Protocols = protocols
	client.Timeout = 2 * waitTimeout
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &service{url: server.URL, client: client}
}

// startInBubble is start for a test on a fake clock. Its client has no timeout.
func startInBubble(t *testing.T, proto string, handler http.Handler) *service {
	server := &http.Server{Handler: handler, Protocols: onlyProtocol(proto == "HTTP/2.0")}
	return &service{url: "http://shop", client: clientInBubble(t, server)}
}

func onlyProtocol(http2 bool) *http.Protocols {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!http2)
	protocols.SetUnencryptedHTTP2(http2)
	return protocols
}

// reply is a response as the client received it.
type reply struct {
	status int
	header http.Header
	body   string
	err    error
}

// String is for failure messages. Without it, fmt prints the address of the unexported error.
func (r reply) String() string {
	return fmt.Sprintf("{status:%d header:%v body:%s err:%v}", r.status, r.header, r.body, r.err)
}

func (s *service) do(ctx context.Context, method, target string, header http.Header, body io.Reader) reply {
	r, err := http.NewRequestWithContext(ctx, method, s.url+target, body)
	if err != nil {
		return reply{err: err}
	}
	for name, values := range header {
		r.Header[name] = values
	}
	if host := header.Get("Host"); host != "" {
		r.Host = host
	}
	res, err := s.client.Do(r)
	if err != nil {
		return reply{err: err}
	}
	defer func() { _ = res.Body.Close() }()
	content, err := io.ReadAll(res.Body)
	return reply{status: res.StatusCode, header: res.Header, body: string(content), err: err}
}

func (r reply) result() Result {
	a := Result{Err: r.err, Replayed: r.header.Get("Idempotency-Replayed") == "true"}
	if s, err := strconv.Atoi(r.header.Get("Retry-After")); err == nil {
		a.RetryAfter = time.Duration(s) * time.Second
	}
	kinds := map[string]admit.Reason{"Busy": admit.Busy, "Completed": admit.Completed, "Mismatch": admit.Mismatch, "Bad_key": admit.BadKey,
		"Too_large": admit.TooLarge, "Unavailable": admit.Unavailable, "Internal": admit.Misuse}
	_, kind, _ := strings.Cut(r.problem().Type, "#hdr-")
	a.Reason = kinds[kind]
	a.Failed = r.status >= http.StatusBadRequest && (a.Reason == 0 || a.Reason == admit.Misuse)
	if r.status < http.StatusBadRequest {
		a.Text = r.body
	}
	return a
}

type problem struct {
	Type, Title, Detail string
	Status              int
}

func (r reply) problem() (p problem) {
	_ = json.Unmarshal([]byte(r.body), &p)
	return p
}

// start starts a service with routes. By default a route is a POST that succeeds.
func (h HTTP) start(t *testing.T, proto string, routes ...Route) *service {
	t.Helper()
	for i := range routes {
		if routes[i].Handler == nil {
			routes[i].Handler = func(w http.ResponseWriter, _ *http.Request) error { return respond(w, nil) }
		}
		if routes[i].Method == "" {
			routes[i].Method = http.MethodPost
		}
	}
	return start(t, proto, h.mount(t, routes...))
}

var (
	jsonType = http.Header{"Content-Type": {"application/json"}}
	formType = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
)
