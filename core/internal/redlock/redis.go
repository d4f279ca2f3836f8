package redlock

import (
	"context"
	"crypto/rand"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
)

// Redis returns nodes that are Redis servers, or Sentinel sets, of their own. They are ranked by name, so that all processes agree on
// which fences each may give to readers.
func Redis(clients []redis.UniversalClient) (nodes []Node) {
	names := make([]string, len(clients))
	for i, rdb := range clients {
		names[i] = fmt.Sprint("node ", i)
		if c, ok := rdb.(*redis.Client); ok && c != nil && strings.Contains(c.Options().Addr, ":") {
			names[i] = c.Options().Addr
		}
	}
	ranked := slices.Sorted(slices.Values(names))
	for i, name := range names {
		rank := slices.Index(ranked, name)
		ranked[rank] = "" // clients with a Dialer of their own may have one name
		nodes = append(nodes, &server{Store: redisstore.NewNode(clients[i], rank, len(names)), name: name})
	}
	return nodes
}

// server is a Node on Redis. Behind the holds of each trip it is asked for the marker of its memory, and for the name of the history
// that its writes are in. There is one quarantine in a life: who has seen that it is over need not ask for it again.
type server struct {
	*redisstore.Store
	name   string
	marker atomic.Value // a string: that of a node that remembers and is in no quarantine, as far as is known here
}

const (
	markerKey     = "latchkit~node:memory"
	quarantineKey = "latchkit~node:quarantined"
)

//go:embed memory.lua
var script string

func (s *server) Name() string { return s.name }

func (s *server) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, checks, err := s.AcquireAnd(ctx, h, checkMemory)
	if err != nil {
		return grant, err
	}
	replication, marker := checks[0].(*redis.StringCmd), checks[1].(*redis.StringCmd)
	history, _, _ := strings.Cut(marker.Val(), " ")
	if marker.Val() == s.marker.Load() && strings.Contains(replication.Val(), "master_replid:"+history+"\r") {
		return grant, err
	}
	m, err := s.Recall(ctx)
	if err == nil || silent(err) { // also when it remembers by now, for the hold may be older than that
		err = ErrForgot
	}
	if m.Enrolled && m.Quarantine > 0 {
		err = &driver.QuarantineError{RetryAfter: m.Quarantine}
	}
	return grant, err
}

func checkMemory() []redis.Cmder {
	ctx := context.Background()
	return []redis.Cmder{redis.NewStringCmd(ctx, "INFO", "replication"), redis.NewStringCmd(ctx, "GET", markerKey)}
}

// Recall implements Node.
func (s *server) Recall(ctx context.Context) (Memory, error) { return s.remember(ctx, "", 0) }

// Enrol implements Node.
func (s *server) Enrol(ctx context.Context, seen Memory, quarantine time.Duration) error {
	_, err := s.remember(ctx, seen.Life, quarantine)
	return err
}

func (s *server) remember(ctx context.Context, life string, quarantine time.Duration) (m Memory, err error) {
	eval := redis.NewStringCmd(ctx, "EVAL", script, 2, markerKey, quarantineKey, rand.Text(), life, quarantine.Milliseconds())
	if err = s.Do(ctx, eval); err != nil {
		return m, err
	}
	var state string
	var left, seconds, micros int64
	if _, err = fmt.Sscan(eval.Val(), &m.Server, &m.Life, &state, &left, &seconds, &micros); err != nil {
		return m, fmt.Errorf("%w: %q is no marker of a node: %w", driver.ErrConflict, markerKey, err)
	}
	m.Enrolled, m.Quarantine, m.Clock = state == "enrolled", time.Duration(max(0, left))*time.Millisecond, time.Unix(seconds, micros*1000)
	if m.Enrolled && m.Quarantine == 0 {
		s.marker.Store(m.Server + " " + m.Life + " " + state)
	}
	return m, nil
}
