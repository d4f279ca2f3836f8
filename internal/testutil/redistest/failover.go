package redistest

import (
	"errors"
	"fmt"
)

// MasterFor returns the running server that serves key. If two claim it, it returns the one that
// was elected last.
func (c *Cluster) MasterFor(key string) *Server {
	c.t.Helper()
	slot := c.slot(key)
	var master *Server
	mustPoll(c.t, "a master for "+key, func() error {
		master = c.slotOwner(slot)
		if master == nil {
			return fmt.Errorf("slot %d is served by nobody", slot)
		}
		return nil
	})
	return master
}

// slotOwner returns the running node with the highest epoch that claims slot, or nil.
func (c *Cluster) slotOwner(slot int) *Server {
	var best *Server
	epoch := -1
	for _, n := range c.running() {
		v, err := n.view()
		if err != nil {
			continue
		}
		if me := v.ownNode(); me.isMaster() && me.serves(slot) && me.epoch > epoch {
			best, epoch = n, me.epoch
		}
	}
	return best
}

// Failover performs a manual failover of the master of key. It returns the new master once every
// running node knows it.
func (c *Cluster) Failover(key string) *Server {
	c.t.Helper()
	old := c.MasterFor(key)
	replica := c.replicaOf(old)
	mustPoll(c.t, "CLUSTER FAILOVER", func() error { return replica.do("CLUSTER", "FAILOVER").Err() })
	return c.WaitFailover(key, old)
}

// WaitFailover waits until every running node agrees that a server other than old serves key, and
// returns that server. Call it after killing, pausing or cutting off old.
func (c *Cluster) WaitFailover(key string, old *Server) *Server {
	c.t.Helper()
	slot := c.slot(key)
	var master *Server
	mustPoll(c.t, "a failover", func() error {
		master = c.slotOwner(slot)
		if master == nil || master == old {
			return errors.New("no new master")
		}
		return c.checkAgreement(slot, master)
	})
	c.WaitOK()
	return master
}

// checkAgreement returns nil if every running node sees master as the owner of slot.
func (c *Cluster) checkAgreement(slot int, master *Server) error {
	return c.checkAll(func(n *Server) error {
		v, err := n.view()
		if err == nil && v.owner(slot) != master.port {
			err = fmt.Errorf("thinks that port %d serves slot %d", v.owner(slot), slot)
		}
		return err
	})
}

// replicaOf returns a running replica of master.
func (c *Cluster) replicaOf(master *Server) *Server {
	c.t.Helper()
	id := c.id(master)
	var replica *Server
	mustPoll(c.t, fmt.Sprint("a replica of ", master), func() error {
		for _, n := range c.running() {
			if v, err := n.view(); err == nil && v.ownNode().masterID == id {
				replica = n
				return nil
			}
		}
		return errors.New("none is running")
	})
	return replica
}
