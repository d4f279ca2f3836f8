package pglock

import (
	"context"
	"database/sql"
	"log/slog"
	"strconv"
	"sync"
	"time"
)

const (
	sweepInterval = time.Minute
	sweepRows     = 500              // in one statement
	sweepTimeout  = 30 * time.Second // of one statement; large results take long to delete
)

// sweepSQL deletes up to sweepRows rows that ended over a minute ago. The next token of such a key
// comes from the clock alone, so a row stays while its token is ahead of the clock.
//
// It has no parameter, so it is sent in one message, which a pooler cannot split.
var sweepSQL = `DELETE FROM latchkit_locks WHERE key = ANY (ARRAY(
	SELECT key FROM latchkit_locks WHERE expires < now() - interval '1 minute' AND fence < ` + clockSQL + `
	ORDER BY expires LIMIT ` + strconv.Itoa(sweepRows) + ` FOR UPDATE SKIP LOCKED))`

// sweeper deletes the rows of keys that are no longer used. It runs only after an Acquire, so an
// idle process has no timer and no connection.
type sweeper struct {
	source source

	mu     sync.Mutex
	cancel context.CancelFunc // nil unless a sweep is running
	next   time.Time          // the earliest start of the next sweep
}

// startIfDue starts a sweep in the background, unless one is running or has ended recently.
func (s *sweeper) startIfDue() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancel != nil || time.Now().Before(s.next) {
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	go func() {
		defer cancel()
		err := errDriverPanic
		guard.Call("SQL driver", func() { err = s.sweep(ctx) })
		if err != nil && ctx.Err() == nil {
			guard.Log(func(logger *slog.Logger) {
				logger.Warn("latchkit: expired rows of latchkit_locks were not deleted",
					"error", err, "next", "check that PostgreSQL is up and that the role has the DELETE privilege")
			})
		}

		s.mu.Lock()
		defer s.mu.Unlock()
		s.cancel, s.next = nil, time.Now().Add(sweepInterval)
	}()
}

// stop cancels the running sweep, which then closes its connection.
func (s *sweeper) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancel != nil {
		s.cancel()
	}
}

func (s *sweeper) sweep(ctx context.Context) error {
	db, err := s.source.open()
	if err != nil {
		return err
	}
	defer db.Close()

	for {
		if deleted, err := deleteEndedRows(ctx, db); err != nil || deleted < sweepRows {
			return err
		}
	}
}

// deleteEndedRows uses no transaction, because a process that is frozen before its COMMIT would keep
// the rows locked, and nobody could take their keys.
func deleteEndedRows(ctx context.Context, db *sql.DB) (deleted int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()

	// Under a stricter default isolation level, the sweeps of several processes fail each other.
	result, err := db.ExecContext(ctx, sweepSQL)
	for sqlState(err) == serializationFailure {
		result, err = db.ExecContext(ctx, sweepSQL)
	}
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
