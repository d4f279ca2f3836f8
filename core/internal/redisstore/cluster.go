package redisstore

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// A Cluster's client asks one server, by chance, where the slots are, and waits for seconds if that one hangs. Meanwhile a fallback
// would take a master that was replaced long ago for an outage. So the client is made to ask again beside it.
const maxLookups, lookupDelay = 6, 100 * time.Millisecond

// load has the client learn the slots. Until then Node names no master, and a fallback takes the trouble of one for that of all.
func (rt *router) load(r *request) error {
	return hedge(r.ctx, r.deadline, func(ctx context.Context) error {
		_, err := rt.cluster.MasterForKey(ctx, "any")
		if err == nil {
			rt.loaded.Store(true)
		}
		return err
	})
}

// reload has the client learn them anew, in the background and five times a second at most. Its own ReloadState does nothing while an
// earlier one waits; ForEachMaster always asks.
func (rt *router) reload() {
	if rt.reloads.Swap(true) {
		return
	}
	go func() {
		_ = hedge(context.Background(), time.Now().Add(driver.TripLimit), func(ctx context.Context) error {
			return rt.cluster.ForEachMaster(ctx, func(context.Context, *redis.Client) error { return nil })
		})
		time.AfterFunc(time.Second/5, func() { rt.reloads.Store(false) })
	}()
}

// hedge starts lookUp again and again until one has returned, and leaves the others behind.
func hedge(ctx context.Context, deadline time.Time, lookUp func(context.Context) error) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	done := make(chan error, maxLookups)
	for started := 0; ; started++ {
		if started < maxLookups {
			go func() { done <- lookUp(ctx) }()
		}
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return fmt.Errorf("no reply yet: %w", ctx.Err())
		case <-time.After(lookupDelay):
		}
	}
}
