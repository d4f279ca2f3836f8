package adaptertest

import (
	"context"
	"net/http"
	"testing"

	"github.com/latchkit/latchkit/core/locktest"
)

// RunKeylessContext checks that an access log around a request that passes without a key sees the
// context that it would see without the lock. mount is as in [RunSuccess].
func RunKeylessContext(t *testing.T, mount func(chain []Link) http.Handler) {
	lock := Link{IsKeyless: true, Lock: HTTPOptions{Options: Options{Locker: locktest.New(t), Replay: keep}}}
	var before, after context.Context
	accessLog := Link{Step: func(a Actions) {
		before = a.Context()
		a.Next()
		after = a.Context()
	}}
	setTenant := Link{Step: func(a Actions) { a.SetContext(context.WithValue(a.Context(), tenantKey{}, "acme")) }}

	Post(mount([]Link{accessLog, lock, setTenant}), "/1", "")
	if got := after.Value(tenantKey{}); got != "acme" {
		t.Errorf("the access log reads the tenant %v, want acme", got)
	}

	Post(mount([]Link{accessLog, lock, {Step: do()}}), "/1", "")
	if after != before {
		t.Errorf("no handler has set a context, but the access log gets %v", after)
	}
}
