package redistest

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

// Client returns a client of this server with go-redis' defaults. It is closed when the test ends.
func (s *Server) Client() *redis.Client { return s.NewClient(nil) }

// NewClient is like Client, with the options that mod sets.
func (s *Server) NewClient(mod func(*redis.Options)) *redis.Client {
	opts := &redis.Options{Addr: s.Addr()}
	if mod != nil {
		mod(opts)
	}
	rdb := redis.NewClient(opts)
	s.t.Cleanup(func() { _ = rdb.Close() })
	return rdb
}

// do runs one command on a new connection, so that an earlier restart cannot affect it.
func (s *Server) do(args ...any) *redis.Cmd {
	rdb := redis.NewClient(&redis.Options{Addr: s.Addr(), MaxRetries: -1, DialerRetries: 1, DialTimeout: time.Second})
	defer func() { _ = rdb.Close() }()
	return rdb.Do(context.Background(), args...)
}
