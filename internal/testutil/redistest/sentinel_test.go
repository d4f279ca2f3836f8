package redistest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestSentinel(t *testing.T) {
	parallelUnlessShort(t)
	s := redistest.StartSentinel(t, 2, 3)
	rdb := s.Client()
	if err := rdb.Set(t.Context(), "key", "value", 0).Err(); err != nil {
		t.Fatal(err)
	}
	if n := rdb.Wait(t.Context(), 2, 5*time.Second).Val(); n != 2 {
		t.Fatalf("%d replicas have it, want 2", n)
	}

	first := s.Master()
	if replicas := s.Replicas(); len(replicas) != 2 || slices.Contains(replicas, first) {
		t.Errorf("master %v, replicas %v", first, replicas)
	}
	second := s.Failover(t)
	if second == first || s.Master() != second {
		t.Errorf("from %v to %v, and the master is %v", first, second, s.Master())
	}
	second.Kill()
	third := s.WaitFailover(t)
	if third == second {
		t.Errorf("%v is dead and master", second)
	}
	if got := third.Client().Get(t.Context(), "key").Val(); got != "value" {
		t.Errorf("after two failovers: %q", got)
	}
	retryFor(t, 20*time.Second, func() error { return rdb.Set(t.Context(), "key", "new", 0).Err() })
}
