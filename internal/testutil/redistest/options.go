package redistest

import (
	"os"
	"slices"
	"testing"
)

// Option changes how servers are started.
type Option func(*config)

type config struct {
	binary   string
	args     []string                          // added to the defaults, which they override
	conf     func(port int, dir string) string // contents of a configuration file that the server may rewrite
	sentinel bool

	fakesClock   bool
	clock        string // as for SetClock
	clockLibrary string // the path of the library to preload
}

// WithArgs adds arguments of redis-server, as in WithArgs("--maxmemory", "2mb").
func WithArgs(args ...string) Option {
	return func(c *config) { c.args = append(c.args, args...) }
}

// WithPersistence makes a server write every change to disk before it replies.
func WithPersistence() Option {
	return WithArgs("--appendonly", "yes", "--appendfsync", "always")
}

// WithFaketime starts servers with a fake clock, such as "+1h", "-30s" or "x0.5". See
// [Server.SetClock]. The test is skipped unless LATCHKIT_REQUIRE_FAKETIME=1.
func WithFaketime(spec string) Option {
	return func(c *config) {
		c.fakesClock = true
		c.clock = spec
	}
}

// WithBinary runs the given binary instead of the redis-server in the PATH.
func WithBinary(path string) Option {
	return func(c *config) { c.binary = path }
}

// configure applies the options, and skips the test unless the run has named what they need.
func configure(t testing.TB, opts []Option) config {
	t.Helper()
	c := config{binary: os.Getenv("LATCHKIT_REDIS_SERVER")}
	for _, opt := range opts {
		opt(&c)
	}
	c.binary = requireServer(t, c.binary)
	if c.fakesClock {
		requireFaketime(t)
		c.clockLibrary = buildClockLibrary(t)
	}
	return c
}

// with returns a copy with args before the caller's arguments, which can therefore override them.
func (c config) with(args ...string) config {
	c.args = slices.Concat(args, c.args)
	return c
}
