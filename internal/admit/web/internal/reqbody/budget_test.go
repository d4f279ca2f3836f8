package reqbody

import (
	"bytes"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"
)

var upload = make([]byte, 1<<20)

func uploadRequest(size int) (*http.Request, *countingBody) {
	body := &countingBody{Reader: bytes.NewReader(upload[:size])}
	r := httptest.NewRequest(http.MethodPost, "/", body)
	r.ContentLength = int64(size)
	return r, body
}

// setBudget must not be used by parallel tests.
func setBudget(t *testing.T, n int64) {
	SetBudget(n)
	t.Cleanup(func() {
		SetBudget(DefaultBudget)
		if used := bodyBudget.used.Load(); used != 0 {
			t.Errorf("%d bytes are still reserved after all requests, want 0", used)
		}
	})
}

func TestBudget_ThousandWaiters(t *testing.T) {
	setBudget(t, DefaultBudget)

	// Bodies that are only prefetched fill half of the budget. The others stay unread.
	var buffered int
	for range 1000 {
		r, body := uploadRequest(1 << 20)
		if err := prefetch(t, r, DefaultLimit); err != nil {
			t.Fatal(err)
		}
		buffered += body.n
	}
	if buffered != DefaultBudget/2 {
		t.Errorf("%d bytes were prefetched, want %d", buffered, DefaultBudget/2)
	}

	// Bodies that a fingerprint needs get the rest. The others must not wait.
	var waiting int
	for range 40 {
		if r, _ := uploadRequest(1 << 20); mayWait(t, r) {
			waiting++
		}
	}
	if waiting != 32 {
		t.Errorf("%d more requests may wait, want 32", waiting)
	}

	for _, length := range []int64{smallBody, -1} {
		small, _ := uploadRequest(smallBody)
		if small.ContentLength = length; !mayWait(t, small) {
			t.Errorf("a small request with the length %d may not wait, want it to be allowed to", length)
		}
	}
}

// mayWait buffers the body of r, as a fingerprint does, and counts it.
func mayWait(t *testing.T, r *http.Request) bool {
	t.Helper()
	if _, err := Bytes(r); err != nil {
		t.Fatal(err)
	}
	return count(t, r)
}

// count runs Count and releases its reservation when the test ends.
func count(t *testing.T, r *http.Request) bool {
	res := new(Reservation)
	t.Cleanup(res.Release)
	return res.Count(r)
}

func TestBudget_WhichBodiesCount(t *testing.T) {
	setBudget(t, 1)

	first, _ := uploadRequest(1 << 20)
	if !mayWait(t, first) {
		t.Error("a body that is larger than the budget may not wait, although it is the only one")
	}

	chunked, _ := uploadRequest(1 << 20)
	if chunked.ContentLength = -1; mayWait(t, chunked) {
		t.Error("a body of unknown length is not counted")
	}
	if count(t, chunked) {
		t.Error("a body that an outer lock has buffered is not counted")
	}

	cached, _ := uploadRequest(1 << 20)
	if Give(cached, upload); !mayWait(t, cached) {
		t.Error("a body that the framework has buffered is counted")
	}
}

// A middleware that decompresses a body often leaves ContentLength as it was.
func TestBudget_PrefetchReadsNoMoreThanItReserves(t *testing.T) {
	r, body := uploadRequest(1 << 20)
	r.ContentLength = 1000
	if err := prefetch(t, r, DefaultLimit); err != nil || body.n > smallBody+1 {
		t.Errorf("prefetched %d bytes, %v; want at most %d and no error", body.n, err, smallBody+1)
	}
}

func TestBody_LargestAnnouncedLength(t *testing.T) {
	r, _ := uploadRequest(1)
	r.ContentLength = math.MaxInt64
	if err := prefetch(t, r, math.MaxInt64); err != nil {
		t.Error(err)
	}
}
