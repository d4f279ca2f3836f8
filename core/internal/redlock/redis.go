package redlock

import (
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
)

// Redis returns a Node for each client, which must lead to its own server or Sentinel set.
//
// A node proposes to readers only fencing tokens that equal its rank modulo the number of nodes.
// The ranks follow the addresses, so all processes agree on them in any order of the clients.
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
		ranked[rank] = "" // clients with their own Dialer may share a name
		nodes = append(nodes, &redisNode{
			Store:   redisstore.NewNode(clients[i], rank, len(names)),
			markers: redisstore.NewNode(clients[i], rank, len(names)),
			name:    name,
		})
	}
	return nodes
}

// redisNode is a Node on a Redis server.
//
// Each pipeline that acquires holds ends by reading the node's marker and its replication ID. An
// epoch has only one quarantine, so a marker that was once found healthy stays healthy as long as
// both are unchanged.
type redisNode struct {
	*redisstore.Store

	// markers runs the marker script. A Store learns from its first request whether the client's
	// hooks rewrite keys, so for locks that must be a caller's request and not a probe.
	markers *redisstore.Store

	name    string
	healthy atomic.Pointer[marker] // the last one that was enrolled and out of quarantine
}

var _ prober = (*redisNode)(nil)

// marker is the value of markerKey on an enrolled node.
type marker struct {
	value       string
	epoch       string
	replication string // the line of INFO that shows the marker's replication ID
}

const (
	markerKey     = driver.ReservedPrefix + "node:memory"
	quarantineKey = driver.ReservedPrefix + "node:quarantined"
)

//go:embed marker.lua
var markerScript string

// Name implements [driver.Backend].
func (n *redisNode) Name() string { return n.name }

// Close implements [driver.Backend].
func (n *redisNode) Close() error {
	markers := make(chan error, 1)
	go func() { markers <- n.markers.Close() }() // in parallel, because each may take half a second
	return errors.Join(n.Store.Close(), <-markers)
}

// Acquire implements [Node].
func (n *redisNode) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	healthy := n.healthy.Load()
	grant, checks, err := n.AcquireAnd(ctx, h, markerCommands)
	if err != nil {
		return grant, err
	}

	info, value := checks[0].(*redis.StringCmd).Val(), checks[1].(*redis.StringCmd).Val()
	if m := n.healthy.Load(); m != nil && value == m.value && strings.Contains(info, m.replication) {
		return grant, nil
	}

	memory, err := n.Recall(ctx)
	switch {
	case err == nil && healthy != nil && memory.Epoch == healthy.epoch:
		// The epoch was healthy before the grant and has not ended, so the node has lost nothing.
		// Either only its replication ID changed, or a hook renames the marker only in scripts.
		return grant, nil
	case memory.Enrolled && memory.Quarantine > 0:
		return grant, &driver.QuarantineError{RetryAfter: memory.Quarantine}
	case err == nil, isUnavailable(err):
		// This also applies if the node is healthy by now, because the grant may predate that.
		return grant, ErrForgot
	}
	return grant, err
}

func markerCommands() []redis.Cmder {
	ctx := context.Background()
	return []redis.Cmder{redis.NewStringCmd(ctx, "INFO", "replication"), redis.NewStringCmd(ctx, "GET", markerKey)}
}

// Recall implements [Node].
func (n *redisNode) Recall(context.Context) (Memory, error) { return n.runMarkerScript("", 0) }

// Enrol implements [Node].
func (n *redisNode) Enrol(_ context.Context, seen Memory, quarantine time.Duration) error {
	_, err := n.runMarkerScript(seen.Epoch, quarantine)
	return err
}

// runMarkerScript returns the node's state. It first enrols the node if it is in the given epoch.
func (n *redisNode) runMarkerScript(epoch string, quarantine time.Duration) (m Memory, err error) {
	ctx := context.Background()
	eval := redis.NewStringCmd(ctx, "EVAL", markerScript, 2, markerKey, quarantineKey, rand.Text(), epoch, quarantine.Milliseconds())
	if err = n.markers.Do(ctx, eval); err != nil {
		return m, err
	}

	var state string
	var quarantineMillis, seconds, micros int64
	if _, err = fmt.Sscan(eval.Val(), &m.Server, &m.Epoch, &state, &quarantineMillis, &seconds, &micros); err != nil {
		return m, fmt.Errorf("%w: %q does not hold a RedLock marker: %w", driver.ErrConflict, markerKey, err)
	}
	m.Enrolled = state == "enrolled"
	m.Quarantine = time.Duration(max(0, quarantineMillis)) * time.Millisecond
	m.Clock = time.Unix(seconds, micros*1000)
	if _, started, ok := strings.Cut(m.Epoch, "@"); ok && !m.Enrolled {
		if at, err := strconv.ParseInt(started, 10, 64); err == nil {
			m.SinceLoss = max(0, m.Clock.Sub(time.Unix(at, 0)))
		}
	}

	if m.Enrolled && m.Quarantine == 0 {
		n.healthy.Store(&marker{
			value:       m.Server + " " + m.Epoch + " " + state,
			epoch:       m.Epoch,
			replication: "master_replid:" + m.Server + "\r",
		})
	}
	return m, nil
}
