package sqllock

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/jsonvalue"
)

// maxClaims bounds the attempts to either insert a record or read it. A second one is needed only
// if Sweep deletes the record between those two statements.
const maxClaims = 3

// Once runs fn and records its value in tx, unless the key of s was committed before. In that case
// it returns the recorded value without running fn. While another open transaction has the key, Once
// waits for it to end. The caller commits tx.
//
// fn must do its work in tx, and must not commit or roll back. Its value is stored as JSON of up to
// 16 MiB, by the rules of [core.Once]. The first caller gets the decoded value too, so that all
// callers get the same.
//
// Once works at every isolation level, and needs neither a lease nor a backend.
//
// Any error or panic rolls tx back, unless it is [Managed], and nothing is remembered: the next call
// runs fn. Besides the errors of fn and the driver, Once returns:
//
//   - [ErrMismatch]: the key was committed with another fingerprint.
//   - [core.ErrInvalidKey]: the key is empty.
//   - [core.ErrInvalidOption]: Keep is under 1 s, or JSON cannot carry T or the value.
//   - [core.ErrConflict]: the record has no value, because fn committed by itself or called Once with
//     the same key, or a managed transaction went on after an error.
//
// A recorded value that no longer decodes as a T is an error too. It never causes a second run.
// As usual in JSON, a field that was added or renamed since the value was recorded is left zero
// without an error.
func Once[T any](ctx context.Context, tx Tx, s Submission, fn func() (T, error)) (T, error) {
	var value T
	err := tx.run(ctx, func(stmts *statements) error {
		if err := s.validate(); err != nil {
			return err
		}
		if fn == nil {
			return fmt.Errorf("%w: once %s: the function is nil", core.ErrInvalidOption, driver.Quote(s.Key))
		}
		if err := jsonvalue.Check[T](); err != nil {
			return fmt.Errorf("%w: once %s: %w", core.ErrInvalidOption, driver.Quote(s.Key), err)
		}

		r := record{Submission: s, id: rowID(onceRow, s.Key), conn: tx.conn, stmts: stmts}
		stored, err := r.claimOrLoad(ctx)
		switch {
		case err != nil:
			return err
		case stored == nil:
			value, err = runAndStore(ctx, r, fn)
			return err
		}

		if value, err = jsonvalue.Decode[T](stored); err != nil {
			return r.errorf("the work was committed before, but its value does not decode: %w", err)
		}
		return nil
	})
	return value, err
}

// runAndStore runs fn for a record that this transaction has claimed.
func runAndStore[T any](ctx context.Context, r record, fn func() (T, error)) (T, error) {
	var zero T
	value, err := fn()
	if err != nil {
		return zero, err
	}

	result, decoded, err := encode(value, core.MaxResult)
	if err != nil {
		return zero, fmt.Errorf("%w: once %s: %w", core.ErrInvalidOption, driver.Quote(r.Key), err)
	}

	found, err := r.stmts.store(ctx, r.conn, result, r.id)
	if err != nil {
		return zero, r.errorf("store the value: %w", err)
	}
	if !found {
		// In MySQL a deadlock does this, if fn ignores the error.
		return zero, r.errorf("the transaction was rolled back while the function ran")
	}
	return decoded, nil
}

// encode is jsonvalue.Encode with a limit on the size.
func encode[T any](value T, maxBytes int) (result []byte, decoded T, err error) {
	result, decoded, err = jsonvalue.Encode(value)
	if err == nil && len(result) > maxBytes {
		err = fmt.Errorf("the value has %d bytes as JSON: must be %d or fewer", len(result), maxBytes)
	}
	return result, decoded, err
}

// record is the row of one submission, as seen from one transaction.
type record struct {
	Submission
	id    []byte
	conn  conn
	stmts *statements
}

// claimOrLoad inserts the record and returns nil, or returns the result of the existing record.
func (r record) claimOrLoad(ctx context.Context) (result []byte, err error) {
	fingerprint := r.storedFingerprint()
	for range maxClaims {
		inserted, err := r.conn.exec(ctx, r.stmts.claim, r.id, fingerprint, r.Keep.Milliseconds())
		if err != nil {
			return nil, r.stmts.firstUseError(ctx, r.conn, onceRow, r.Key, err)
		}
		if inserted > 0 {
			return nil, nil
		}

		var stored []byte
		err = r.conn.queryRow(ctx, r.stmts.load, r.id).Scan(&stored, &result)
		bothHaveFingerprints := len(stored) > 0 && len(fingerprint) > 0
		switch {
		case errors.Is(err, sql.ErrNoRows):
			continue
		case err != nil:
			return nil, r.errorf("read the record: %w", err)
		case bothHaveFingerprints && !bytes.Equal(stored, fingerprint):
			// A stored 422 would take the key in the lock backend from the request that it belongs to.
			admit.MarkRejected(ctx)
			return nil, fmt.Errorf("%w: once %s", ErrMismatch, driver.Quote(r.Key))
		case len(result) == 0:
			return nil, fmt.Errorf("%w: once %s: the record has no value: the function committed by itself or called Once with its own key, or a Managed transaction went on after an error",
				core.ErrConflict, driver.Quote(r.Key))
		}
		return result, nil
	}
	return nil, r.errorf("the record was deleted while it was read: run the transaction again")
}

func (r record) errorf(format string, args ...any) error {
	return fmt.Errorf("latchkit: once %s: %w", driver.Quote(r.Key), fmt.Errorf(format, args...))
}
