package adaptertest

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// FingerprintOptions are an adapter's options for RunFingerprints.
type FingerprintOptions[K, O any] struct {
	Keys    Keys[K]
	Options OptionSet[O]
	With    func(key K) O
	Without func() O
	// Mount returns a service that handles POST /o/:id by handler, behind a lock.
	Mount func(key K, opts []O, handler http.HandlerFunc) http.Handler
}

// RunFingerprints calls the function [RunFingerprints] with the service of a.
func (a Idempotency[K, O, M]) RunFingerprints(t *testing.T) {
	a = namingMissing(a)
	RunFingerprints(t, FingerprintOptions[K, O]{
		Keys: a.Keys, Options: a.Options, With: a.WithFingerprint, Without: a.WithoutFingerprint,
		Mount: func(key K, opts []O, handler http.HandlerFunc) http.Handler {
			return a.Mount([]M{a.By(key, opts...)}, func(h Handling) error {
				handler(h.W, h.R)
				return nil
			})
		},
	})
}

// RunFingerprints checks which requests replay treats as retries under each fingerprint option.
func RunFingerprints[K, O any](t *testing.T, f FingerprintOptions[K, O]) {
	f = namingMissing(f)
	discardLogs(t)

	type step struct {
		target, body string // the target is "/o/1" unless set
		want         int
	}
	const first, reordered, other = `{"amount":5,"sent":1}`, `{ "sent":1, "amount":5 }`, `{"amount":5000,"sent":1}`
	const ok, mismatch = http.StatusCreated, http.StatusUnprocessableEntity
	jsonHash, amount := f.With(f.Keys.JSONHash()), f.With(f.Keys.JSON("amount"))

	for name, c := range map[string]struct {
		opts  []O
		steps []step
	}{
		"default":  {nil, []step{{"", first, ok}, {"", first, ok}, {"", reordered, mismatch}}},
		"JSONHash": {[]O{jsonHash}, []step{{"", first, ok}, {"/o/1?try=2", reordered, ok}, {"", other, mismatch}, {"/o/2", first, mismatch}}},
		"one field": {[]O{f.Without(), amount}, []step{
			{"", "{}", http.StatusBadRequest}, {"", first, ok}, {"", `{"amount":5,"sent":2}`, ok}, {"", other, mismatch},
		}},
		"none": {[]O{amount, f.Without()}, []step{{"", strings.Repeat("x", 1<<20+1), ok}, {"/o/2?sig=2", other, ok}}},
	} {
		t.Run(name, func(t *testing.T) {
			runs := 0
			opts := append(c.opts, f.Options.Locker(locktest.New(t)), f.Options.Replay(time.Hour), f.Options.Acquire(core.WithWait(time.Minute)))
			service := f.Mount(f.Keys.Header("K"), opts, func(w http.ResponseWriter, r *http.Request) {
				runs++
				n, _ := io.Copy(io.Discard, r.Body)
				w.WriteHeader(ok)
				_, _ = fmt.Fprint(w, n)
			})

			firstResponse := ""
			for i, s := range c.steps {
				r := httptest.NewRequest(http.MethodPost, cmp.Or(s.target, "/o/1"), strings.NewReader(s.body))
				r.Header.Set("K", "1")
				w := httptest.NewRecorder()
				service.ServeHTTP(w, r)

				if s.want == ok {
					firstResponse = cmp.Or(firstResponse, fmt.Sprint(len(s.body)))
				}
				if w.Code != s.want || s.want == ok && w.Body.String() != firstResponse {
					t.Errorf("request %d: %d %s; want %d", i, w.Code, w.Body, s.want)
				}
			}
			if runs != 1 {
				t.Errorf("the handler ran %d times, want 1", runs)
			}
		})
	}
}
