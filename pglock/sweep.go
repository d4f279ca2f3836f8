package pglock

import (
	"context"
	"database/sql"
	"log/slog"
	"sync"
	"time"
)

const (
	sweepInterval = time.Minute
	sweepBatch    = 500              // rows in one transaction
	batchTimeout  = 30 * time.Second // large results take long to delete
)

// sweeper deletes the rows of keys that are no longer used. It runs only after an Acquire, so an
// idle process has no timer and no connection.
type sweeper struct {
	open func() (*sql.DB, error)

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
		if err := s.sweep(ctx); err != nil && ctx.Err() == nil {
			slog.Warn("latchkit: expired rows of latchkit_locks were not deleted",
				"error", err, "next", "check that PostgreSQL is up and that the role has the DELETE privilege")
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
	db, err := s.open()
	if err != nil {
		return err
	}
	defer db.Close()

	for {
		if deleted, err := deleteBatch(ctx, db); err != nil || deleted < sweepBatch {
			return err
		}
	}
}

// deleteBatch asks for READ COMMITTED whatever the default, because at stricter levels the sweeps of
// several processes fail each other.
func deleteBatch(ctx context.Context, db *sql.DB) (deleted int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel() // it also rolls the transaction back

	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return 0, err
	}
	result, err := tx.ExecContext(ctx, sweepSQL, sweepBatch)
	if err != nil {
		return 0, err
	}
	if err := tx.Commit(); err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
