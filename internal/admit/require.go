package admit

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core"
)

// These checks panic on invalid arguments while the middleware is being built, as a router does on
// an invalid pattern, so that a misconfigured program never starts serving.

// RequireName panics if name is empty.
func RequireName(where, name string) {
	if name == "" {
		panic("latchkit: " + where + ": the name is empty")
	}
}

// RequireFunc panics if fn is nil, a nil function or a nil pointer.
func RequireFunc(where string, fn any) {
	v := reflect.ValueOf(fn)
	canBeNil := v.Kind() == reflect.Func || v.Kind() == reflect.Pointer
	if !v.IsValid() || canBeNil && v.IsNil() {
		panic("latchkit: " + where + ": nil")
	}
}

// RequireDuration panics unless d is 0 or between 1 ms and [core.MaxKeep]. A smaller value is
// almost certainly a number without its unit.
func RequireDuration(where string, d time.Duration) {
	if d != 0 && (d < time.Millisecond || d > core.MaxKeep) {
		panic(fmt.Sprintf("latchkit: %s(%v): must be 0 or between 1ms and %v", where, d, core.MaxKeep))
	}
}

// minResultKeep is the shortest time for which [core.Lease.Complete] stores a result.
const minResultKeep = 5 * time.Second

func canKeepResult(keep time.Duration) bool { return minResultKeep <= keep && keep <= core.MaxKeep }

// RequireReplay panics unless keep is 0 or a duration for which a result can be stored.
func RequireReplay(keep time.Duration) {
	if keep != 0 && !canKeepResult(keep) {
		panic(fmt.Sprintf("latchkit: WithReplay(%v): must be 0 or between %v and %v", keep, minResultKeep, core.MaxKeep))
	}
}

// RequireKeep panics unless a result can be stored for keep.
func RequireKeep(where string, keep time.Duration) {
	if !canKeepResult(keep) {
		panic(fmt.Sprintf("latchkit: %s(%v): must be between %v and %v", where, keep, minResultKeep, core.MaxKeep))
	}
}

// RequireToken panics unless name can be the name of an HTTP header (RFC 9110, section 5.6.2).
func RequireToken(where, name string) {
	const tokenChars = "!#$%&'*+-.^_`|~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	if name == "" || strings.Trim(name, tokenChars) != "" {
		panic(fmt.Sprintf("latchkit: %s(%q): must be a valid header name, such as \"X-Replayed\"", where, name))
	}
}

// RequireBytes panics if n is less than minimum.
func RequireBytes(where string, n, minimum int64) {
	if n < minimum {
		panic(fmt.Sprintf("latchkit: %s(%d): must be at least %d", where, n, minimum))
	}
}

// RequireKeys panics if keys is empty or contains nil.
func RequireKeys[F any](where string, keys []F) {
	if len(keys) == 0 {
		panic("latchkit: " + where + ": no keys")
	}
	for _, k := range keys {
		RequireFunc(where, k)
	}
}

// RequireOptions panics if Acquire would reject opts.
func RequireOptions(where string, opts []core.Option) {
	if _, err := core.New(core.Local(), opts...); err != nil {
		panic(fmt.Sprintf("latchkit: %s: %v", where, err))
	}
}
