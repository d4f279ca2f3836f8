// Package frameworks shows httplock behind frameworks that have no adapter of their own, as in docs/getting-started.md.
package frameworks

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/go-chi/chi/v5"
	"github.com/zeromicro/go-zero/core/logx"
	"github.com/zeromicro/go-zero/rest"
	"github.com/zeromicro/go-zero/rest/pathvar"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
)

// locks stands in for locks on Redis, which core.New(core.Redis(rdb)) returns.
var locks, _ = core.New(core.Local())

// hold holds a key, as another request would, until release is called.
func hold(key string) (release func()) {
	lease, err := locks.Acquire(context.Background(), key)
	if err != nil {
		panic(err)
	}
	return func() { _ = lease.Release(context.Background()) }
}

// printResponse prints the status of the response to r, its Retry-After, and its body or problem title.
func printResponse(service http.Handler, r *http.Request) {
	w := httptest.NewRecorder()
	service.ServeHTTP(w, r)

	line := fmt.Sprint(w.Code)
	if after := w.Header().Get("Retry-After"); after != "" {
		line += " Retry-After " + after + ":"
	}
	body := w.Body.String()
	if _, title, isProblem := strings.Cut(body, `"title":"`); isProblem {
		body, _, _ = strings.Cut(title, `"`)
	}
	fmt.Println(strings.TrimSpace(line + " " + body))
}

// pay shows the key it runs under.
func pay(w http.ResponseWriter, r *http.Request) {
	lease, _ := core.FromContext(r.Context())
	_, _ = w.Write([]byte(lease.Key()))
}

// send pays orders 42 and 43 while another request has 42.
func send(service http.Handler) {
	defer hold("order:42")()
	for _, path := range []string{"/orders/4%32/pay", "/orders/4%2533/pay"} {
		printResponse(service, httptest.NewRequest(http.MethodPost, path, nil))
	}
}

func Example_chi() {
	lock := httplock.By(httplock.URLParam("order", chi.URLParam), httplock.WithLocker(locks))
	r := chi.NewRouter()
	r.With(lock).Post("/orders/{order}/pay", pay)
	send(r)
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 200 order:4%33
}

func Example_goZero() {
	logx.Disable()
	server := rest.MustNewServer(rest.RestConf{})
	defer server.Stop()

	order := func(r *http.Request) (string, error) { return pathvar.Vars(r)["order"], nil } // go-zero has decoded it
	lock := httplock.By(httplock.Named("order", order), httplock.WithLocker(locks))
	server.AddRoutes(rest.WithMiddleware(rest.ToMiddleware(lock),
		rest.Route{Method: http.MethodPost, Path: "/orders/:order/pay", Handler: pay}))

	service, err := rest.NewServerless(server)
	if err != nil {
		panic(err)
	}
	send(http.HandlerFunc(service.Serve))
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 200 order:4%33
}

type input struct {
	Order string `path:"order"`
}

type output struct {
	ContentType string `header:"Content-Type"`
	Body        []byte
}

func Example_huma() {
	mux := http.NewServeMux()
	api := humago.New(mux, huma.DefaultConfig("Shop", "1.0.0"))
	lock := httplock.ByParam("order", httplock.WithLocker(locks))
	huma.Register(api, huma.Operation{
		Method: http.MethodPost, Path: "/orders/{order}/pay", Middlewares: huma.Middlewares{behind(lock)},
	}, func(ctx context.Context, in *input) (*output, error) {
		lease, _ := core.FromContext(ctx)
		return &output{"text/plain", []byte(lease.Key())}, nil
	})
	send(mux)
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 200 order:4%33
}

// behind makes huma's kind of middleware of one for net/http.
func behind(lock func(http.Handler) http.Handler) func(huma.Context, func(huma.Context)) {
	return func(c huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(c)
		lock(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next(humago.NewContext(c.Operation(), r, w))
		})).ServeHTTP(w, r.WithContext(c.Context()))
	}
}
