package model

import "slices"

const (
	maxNodes = 5
	clients  = 2
)

// message is a request in flight from a client to a node.
type message byte

const (
	none    message = iota
	acquire         // also a repair
	extend
	release
	rolledBack // an acquire followed by its release
)

// vote is a node's reply to the client's current request.
type vote byte

const (
	noReply vote = iota
	yes
	no
)

// node is one server, with its connection to each client.
type node struct {
	Ahead      byte // its clock, in ticks
	Owner      byte // 0 for nobody, otherwise the client's index plus 1
	Left       byte // ticks until the hold expires
	Empty      bool // it has lost its data and is not enrolled yet
	Quarantine byte // ticks for which its grants do not count
	Counter    byte // the largest fencing token that it has received
	Seen       bool // a probe for a first start has found it empty in its current epoch
	Sent       [clients]message
	Vote       [clients]vote
	Fence      [clients]byte // the reply to an acquire
}

type phase byte

const (
	idle phase = iota
	acquiring
	sendingFence // to a majority, before the hold begins
	holding
	renewing
)

type client struct {
	Phase phase
	Left  byte // ticks for which its hold is valid
	Fence byte
}

// state is one state of the model.
type state struct {
	Nodes      [maxNodes]node
	Clients    [clients]client
	Now        byte
	Last       byte // the largest fencing token that was handed out
	Attempts   byte // how many remain
	Losses     byte
	FirstStart bool // all nodes were found empty, so a first start is in progress
}

// key is a compact encoding of a state.
type key [maxNodes + 2]uint64

// key returns one encoding for all states that differ only in the order of nodes and clients.
func (s *state) key(nodes int) key { return minKey(s.orderedKey(nodes, 0), s.orderedKey(nodes, 1)) }

func minKey(a, b key) key {
	if slices.Compare(a[:], b[:]) < 0 {
		return a
	}
	return b
}

// orderedKey returns the encoding with the given client first.
func (s *state) orderedKey(nodes, first int) (k key) {
	for i := range nodes {
		k[i] = s.Nodes[i].word(first)
	}
	slices.Sort(k[:nodes])
	k[maxNodes] = word(bit(s.FirstStart), s.Losses, s.Attempts, s.Last, s.Now)
	for i := range clients {
		c := &s.Clients[first^i]
		k[maxNodes+1] = k[maxNodes+1]<<24 | word(byte(c.Phase), c.Left, c.Fence)
	}
	return k
}

func (n *node) word(first int) uint64 {
	owner := n.Owner
	if owner > 0 && first == 1 {
		owner = 3 - owner
	}
	w := word(bit(n.Empty)|bit(n.Seen)<<1|owner<<2|n.Left<<4, n.Quarantine|n.Ahead<<3, n.Counter)
	for i := range clients {
		c := first ^ i
		w = w<<16 | word(byte(n.Sent[c])|byte(n.Vote[c])<<4, n.Fence[c])
	}
	return w
}

func word(bytes ...byte) (w uint64) {
	for _, b := range bytes {
		w = w<<8 | uint64(b)
	}
	return w
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}
