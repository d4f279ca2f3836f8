package pglock

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// These tests check on a simulated clock how the backend grants locks beside late completions. The
// write-back to a real server is in tests/outage.

const statementTime = 50 * time.Millisecond

// freeKeysServer is a driver for a server on which every key is free, and each statement takes
// statementTime. A late completion needs three statements there: a release, an extension and a claim.
type freeKeysServer struct{ sqldriver.Conn }

func init() { sql.Register("free keys", freeKeysServer{}) }

func (s freeKeysServer) Open(string) (sqldriver.Conn, error) { return s, nil }
func (freeKeysServer) Close() error                          { return nil }

// ExecContext serves the sweep.
func (freeKeysServer) ExecContext(context.Context, string, []sqldriver.NamedValue) (sqldriver.Result, error) {
	return sqldriver.RowsAffected(0), nil
}

func (freeKeysServer) QueryContext(_ context.Context, statement string, parameters []sqldriver.NamedValue) (sqldriver.Rows, error) {
	var calls []arguments
	if err := json.Unmarshal([]byte(parameters[0].Value.(string)), &calls); err != nil {
		return nil, err
	}
	time.Sleep(statementTime)

	var fence sqldriver.Value
	if statement == claimSQL {
		fence = time.Now().UnixMicro()
	}
	reply := replyColumns(statement, fence)
	return &replyRows{replies: slices.Repeat([][]sqldriver.Value{reply}, len(calls))}, nil
}

// replyColumns returns the reply for a key that nobody else holds. fence is nil if the call fails.
func replyColumns(statement string, fence sqldriver.Value) []sqldriver.Value {
	now := time.Now().UnixMicro()
	return map[string][]sqldriver.Value{
		claimSQL:   {now, fence, nil, nil, nil, nil},
		extendSQL:  {now, fence, false},
		releaseSQL: {now, fence, false, nil},
	}[statement]
}

// replyRows has one row for each call of a statement.
type replyRows struct {
	replies [][]sqldriver.Value // the columns that follow the call's number
	next    int
}

func (r *replyRows) Columns() []string { return make([]string, 1+len(r.replies[0])) }
func (*replyRows) Close() error        { return nil }

func (r *replyRows) Next(row []sqldriver.Value) error {
	if r.next == len(r.replies) {
		return io.EOF
	}
	row[0] = int64(r.next)
	copy(row[1:], r.replies[r.next])
	r.next++
	return nil
}

func newHold(key string) driver.Hold {
	return driver.Hold{Key: driver.Key{Name: key}, Owner: driver.NewOwner(), TTL: time.Minute, Since: time.Now()}
}

// writeBack completes a key that a fallback has granted, so its hold has no fencing token.
func writeBack(t *testing.T, b driver.Backend, key string) {
	if _, err := b.Release(t.Context(), newHold(key), driver.After{Keep: time.Hour, Late: true}); err != nil {
		t.Errorf("the late completion of %s failed: %v", key, err)
	}
}

// With this spacing, the fallback's 64 completions settle into more groups than their lane has
// statements, so some are always waiting.
func TestAcquire_DuringAWriteBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Backend("free keys", "")
		defer b.Close()

		var wg sync.WaitGroup
		var isOver atomic.Bool
		for slot := range 64 {
			wg.Go(func() {
				for !isOver.Load() {
					writeBack(t, b, fmt.Sprint("completed:", slot))
				}
			})
			time.Sleep(7001 * time.Microsecond)
		}

		const requests = 160
		var delayed, refused atomic.Int64
		for n := range requests {
			wg.Go(func() {
				began := time.Now()
				if _, err := b.Acquire(t.Context(), newHold(fmt.Sprint("new:", n))); err != nil {
					refused.Add(1)
				} else if time.Since(began) > statementTime {
					delayed.Add(1)
				}
			})
			time.Sleep(statementTime)
		}
		isOver.Store(true)
		wg.Wait()

		if refused.Load() > 0 || delayed.Load() > 0 {
			t.Errorf("of %d new locks, %d were refused and %d delayed, want none", requests, refused.Load(), delayed.Load())
		}
	})
}

// A write-back fills the lane at 0 to 3 ms, and another of its completions waits from 4 ms. The
// release that arrives behind it is sent when the first statement ends.
func TestAcquire_WhileAReleaseWaits(t *testing.T) {
	const atOnce, afterTheRelease = 6*time.Millisecond + statementTime, 2 * statementTime
	for name, c := range map[string]struct {
		after     driver.After
		fence     int64
		err       error
		grantedAt time.Duration
	}{
		"release":                         {driver.After{}, 7, driver.ErrGone, afterTheRelease},
		"release without a token":         {driver.After{}, 0, driver.ErrGone, afterTheRelease},
		"completion":                      {driver.After{Keep: time.Hour}, 7, driver.ErrGone, afterTheRelease},
		"completion without a token":      {driver.After{Keep: time.Hour}, 0, driver.ErrGone, afterTheRelease},
		"late release":                    {driver.After{Late: true}, 7, driver.ErrGone, afterTheRelease},
		"late release without a token":    {driver.After{Late: true}, 0, driver.ErrGone, atOnce},
		"late completion":                 {driver.After{Keep: time.Hour, Late: true}, 7, nil, afterTheRelease},
		"late completion without a token": {driver.After{Keep: time.Hour, Late: true}, 0, nil, atOnce},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := Backend("free keys", "")
				defer b.Close()
				var wg sync.WaitGroup
				defer wg.Wait()

				began := time.Now()
				for n := range maxLaneStatements + 1 {
					wg.Go(func() { writeBack(t, b, fmt.Sprint("completed:", n)) })
					time.Sleep(time.Millisecond)
				}
				wg.Go(func() {
					h := newHold("released")
					h.Fence = c.fence
					if _, err := b.Release(t.Context(), h, c.after); !errors.Is(err, c.err) {
						t.Errorf("the release got error %v, want %v", err, c.err)
					}
				})
				time.Sleep(time.Millisecond)

				_, err := b.Acquire(t.Context(), newHold("new"))
				if at := time.Since(began); err != nil || at != c.grantedAt {
					t.Errorf("Acquire returned at %v with error %v, want a grant at %v", at, err, c.grantedAt)
				}
			})
		})
	}
}
