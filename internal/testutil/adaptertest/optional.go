package adaptertest

import (
	"bytes"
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
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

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
			t.Errorf("%s: got %s, or a required part was called", name, got)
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
					t.Errorf("%s: the writer is wrapped: %v, the body was read: %v", name, h.IsWriterWrapped, body.isRead)
				}
				n, err := io.Copy(io.Discard, h.R.Body)
				_, _ = fmt.Fprint(h.W, n)
				return err
			})

			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/o/1", body)
			r.ContentLength = int64(size)
			if service.ServeHTTP(w, r); w.Body.String() != fmt.Sprint(size) {
				t.Errorf("%s, %d bytes: got %d %s", name, size, w.Code, w.Body)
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
