package adaptertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// RunOptional runs the cases about Optional.
func (c Contract) RunOptional(t *testing.T) {
	c.run(t, []contractCase{
		{"a call without a key passes", keylessCallPasses},
		{"a call without a key ends with its client", keylessCallEndsWithClient},
		{"an optional key that is present is locked", optionalKeyIsLocked},
	})
}

// RunOptional runs the cases of [Contract.RunOptional], and those that only HTTP has.
func (a Idempotency[K, O, M]) RunOptional(t *testing.T) {
	a = namingMissing(a)
	a.contract().RunOptional(t)
	t.Run("absent, invalid and misplaced values", a.testOptionalValues)
	t.Run("Optional changes no key", a.testOptionalChangesNoKey)
	t.Run("Join reads optional parts first", a.testJoinOrder)
	t.Run("an absent fingerprint", a.testAbsentFingerprint)
	t.Run("the error of a key function is logged", a.testKeyErrorIsLogged)
	t.Run("a request that passes is left alone", a.testKeylessRequestIsLeftAlone)
	t.Run("an upload that passes leaves no files", a.testKeylessUpload)
	t.Run("a request that passes keeps an outer submission", a.testOuterSubmission)
}

// keyOf sends a POST under key. It returns the locked key, "passes", or the status of a rejection.
func (a Idempotency[K, O, M]) keyOf(key K, query string, header http.Header, body string) string {
	locked := "passes"
	service := a.Mount([]M{a.By(key, a.Options.Locker(RecordingLocker(&locked)))}, countRuns())

	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/o/1?"+query, strings.NewReader(body))
	r.Header = header.Clone()
	service.ServeHTTP(w, r)
	if w.Body.String() != "run 1" {
		return fmt.Sprint(w.Code)
	}
	return locked
}

func (a Idempotency[K, O, M]) testOptionalValues(t *testing.T) {
	k := a.Keys
	none, multipartType := http.Header{}, http.Header{"Content-Type": {"multipart/form-data; boundary=b"}}
	failing := k.Custom(func(*http.Request) (string, error) { return "", errors.New("no session") })

	for name, test := range map[string]struct {
		key    K
		query  string
		header http.Header
		body   string
		want   string
	}{
		"no header":         {k.Header("Order"), "", none, "", "passes"},
		"empty header":      {k.Header("Order"), "", http.Header{"Order": {""}}, "", "passes"},
		"no cookie":         {k.Cookie("order"), "", none, "", "passes"},
		"no query":          {k.Query("order"), "other=1", jsonType, `{"other":1}`, "passes"},
		"empty query":       {k.Query("order"), "order=", none, "", "passes"},
		"no form":           {k.Form("order"), "", none, "", "passes"},
		"no form field":     {k.Form("order"), "", formType, "other=1", "passes"},
		"no JSON":           {k.JSON("order"), "", none, "", "passes"},
		"JSON null":         {k.JSON("order"), "", jsonType, `{"order":null}`, "passes"},
		"no body":           {k.BodyHash(), "", none, "", "passes"},
		"no number":         {k.Int(k.Query("order")), "", none, "", "passes"},
		"own, empty":        {a.user(), "", none, "", "passes"},
		"own, error":        {failing, "", none, "", "400"},
		"undeclared":        {k.Param("order"), "", none, "", "500"},
		"header twice":      {k.Header("Order"), "", http.Header{"Order": {"1", "2"}}, "", "400"},
		"second header":     {k.Header("Order"), "", http.Header{"Order": {"", "2"}}, "", "400"},
		"second cookie":     {k.Cookie("order"), "", http.Header{"Cookie": {"order=; order=2"}}, "", "400"},
		"not a number":      {k.Int(k.Query("order")), "order=x", none, "", "400"},
		"JSON object":       {k.JSON("order"), "", jsonType, `{"order":{}}`, "400"},
		"broken JSON":       {k.JSON("order"), "", jsonType, `{"order":`, "400"},
		"query in capitals": {k.Query("order"), "ORDER=1", none, "", "400"},
		"query in JSON":     {k.Query("order"), "", jsonType, `{"order":1}`, "400"},
		"query in a form":   {k.Query("order"), "order=", formType, "order=1", "400"},
		"query in a part":   {k.Query("order"), "", multipartType, multipartOf("order=1"), "400"},
		"form in the query": {k.Form("order"), "order=1", formType, "other=1", "400"},
		"form without body": {k.Form("order"), "order=1", none, "", "400"},
		"form in JSON":      {k.Form("order"), "", jsonType, `{"order":1}`, "415"},
		"JSON in the query": {k.JSON("order"), "order=1", jsonType, `{}`, "400"},
		"JSON without body": {k.JSON("order"), "order=1", none, "", "400"},
	} {
		if got := a.keyOf(a.Optional(test.key), test.query, test.header, test.body); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func (a Idempotency[K, O, M]) testOptionalChangesNoKey(t *testing.T) {
	k := a.Keys
	same := func(key K) K { return key }
	named := func(key K) K { return k.Named("n", key) }
	joined := func(key K) K { return k.Join(k.Param("id"), key) }

	for name, test := range map[string]struct {
		value    string
		wrappers []func(K) K
	}{
		"alone":        {`a:{b}\`, []func(K) K{same}},
		"Named":        {`a:{b}\`, []func(K) K{named, named}},
		"Join":         {`a:{b}\`, []func(K) K{joined, joined, named}},
		"Int":          {"+042", []func(K) K{k.Int, k.Int, named, joined}},
		"Int of Named": {"+042", []func(K) K{named, k.Int}},
		"UUID":         {"urn:uuid:8E03978E-40D5-43E8-BC93-6894A57F9324", []func(K) K{k.UUID, joined}},
	} {
		for kind, base := range map[string]K{"header": k.Header("User"), "own": a.user()} {
			// build wraps base, with Optional in front of wrapper number at.
			build := func(at int) K {
				key := base
				for i, wrap := range append(test.wrappers, same) {
					if i == at {
						key = a.Optional(key)
					}
					key = wrap(key)
				}
				return key
			}

			header := http.Header{"User": {test.value}}
			want := a.keyOf(build(-1), "", header, "")
			for at := range len(test.wrappers) + 1 {
				present, absent := a.keyOf(build(at), "", header, ""), a.keyOf(build(at), "", http.Header{}, "")
				if present != want || want == "400" || absent != "passes" {
					t.Errorf("%s of %s, Optional at %d: got %s and %s, want %s and passes", name, kind, at, present, absent, want)
				}
			}
		}
	}
}

func (a Idempotency[K, O, M]) testJoinOrder(t *testing.T) {
	k := a.Keys
	var calls atomic.Int32
	anonymous := k.Custom(func(*http.Request) (string, error) {
		calls.Add(1)
		return "", errors.New("not logged in")
	})
	present, absent := a.Optional(k.Query("order")), a.Optional(a.user())

	for name, key := range map[string]K{
		"last":                    k.Join(anonymous, absent),
		"inside Named and Int":    k.Join(anonymous, k.Named("n", k.Int(absent))),
		"inside a Join":           k.Join(anonymous, k.Join(anonymous, absent)),
		"after an optional Join":  k.Join(k.Join(anonymous, present), absent),
		"after an invalid option": k.Join(k.UUID(present), absent),
	} {
		if got := a.keyOf(key, "order=1", http.Header{}, ""); got != "passes" || calls.Swap(0) != 0 {
			t.Errorf("%s: got %s, want the request to pass without a call of a required part", name, got)
		}
	}

	for name, key := range map[string]K{
		"an error": k.Join(anonymous, present),
		"absent":   k.Join(k.Join(k.Header("User"), present), present),
		"empty":    k.Join(k.Join(a.user(), present), present),
	} {
		if got := a.keyOf(key, "order=1", http.Header{}, ""); got != "400" {
			t.Errorf("a required part that is %s: got %s, want 400", name, got)
		}
	}
}

func (a Idempotency[K, O, M]) testAbsentFingerprint(t *testing.T) {
	fingerprint := a.WithFingerprint(a.Keys.Join(a.user(), a.Optional(a.Keys.Header("Digest"))))
	digest := withKey("d", "User", "ada", "Digest", "7")

	a.start(t, countRuns(), a.Idempotency(a.user(), keep, a.on(locktest.New(t), fingerprint)...)).wantSteps(t,
		step{header: fromAda, body: "5", want: "run 1"},
		step{header: fromAda, body: "5", want: "replayed run 1"},
		step{header: fromAda, body: "5000", want: "mismatch"},
		step{header: digest, body: "5", want: "run 2"},
		step{header: digest, body: "5.0", want: "replayed run 2"},
	)
}

// watchedBody records whether it was read.
type watchedBody struct {
	io.Reader
	isRead bool
}

func (b *watchedBody) Read(p []byte) (int, error) {
	b.isRead = true
	return b.Reader.Read(p)
}

func (a Idempotency[K, O, M]) testKeylessRequestIsLeftAlone(t *testing.T) {
	const maxBody = 1000
	opts := a.on(locktest.New(t), a.Options.MaxBody(maxBody), a.Options.Replay(keep))

	for name, middleware := range map[string]M{
		"Idempotency": a.Idempotency(a.Keys.JSON("user"), keep, opts...),
		"By":          a.By(a.Optional(a.Keys.Header("Idempotency-Key")), opts...),
	} {
		for _, size := range []int{maxBody / 2, 2 * maxBody} {
			body := &watchedBody{Reader: strings.NewReader(strings.Repeat("x", size))}
			service := a.Mount([]M{middleware}, func(h Handling) error {
				if h.IsWriterWrapped || body.isRead {
					t.Errorf("%s: the writer is wrapped: %v, the body was read: %v; want neither", name, h.IsWriterWrapped, body.isRead)
				}
				n, err := io.Copy(io.Discard, h.R.Body)
				_, _ = fmt.Fprint(h.W, n)
				return err
			})

			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/o/1", body)
			r.ContentLength = int64(size)
			if service.ServeHTTP(w, r); w.Body.String() != fmt.Sprint(size) {
				t.Errorf("%s, %d bytes: got %d %s, want the handler to read and report that size", name, size, w.Code, w.Body)
			}
		}
	}
}

// The server removes the files of the form that its own request has, and the handler parses a copy.
func (a Idempotency[K, O, M]) testKeylessUpload(t *testing.T) {
	HTTP{Buffered: a.Buffered}.skipIfBuffered(t)
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	countFiles := func() int {
		files, _ := os.ReadDir(dir)
		return len(files)
	}

	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	file, _ := form.CreateFormFile("scan", "scan.pdf") // a Buffer does not fail
	_, _ = io.WriteString(file, "content")
	_ = form.Close()

	a.start(t, func(h Handling) error {
		err := h.R.ParseMultipartForm(1)
		_, _ = fmt.Fprint(h.W, countFiles(), " file")
		return err
	}, a.Idempotency(a.user(), keep, a.on(locktest.New(t))...)).wantSteps(t,
		step{header: http.Header{"Content-Type": {form.FormDataContentType()}}, body: body.String(), want: "1 file"},
	)
	testwait.Until(t, "the temporary file to be removed", func() bool { return countFiles() == 0 })
}

// RunKeylessContext checks that an access log around a request that passes without a key sees the
// context that it would see without the lock. mount is as in [RunSuccess].
func RunKeylessContext(t *testing.T, mount func(chain []Link) http.Handler) {
	mount = chainMount(mount).namingMissing(t)
	lock := Link{IsKeyless: true, Lock: HTTPOptions{Options: Options{Locker: locktest.New(t), Replay: keep}}}
	var before, after context.Context
	accessLog := Link{Step: func(a Actions) {
		before = a.Context()
		a.Next()
		after = a.Context()
	}}
	setTenant := Link{Step: func(a Actions) { a.SetContext(context.WithValue(a.Context(), tenantKey{}, "acme")) }}

	Post(mount([]Link{accessLog, lock, setTenant}), "/1", "")
	if got := after.Value(tenantKey{}); got != "acme" {
		t.Errorf("the access log reads the tenant %v, want acme", got)
	}

	Post(mount([]Link{accessLog, lock, {Step: do()}}), "/1", "")
	if after != before {
		t.Errorf("no handler has set a context, but the access log gets %v, want the context from before the lock", after)
	}
}

func keylessCallPasses(t *testing.T, c Contract) {
	locker := &keyRecorder{Locker: c.locks(t)}
	submissions := make(chan admit.Submission, 2)
	call := c.Serve(t, Service{Options: Options{Locker: locker, OptionalKey: true, Replay: keep},
		Handle: func(ctx context.Context, _ string) error {
			if missed, ok := admit.BypassOf(ctx); !ok || missed != "" {
				t.Errorf("BypassOf returned %q, %v; want no missed key and true", missed, ok)
			}
			c.MarkDone(ctx)
			submissions <- admit.SubmissionOf(ctx)
			return nil
		}})

	for range 2 {
		if result := call(t.Context(), "pay", ""); !result.handled() || result.Replayed {
			t.Fatalf("a call without a key got %+v, want the handler to run each time", result)
		}
	}
	if keys := locker.take(); len(keys) > 0 {
		t.Errorf("locked %q, want no key", keys)
	}
	if first, second := <-submissions, <-submissions; first.Key == "" || first.Key == second.Key || first.Keep != keep {
		t.Errorf("the submissions are %+v and %+v, want two random keys", first, second)
	}
}

func keylessCallEndsWithClient(t *testing.T, c Contract) {
	client, disconnect := context.WithCancel(t.Context())
	ended := make(chan struct{})
	call := c.Serve(t, Service{Options: Options{Locker: c.locks(t), OptionalKey: true, Replay: keep},
		Handle: func(ctx context.Context, _ string) error {
			disconnect()
			select {
			case <-ctx.Done():
				close(ended)
			case <-t.Context().Done():
			}
			return ctx.Err()
		}})

	call(client, "pay", "")
	wait(t, "the handler's context to end", ended)
}

func optionalKeyIsLocked(t *testing.T, c Contract) {
	locks := c.locks(t)
	call := c.Serve(t, Service{Options: Options{Locker: locks, OptionalKey: true}, Handle: succeed})
	defer release(t, hold(t, locks, "order:42"))

	if result := call(t.Context(), "pay", "42"); result.Reason != admit.Busy {
		t.Errorf("%+v, want busy", result)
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
