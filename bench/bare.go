package main

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"
)

const bareOwner = "0123456789abcdef0123456789abcdef"

var errHeld = errors.New("the key is held")

// bareLocker is the least that any lock on Redis must do. It cannot wait, has no fencing token, and
// uses a constant owner.
type bareLocker struct {
	commands redis.Cmdable
	rdb      *redis.Client
}

var compareAndDelete = redis.NewScript(`if redis.call("get",KEYS[1])==ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`)

func (l bareLocker) lock(ctx context.Context, key string) (any, error) {
	ok, err := l.commands.SetNX(ctx, key, bareOwner, lockTTL).Result()
	if err == nil && !ok {
		err = errHeld
	}
	return nil, err
}

func (l bareLocker) unlock(ctx context.Context, key string, _ any) error {
	return compareAndDelete.Run(ctx, l.commands, []string{key}, bareOwner).Err()
}

func (l bareLocker) close() { _ = l.rdb.Close() }

// fencedLocker sends the commands of latchkit's protocol through go-redis alone: bareLocker's, plus
// those that keep a fencing token and look for waiters. It separates the protocol's cost from that
// of latchkit's Go code.
type fencedLocker struct{ rdb *redis.Client }

const fenceKey = "bench:fence"

var releaseFenced = redis.NewScript(`
local awaited = redis.call('EXISTS', KEYS[2])
if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end
if tonumber(redis.call('GET', KEYS[3]) or 0) < tonumber(ARGV[2]) then redis.call('SET', KEYS[3], ARGV[2], 'PX', '604800000') end
return awaited`)

func (l fencedLocker) lock(ctx context.Context, key string) (any, error) {
	pipe := l.rdb.Pipeline()
	pipe.Do(ctx, "SET", key, bareOwner, "NX", "PX", lockTTL.Milliseconds())
	clock := pipe.Time(ctx)
	pipe.MGet(ctx, key, fenceKey)
	pipe.PTTL(ctx, key)

	_, err := pipe.Exec(ctx)
	return clock.Val().UnixMicro(), err
}

func (l fencedLocker) unlock(ctx context.Context, key string, token any) error {
	return releaseFenced.Run(ctx, l.rdb, []string{key, key + ":waiters", fenceKey}, bareOwner, token).Err()
}

func (l fencedLocker) close() { _ = l.rdb.Close() }
