package shop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/locktest"
)

// These tests run process of jobs.md with the page's handlers. Its delays are random, so the tests
// limit neither the time nor, unless that is their subject, the deliveries.

// A ledger counts the finished work for each message.
type ledger struct {
	mu   sync.Mutex
	runs map[string]int
}

// work takes d, and is then booked for the message id.
func (l *ledger) work(ctx context.Context, id string, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.runs == nil {
		l.runs = map[string]int{}
	}
	l.runs[id]++
	return nil
}

func (l *ledger) wantEachOnce(t *testing.T, b *broker) {
	t.Helper()
	for _, m := range b.messages {
		if l.runs[m.id] != 1 || !m.isAcked {
			t.Errorf("message %s was handled %d times in %d deliveries, and acknowledged: %v; want once, and true",
				m.id, l.runs[m.id], m.deliveries, m.isAcked)
		}
	}
}

type workKey struct{}

// withWork returns a context in which work calls fn, once useWorkOfContext has been called. That lets
// one handler of the page be the work of another.
func withWork(ctx context.Context, fn func(context.Context) error) context.Context {
	return context.WithValue(ctx, workKey{}, fn)
}

func useWorkOfContext() {
	work = func(ctx context.Context) error { return ctx.Value(workKey{}).(func(context.Context) error)(ctx) }
}

func messageIDs(n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprint("m", i))
	}
	return ids
}

// Two messages for one account arrive together, so one of them finds the account busy.
func TestProcess_NestedHandlers(t *testing.T) {
	task := func(ctx context.Context, _ string) error { return handleTask(ctx, "7") }
	for name, nesting := range map[string]struct{ outer, inner messageHandler }{
		"handleTask inside handleMessage": {handleMessage, task},
		"handleMessage inside handleTask": {task, handleMessage},
	} {
		t.Run(name, func(t *testing.T) {
			withPods(t, func(t *testing.T) {
				useWorkOfContext()
				b, done := newBroker(unlimitedDeliveries, "m1", "m2"), new(ledger)
				b.drain(t, 2, func(ctx context.Context, id string) error {
					book := func(ctx context.Context) error { return done.work(ctx, id, time.Second) }
					inner := func(ctx context.Context) error { return nesting.inner(withWork(ctx, book), id) }
					return nesting.outer(withWork(ctx, inner), id)
				})

				done.wantEachOnce(t, b)
				wantEqual(t, "a message was put back", b.messages[0].deliveries+b.messages[1].deliveries > 2, true)
				wantError(t, errors.Join(b.logged...), nil)
			})
		})
	}
}

// Tasks that returned after equal delays would collide again, and only one would run in each round.
func TestProcess_BurstForOneAccount(t *testing.T) {
	withPods(t, func(t *testing.T) {
		const tasks, taskTime = 20, 100 * time.Millisecond
		useWorkOfContext()
		b, done := newBroker(unlimitedDeliveries, messageIDs(tasks)...), new(ledger)
		b.drain(t, tasks, func(ctx context.Context, id string) error {
			return handleTask(withWork(ctx, func(ctx context.Context) error { return done.work(ctx, id, taskTime) }), "7")
		})

		done.wantEachOnce(t, b)
		wantError(t, errors.Join(b.logged...), nil)

		var firstDelays []time.Duration
		for _, m := range b.messages {
			if len(m.delays) > 0 {
				firstDelays = append(firstDelays, m.delays[0])
			}
		}
		if len(firstDelays) != tasks-1 {
			t.Fatalf("%d tasks were put back, want %d", len(firstDelays), tasks-1)
		}

		// 19 random delays are this close in fewer than one of 10^29 runs.
		shortest, longest := slices.Min(firstDelays), slices.Max(firstDelays)
		if longest-shortest <= taskTime || longest >= 5*time.Second {
			t.Errorf("the tasks returned after %v to %v, want them spread over up to 5s", shortest, longest)
		}
	})
}

// recoveringBackend is unavailable until recovery.
type recoveringBackend struct {
	core.Backend
	recovery time.Time
}

func (b recoveringBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if time.Now().Before(b.recovery) {
		return driver.Grant{}, fmt.Errorf("%w: connection refused", core.ErrUnavailable)
	}
	return b.Backend.Acquire(ctx, h)
}

func TestProcess_ShortOutage(t *testing.T) {
	const outage, maxDeliveries = 2 * time.Second, 8

	// In three of a million runs, a message draws seven delays that all fit into the outage. So only
	// the last of five tries may report a dropped message. Without delays, every try drops all.
	const tries = 5
	for try, isJudged := 1, false; !isJudged && !t.Failed(); try++ {
		synctest.Test(t, func(t *testing.T) {
			startPods(t, recoveringBackend{core.Local(), time.Now().Add(outage)})
			useWorkOfContext()
			b, done := newBroker(maxDeliveries, messageIDs(10)...), new(ledger)
			b.drain(t, 10, func(ctx context.Context, id string) error {
				return handleTask(withWork(ctx, func(ctx context.Context) error { return done.work(ctx, id, 0) }), id)
			})
			if isJudged = len(b.dropped()) == 0 || try == tries; !isJudged {
				return
			}

			done.wantEachOnce(t, b)
			wantEqual(t, "the log has a line for each message", len(b.logged) >= len(b.messages), true)
			for _, err := range b.logged {
				wantError(t, err, core.ErrUnavailable)
			}
		})
	}
}

func TestProcess_LostLockCancelsTheWork(t *testing.T) {
	for key, handle := range map[string]messageHandler{"message:7": handleMessage, "account:7": handleTask} {
		t.Run(key, func(t *testing.T) {
			withPods(t, func(t *testing.T) {
				b, done := newBroker(unlimitedDeliveries, "7"), new(ledger)
				work = func(ctx context.Context) error { return done.work(ctx, "7", time.Minute) }
				time.AfterFunc(time.Second, func() { locktest.Lose(t, locks[0], key) })
				b.drain(t, 1, handle)

				done.wantEachOnce(t, b)
				wantEqual(t, "deliveries", b.messages[0].deliveries, 2)
				wantError(t, errors.Join(b.logged...), core.ErrLost)
			})
		})
	}
}

// The loop's deadline passes during the first of two messages.
func TestProcess_OutlivesTheLoopsContext(t *testing.T) {
	withPods(t, func(t *testing.T) {
		b, done := newBroker(unlimitedDeliveries, "m1", "m2"), new(ledger)
		work = func(ctx context.Context) error { return done.work(ctx, "m1", 7*time.Second) }
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		b.consume(ctx, handleMessage)

		wantEqual(t, "finished runs", done.runs["m1"], 1)
		wantEqual(t, "the first message is acknowledged", b.messages[0].isAcked, true)
		wantEqual(t, "deliveries of the second", b.messages[1].deliveries, 0)
	})
}

var errDisconnected = errors.New("the connection is closed")

// disconnectedMessage is a Message whose queue cannot be reached.
type disconnectedMessage struct{}

func (disconnectedMessage) Ack() error                       { return errDisconnected }
func (disconnectedMessage) NakWithDelay(time.Duration) error { return errDisconnected }

func TestProcess_ReturnsTheQueuesError(t *testing.T) {
	for _, result := range []error{nil, errLater, errWork} {
		wantError(t, process(t.Context(), disconnectedMessage{}, func(context.Context) error { return result }), errDisconnected)
	}
}
