package redisstore

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// NewNode is like [New] for one server of a RedLock. The fencing tokens that it issues to readers
// are congruent to rank modulo nodes.
func NewNode(rdb redis.UniversalClient, rank, nodes int) *Store {
	s := New(rdb)
	s.rank, s.nodes = rank, nodes
	if s.router.IsCluster() {
		s.unusable = fmt.Errorf("%w: a Cluster cannot be a node of a RedLock, because it moves keys: use a client of one server",
			driver.ErrInvalidOption)
	}
	s.router.TimeProbe()
	return s
}

// Do runs a command on a store of one server.
func (s *Store) Do(ctx context.Context, command redis.Cmder) error {
	if s.unusable != nil {
		return s.unusable
	}
	return s.router.Do(&newRequest(ctx, driver.Key{}).Request, command)
}

// StartProbe calls the router's method of that name.
func (s *Store) StartProbe() { s.router.StartProbe() }

// FailsProbe calls the router's method of that name.
func (s *Store) FailsProbe(timeout time.Duration) bool { return s.router.FailsProbe(timeout) }
