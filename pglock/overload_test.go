package pglock

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// These tests check on a simulated clock what happens when releases wait for longer than queueTimeout.
// The overload of a real server is in tests/pglock.

const slowReplyTime = 300 * time.Millisecond

// slowServer is a driver for a server whose replies take slowReplyTime, and whose holds expire.
// Callers must not compete for a key.
type slowServer struct {
	freeKeysServer

	mu           sync.Mutex
	deadlines    map[string]time.Time // by key
	storedInTime int64                // the results that arrived before their hold expired
}

var slowServerCount atomic.Int64

// newSlowServer registers a server under a new name, because database/sql cannot remove a driver.
func newSlowServer() (*slowServer, core.Backend) {
	s, name := &slowServer{deadlines: map[string]time.Time{}}, fmt.Sprint("slow ", slowServerCount.Add(1))
	sql.Register(name, s)
	return s, Backend(name, "")
}

func (s *slowServer) Open(string) (sqldriver.Conn, error) { return s, nil }

func (s *slowServer) QueryContext(_ context.Context, statement string, parameters []sqldriver.NamedValue) (sqldriver.Rows, error) {
	var calls []arguments
	if err := json.Unmarshal([]byte(parameters[0].Value.(string)), &calls); err != nil {
		return nil, err
	}

	var rows replyRows
	for _, c := range calls {
		rows.replies = append(rows.replies, s.execute(statement, c))
	}
	time.Sleep(slowReplyTime)
	return &rows, nil
}

func (s *slowServer) execute(statement string, c arguments) []sqldriver.Value {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	isHeld := now.Before(s.deadlines[c.Key])
	var fence sqldriver.Value
	if isHeld || statement == claimSQL {
		fence = now.UnixMicro()
		s.deadlines[c.Key] = now.Add(time.Duration(c.Micros) * time.Microsecond)
	}
	if isHeld && c.ResultSize != nil {
		s.storedInTime++
	}
	return replyColumns(statement, fence)
}

// The release lane stores about 53 of these results a second, and 120 requests arrive. If a hold
// expired before its result was stored, a retry at another instance would run again.
func TestOverload_StoresEveryResultWithinItsTTL(t *testing.T) {
	const requestsPerSecond, seconds, resultSize = 120, 70, 60 << 10
	synctest.Test(t, func(t *testing.T) {
		server, b := newSlowServer()
		locks, err := core.New(b, core.WithLogger(slog.New(slog.DiscardHandler)))
		if err != nil {
			t.Fatal(err)
		}

		var requests sync.WaitGroup
		var granted, repeated atomic.Int64
		result := make([]byte, resultSize)
		for n := range requestsPerSecond * seconds {
			requests.Go(func() {
				lease, err := locks.Acquire(t.Context(), fmt.Sprint("order:", n))
				if err != nil {
					if !errors.Is(err, core.ErrUnavailable) {
						t.Errorf("request %d got error %v, want a lease or ErrUnavailable", n, err)
					}
					return
				}
				granted.Add(1)
				if err := lease.Complete(t.Context(), result, time.Hour); err != nil {
					repeated.Add(1)
				}
			})
			time.Sleep(time.Second / requestsPerSecond)
		}
		requests.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), core.DefaultTTL)
		defer cancel()
		if err := locks.Close(ctx); err != nil {
			t.Errorf("Close got error %v, want every result to be stored", err)
		}

		if repeated.Load() == 0 {
			t.Error("no completion failed, want an overload in which the engine repeats some")
		}
		server.mu.Lock()
		defer server.mu.Unlock()
		if server.storedInTime != granted.Load() {
			t.Errorf("%d of %d results were stored before their TTL ended, want all", server.storedInTime, granted.Load())
		}
	})
}

// No statement ends and no call arrives when the release gives up, so nothing else starts a worker.
func TestAcquire_AfterAReleaseGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Backend("free keys", "").(*backend)
		defer b.Close()
		q, err := b.joinQueue()
		if err != nil {
			t.Fatal(err)
		}
		defer q.leave()
		q.running[releaseLane] = maxLaneStatements

		var wg sync.WaitGroup
		defer wg.Wait()
		began := time.Now()
		wg.Go(func() {
			if _, err := b.Release(t.Context(), newHold("released"), driver.After{}); !errors.Is(err, errBusy) {
				t.Errorf("the release got error %v, want %v", err, errBusy)
			}
		})
		time.Sleep(queueTimeout / 2)

		_, err = b.Acquire(t.Context(), newHold("new"))
		if at, want := time.Since(began), queueTimeout+statementTime; err != nil || at != want {
			t.Errorf("Acquire returned at %v with error %v, want a grant at %v", at, err, want)
		}
	})
}
