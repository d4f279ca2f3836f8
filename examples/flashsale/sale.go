package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/examples/internal/demo"
)

// plan is the size of a sale.
type plan struct {
	instances int
	buyers    int
	purchases int // how many articles each buyer wants one piece of
	articles  int
	pieces    int // of each article
}

var fullSale = plan{instances: 8, buyers: 100, purchases: 5, articles: 20, pieces: 10}

func (p plan) requests() int { return p.buyers * p.purchases }
func (p plan) stock() int    { return p.articles * p.pieces }

// route is one of the shop's ways to lock.
type route struct{ name, path string }

var routes = []route{{"none", "/unlocked/"}, {"per shop", "/shop/"}, {"per SKU", "/sku/"}}

// sale is the buyers' side: it starts the shop's instances and sends them requests.
type sale struct {
	plan
	rdb       *redis.Client
	client    *http.Client
	processes []*demo.Process
	urls      []string
}

func open(redisAddr string, p plan) (*sale, error) {
	s := &sale{
		plan:   p,
		rdb:    redis.NewClient(&redis.Options{Addr: redisAddr, DialerRetries: 1}),
		client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: p.buyers}},
	}
	for range p.instances {
		process, err := demo.Start(redisAddr)
		if err != nil {
			return nil, errors.Join(err, s.close())
		}
		s.processes = append(s.processes, process)
	}

	for _, process := range s.processes {
		addr, err := process.Line()
		if err != nil {
			return nil, errors.Join(fmt.Errorf("an instance did not start: %w", err), s.close())
		}
		s.urls = append(s.urls, "http://"+addr)
	}
	return s, nil
}

func (s *sale) close() error {
	s.client.CloseIdleConnections()
	var errs []error
	for _, process := range s.processes {
		errs = append(errs, process.Stop())
	}
	return errors.Join(append(errs, s.rdb.Close())...)
}

func (p plan) sku(n int) string { return fmt.Sprintf("article-%d", n%p.articles) }

func (s *sale) restock(ctx context.Context) error {
	for n := range s.articles {
		if err := s.rdb.Set(ctx, stockKey(s.sku(n)), s.pieces, stockTTL).Err(); err != nil {
			return err
		}
	}
	return nil
}

// result is the outcome of a sale on one route.
type result struct {
	route     route
	sold      int
	latencies []time.Duration // of each request, sorted
	elapsed   time.Duration
}

// sell runs all buyers at once. Each sends every purchase to a different instance.
func (s *sale) sell(ctx context.Context, route route, bar *bar) (result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	latencies := make([]time.Duration, s.requests())
	var sold atomic.Int64
	var wg sync.WaitGroup
	start := time.Now()
	for buyer := range s.buyers {
		wg.Go(func() {
			for n := range s.purchases {
				url := s.urls[(buyer+n)%s.instances] + route.path + s.sku(buyer+n*s.articles/s.purchases)
				sent := time.Now()
				got, err := s.buy(ctx, url)
				if err != nil {
					cancel(err)
					return
				}
				latencies[buyer*s.purchases+n] = time.Since(sent)
				if got {
					sold.Add(1)
				}
				bar.step()
			}
		})
	}
	wg.Wait()
	bar.clear()

	slices.Sort(latencies)
	return result{route, int(sold.Load()), latencies, time.Since(start)}, context.Cause(ctx)
}

// buy reports whether a piece was sold.
func (s *sale) buy(ctx context.Context, url string) (bool, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return false, err
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return false, err
	}
	resp.Body.Close()

	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusGone {
		return false, fmt.Errorf("POST %s: %s", url, resp.Status)
	}
	return resp.StatusCode == http.StatusOK, nil
}

func (r result) mean() time.Duration {
	var sum time.Duration
	for _, d := range r.latencies {
		sum += d
	}
	return sum / time.Duration(len(r.latencies))
}

func (r result) quantile(q float64) time.Duration {
	return r.latencies[int(q*float64(len(r.latencies)-1))]
}
