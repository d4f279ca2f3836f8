package web

import (
	"bytes"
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

// FuzzKey: two values are two keys, none chooses a slot, and none gets out of its place.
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
		// Behind its own colon a value has none that counts: each follows a backslash that is not escaped itself.
		if rest := strings.NewReplacer(`\\`, "", `\:`, "").Replace(x[len("n:"):]); strings.ContainsAny(rest, "{}:") {
			t.Errorf("%q → %q", a, x)
		}
	})
}

func TestFormParsedBefore(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/?q=query", strings.NewReader("f=body&g=1"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
	if err := r.ParseForm(); err != nil {
		t.Fatal(err)
	}
	if got, err := Form("f")(r); got != "body" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

// A body that is read before the lock is asked for comes to the handler as it was, with what went wrong in it.
func TestReadAhead(t *testing.T) {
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
		"small":                {strings.NewReader("abc"), 3, nil, true, "abc", nil},
		"broken":               {io.MultiReader(strings.NewReader("a"), errReader{broken}), 3, nil, true, "a", broken},
		"more than was said":   {strings.NewReader(large), 3, nil, true, large, nil},
		"less than was said":   {strings.NewReader("ab"), 3, nil, true, "ab", nil},
		"large":                {strings.NewReader(large), int64(len(large)), nil, false, large, nil},
		"of unknown length":    {strings.NewReader("abc"), -1, nil, false, "abc", nil},
		"over HTTP/2":          {strings.NewReader("abc"), 3, func(r *http.Request) { r.ProtoMajor = 2 }, false, "abc", nil},
		"not asked for so far": {strings.NewReader("abc"), 3, func(r *http.Request) { r.Header.Set("Expect", "100-continue") }, false, "abc", nil},
	} {
		read := &counted{Reader: c.body}
		r := httptest.NewRequest(http.MethodPost, "/", read)
		r.ContentLength = c.length
		if c.change != nil {
			c.change(r)
		}
		readAhead(r, limit)
		if ahead := read.n > 0; ahead != c.ahead {
			t.Errorf("%s: read ahead: %v", name, ahead)
		}
		got, err := io.ReadAll(r.Body)
		if string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: %d bytes, %v; want %d, %v", name, len(got), err, len(c.want), c.err)
		}
		if err := r.Body.Close(); err != nil || read.closed != 1 {
			t.Errorf("%s: closed %d times, %v", name, read.closed, err)
		}
	}
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Body = nil
	readAhead(r, limit)
}

// counted counts what is read.
type counted struct {
	io.Reader
	n, closed int
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += n
	return n, err
}

func (c *counted) Close() error {
	c.closed++
	return nil
}

func TestBodyErrors(t *testing.T) {
	broken := errors.New("connection reset")
	for _, c := range []struct {
		name string
		body io.Reader
		row  admit.Reason
	}{
		{"broken", io.MultiReader(strings.NewReader("a"), errReader{broken}), admit.BadKey},
		{"a cap further out", http.MaxBytesReader(nil, io.NopCloser(strings.NewReader("abc")), 2), admit.TooLarge},
	} {
		r := httptest.NewRequest(http.MethodPost, "/", c.body)
		_, err := Body(r)
		var key *admit.KeyError
		if !errors.As(err, &key) || key.Reason != c.row {
			t.Errorf("%s: %v, want row %v", c.name, err, c.row)
		}
	}
}

// TestBodyComesInPieces: however a body arrives and whatever was announced of it, all of it is read and given back.
func TestBodyComesInPieces(t *testing.T) {
	for _, size := range []int{0, 1, bytes.MinRead - 1, bytes.MinRead, bytes.MinRead + 1, firstRead, 3 * firstRead} {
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
					t.Errorf("%d bytes, %s, announced %d: given back %d, %v", size, name, announced, len(again), err)
				}
			}
		}
	}
}

type errReader struct{ err error }

func (r errReader) Read([]byte) (int, error) { return 0, r.err }

// Caps of a middleware must not outlive its key function.
func TestCapEnds(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat("x", defaultMaxBody+1)))
	body := r.Body
	capBody(r, 10)
	if _, err := Body(r); err == nil {
		t.Error("over the cap")
	}
	uncapBody(r)
	if r.Body != body {
		t.Error("the body that was not read is not put back")
	}
	capBody(r, 2*defaultMaxBody)
	for range 2 { // two key functions of one Join
		if data, err := Body(r); err != nil || len(data) != defaultMaxBody+1 {
			t.Errorf("%d bytes, %v", len(data), err)
		}
	}
	uncapBody(r)
	if _, err := Body(r); err == nil {
		t.Error("the next middleware has the default cap again")
	}
	if data, err := io.ReadAll(r.Body); err != nil || len(data) != defaultMaxBody+1 {
		t.Errorf("the handler reads %d bytes, %v", len(data), err)
	}
}
