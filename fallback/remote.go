package fallback

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// isBuiltIn reports whether b is one of the backends of package core. It goes by the type's package,
// because a custom backend that embeds one would inherit a marker method.
func isBuiltIn(b driver.Backend) bool {
	t := reflect.TypeOf(b)
	internal := reflect.TypeFor[core.Locks]().PkgPath() + "/internal/"
	return t != nil && t.Kind() == reflect.Pointer && strings.HasPrefix(t.Elem().PkgPath(), internal)
}

// The wrapped backend may be user code. These methods turn its panic into an error, because probes,
// resyncs and releases call it on goroutines where a panic would end the process.

var errBackendPanic = fmt.Errorf("%w: it panicked; the log has the stack trace", driver.ErrInconclusive)

func (b *Backend) callAcquire(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	// A resumed hold that is acquired again after an outage has no parked hold left to join.
	if h.Resumed && h.Fence > 0 {
		h.Join, h.Resumed = "", false
	}

	err = errBackendPanic
	b.guard.Call("Backend.Acquire", func() { grant, err = b.remote.Acquire(ctx, h) })
	return grant, err
}

func (b *Backend) callExtend(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	err = errBackendPanic
	b.guard.Call("Backend.Extend", func() { grant, err = b.remote.Extend(ctx, h) })
	return grant, err
}

func (b *Backend) callRelease(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	err = errBackendPanic
	b.guard.Call("Backend.Release", func() { others, err = b.remote.Release(ctx, h, after) })
	return others, err
}
