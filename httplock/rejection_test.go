package httplock_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

func TestRejection_RefusalOf(t *testing.T) {
	for err, want := range map[error]int{
		core.ErrUnavailable: 503, core.ErrNotAcquired: 409, core.ErrInvalidKey: 400, errors.New("?"): 500,
	} {
		r := httplock.RefusalOf(context.Background(), err)
		if r.Status != want || !errors.Is(r, err) || r.Type == "" || r.Title == "" || (r.RetryAfter > 0) != (want == 409 || want == 503) {
			t.Errorf("RefusalOf(%v) = %+v, want %d with the cause, a type and a title, and RetryAfter only for 409 and 503", err, r, want)
		}
	}
}

func TestRejection_RefusalOfFingerprintMismatch(t *testing.T) {
	locks := locktest.New(t)
	lease, err := locks.Acquire(t.Context(), "key:1", core.WithFingerprint("5"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lease.Release(t.Context()) }()

	for fingerprint, want := range map[string]int{"5": http.StatusConflict, "5000": http.StatusUnprocessableEntity} {
		_, err := locks.Acquire(t.Context(), "key:1", core.WithFingerprint(fingerprint))
		if got := httplock.RefusalOf(t.Context(), err); got.Status != want {
			t.Errorf("fingerprint %s: %+v, want %d", fingerprint, got, want)
		}
	}
}

func TestRejection_RefusalOfKeyFunctionError(t *testing.T) {
	anonymous := errors.New("nobody is logged in")
	user := httplock.Named("user", func(*http.Request) (string, error) { return "", anonymous })

	_, err := user(httptest.NewRequest(http.MethodPost, "/", nil))
	for _, got := range []*httplock.Refusal{httplock.RefusalOf(t.Context(), err), httplock.RefusalOfKey(t.Context(), anonymous)} {
		if got.Status != http.StatusBadRequest || !errors.Is(got, anonymous) || strings.Contains(got.Detail, "logged in") {
			t.Errorf("%+v, want 400", got)
		}
	}
}

// A handler that calls a key function itself gives the same response as the middleware.
func TestRejection_RefusalOfAgreesWithTheMiddleware(t *testing.T) {
	fails := func(err error) httplock.KeyFunc { return func(*http.Request) (string, error) { return "", err } }
	cookie := func(r *http.Request) (string, error) { _, err := r.Cookie("cart"); return "", err }
	file := func(r *http.Request) (string, error) { _, _, err := r.FormFile("invoice"); return "", err }
	unknown := fails(errors.New("nobody is logged in"))

	for name, c := range map[string]struct {
		key               httplock.KeyFunc
		contentType, body string
		want              int
	}{
		"Param":             {key: httplock.Param("id"), want: 400},
		"URLParam":          {key: httplock.URLParam("id", (*http.Request).PathValue), want: 400},
		"Header":            {key: httplock.Header("K"), want: 400},
		"Cookie":            {key: httplock.Cookie("cart"), want: 400},
		"Query":             {key: httplock.Query("order"), want: 400},
		"Form":              {key: httplock.Form("order"), contentType: "text/plain", body: "x", want: 415},
		"JSON":              {key: httplock.JSON("order"), body: "{", want: 400},
		"JSONHash":          {key: httplock.JSONHash(), body: "{", want: 400},
		"BodyHash":          {key: httplock.BodyHash(), body: strings.Repeat("x", 1<<20+1), want: 413},
		"Int":               {key: httplock.Int(httplock.Query("q")), want: 400},
		"UUID":              {key: httplock.UUID(httplock.Query("q")), want: 400},
		"Int of a custom":   {key: httplock.Int(func(*http.Request) (string, error) { return "x", nil }), want: 400},
		"UUID of a custom":  {key: httplock.UUID(unknown), want: 400},
		"Named":             {key: httplock.Named("user", unknown), want: 400},
		"Join":              {key: httplock.Join(httplock.Query("q"), unknown), want: 400},
		"ErrInvalidKey":     {key: fails(fmt.Errorf("no user: %w", core.ErrInvalidKey)), want: 400},
		"no cookie":         {key: cookie, want: 400},
		"no multipart form": {key: file, want: 400},
		"no boundary":       {key: file, contentType: "multipart/form-data", want: 400},
		"no file":           {key: file, contentType: "multipart/form-data; boundary=b", body: "--b--\r\n", want: 400},
		"MaxBytesReader":    {key: fails(&http.MaxBytesError{Limit: 10}), want: 400},
	} {
		request := func() *http.Request {
			r := httptest.NewRequest(http.MethodPost, "/?q=x", strings.NewReader(c.body))
			r.Pattern = "POST /{id...}"
			r.Header.Set("Content-Type", c.contentType)
			return r
		}

		direct, middleware := httptest.NewRecorder(), httptest.NewRecorder()
		_, err := c.key(request())
		httplock.RefusalOf(t.Context(), err).Write(direct)
		httplock.By(c.key)(ok).ServeHTTP(middleware, request())

		if direct.Code != c.want || middleware.Code != c.want {
			t.Errorf("%s: RefusalOf gives %s and the middleware %s, want %d", name, direct.Body, middleware.Body, c.want)
		}
	}
}

// All handlers of a process share the rate of the log, so the tables' names are new in each run.
func TestRejection_RefusalOfLogsEachError(t *testing.T) {
	log := logtest.Capture(t)
	tables := []string{"orders_" + rand.Text(), "refunds_" + rand.Text()}
	for range 3 {
		for _, table := range tables {
			httplock.RefusalOf(t.Context(), fmt.Errorf(`null value in column "id" of relation %q violates not-null constraint`, table))
		}
	}

	for _, table := range tables {
		if lines := strings.Count(log.String(), table); lines != 1 {
			t.Errorf("%d lines name %s, want 1:\n%s", lines, table, log)
		}
	}
}

func TestRejection_RefusalOfIgnoresOnlyTheKey(t *testing.T) {
	for name, test := range map[string]struct {
		format    string // %q is the value that differs
		wantLines int
	}{
		"the key":                     {`latchkit: once %q: relation "latchkit" does not exist`, 1},
		"the key in a wrapped error":  {`route "pay": latchkit: invalid option: once %q: the function is nil`, 1},
		"a value after the key":       {`latchkit: once "k": relation %q does not exist`, 3},
		"a value before the key":      {`tenant %q: latchkit: once "k": the database is read-only`, 3},
		"a value in a joined error":   {"latchkit: invalid option\nrelation %q does not exist", 3},
		"the end of a long text":      {strings.Repeat("x", 2000) + "%q", 3},
		"the end of a very long text": {strings.Repeat("x", 2048) + "%q", 1},
	} {
		t.Run(name, func(t *testing.T) {
			log, run := logtest.Capture(t), rand.Text()
			for _, value := range []string{"a", `user\:7`, `say "b"`} {
				httplock.RefusalOf(t.Context(), fmt.Errorf(run+": "+test.format, value))
			}
			if lines := strings.Count(log.String(), run); lines != test.wantLines {
				t.Errorf("three errors logged %d lines, want %d:\n%s", lines, test.wantLines, log)
			}
		})
	}
}

func TestRejection_RefusalOfNil(t *testing.T) {
	if got := httplock.RefusalOf(t.Context(), nil); got.Status != http.StatusInternalServerError {
		t.Errorf("RefusalOf(nil) = %v, want 500", got)
	}
}
