package redisstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// Timestamp is a [Store] that uses the legacy SETNX and GETSET protocol described in
// lua/timestamp.lua. It supports only exclusive locks and does not announce releases.
type Timestamp struct{ *Store }

var timestampScripts = scripts{
	acquire: timestampScript("acquire"),
	extend:  timestampScript("extend"),
	release: timestampScript("release"),
	inspect: timestampScript("inspect"),
}

func timestampScript(action string) *script {
	return newScript("timestamp.lua", ownerRecord, "local action = '"+action+"'\n")
}

// NewTimestamp is like [New] for the legacy protocol.
func NewTimestamp(rdb redis.UniversalClient) Timestamp {
	s := New(rdb)
	s.name, s.scripts = "timestamp", timestampScripts
	return Timestamp{s}
}

// Acquire implements [driver.Backend].
func (s Timestamp) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Kind != driver.Exclusive || h.Fair || h.Join != "" {
		return driver.Grant{}, fmt.Errorf("%w: the %q backend supports only exclusive locks, without WithFair or exported leases",
			driver.ErrInvalidOption, s.name)
	}

	grant, err := s.Store.Acquire(ctx, h)
	grant.Alone = true
	if busy := (*driver.NotAcquiredError)(nil); errors.As(err, &busy) {
		busy.Silent = true
	}
	return grant, err
}

// Watch implements [driver.Backend]. It calls wake only once.
func (s Timestamp) Watch(_ driver.Key, wake func(turn string)) (stop func()) {
	go wake("")
	return func() {}
}
