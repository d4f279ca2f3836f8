package httplock_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestKeys_IntPanicsOnAJoinedKey(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	httplock.Int(httplock.Named("pair", httplock.Join(httplock.Query("a"), httplock.Query("b"))))
}

// Outside the router there are no parameters. A request must not pass unlocked because of that.
func TestKeys_ByParamOutsideRouter(t *testing.T) {
	key := ""
	mux := http.NewServeMux()
	mux.Handle("POST /o/{id}", ok)
	for _, middleware := range []func(http.Handler) http.Handler{
		httplock.ByParam("id", withKeyRecorder(&key)),
		httplock.By(httplock.Query("q"), httplock.WithPerRoute(), withKeyRecorder(&key)),
	} {
		if w := adaptertest.Post(middleware(mux), "/o/1?q=7", ""); w.Code != http.StatusInternalServerError || key != "" {
			t.Errorf("got %d and the key %q, want 500 and no key", w.Code, key)
		}
	}
	// There the client's path stands for the operation, and so in the key.
	remembering := httplock.By(httplock.Query("q"), httplock.WithCooldown(time.Minute), withKeyRecorder(&key))(mux)
	if w := adaptertest.Post(remembering, "/"+strings.Repeat("x", 900_000)+"?q=7", ""); w.Code != http.StatusBadRequest || key != "" {
		t.Errorf("a path of 900 KB: got %d and a key of %d bytes, want 400 and no key", w.Code, len(key))
	}
	var pattern string
	outer := func(w http.ResponseWriter, r *http.Request) {
		httplock.By(httplock.Query("q"), httplock.WithLocker(locktest.New(t)))(mux).ServeHTTP(w, r)
		pattern = r.Pattern
	}
	if w := adaptertest.Post(http.HandlerFunc(outer), "/o/1?q=7", ""); w.Code != http.StatusOK || pattern != "POST /o/{id}" {
		t.Errorf("got %d, and the outer request has the pattern %q; want 200 and POST /o/{id}", w.Code, pattern)
	}
}

func TestKeys_ParamServeMuxPatterns(t *testing.T) {
	for _, q := range []struct {
		pattern, name, target, want string
		status                      int
	}{
		{"/files/{path...}", "path", "/files/a/b%2Fc", "path:a/b/c", 200},
		{"/files/{path...}", "path", "/files/", "", 400},
		{"/files/{path...}", "pat", "/files/a", "", 500},
		{"/a/{$}", "$", "/a/", "", 400},
		{"POST example.com/o/{id}", "id", "http://example.com/o/%2B", "id:+", 200},
	} {
		key := ""
		mux := http.NewServeMux()
		mux.Handle(q.pattern, httplock.ByParam(q.name, withKeyRecorder(&key))(ok))
		if w := adaptertest.Post(mux, q.target, ""); w.Code != q.status || key != q.want {
			t.Errorf("%s at %s: %d, key %q; want %d, %q", q.target, q.pattern, w.Code, key, q.status, q.want)
		}
	}
}

// A client chooses the method, and must not choose between keys of one handler.
func TestKeys_WithPerRoute(t *testing.T) {
	for _, q := range []struct {
		pattern, want string
		methods       []string
	}{
		{"POST /o/{id}/pay", `POST /o/\(id\)/pay id:1`, []string{"POST"}},
		{"GET /o/{id}/pay", `GET /o/\(id\)/pay id:1`, []string{"GET", "HEAD"}},
		{"/o/{id}/pay", `/o/\(id\)/pay id:1`, []string{"GET", "PUT", "X1", "X2"}},
	} {
		for _, method := range q.methods {
			key := ""
			mux := http.NewServeMux()
			mux.Handle(q.pattern, httplock.ByParam("id", httplock.WithPerRoute(), withKeyRecorder(&key))(ok))
			mux.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, "/o/1/pay", nil))
			if key != q.want {
				t.Errorf("%s at %q: %q, want %q", method, q.pattern, key, q.want)
			}
		}
	}
}
