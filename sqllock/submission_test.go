package sqllock_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/sqllock"
)

func TestWithSubmission_InnermostWins(t *testing.T) {
	locker := httplock.WithLocker(locktest.New(t))
	given := func(key string) func(http.Handler) http.Handler {
		return func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				next.ServeHTTP(w, r.WithContext(sqllock.WithSubmission(r.Context(), sqllock.Submission{Key: key, Keep: time.Hour})))
			})
		}
	}
	layers := []func(http.Handler) http.Handler{
		given("outer"),
		httplock.By(httplock.Query("order"), locker),
		httplock.By(httplock.Query("click"), locker, httplock.WithReplay(time.Hour)),
		given("inner"),
		httplock.By(httplock.Query("shop"), locker),
	}

	var got []string
	var handler http.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for _, layer := range slices.Backward(layers) {
		next := handler
		handler = layer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			got = append(got, sqllock.SubmissionOf(r.Context()).Key)
			next.ServeHTTP(w, r)
		}))
	}
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/?order=1&click=2&shop=3", nil))

	if want := []string{"outer", "outer", "click:2", "inner", "inner"}; !slices.Equal(got, want) {
		t.Errorf("got keys %q, want %q", got, want)
	}
}
