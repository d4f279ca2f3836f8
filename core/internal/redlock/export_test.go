package redlock

import (
	"context"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// NewWithHangingNode returns a RedLock on three nodes in memory. One of them replies to nothing
// between hang and resume.
func NewWithHangingNode() (r *RedLock, hang, resume func()) {
	nodes, backends := newNodes(3)
	backends[2] = slowClose{backends[2]}
	return New(backends), nodes[2].stop, nodes[2].resume
}

// slowClose is a node that takes as long to close as a hung Redis can.
type slowClose struct{ Node }

func (slowClose) Close() error {
	time.Sleep(500 * time.Millisecond)
	return nil
}

// NewInRegions returns a RedLock for each row of roundTrips, all on the same nodes in memory. A row
// has the round trip to each node.
func NewInRegions(roundTrips ...[]time.Duration) (locks []*RedLock) {
	nodes, _ := newNodes(len(roundTrips[0]))
	for _, row := range roundTrips {
		var backends []Node
		for i, n := range nodes {
			backends = append(backends, distantNode{n, row[i]})
		}
		locks = append(locks, New(backends))
	}
	return locks
}

// NodesWithoutCompletion returns the names of the nodes of [NewInRegions] at which key is not completed.
func NodesWithoutCompletion(r *RedLock, key string) (names []string) {
	for _, n := range r.nodes {
		if info, err := n.Inspect(context.Background(), driver.Key{Name: key}); err != nil || !info.Completed {
			names = append(names, n.Name())
		}
	}
	return names
}
