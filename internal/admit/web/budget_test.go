package web

import (
	"bytes"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/admit"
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

	// Bodies that a fingerprint needs get the rest. The others are rejected unread.
	var rejected int
	for range 1000 {
		r, body := uploadRequest(1 << 20)
		if _, err := read(t, withReplay(), r, constantKey); reasonOf(err) == admit.Overloaded {
			rejected++
		}
		buffered += body.n
	}
	if buffered != DefaultBodyBudget || rejected != 1000-32 {
		t.Errorf("%d bytes are buffered, and %d requests were rejected", buffered, rejected)
	}

	small, _ := uploadRequest(smallBody)
	if _, err := read(t, withReplay(), small, constantKey); err != nil {
		t.Errorf("a small request: %v", err)
	}
}

func TestBudget_HeldUntilTheHandlerReads(t *testing.T) {
	setBudget(t, 1)

	// A body that is larger than the budget is served if it is the only one. An inner lock neither
	// counts it again nor releases it.
	first, _ := uploadRequest(1 << 20)
	for range 2 {
		if _, err := read(t, withReplay(), first, constantKey); err != nil {
			t.Fatal(err)
		}
	}
	chunked, _ := uploadRequest(1 << 20)
	chunked.ContentLength = -1
	if _, err := read(t, withReplay(), chunked, constantKey); reasonOf(err) != admit.Overloaded {
		t.Errorf("while the first waits: %v", err)
	}

	if n, err := io.Copy(io.Discard, first.Body); n != 1<<20 || err != nil {
		t.Fatal(n, err)
	}
	next, _ := uploadRequest(1 << 20)
	if _, err := read(t, withReplay(), next, constantKey); err != nil {
		t.Errorf("after the first was read: %v", err)
	}
}

func TestBudget_ReleasedWhenAKeyFunctionPanics(t *testing.T) {
	setBudget(t, DefaultBodyBudget)
	r, _ := uploadRequest(1 << 20)
	wantPanic(t, "readRequest", func() {
		_, _ = read(t, Defaults(), r, keyReader(func() (string, error) {
			_, err := Body(r)
			panic(err)
		}))
	})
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

func TestBudget_SmallChunkedBodyIsNotCounted(t *testing.T) {
	setBudget(t, 1)
	large, _ := uploadRequest(1 << 20)
	small, _ := uploadRequest(smallBody)
	small.ContentLength = -1
	for _, r := range []*http.Request{large, small} {
		if _, err := read(t, withReplay(), r, constantKey); err != nil {
			t.Errorf("length %d: %v", r.ContentLength, err)
		}
	}
}

func TestBody_LargestAnnouncedLength(t *testing.T) {
	r, _ := uploadRequest(1)
	r.ContentLength = math.MaxInt64
	if _, err := read(t, withMaxBody(math.MaxInt64), r, constantKey); err != nil {
		t.Error(err)
	}
}
