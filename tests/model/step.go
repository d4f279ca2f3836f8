package model

import (
	"fmt"
	"slices"
)

// Rules sets the size of the model, and the rules that are switched off.
type Rules struct {
	Nodes            int
	TTL              byte   // in ticks
	Attempts, Losses byte   // the maximum number of acquires and of data losses
	Ahead            []byte // the nodes' clock offsets in ticks; if nil, there are no tokens and time is unbounded
	Ticks            byte   // how many ticks pass, if there are tokens
	Start            bool   // the nodes begin empty
	Reduced          bool   // holders do not renew and no reply is lost, which leaves far fewer states

	NoWriteBack          bool // a token is handed out even if most nodes are behind it
	NoLastFence          bool // releases and renewals carry no token
	NoQuarantine         bool // a node that lost its data grants at once
	NoEnrolment          bool // a node's grants count even if it lost its data
	MajorityIsFirstStart bool // an empty majority counts as a first start
	SequentialFirstStart bool // so do nodes that were found empty one after another
}

func (r *Rules) quorum() int  { return r.Nodes/2 + 1 }
func (r *Rules) fences() bool { return r.Ahead != nil }

func (r *Rules) start() state {
	s := state{Attempts: r.Attempts, Losses: r.Losses}
	for i := range r.Nodes {
		s.Nodes[i].Empty = r.Start
		if i < len(r.Ahead) {
			s.Nodes[i].Ahead = r.Ahead[i]
		}
	}
	return s
}

// emit receives a successor state, the action that led to it, and the invariant it violates, if any.
type emit func(s state, action, violated string)

// steps calls next for everything that can happen in s.
func (r *Rules) steps(s state, next emit) {
	for c := range clients {
		r.clientSteps(s, c, next)
		for i := range r.Nodes {
			r.deliver(s, c, i, next)
		}
	}
	r.dataLossSteps(s, next)
	if !r.fences() || s.Now < r.Ticks {
		next(r.tick(s), "a tick passes", "")
	}
}

// clientSteps emits the steps that a client takes by itself.
func (r *Rules) clientSteps(s state, c int, next emit) {
	k := &s.Clients[c]
	votes, against, fences := 0, 0, []byte(nil)
	for i := range r.Nodes {
		switch n := &s.Nodes[i]; n.Vote[c] {
		case yes:
			votes++
			fences = append(fences, n.Fence[c])
		case no:
			against++
		}
	}

	switch {
	case k.Phase == idle:
		if s.Attempts > 0 && !s.hasLeftovers(c, r.Nodes) {
			s.Attempts--
			*k = client{Phase: acquiring, Left: r.TTL}
			next(r.send(s, c, acquire), fmt.Sprintf("client %d acquires", c), "")
		}
		return
	case k.Phase == acquiring && votes >= r.quorum():
		r.chooseFence(s, c, fences, next)
	case k.Phase == sendingFence && votes >= r.quorum():
		r.beginHold(s, c, next)
	case k.Phase == renewing && votes >= r.quorum():
		renewed := s
		renewed.Clients[c].Phase, renewed.Clients[c].Left = holding, r.TTL
		for i := range r.Nodes {
			if n := &renewed.Nodes[i]; n.Vote[c] == no && n.Sent[c] == none {
				n.Sent[c] = acquire
			}
			renewed.Nodes[i].Vote[c] = noReply
		}
		next(renewed, fmt.Sprintf("client %d has renewed, and repairs", c), "")
	case k.Phase == holding && !r.Reduced:
		renews := s
		renews.Clients[c].Phase = renewing
		next(r.send(renews, c, extend), fmt.Sprintf("client %d renews", c), "")
	}

	if k.Phase != renewing || against > r.Nodes-r.quorum() {
		next(r.releaseHold(s, c), fmt.Sprintf("client %d releases", c), "")
	}
}

// hasLeftovers reports whether anything of the client's last attempt remains. The model waits for
// that to end, because unlike the real code it has no separate owner for each attempt.
func (s *state) hasLeftovers(c, nodes int) bool {
	return slices.ContainsFunc(s.Nodes[:nodes], func(n node) bool { return n.Owner == byte(c+1) || n.Sent[c] != none })
}

// send sends a message to all nodes, after those in flight.
func (r *Rules) send(s state, c int, m message) state {
	for i := range r.Nodes {
		n := &s.Nodes[i]
		n.Vote[c] = noReply
		switch {
		case m != release:
			if n.Sent[c] == none {
				n.Sent[c] = m
			}
		case n.Sent[c] == acquire || n.Sent[c] == rolledBack:
			n.Sent[c] = rolledBack
		case n.Owner == byte(c+1) || r.fences():
			n.Sent[c] = release
		default:
			n.Sent[c] = none // it would find nothing
		}
	}
	return s
}

func (r *Rules) releaseHold(s state, c int) state {
	s.Clients[c].Phase, s.Clients[c].Left = idle, 0
	return r.send(s, c, release)
}

// chooseFence picks the token of a hold that a majority has granted: the largest proposal of the
// majority with the smallest ones. The nodes' clocks pass it within the TTL unless it is too far
// ahead. In that case it is first sent to a majority.
func (r *Rules) chooseFence(s state, c int, fences []byte, next emit) {
	slices.Sort(fences)
	fence := fences[r.quorum()-1]
	behind := r.TTL / 2
	if fence > s.Now+1+r.TTL/2 {
		behind = 0
	}
	s.Clients[c].Fence = fence
	if fences[len(fences)-r.quorum()]+behind >= fence || r.NoWriteBack {
		r.beginHold(s, c, next)
		return
	}
	s.Clients[c].Phase = sendingFence
	next(r.send(s, c, extend), fmt.Sprintf("client %d sends fence %d", c, fence), "")
}

// beginHold gives the client its lease, and checks the invariants.
func (r *Rules) beginHold(s state, c int, next emit) {
	k, violated := &s.Clients[c], ""
	if other := &s.Clients[1-c]; other.Phase >= holding {
		violated = "two clients hold at once"
	} else if r.fences() && k.Fence <= s.Last {
		violated = fmt.Sprintf("fence %d after %d", k.Fence, s.Last)
	}

	k.Phase, s.Last = holding, max(s.Last, k.Fence)
	for i := range r.Nodes {
		s.Nodes[i].Vote[c] = noReply
	}
	next(s, fmt.Sprintf("client %d holds with fence %d", c, k.Fence), violated)
}

// deliver lets node i execute the message of client c. Its reply may be lost.
func (r *Rules) deliver(s state, c, i int, next emit) {
	n, k, mine := &s.Nodes[i], &s.Clients[c], byte(c+1)
	sent := n.Sent[c]
	if sent == none {
		return
	}

	n.Sent[c] = none
	reply := no
	switch sent {
	case acquire, rolledBack:
		if sent == rolledBack {
			n.Sent[c] = release
		}
		if n.Owner == 0 || n.Owner == mine {
			n.Owner, n.Left = mine, r.TTL
			if r.fences() {
				n.Fence[c] = max(s.Now+n.Ahead, n.Counter) + 1
			}
			if !n.Empty && n.Quarantine == 0 || r.NoEnrolment {
				reply = yes
			}
		}
	case extend:
		if n.Owner == mine {
			n.Left, reply = r.TTL, yes
			r.recordFence(n, k.Fence)
		}
	case release:
		if n.Owner == mine {
			n.Owner, n.Left = 0, 0
			r.recordFence(n, k.Fence)
		}
	}

	action := fmt.Sprintf("node %d: %s of client %d", i, [...]string{"", "acquire", "extend", "release", "acquire, too late,"}[sent], c)
	awaitsGrant := k.Phase == acquiring && sent == acquire
	awaitsRenewal := (k.Phase == renewing || k.Phase == sendingFence) && sent == extend
	if awaitsGrant || awaitsRenewal {
		if !r.Reduced {
			next(s, action+", reply lost", "")
		}
		n.Vote[c] = reply
		action += [...]string{"", ": yes", ": no"}[reply]
	}
	if n.Vote[c] != yes || k.Phase != acquiring {
		n.Fence[c] = 0
	}
	next(s, action, "")
}

func (r *Rules) recordFence(n *node, fence byte) {
	if !r.NoLastFence {
		n.Counter = max(n.Counter, fence)
	}
}

// dataLossSteps emits the steps in which nodes lose their data and are enrolled. They never all lose
// it at once, which is a documented limit.
func (r *Rules) dataLossSteps(s state, next emit) {
	empty := 0
	for i := range r.Nodes {
		empty += int(bit(s.Nodes[i].Empty))
	}

	if empty == r.Nodes && !s.FirstStart && !r.SequentialFirstStart {
		seen := s
		seen.FirstStart = true
		for i := range r.Nodes {
			seen.Nodes[i].Seen = true
		}
		next(seen, "all nodes are found empty", "")
	}

	for i := range r.Nodes {
		t := s
		n := &t.Nodes[i]
		if n.Empty && s.FirstStart && n.Seen {
			n.Empty, n.Seen = false, false
			next(t, fmt.Sprintf("node %d is enrolled, as at a first start", i), "")
			t = s
		}
		probing := r.SequentialFirstStart && !s.FirstStart
		if probing && n.Empty && !n.Seen {
			n.Seen = true
			t.FirstStart = !slices.ContainsFunc(t.Nodes[:r.Nodes], func(n node) bool { return !n.Seen })
			next(t, fmt.Sprintf("node %d is found empty", i), "")
			t = s
		}
		switch {
		case n.Empty:
			n.Empty, n.Quarantine = false, r.TTL
			if r.NoQuarantine || r.MajorityIsFirstStart && empty >= r.quorum() {
				n.Quarantine = 0
			}
			next(t, fmt.Sprintf("node %d is enrolled", i), "")
		case s.Losses > 0 && empty < r.Nodes-1:
			t.Losses--
			*n = node{Ahead: n.Ahead, Empty: true, Sent: n.Sent, Vote: n.Vote, Fence: n.Fence}
			next(t, fmt.Sprintf("node %d loses its data", i), "")
		}
	}
}

// tick advances time, first for the clients and then for the nodes.
func (r *Rules) tick(s state) state {
	if r.fences() {
		s.Now++
	}
	for c := range clients {
		if k := &s.Clients[c]; k.Phase != idle {
			if k.Left--; k.Left == 0 || k.Phase < holding {
				s = r.releaseHold(s, c)
			} else {
				k.Phase = holding // a renewal without a majority by now has failed
				for i := range r.Nodes {
					s.Nodes[i].Vote[c] = noReply
				}
			}
		}
	}
	for i := range r.Nodes {
		n := &s.Nodes[i]
		n.Quarantine = max(1, n.Quarantine) - 1
		if n.Left = max(1, n.Left) - 1; n.Left == 0 {
			n.Owner = 0
		}
	}
	return s
}
