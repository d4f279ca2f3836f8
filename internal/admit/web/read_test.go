package web

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
)

// keyReader is a RequestReader with a key function and no fingerprint function.
type keyReader func() (string, error)

func (k keyReader) Key() (string, error)            { return k() }
func (keyReader) FingerprintValue() (string, error) { return "", nil }

var constantKey = keyReader(func() (string, error) { return "k", nil })

// read runs readRequest and releases its reservation when the test ends.
func read(tb testing.TB, s Settings, r *http.Request, x RequestReader) (admit.Request, error) {
	res := new(reqbody.Reservation)
	tb.Cleanup(res.Release)
	return s.readRequest(httptest.NewRecorder(), r, x, res)
}

func withMaxBody(n int64) Settings { return Settings{ReadSettings: ReadSettings{MaxBody: n}} }

func withReplay() Settings {
	s := Defaults()
	s.Replay = time.Hour
	return s
}

func TestReadRequest_NilBody(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Body = nil
	if _, err := read(t, Defaults(), r, constantKey); err != nil {
		t.Error(err)
	}
}

func TestMaxBody_AppliesToOneMiddleware(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat("x", reqbody.DefaultLimit+1)))
	original := r.Body
	hash := keyReader(func() (string, error) { return BodyHash(r) })
	if _, err := read(t, withMaxBody(10), r, hash); reasonOf(err) != admit.TooLarge || r.Body != original {
		t.Errorf("over the limit: got %v and a body of the type %T, want the reason TooLarge and the original body", err, r.Body)
	}
	if _, err := read(t, withMaxBody(2*reqbody.DefaultLimit), r, hash); err != nil {
		t.Errorf("under a higher limit: %v", err)
	}
	if _, err := read(t, Defaults(), r, hash); reasonOf(err) != admit.TooLarge {
		t.Errorf("under the default limit again: got %v, want the reason TooLarge", err)
	}
	if data, err := io.ReadAll(r.Body); err != nil || len(data) != reqbody.DefaultLimit+1 {
		t.Errorf("the handler reads %d bytes, %v; want %d", len(data), err, reqbody.DefaultLimit+1)
	}
}

const uploadSize = 1 << 20

func uploadRequest() *http.Request {
	return httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(make([]byte, uploadSize)))
}

// mayWaitUnder reports whether another upload may wait under budget, which means that less than that
// is reserved. It must not be used by parallel tests.
func mayWaitUnder(t *testing.T, budget int64) bool {
	t.Helper()
	SetBodyBudget(budget)
	defer SetBodyBudget(DefaultBodyBudget)

	var res reqbody.Reservation
	defer res.Release()
	s := withReplay()
	request, err := s.readRequest(httptest.NewRecorder(), uploadRequest(), constantKey, &res)
	if err != nil {
		t.Fatal(err)
	}
	return !request.OverBudget
}

func wantBudgetReleased(t *testing.T) {
	t.Cleanup(func() {
		if !mayWaitUnder(t, 1) {
			t.Error("bytes are still reserved after all requests")
		}
	})
}

func TestBudget_HeldWhenAKeyFunctionReads(t *testing.T) {
	wantBudgetReleased(t)
	r := uploadRequest()

	// With gin and replay the body is buffered first, and a key function may then bind it.
	_, err := read(t, withReplay(), r, keyReader(func() (string, error) {
		err := reqbody.Buffer(r)
		_, _ = io.Copy(io.Discard, r.Body)
		return "k", err
	}))
	if mayWaitUnder(t, uploadSize) || !mayWaitUnder(t, uploadSize+1) || err != nil {
		t.Errorf("read returned %v; want no error, and a reservation of exactly the body's %d bytes", err, uploadSize)
	}
}

type panickingReader struct{}

func (panickingReader) Read([]byte) (int, error) { panic("test panic") }

// keyOnlyExchange is an Exchange for a request that never reaches its handler.
type keyOnlyExchange struct{ Exchange }

func (keyOnlyExchange) Key() (string, error) { return "k", nil }

func TestBudget_ReleasedAfterAPanic(t *testing.T) {
	wantBudgetReleased(t)
	r := uploadRequest()
	r.Body = io.NopCloser(panickingReader{})

	s := Defaults()
	wantPanic(t, "Serve", func() { _ = s.Serve(httptest.NewRecorder(), r, keyOnlyExchange{}) })
}
