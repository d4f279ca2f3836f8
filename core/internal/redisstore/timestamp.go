package redisstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// Timestamp is a Store that speaks the older protocol of SETNX and GETSET, which lua/timestamp.lua explains. It knows exclusive
// holds only, and tells nobody of a release.
type Timestamp struct{ *Store }

var timestampScripts = scripts{timestampScript("acquire"), timestampScript("extend"), timestampScript("release"), timestampScript("inspect")}

func timestampScript(action string) *script {
	return newScript("timestamp.lua", "stamp", "local action = '"+action+"'\n")
}

// NewTimestamp is New for the older protocol.
func NewTimestamp(rdb redis.UniversalClient) Timestamp {
	s := New(rdb)
	s.name, s.scripts = "timestamp", timestampScripts
	return Timestamp{s}
}

// Acquire implements driver.Backend.
func (s Timestamp) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Kind != driver.Exclusive || h.Fair || h.Join != "" {
		return driver.Grant{}, fmt.Errorf("%w: the protocol of the backend %q knows exclusive holds only, in no order and of one process",
			driver.ErrInvalidOption, s.name)
	}
	grant, err := s.Store.Acquire(ctx, h)
	grant.Alone = true
	if busy := (*driver.NotAcquiredError)(nil); errors.As(err, &busy) {
		busy.Silent = true
	}
	return grant, err
}

// Watch implements driver.Backend. There is nothing to be heard.
func (s Timestamp) Watch(_ driver.Key, wake func(turn string)) (stop func()) {
	go wake("")
	return func() {}
}
