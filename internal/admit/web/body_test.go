package web

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/latchkit/latchkit/internal/admit"
)

func wantPanic(t *testing.T, what string, fn func()) {
	t.Helper()
	defer func() {
		if recover() == nil {
			t.Errorf("%s: no panic", what)
		}
	}()
	fn()
}

// Different values give different keys, and no value can choose a slot or leave its part of the key.
func FuzzKey(f *testing.F) {
	for _, s := range []string{"a", "{a}", `\(a\)`, `\`, `\\`, "{", `\{`, "", "a:b", `a\:b`, `a\\:b`} {
		f.Add(s, `\(a\)`)
		f.Add(s, "{a}")
	}
	f.Fuzz(func(t *testing.T, a, b string) {
		x, y := admit.Key("n", a), admit.Key("n", b)
		if (a == b) != (x == y) {
			t.Errorf("%q → %q, %q → %q", a, x, b, y)
		}
		// After the escapes are removed, no colon or brace may remain.
		if rest := strings.NewReplacer(`\\`, "", `\:`, "").Replace(x[len("n:"):]); strings.ContainsAny(rest, "{}:") {
			t.Errorf("%q → %q", a, x)
		}
	})
}

func TestForm_ParsedByOuterMiddleware(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/?q=query", strings.NewReader("f=body&g=1"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
	if err := r.ParseForm(); err != nil {
		t.Fatal(err)
	}
	if got, err := Form("f")(r); got != "body" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestForm_ChangedByOuterMiddleware(t *testing.T) {
	const body = "f=+7+"
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if err := r.ParseForm(); err != nil {
		t.Fatal(err)
	}
	r.Form.Set("f", "7")
	r.PostForm.Set("f", "7")
	r.Body = io.NopCloser(strings.NewReader(body))

	if got, err := Form("f")(r); got != "7" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

// No framework fills a query parameter's variable from these bodies.
func TestQuery_BodyThatIsNotBound(t *testing.T) {
	for _, c := range []struct{ method, contentType, body string }{
		{http.MethodPatch, "application/merge-patch+json", `{"name":"new"}`},
		{http.MethodPost, "application/geo+json", "\x1f\x8b\x08"},
		{http.MethodPost, "application/soap+xml", "<r><name>new</name></r>"},
		{http.MethodPost, "Application/JSON", `{"name":"new"}`},
		{http.MethodPost, "application/json", `[{"name":"new"},`},
		{http.MethodDelete, "application/x-www-form-urlencoded", "name=new"},
	} {
		r := httptest.NewRequest(c.method, "/?name=old", strings.NewReader(c.body))
		r.Header.Set("Content-Type", c.contentType)
		if got, err := Query("name")(r); got != "old" || err != nil {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

// keyReader is a RequestReader with a key function and no fingerprint function.
type keyReader func() (string, error)

func (k keyReader) Key() (string, error)            { return k() }
func (keyReader) FingerprintValue() (string, error) { return "", nil }

var constantKey = keyReader(func() (string, error) { return "k", nil })

// read runs readRequest and releases its reservation when the test ends.
func read(tb testing.TB, s Settings, r *http.Request, x RequestReader) (admit.Request, error) {
	res := new(reservation)
	tb.Cleanup(res.release)
	return s.readRequest(httptest.NewRecorder(), r, x, res)
}

func withMaxBody(n int64) Settings { return Settings{ReadSettings: ReadSettings{MaxBody: n}} }

func reasonOf(err error) admit.Reason {
	var keyErr *admit.KeyError
	if !errors.As(err, &keyErr) {
		return 0
	}
	return keyErr.Reason
}

// A prefetched body reaches the handler unchanged, including its read error.
func TestPrefetch(t *testing.T) {
	broken := errors.New("connection reset")
	const limit = 100 << 10
	large := strings.Repeat("x", 2*limit)
	for name, c := range map[string]struct {
		body   io.Reader
		length int64
		change func(*http.Request)
		ahead  bool // it is read at once
		want   string
		err    error
	}{
		"small":                  {strings.NewReader("abc"), 3, nil, true, "abc", nil},
		"broken":                 {io.MultiReader(strings.NewReader("a"), failingReader{broken}), 3, nil, true, "a", broken},
		"longer than announced":  {strings.NewReader(large), 3, nil, true, large, nil},
		"shorter than announced": {strings.NewReader("ab"), 3, nil, true, "ab", nil},
		"large":                  {strings.NewReader(large), int64(len(large)), nil, false, large, nil},
		"of unknown length":      {strings.NewReader("abc"), -1, nil, false, "abc", nil},
		"over HTTP/2":            {strings.NewReader("abc"), 3, func(r *http.Request) { r.ProtoMajor = 2 }, true, "abc", nil},
		"with Expect":            {strings.NewReader("abc"), 3, func(r *http.Request) { r.Header.Set("Expect", "100-continue") }, false, "abc", nil},
	} {
		body := &countingBody{Reader: c.body}
		r := httptest.NewRequest(http.MethodPost, "/", body)
		r.ContentLength = c.length
		if c.change != nil {
			c.change(r)
		}
		if _, err := read(t, withMaxBody(limit), r, constantKey); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if ahead := body.n > 0; ahead != c.ahead {
			t.Errorf("%s: read ahead: %v", name, ahead)
		}
		got, err := io.ReadAll(r.Body)
		if string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: %d bytes, %v; want %d, %v", name, len(got), err, len(c.want), c.err)
		}
		if err := r.Body.Close(); err != nil || body.closed != 1 {
			t.Errorf("%s: closed %d times, %v", name, body.closed, err)
		}
	}
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Body = nil
	if _, err := read(t, withMaxBody(limit), r, constantKey); err != nil {
		t.Errorf("no body: %v", err)
	}
}

// countingBody counts what is read.
type countingBody struct {
	io.Reader
	n, closed int
}

func (c *countingBody) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += n
	return n, err
}

func (c *countingBody) Close() error {
	c.closed++
	return nil
}

func TestBody_ReadErrors(t *testing.T) {
	broken := errors.New("connection reset")
	for _, c := range []struct {
		name   string
		body   io.Reader
		reason admit.Reason
	}{
		{"broken", io.MultiReader(strings.NewReader("a"), failingReader{broken}), admit.BadKey},
		{"an outer limit", http.MaxBytesReader(nil, io.NopCloser(strings.NewReader("abc")), 2), admit.TooLarge},
	} {
		r := httptest.NewRequest(http.MethodPost, "/", c.body)
		_, err := Body(r)
		var key *admit.KeyError
		if !errors.As(err, &key) || key.Reason != c.reason {
			t.Errorf("%s: %v, want %v", c.name, err, c.reason)
		}
	}
}

func TestBody_ArrivesInPieces(t *testing.T) {
	for _, size := range []int{0, 1, bytes.MinRead - 1, bytes.MinRead, bytes.MinRead + 1, smallBody, 3 * smallBody, defaultMaxBody} {
		sent := bytes.Repeat([]byte("0123456789abcdef?"), size/17+1)[:size]
		for name, as := range map[string]func(io.Reader) io.Reader{
			"at once": func(r io.Reader) io.Reader { return r }, "in halves": iotest.HalfReader, "byte by byte": iotest.OneByteReader,
			"the end with the last": iotest.DataErrReader,
		} {
			for _, announced := range []int64{int64(size), -1} {
				r := httptest.NewRequest(http.MethodPost, "/", as(bytes.NewReader(sent)))
				r.ContentLength = announced
				got, err := Body(r)
				if err != nil || !bytes.Equal(got, sent) {
					t.Errorf("%d bytes, %s, announced %d: %d, %v", size, name, announced, len(got), err)
				}
				if again, err := io.ReadAll(r.Body); err != nil || !bytes.Equal(again, sent) {
					t.Errorf("%d bytes, %s, announced %d: read again %d, %v", size, name, announced, len(again), err)
				}
			}
		}
	}
}

func TestMaxBody_AppliesToOneMiddleware(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat("x", defaultMaxBody+1)))
	original := r.Body
	hash := keyReader(func() (string, error) { return BodyHash(r) })
	if _, err := read(t, withMaxBody(10), r, hash); reasonOf(err) != admit.TooLarge || r.Body != original {
		t.Errorf("over the limit: %v, body %T", err, r.Body)
	}
	if _, err := read(t, withMaxBody(2*defaultMaxBody), r, hash); err != nil {
		t.Errorf("under a higher limit: %v", err)
	}
	if _, err := read(t, Defaults(), r, hash); reasonOf(err) != admit.TooLarge {
		t.Errorf("under the default limit again: %v", err)
	}
	if data, err := io.ReadAll(r.Body); err != nil || len(data) != defaultMaxBody+1 {
		t.Errorf("the handler reads %d bytes, %v", len(data), err)
	}
}

func TestNextBufferSize_KnownLengthIsAllocatedAboutOnce(t *testing.T) {
	for _, length := range []int64{1, smallBody - 1, smallBody} {
		if size := nextBufferSize(0, length, length); size != length+1 {
			t.Errorf("%d bytes: the first buffer has %d", length, size)
		}
	}
}

// watchedReader calls check before each Read, with the bytes that have arrived and the room for more.
type watchedReader struct {
	io.Reader
	arrived int
	check   func(arrived, room int)
}

func (r *watchedReader) Read(p []byte) (int, error) {
	r.check(r.arrived, cap(p))
	n, err := r.Reader.Read(p[:min(len(p), 5000)])
	r.arrived += n
	return n, err
}

func TestReadAll_BufferFollowsWhatHasArrived(t *testing.T) {
	body := make([]byte, 1<<20)
	for i := range body {
		body[i] = byte(i % 251)
	}

	for _, c := range []struct{ announced, sent int }{
		{smallBody + 1, smallBody + 1}, {4 * smallBody, 4 * smallBody}, {1 << 20, 1 << 20},
		{1 << 20, 0}, {1 << 20, 16 << 10}, {1 << 20, smallBody}, {1 << 20, 300 << 10},
		{smallBody + 1, 1 << 20}, {-1, 1 << 20},
	} {
		for _, end := range []error{io.EOF, io.ErrUnexpectedEOF} {
			source := &watchedReader{
				Reader: io.MultiReader(bytes.NewReader(body[:c.sent]), failingReader{end}),
				check: func(arrived, room int) {
					if arrived+room > max(smallBody, 4*arrived) {
						t.Fatalf("%+v: %d bytes have reserved %d", c, arrived, arrived+room)
					}
				},
			}

			data, err := defaultScope.readAll(source, int64(c.announced))
			if !bytes.Equal(data, body[:c.sent]) || !errors.Is(cmp.Or(err, io.EOF), end) {
				t.Errorf("%+v, then %v: got %d bytes, %v", c, end, len(data), err)
			}
			if c.sent == c.announced && cap(data) != c.sent+1 || cap(data) > max(smallBody, 4*c.sent) {
				t.Errorf("%+v: the buffer has %d bytes", c, cap(data))
			}
		}
	}
}
