package redlock

import "time"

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
