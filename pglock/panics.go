package pglock

import (
	"errors"

	"github.com/latchkit/latchkit/internal/usercode"
)

// A driver calls user code, such as a tracer or a function that fetches a password. On the goroutine
// of a worker or of the sweep, its panic would end the process.

var (
	guard          usercode.Guard
	errDriverPanic = errors.New("the SQL driver panicked; the log has the stack trace")
)

// callDriver returns the error of fn, or errDriverPanic. After a panic database/sql counts the
// connection as in use forever, so the backend then replaces the pool.
func (p *pool) callDriver(fn func() error) (err error) {
	if !guard.Call("SQL driver", func() { err = fn() }) {
		p.hasPanicked.Store(true)
		return errDriverPanic
	}
	return err
}
