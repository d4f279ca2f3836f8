package reqbody

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// prefetch runs Prefetch and releases its reservation when the test ends.
func prefetch(t *testing.T, r *http.Request, limit int64) error {
	res := new(Reservation)
	t.Cleanup(res.Release)
	return Prefetch(httptest.NewRecorder(), r, limit, res)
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
		if err := prefetch(t, r, limit); err != nil {
			t.Errorf("%s: prefetch failed: %v", name, err)
		}
		if ahead := body.n > 0; ahead != c.ahead {
			t.Errorf("%s: read ahead: %v, want %v", name, ahead, c.ahead)
		}
		got, err := io.ReadAll(r.Body)
		if string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: %d bytes, %v; want %d, %v", name, len(got), err, len(c.want), c.err)
		}
		if err := r.Body.Close(); err != nil || body.closed != 1 {
			t.Errorf("%s: closed %d times, %v; want once, without an error", name, body.closed, err)
		}
	}
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Body = nil
	if err := prefetch(t, r, limit); err != nil {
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
