package redisconn

import (
	"fmt"

	"github.com/latchkit/latchkit/internal/usercode"
)

var clientGuard usercode.Guard

// callClient returns the error of fn, or its panic as an error. go-redis calls user code, such as hooks
// and OnConnect, whose panic on one of this package's goroutines would end the process. The panic is
// also logged, at a bounded rate, because the error often has no caller to go to.
func callClient(fn func() error) (err error) {
	clientGuard.Call("Redis client", func() {
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("the Redis client failed: %v", p)
				panic(p) // for the guard; the stack still has the frames of the first panic
			}
		}()
		err = fn()
	})
	return err
}

// tryClient is [callClient] for a function without an error.
func tryClient(fn func()) {
	_ = callClient(func() error { fn(); return nil })
}
