//go:build unix

package outage_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// service is one instance of a shop, whose orders each end with a stored response or a cooldown.
type service struct {
	locks        *core.Locks
	routes       http.Handler
	responseSize int
}

// keyHeader is the header in which a response names the key of its lock.
const keyHeader = "X-Key"

func newService(t *testing.T, backend core.Backend, responseSize int) *service {
	t.Helper()
	locks, err := core.New(backend, core.WithPrefix("shop:lock:"))
	must(t, err)
	t.Cleanup(func() { locks.Close(t.Context()) }) // that context has ended, so Close does not wait

	s := &service{locks: locks, responseSize: responseSize}
	idempotency := httplock.Idempotency(httplock.Header("X-User"), 24*time.Hour, httplock.WithLocker(locks))
	s.routes = idempotency(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if lease, ok := core.FromContext(r.Context()); ok {
			w.Header().Set(keyHeader, lease.Key())
		}
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, s.receipt(r.Header.Get("Idempotency-Key")))
	}))
	return s
}

func (s *service) receipt(order string) string {
	return order + strings.Repeat(".", s.responseSize-len(order))
}

func (s *service) pay(order string) *httptest.ResponseRecorder {
	request := httptest.NewRequest(http.MethodPost, "/payments", nil)
	request.Header.Set("X-User", "ann")
	request.Header.Set("Idempotency-Key", order)
	response := httptest.NewRecorder()
	s.routes.ServeHTTP(response, request)
	return response
}

// isReplayed retries a payment, and reports whether it gets the stored response instead of running.
func (s *service) isReplayed(order string) (bool, error) {
	got := s.pay(order)
	if got.Code != http.StatusCreated || got.Body.String() != s.receipt(order) {
		return false, fmt.Errorf("the retry of %s got %d with %d bytes, want 201 with its receipt", order, got.Code, got.Body.Len())
	}
	return got.Header().Get("Idempotency-Replayed") == "true", nil
}

// awaitOutage takes locks until every node of the backend is known to be down.
func (s *service) awaitOutage(t *testing.T) {
	t.Helper()
	attempt := 0
	testwait.Until(t, "every breaker is open", func() bool {
		inParallel(t, 32, func(i int) error {
			_ = core.Do(t.Context(), s.locks, fmt.Sprint("outage:", attempt, "-", i), func(context.Context) error { return nil })
			return nil
		})
		attempt++
		return s.allBreakersAre("open")
	})
}

// allBreakersAre ignores the node without a name of a Cluster, which stands for keys of no known node.
func (s *service) allBreakersAre(state string) bool {
	breakers := s.locks.Breakers()
	return !slices.ContainsFunc(breakers, func(b core.Breaker) bool {
		return b.State != state && (b.Node != "" || len(breakers) == 1)
	})
}

func orderName(i int) string { return fmt.Sprint("order-", i) }

// payOrders pays the orders from first up to but not including end, and returns the keys of their locks.
func (s *service) payOrders(t *testing.T, first, end int) []string {
	t.Helper()
	keys := make([]string, end-first)
	inParallel(t, len(keys), func(i int) error {
		got := s.pay(orderName(first + i))
		if keys[i] = got.Header().Get(keyHeader); got.Code != http.StatusCreated {
			return fmt.Errorf("%s got %d, want 201", orderName(first+i), got.Code)
		}
		return nil
	})
	return keys
}

// startCooldowns starts n cooldowns, and returns their keys.
func (s *service) startCooldowns(t *testing.T, n int) []string {
	t.Helper()
	keys := make([]string, n)
	inParallel(t, n, func(i int) error {
		keys[i] = fmt.Sprint("cooldown:", i)
		lease, err := s.locks.Acquire(t.Context(), keys[i])
		if err != nil {
			return err
		}
		return lease.ReleaseAfter(t.Context(), time.Hour)
	})
	return keys
}

// startTraffic sends 20 new payments a second. stop returns how often each status has occurred.
func (s *service) startTraffic(t *testing.T) (stop func() (statuses map[int]int)) {
	return startRequests(t, 50*time.Millisecond, func(i int) int { return s.pay(fmt.Sprint("new-", i)).Code })
}

// startRequests calls send in each interval, without waiting for earlier calls. stop waits for them
// all, and returns how often each status has occurred.
func startRequests(t *testing.T, interval time.Duration, send func(i int) (status int)) (stop func() (statuses map[int]int)) {
	ctx, cancel := context.WithCancel(t.Context())
	var requests sync.WaitGroup
	var mu sync.Mutex
	statuses := map[int]int{}

	requests.Go(func() {
		for i, tick := 0, time.Tick(interval); ctx.Err() == nil; i++ {
			requests.Go(func() {
				status := send(i)
				mu.Lock()
				defer mu.Unlock()
				statuses[status]++
			})
			<-tick
		}
	})
	t.Cleanup(requests.Wait)
	return func() map[int]int { cancel(); requests.Wait(); return statuses }
}

// inParallel calls fn for 0 to n-1, in about that order, and fails the test at the first error.
func inParallel(t *testing.T, n int, fn func(i int) error) {
	t.Helper()
	ctx, fail := context.WithCancelCause(t.Context())
	defer fail(nil)

	next := make(chan int)
	var workers sync.WaitGroup
	for range 32 {
		workers.Go(func() {
			for i := range next {
				if err := fn(i); err != nil {
					fail(err)
				}
			}
		})
	}
	for i := 0; i < n && ctx.Err() == nil; i++ {
		next <- i
	}
	close(next)
	workers.Wait()
	must(t, context.Cause(ctx))
}
