// Package redisstore keeps locks on one Redis server, a Sentinel set or a Cluster.
package redisstore

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// Store implements driver.Backend, and of the rest of package driver Checker, Inspector and Sharded.
type Store struct {
	name    string
	router  router
	scripts scripts
	watcher watcher
	// While the fence counter is ahead of the server's clock, as on the slowest node of a RedLock, plain commands take no lock. ahead is
	// the deadline, in s, of the latest request that found it so: others of that second ask the script at once.
	ahead atomic.Int64

	rank, nodes int // see NewNode
}

// scripts are what a store does in Lua.
type scripts struct{ acquire, extend, release, inspect *script }

var ownScripts = scripts{ownScript("acquire"), ownScript("extend"), ownScript("release"), ownScript("inspect")}

func ownScript(action string) *script { return newScript(action+".lua", waitQueue, "") }

// New returns a store that uses rdb, which stays the caller's: it is neither closed nor changed, and its settings for retries and
// timeouts do not apply to our commands.
func New(rdb redis.UniversalClient) *Store {
	s := &Store{name: "redis", scripts: ownScripts, nodes: 1}
	s.watcher.rdb, s.router.unusable = rdb, s.router.to(rdb)
	return s
}

// NewNode is New for one of the servers of a RedLock. It gives readers only fences that are its rank modulo the number of nodes.
func NewNode(rdb redis.UniversalClient, rank, nodes int) *Store {
	s := New(rdb)
	s.rank, s.nodes = rank, nodes
	if s.router.cluster != nil {
		s.router.unusable = fmt.Errorf("%w: a Cluster is no node of a RedLock, for it moves its keys: allowed is a client of one server",
			driver.ErrInvalidOption)
	}
	return s
}

// Check returns why the client that New was given cannot be used.
func (s *Store) Check() error { return s.router.unusable }

// Name returns "redis".
func (s *Store) Name() string { return s.name }

// Node returns the address of key's server in a Cluster, as far as it is known.
func (s *Store) Node(key driver.Key) string {
	if master := s.router.master(keysOf(key)); master != nil {
		return master.Options().Addr
	}
	return ""
}

// Close ends the subscription.
func (s *Store) Close() error { return s.watcher.close() }

// Do has the server carry out a command, where there is one only.
func (s *Store) Do(ctx context.Context, command redis.Cmder) error {
	r := newRequest(ctx, driver.Key{})
	if err := s.router.do(r, command); err != nil {
		return s.router.classifyError(r, err)
	}
	return nil
}

// requestFor returns a request about h.
func requestFor(ctx context.Context, h driver.Hold) *request {
	r := newRequest(ctx, h.Key)
	r.value, r.fence, r.ttl = string(holdValue(h)), h.Fence, millis(h.TTL)
	return r
}

// plain tells whether h is as most holds are: a string at its key. Only those go in batches.
func (s *Store) isBatchable(h driver.Hold) bool {
	return h.Kind == driver.Exclusive && h.Join == "" && s.scripts == ownScripts
}

// Extend implements driver.Backend.
func (s *Store) Extend(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	r := requestFor(ctx, h)
	if s.isBatchable(h) {
		r.batch = renewals
	}
	reply, err := s.scripts.extend.run(&s.router, r)
	if err != nil {
		return grant, err
	}
	return driver.Grant{Fence: h.Fence}, reply.status(r)
}

// Release implements driver.Backend.
func (s *Store) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	r := requestFor(ctx, h)
	r.ttl, r.large = millis(after.Keep), len(after.Result) > maxBatchedResult
	var args []any
	if h.Turn != "" || after.Keep > 0 {
		args = append(args, h.Kind.String()+" "+h.Turn)
	} else if s.isBatchable(h) {
		r.batch = releases
	}
	if after.Keep > 0 {
		args = append(args, doneValue(h, after.Result), after.Late)
	}
	reply, err := s.scripts.release.run(&s.router, r, args...)
	if reply.text(0) == "singly" {
		r.batch = single
		reply, err = s.scripts.release.run(&s.router, r)
	}
	if err != nil {
		return false, err
	}
	err = reply.status(r)
	if (r.replyLost || r.redirected) && after.Keep < driver.TripLimit && errors.Is(err, driver.ErrLost) {
		err = nil // an earlier send of the same has ended it, or may have: if it has kept something, that would still be there
	}
	return reply.number(1) > 0, err
}

// millis rounds up: a lock must not end in Redis before it ends here.
func millis(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// mostHolders is how many holders Inspect tells of.
const maxHolders = 1000

// Inspect implements driver.Inspector.
func (s *Store) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	info := driver.Info{Key: key.Name, Backend: s.name}
	reply, err := s.inspect(ctx, key, "")
	if err != nil {
		return info, err
	}
	info.Waiters = int(reply.number(0))
	for _, place := range at[[]any](reply, 1) {
		text, _ := place.(string)
		_, turn, _ := strings.Cut(text, " ") // the kind stands before it
		info.Line = append(info.Line, driver.ReadTurn(turn))
	}
	for i := 2; i+1 < len(reply); i += 2 {
		r, ours := parseValue(reply.text(i))
		info.Held, info.Foreign, info.Completed = r.kind != kindDone, !ours, r.kind == kindDone
		info.Answer, _ = strconv.Atoi(string(r.result)) // the script counts them
		switch r.kind {
		case driver.Shared.String():
			info.Kind = driver.Shared
		case driver.Limited.String():
			info.Kind = driver.Limited
		}
		info.Holders = append(info.Holders, driver.Holder{Label: r.label, Note: r.note, Since: r.since, Count: 1,
			Remaining: time.Duration(reply.number(i+1)) * time.Millisecond})
	}
	return info, nil
}

// ForceRelease implements driver.Inspector.
func (s *Store) ForceRelease(ctx context.Context, key driver.Key) error {
	_, err := s.inspect(ctx, key, "force")
	return err
}

func (s *Store) inspect(ctx context.Context, key driver.Key, force string) (reply, error) {
	r := newRequest(ctx, key)
	answer, err := s.scripts.inspect.run(&s.router, r, force, maxHolders, driver.MostInLine)
	if err != nil {
		return nil, err
	}
	if _, ok := at[any](answer, 0).(int64); !ok {
		err = answer.status(r)
	}
	return answer, err
}
