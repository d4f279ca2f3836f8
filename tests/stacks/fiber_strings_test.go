package stacks_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// These handlers pass c.Params to core. fiber overwrites its memory with a later request's.

func newEngine(t *testing.T, backend core.Backend) *core.Locks {
	t.Helper()
	locks, err := core.New(backend)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { locks.Close(t.Context()) }) // that context has ended, so Close does not wait
	return locks
}

// serveByID serves handler at /:id. The returned function posts an id, and returns an error unless
// the response is 200 with that id.
func serveByID(t *testing.T, handler fiber.Handler) func(id string) error {
	app := fiber.New()
	app.Post("/:id", handler)
	url := listenFiber(t, app)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}
	t.Cleanup(client.CloseIdleConnections)

	return func(id string) error {
		response, err := client.Post(url+"/"+id, "", nil)
		if err != nil {
			return err
		}
		defer response.Body.Close()

		body, err := io.ReadAll(response.Body)
		if err == nil && (response.StatusCode != http.StatusOK || string(body) != id) {
			err = fmt.Errorf("the request for %s got %d with %q, want 200 with its id", id, response.StatusCode, body)
		}
		return err
	}
}

// Each key has waiters, so its state outlives the request that created it.
func TestFiber_DoWithAParam(t *testing.T) {
	locks := newEngine(t, core.Redis(redistest.Start(t).Client()))
	post := serveByID(t, func(c fiber.Ctx) error {
		return core.Do(c.Context(), locks, c.Params("id"), func(ctx context.Context) error {
			time.Sleep(2 * time.Millisecond) // the work
			lease, _ := core.FromContext(ctx)
			_, err := c.WriteString(lease.Key())
			return err
		}, core.WithWait(30*time.Second))
	})

	var wg sync.WaitGroup
	for client := range 16 {
		wg.Go(func() {
			for request := 0; request < 25 && !t.Failed(); request++ {
				if err := post(fmt.Sprint("order-", (client+request)%4)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()

	if losses := locks.Losses(); len(losses) > 0 {
		t.Errorf("%d leases were lost on a healthy server, want none; the first is %+v", len(losses), losses[0])
	}
}

// Each event's value is its id. The values stay in the process until Redis is back.
func TestFiber_OnceWithAParamInAnOutage(t *testing.T) {
	server := redistest.Start(t)
	locks := newEngine(t, fallback.Wrap(core.Redis(server.Client())))
	server.Kill()
	testwait.Until(t, "locks are granted locally", func() bool {
		lease, err := locks.Acquire(t.Context(), "probe")
		return err == nil && lease.Release(t.Context()) == nil
	})

	post := serveByID(t, func(c fiber.Ctx) error {
		value, err := core.Once(c.Context(), locks, c.Params("id"), time.Hour, func(context.Context) (string, error) {
			return c.Params("id"), nil
		})
		if err != nil {
			return err
		}
		return c.SendString(value)
	})
	var events []string
	for n := range 200 {
		events = append(events, fmt.Sprintf("event-%03d", n))
		if err := post(events[n]); err != nil {
			t.Fatal(err)
		}
	}

	server.Restart()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := locks.Close(ctx); err != nil {
		t.Fatalf("Close returned %v, want every value to be stored", err)
	}

	elsewhere := newEngine(t, core.Redis(server.Client()))
	for _, id := range events {
		value, err := core.Once(t.Context(), elsewhere, id, time.Hour, func(context.Context) (string, error) {
			return "", errors.New("it ran again")
		})
		if err != nil || value != id {
			t.Fatalf("on another instance %s has the value %q, with error %v; want its id", id, value, err)
		}
	}
}
