package redisconn_test

import (
	"context"
	"encoding"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
)

// blockerKey is the key of the pipeline that is held up. It never reaches the server.
const blockerKey = "blocker"

// A caller that is almost out of time does not cut short another's pipeline. A release without a
// reply could not report a loss.
func TestPipeline_LateCallerGoesAlone(t *testing.T) {
	rdb := offlineClient(t, 4)
	synctest.Test(t, func(t *testing.T) {
		back := time.Now().Add(driver.TripLimit - 50*time.Millisecond)
		rdb.AddHook(slowServer{back})
		store := redisstore.New(rdb)
		var all sync.WaitGroup
		all.Go(func() { within(t, driver.TripLimit, func() { store.Extend(t.Context(), hold("late")) }) })
		time.Sleep(time.Until(back) - 10*time.Millisecond)
		all.Go(func() { store.Extend(t.Context(), hold("under way")) })
		time.Sleep(time.Until(back) - time.Microsecond)
		want(t, release(store, hold("k")), driver.ErrTaken)
		all.Wait()
	})
}

// slowServer is a hook that plays the server. It holds up commands until back, and then replies
// NOSCRIPT. Later commands get "taken" after 100 ms.
type slowServer struct{ back time.Time }

func (s slowServer) DialHook(next redis.DialHook) redis.DialHook { return next }
func (s slowServer) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return s.process(ctx, []redis.Cmder{cmd}) }
}
func (s slowServer) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return s.process
}

func (s slowServer) process(ctx context.Context, cmds []redis.Cmder) (err error) {
	if isDryRun(cmds) {
		return nil
	}
	for _, arg := range cmds[0].Args() {
		if value, ok := arg.(encoding.BinaryMarshaler); ok {
			value.MarshalBinary() // as go-redis does when it writes the command
		}
	}

	takes := 100 * time.Millisecond
	if time.Until(s.back) > takes {
		takes, err = time.Until(s.back), noScript{}
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(takes):
	}
	for _, cmd := range cmds {
		cmd.(*redis.Cmd).SetVal("taken")
		cmd.SetErr(err)
	}
	return err
}

type noScript struct{}

func (noScript) Error() string { return "NOSCRIPT" }
func (noScript) RedisError()   {}

// Callers do not wait for each other's round trip until a quarter of the pool is in use. The rest
// share the next pipeline.
func TestPipeline_SentAtOnceWhileThereIsRoom(t *testing.T) {
	const roundTrip = 100 * time.Millisecond // of a slowServer

	for pool, room := range map[int]int{1: 1, 4: 1, 20: 5, 100: 25} {
		rdb := offlineClient(t, pool)
		synctest.Test(t, func(t *testing.T) {
			server := &countingServer{slowServer: slowServer{time.Now()}}
			rdb.AddHook(server)
			store := redisstore.New(rdb)

			store.Extend(t.Context(), hold("warm-up")) // shows how long a reply usually takes
			server.pipelines.Store(0)

			var all sync.WaitGroup
			for i := range room + 50 {
				limit := roundTrip
				if i >= room {
					limit = 2 * roundTrip
				}
				all.Go(func() { within(t, limit, func() { store.Extend(t.Context(), hold(fmt.Sprint(i))) }) })
				synctest.Wait()
			}
			all.Wait()

			if n := int(server.pipelines.Load()); n != room+1 {
				t.Errorf("pool of %d: %d pipelines, want %d", pool, n, room+1)
			}
		})
	}
}

// A large result shares no pipeline, because the server may close the connection on it.
func TestPipeline_LargeResultGoesAlone(t *testing.T) {
	for size, wantLengths := range map[int][]int{64 << 10: {1, 3}, 64<<10 + 1: {1, 1, 2}} {
		rdb := offlineClient(t, 4) // room for one pipeline
		synctest.Test(t, func(t *testing.T) {
			server := &recordingServer{slowServer: slowServer{time.Now()}}
			rdb.AddHook(server)
			store := redisstore.New(rdb)

			// The first release takes the room, so the other three would share the next pipeline.
			var all sync.WaitGroup
			for i, resultSize := range []int{1, 1, size, 1} {
				all.Go(func() {
					_, err := store.Release(t.Context(), hold(fmt.Sprint(i)), driver.After{Keep: time.Minute, Result: make([]byte, resultSize)})
					want(t, err, driver.ErrTaken)
				})
				synctest.Wait()
			}
			all.Wait()

			if !slices.Equal(server.lengths, wantLengths) {
				t.Errorf("with a result of %d bytes, the pipelines had %v commands, want %v", size, server.lengths, wantLengths)
			}
		})
	}
}

// recordingServer records how many commands each pipeline has.
type recordingServer struct {
	slowServer

	mu      sync.Mutex
	lengths []int
}

func (r *recordingServer) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return r.record(ctx, []redis.Cmder{cmd}) }
}

func (r *recordingServer) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return r.record
}

func (r *recordingServer) record(ctx context.Context, cmds []redis.Cmder) error {
	if !isDryRun(cmds) {
		r.mu.Lock()
		r.lengths = append(r.lengths, len(cmds))
		r.mu.Unlock()
	}
	return r.process(ctx, cmds)
}

// A pipeline that has been silent for four round trips stops counting against the limit.
func TestPipeline_SilentOneGivesUpItsPlace(t *testing.T) {
	rdb := offlineClient(t, 4)
	synctest.Test(t, func(t *testing.T) {
		rdb.AddHook(&stallingServer{slowServer: slowServer{time.Now()}})
		store := redisstore.New(rdb)

		store.Extend(t.Context(), hold("warm-up"))

		var stalled sync.WaitGroup
		stalled.Go(func() { store.Extend(t.Context(), hold(blockerKey)) })
		time.Sleep(200 * time.Millisecond)
		within(t, 300*time.Millisecond, func() { want(t, release(store, hold("k")), driver.ErrTaken) })
		stalled.Wait()
	})
}

// countingServer counts the pipelines of one command.
type countingServer struct {
	slowServer
	pipelines atomic.Int32
}

func (c *countingServer) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if !isDryRun([]redis.Cmder{cmd}) {
			c.pipelines.Add(1)
		}
		return c.slowServer.ProcessHook(next)(ctx, cmd)
	}
}

// stallingServer never replies to commands on blockerKey.
type stallingServer struct{ slowServer }

func (s *stallingServer) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if slices.Contains(cmd.Args(), any(blockerKey)) {
			<-ctx.Done()
			return ctx.Err()
		}
		return s.slowServer.ProcessHook(next)(ctx, cmd)
	}
}
