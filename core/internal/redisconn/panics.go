package redisconn

import "fmt"

// callClient returns the error of fn, or its panic as an error. go-redis calls user code, such as hooks
// and OnConnect, whose panic on one of this package's goroutines would end the process.
func callClient(fn func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the Redis client failed: %v", p)
		}
	}()
	return fn()
}

// tryClient is [callClient] for a function without an error. It reports whether fn has returned.
func tryClient(fn func()) bool {
	return callClient(func() error { fn(); return nil }) == nil
}
