package redisconn

import (
	"errors"

	"github.com/latchkit/latchkit/internal/usercode"
)

var (
	guard          usercode.Guard
	errClientPanic = errors.New("the Redis client panicked; the log has the stack trace")
)

// callClient returns the error of fn, or errClientPanic. go-redis calls user code, such as hooks and
// OnConnect, whose panic on one of this package's goroutines would end the process.
func callClient(fn func() error) error {
	err := errClientPanic
	guard.Call("Redis client", func() { err = fn() })
	return err
}
