package redistest

// Migration is the move of a slot from one master to another. Between its steps clients get ASK and
// TRYAGAIN, and after the last one MOVED.
type Migration struct {
	From, To *Server

	c    *Cluster
	slot int
}

// StartMigration marks the slot of key as migrating to another master. It moves no keys.
func (c *Cluster) StartMigration(key string) *Migration {
	c.t.Helper()
	from := c.MasterFor(key)
	m := &Migration{From: from, To: c.otherMaster(from), c: c, slot: c.slot(key)}
	c.must(m.To, "CLUSTER", "SETSLOT", m.slot, "IMPORTING", c.id(m.From))
	c.must(m.From, "CLUSTER", "SETSLOT", m.slot, "MIGRATING", c.id(m.To))
	return m
}

// MoveKeys moves every key that is in the slot now.
func (m *Migration) MoveKeys() {
	m.c.t.Helper()
	for {
		keys, err := m.From.do("CLUSTER", "GETKEYSINSLOT", m.slot, 100).StringSlice()
		if err != nil {
			m.c.t.Fatalf("redistest: %v: %v", m.From, err)
		}
		if len(keys) == 0 {
			return
		}
		args := []any{"MIGRATE", "127.0.0.1", m.To.port, "", 0, 5000, "KEYS"}
		for _, key := range keys {
			args = append(args, key)
		}
		m.c.must(m.From, args...)
	}
}

// Finish assigns the slot to its new master, starting with that node, and waits until all nodes
// agree.
func (m *Migration) Finish() {
	m.c.t.Helper()
	id := m.c.id(m.To)
	m.c.must(m.To, "CLUSTER", "SETSLOT", m.slot, "NODE", id)
	m.c.must(m.From, "CLUSTER", "SETSLOT", m.slot, "NODE", id)
	for _, n := range m.c.masters() {
		m.c.must(n, "CLUSTER", "SETSLOT", m.slot, "NODE", id)
	}
	mustPoll(m.c.t, "all nodes to agree on the slot's new master", func() error { return m.c.checkAgreement(m.slot, m.To) })
}

func (c *Cluster) masters() []*Server {
	var all []*Server
	for _, n := range c.running() {
		if v, err := n.view(); err == nil && v.ownNode().isMaster() {
			all = append(all, n)
		}
	}
	return all
}

// otherMaster returns another running master that serves slots.
func (c *Cluster) otherMaster(not *Server) *Server {
	c.t.Helper()
	for _, n := range c.masters() {
		if v, err := n.view(); err == nil && n != not && len(v.ownNode().slots) > 0 {
			return n
		}
	}
	c.t.Fatal("redistest: there is no other master")
	return nil
}
