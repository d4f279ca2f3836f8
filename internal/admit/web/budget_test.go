package web

import (
	"bytes"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

var upload = make([]byte, 1<<20)

func uploadRequest(size int) (*http.Request, *countingBody) {
	body := &countingBody{Reader: bytes.NewReader(upload[:size])}
	r := httptest.NewRequest(http.MethodPost, "/", body)
	r.ContentLength = int64(size)
	return r, body
}

func withReplay() Settings {
	s := Defaults()
	s.Replay = time.Hour
	return s
}

// setBudget must not be used by parallel tests.
func setBudget(t *testing.T, n int64) {
	SetBodyBudget(n)
	t.Cleanup(func() {
		SetBodyBudget(DefaultBodyBudget)
		if used := bodyBudget.used.Load(); used != 0 {
			t.Errorf("%d bytes are still reserved after all requests", used)
		}
	})
}

func TestBudget_ThousandWaiters(t *testing.T) {
	setBudget(t, DefaultBodyBudget)

	// Bodies that are only prefetched fill half of the budget. The others stay unread.
	var buffered int
	for range 1000 {
		r, body := uploadRequest(1 << 20)
		if _, err := read(t, Defaults(), r, constantKey); err != nil {
			t.Fatal(err)
		}
		buffered += body.n
	}
	if buffered != DefaultBodyBudget/2 {
		t.Errorf("%d bytes were prefetched", buffered)
	}

	// Bodies that a fingerprint needs get the rest. The others must not wait.
	var waiting int
	for range 40 {
		if r, _ := uploadRequest(1 << 20); mayWait(t, withReplay(), r) {
			waiting++
		}
	}
	if waiting != 32 {
		t.Errorf("%d more requests may wait, want 32", waiting)
	}

	for _, length := range []int64{smallBody, -1} {
		small, _ := uploadRequest(smallBody)
		if small.ContentLength = length; !mayWait(t, withReplay(), small) {
			t.Errorf("a small request with the length %d may not wait", length)
		}
	}
}

func mayWait(t *testing.T, s Settings, r *http.Request) bool {
	t.Helper()
	request, err := read(t, s, r, constantKey)
	if err != nil {
		t.Fatal(err)
	}
	return !request.OverBudget
}

func TestBudget_WhichBodiesCount(t *testing.T) {
	setBudget(t, 1)

	first, _ := uploadRequest(1 << 20)
	if !mayWait(t, withReplay(), first) {
		t.Error("a body that is larger than the budget may not wait, although it is the only one")
	}

	chunked, _ := uploadRequest(1 << 20)
	if chunked.ContentLength = -1; mayWait(t, withReplay(), chunked) {
		t.Error("a body of unknown length is not counted")
	}
	if mayWait(t, Defaults(), chunked) {
		t.Error("a body that an outer lock has buffered is not counted")
	}

	cached, _ := uploadRequest(1 << 20)
	if GiveBody(cached, upload); !mayWait(t, withReplay(), cached) {
		t.Error("a body that the framework has buffered is counted")
	}
}

// A middleware that decompresses a body often leaves ContentLength as it was.
func TestBudget_PrefetchReadsNoMoreThanItReserves(t *testing.T) {
	r, body := uploadRequest(1 << 20)
	r.ContentLength = 1000
	if _, err := read(t, Defaults(), r, constantKey); err != nil || body.n > smallBody+1 {
		t.Errorf("%d bytes were prefetched outside the budget; %v", body.n, err)
	}
}

func TestBudget_HeldWhenAKeyFunctionReads(t *testing.T) {
	setBudget(t, DefaultBodyBudget)
	r, _ := uploadRequest(1 << 20)

	// With gin and replay the body is buffered first, and a key function may then bind it.
	_, err := read(t, withReplay(), r, keyReader(func() (string, error) {
		err := BufferBody(r)
		_, _ = io.Copy(io.Discard, r.Body)
		return "k", err
	}))
	if used := bodyBudget.used.Load(); used != 1<<20 || err != nil {
		t.Errorf("%d bytes are reserved while the request waits; %v", used, err)
	}
}

type panickingReader struct{}

func (panickingReader) Read([]byte) (int, error) { panic("test panic") }

// keyOnlyExchange is an Exchange for a request that never reaches its handler.
type keyOnlyExchange struct{ Exchange }

func (keyOnlyExchange) Key() (string, error) { return "k", nil }

func TestBudget_ReleasedAfterAPanic(t *testing.T) {
	setBudget(t, DefaultBodyBudget)
	r, body := uploadRequest(1 << 20)
	body.Reader = panickingReader{}

	s := Defaults()
	wantPanic(t, "Serve", func() { _ = s.Serve(httptest.NewRecorder(), r, keyOnlyExchange{}) })
}

func TestBody_LargestAnnouncedLength(t *testing.T) {
	r, _ := uploadRequest(1)
	r.ContentLength = math.MaxInt64
	if _, err := read(t, withMaxBody(math.MaxInt64), r, constantKey); err != nil {
		t.Error(err)
	}
}
