package shop

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/ginlock"
)

// storefront is a gin service whose routes come from a block. It counts the runs of its handler.
type storefront struct {
	t       *testing.T
	r       *gin.Engine
	runs    atomic.Int32
	respond gin.HandlerFunc // what handle does
}

func newStorefront(t *testing.T) *storefront {
	s := &storefront{t: t, r: gin.New()}
	s.respond = func(c *gin.Context) { c.String(http.StatusCreated, "run %d", s.runs.Load()) }
	return s
}

// auth lets anonymous requests through, as on a public route.
func (s *storefront) auth(c *gin.Context) {
	c.Set("userID", c.GetHeader("User"))
	c.Set("tenantID", cmp.Or(c.GetHeader("Tenant"), "acme"))
}

func (s *storefront) handle(c *gin.Context) {
	s.runs.Add(1)
	s.respond(c)
}

var sessionUser = ginlock.Named("user", func(c *gin.Context) (string, error) { return c.GetString("userID"), nil })

// shopRequest is a request. The method is POST unless set, and a body is JSON or a form.
type shopRequest struct {
	method, path, body string
	user, tenant       string
	key, keyHeader     string
}

func keyedPost(path, key string) shopRequest { return shopRequest{path: path, user: "7", key: key} }

func (req shopRequest) withBody(body string) shopRequest {
	req.body = body
	return req
}

func (s *storefront) serve(req shopRequest) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(s.t.Context(), cmp.Or(req.method, http.MethodPost), req.path, strings.NewReader(req.body))
	r.Header.Set("User", req.user)
	r.Header.Set("Tenant", req.tenant)
	if req.key != "" {
		r.Header.Set(cmp.Or(req.keyHeader, "Idempotency-Key"), req.key)
	}
	if strings.HasPrefix(req.body, "{") {
		r.Header.Set("Content-Type", "application/json")
	} else if req.body != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}

	resp := httptest.NewRecorder()
	s.r.ServeHTTP(resp, r)
	return resp
}

// want sends a request, and checks its status and how often it ran the handler.
func (s *storefront) want(what string, req shopRequest, status int, runs int32) *httptest.ResponseRecorder {
	s.t.Helper()
	before := s.runs.Load()
	resp := s.serve(req)
	if ran := s.runs.Load() - before; resp.Code != status || ran != runs {
		s.t.Errorf("%s: got %d after %d runs, want %d after %d: %s", what, resp.Code, ran, status, runs, resp.Body)
	}
	return resp
}

// during calls test while the handler of req is running. It needs a synctest bubble.
func (s *storefront) during(req shopRequest, test func()) {
	respond, resume, done := s.respond, make(chan struct{}), make(chan struct{})
	s.respond = func(c *gin.Context) { <-resume; respond(c) }
	go func() { s.serve(req); close(done) }()
	synctest.Wait()

	s.respond = respond
	test()
	close(resume)
	<-done
}

// wantIdempotency adds a route behind the middlewares of s, and checks what every set-up of Idempotency
// on all routes must do. formStatus is the response to a form with a key.
func (s *storefront) wantIdempotency(formStatus int) {
	s.t.Helper()
	s.r.Any("/cart", s.handle)

	for what, req := range map[string]shopRequest{
		"a GET with a key":           {method: http.MethodGet, path: "/cart", user: "7", key: "get"},
		"a preflight":                {method: http.MethodOptions, path: "/cart"},
		"a POST without a key":       {path: "/cart", user: "7", body: `{"sku":1}`},
		"a form without a key":       {path: "/cart", user: "7", body: "sku=1"},
		"an anonymous, keyless POST": {path: "/cart"},
	} {
		s.want(what, req, http.StatusCreated, 1)
		s.want(what+", again", req, http.StatusCreated, 1)
	}
	s.want("an anonymous POST with a key", shopRequest{path: "/cart", key: "anonymous"}, http.StatusBadRequest, 0)
	s.want("an unknown path", shopRequest{path: "/none", user: "7"}, http.StatusNotFound, 0)

	replayed := map[string]shopRequest{
		"JSON":                  keyedPost("/cart", "json").withBody(`{"sku":1}`),
		"a POST without a body": keyedPost("/cart", "empty"),
		"a DELETE":              {method: http.MethodDelete, path: "/cart", user: "7", key: "delete"},
	}
	if form := keyedPost("/cart", "form").withBody("sku=1"); formStatus == http.StatusCreated {
		replayed["a form"] = form
	} else {
		s.want("a form", form, formStatus, 0)
	}
	for what, req := range replayed {
		first := s.want(what, req, http.StatusCreated, 1)
		retry := s.want(what+", retried", req, http.StatusCreated, 0)
		wantEqual(s.t, what+": the retry's body", retry.Body.String(), first.Body.String())
		wantEqual(s.t, what+": Idempotency-Replayed", retry.Header().Get("Idempotency-Replayed"), "true")

		s.want(what+", with another body", req.withBody(`{"sku":2}`), http.StatusUnprocessableEntity, 0)
		req.user = "8"
		s.want(what+" of another user", req, http.StatusCreated, 1)
	}

	slow := keyedPost("/cart", "slow")
	s.during(slow, func() { s.want("a concurrent retry", slow, http.StatusConflict, 0) })

	respond := s.respond
	s.respond = func(c *gin.Context) { _ = c.Error(errWork) }
	s.want("a handler that only notes an error", keyedPost("/cart", "failing"), http.StatusOK, 1)
	s.respond = func(c *gin.Context) { c.Status(http.StatusInternalServerError) }
	s.want("a retry that fails too", keyedPost("/cart", "failing"), http.StatusInternalServerError, 1)
	s.respond = respond
	s.want("a retry after the failures", keyedPost("/cart", "failing"), http.StatusCreated, 1)
}
