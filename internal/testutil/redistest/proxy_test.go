package redistest_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// failFast configures a client that shows a fault at once.
func failFast(o *redis.Options) {
	o.MaxRetries = -1
	o.DialerRetries = 1
	o.DialTimeout = 200 * time.Millisecond
	o.ReadTimeout = 200 * time.Millisecond
}

func TestProxyCut(t *testing.T) {
	s := redistest.Start(t)
	p := s.Proxy(t)
	rdb := p.NewClient(failFast)
	retryFor(t, 5*time.Second, func() error { return rdb.Set(t.Context(), "n", 0, 0).Err() })

	p.Cut()
	if err := rdb.Incr(t.Context(), "n").Err(); err == nil {
		t.Error("a reply came through the cut")
	}
	if err := s.Client().Get(t.Context(), "n").Err(); err != nil {
		t.Errorf("the server itself: %v", err)
	}
	p.Restore()
	retryFor(t, 5*time.Second, func() error { return rdb.Ping(t.Context()).Err() })
	if n := s.Client().Get(t.Context(), "n").Val(); n != "0" {
		t.Errorf("a request came through the cut: n is %s", n)
	}
}

func TestProxyCutReplies(t *testing.T) {
	s := redistest.Start(t)
	p := s.Proxy(t)
	rdb := p.NewClient(failFast)
	retryFor(t, 5*time.Second, func() error { return rdb.Ping(t.Context()).Err() })
	p.CutReplies()
	if err := rdb.Incr(t.Context(), "n").Err(); err == nil {
		t.Error("a reply came through")
	}
	admin := s.Client()
	retryFor(t, 5*time.Second, func() error { return admin.Get(t.Context(), "n").Err() })
	p.Restore()
	retryFor(t, 5*time.Second, func() error { return rdb.Ping(t.Context()).Err() })
}

func TestProxyRefuse(t *testing.T) {
	p := redistest.Start(t).Proxy(t)
	rdb := p.NewClient(failFast)
	retryFor(t, 5*time.Second, func() error { return rdb.Ping(t.Context()).Err() })
	p.Refuse()
	if err := rdb.Ping(t.Context()).Err(); err == nil {
		t.Error("not refused")
	}
	p.Restore()
	retryFor(t, 5*time.Second, func() error { return rdb.Ping(t.Context()).Err() })
}

func TestProxyLatency(t *testing.T) {
	p := redistest.Start(t).Proxy(t)
	rdb := p.NewClient(nil)
	rdb.Ping(t.Context())
	p.Latency(100 * time.Millisecond)
	began := time.Now()
	if err := rdb.Ping(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < 100*time.Millisecond {
		t.Errorf("took %v", took)
	}
	p.Latency(0)
	retryFor(t, 5*time.Second, func() error { return rdb.Ping(t.Context()).Err() })
}

func TestProxyOutlivesItsServer(t *testing.T) {
	s := redistest.Start(t)
	p := s.Proxy(t)
	rdb := p.NewClient(failFast)
	s.Restart()
	retryFor(t, 5*time.Second, func() error { return rdb.Ping(t.Context()).Err() })
}
