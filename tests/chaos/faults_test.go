package chaos

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func stopClient(a *arena) {
	w := a.workers[a.rng.IntN(len(a.workers))]
	for _, s := range []os.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
		if err := w.cmd.Process.Signal(s); err != nil {
			a.Fatalf("sending the worker %s the signal %v: %v", w.Process, s, err)
		}
		if s == syscall.SIGSTOP {
			a.letFaultLast()
		}
	}
}

func cutReplies(a *arena) {
	a.proxy.CutReplies()
	a.letFaultLast()
	a.proxy.Restore()
}

func restart(a *arena) {
	a.servers[0].Kill()
	time.Sleep(time.Duration(a.rng.Int64N(int64(ttl / 4))))
	a.servers[0].Restart()
	a.connect()
}

// tearAOF truncates the AOF in the middle of its last entry for the victim's key.
func tearAOF(a *arena) {
	aof := "appendonlydir/*.incr.aof"
	if a.servers[0].Before(7, 0) {
		aof = "appendonly.aof"
	}
	v := a.victim()
	v.hold()
	a.servers[0].Kill()
	files, err := filepath.Glob(filepath.Join(a.servers[0].Dir(), aof))
	if err != nil || len(files) != 1 {
		a.Fatalf("AOF: %v, %v", files, err)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		a.Fatal(err)
	}
	if err := os.Truncate(files[0], int64(bytes.LastIndex(text, []byte(victimsKey)))); err != nil {
		a.Fatal(err)
	}
	a.servers[0].Restart()
	a.connect()
	v.wantTakenOver()
}

// commands runs, in random order, the commands that an operator may use on a server.
func commands(a *arena) {
	all := []func(){
		func() { // the admin connection is paused too, so the pause must end by itself
			d := ttl/2 + time.Duration(a.rng.Int64N(int64(ttl)))
			pause := []any{"CLIENT", "PAUSE", d.Milliseconds()}
			if a.rng.IntN(2) == 1 && !a.servers[0].Before(6, 2) {
				pause = append(pause, "WRITE")
			}
			a.mustRun(pause...)
			time.Sleep(d)
		},
		a.killClients,
		func() {
			for range 5 {
				a.mustRun("SCRIPT", "FLUSH")
				time.Sleep(ttl / 8)
			}
		},
		func() {
			a.mustRun("CONFIG", "SET", "maxclients", 1)
			a.killClients()
			a.mustRun("CONFIG", "SET", "maxclients", 10_000)
		},
		func() {
			a.mustRun("REPLICAOF", "127.0.0.1", silentMaster(a.TB))
			a.letFaultLast()
			a.mustRun("REPLICAOF", "NO", "ONE")
		},
		func() {
			lost := []string{"set", "pexpire", "del", "evalsha", "time", "get"}[a.rng.IntN(6)]
			a.Logf("without %s", lost)
			a.mustRun("ACL", "SETUSER", "default", "-"+lost)
			a.letFaultLast()
			a.mustRun("ACL", "SETUSER", "default", "+@all")
		},
	}
	for _, i := range a.rng.Perm(len(all)) {
		all[i]()
	}
}

func (a *arena) killClients() {
	for range 5 {
		a.mustRun("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
		a.mustRun("CLIENT", "KILL", "TYPE", "pubsub", "SKIPME", "yes")
		time.Sleep(ttl / 8)
	}
}

// fill writes 2 MB to a server that has room for 1 MB more.
func fill(a *arena, policy string) {
	info, err := a.admin.Info(a.Context(), "memory").Result()
	if err != nil {
		a.Fatal(err)
	}
	_, rest, _ := strings.Cut(info, "used_memory:")
	var used int
	fmt.Sscan(rest, &used)
	a.mustRun("CONFIG", "SET", "maxmemory-policy", policy)
	a.mustRun("CONFIG", "SET", "maxmemory", used+1<<20)
	chunk := string(bytes.Repeat([]byte("x"), 10<<10))
	for i := range 200 {
		_ = a.admin.Set(a.Context(), fmt.Sprint("filler:", i), chunk, 0).Err() // OOM, where keys are not evicted
	}
}

func unfill(a *arena) {
	a.mustRun("CONFIG", "SET", "maxmemory", 0)
	for i := range 200 {
		a.mustRun("DEL", fmt.Sprint("filler:", i))
	}
}

func outOfMemory(a *arena) {
	fill(a, "noeviction")
	a.letFaultLast()
	unfill(a)
}

func deleteKeys(a *arena) {
	v := a.victim()
	v.hold()
	a.mustRun("FLUSHALL")
	v.wantTakenOver()
	v.hold()
	a.await("the victim's key is evicted", func() bool {
		fill(a, "allkeys-random")
		fill(a, "volatile-ttl")
		return v.wasTakenOver() || v.lease.Remaining() == 0
	})
	unfill(a)
	v.wantTakenOver()
}

func clockAhead(a *arena) {
	v := a.victim()
	v.hold()
	a.servers[0].SetClock("+31s")
	v.wantTakenOver()
	for _, spec := range []string{"+0", "+31s", "+0"} {
		a.servers[0].SetClock(spec)
		time.Sleep(ttl / 2)
	}
}

// lag fills the network buffers towards a paused replica, so that later grants cannot reach it. The
// hash tag puts the filler in the slot of the victims' key.
func lag(a *arena, master *redistest.Server) {
	a.Helper()
	rdb := a.client(master)
	for i := range 16 {
		if err := rdb.Set(a.Context(), fmt.Sprintf("filler:{%s}:%d", victimsKey, i), make([]byte, 1<<20), 0).Err(); err != nil {
			a.Fatal(err)
		}
	}
}

func failover(a *arena) {
	replica, master := a.sets.Replicas()[0], a.sets.Master()
	v := a.victim()
	replica.Pause()
	lag(a, master)
	v.hold()
	master.Kill()
	replica.Resume()
	a.sets.WaitFailover(a.TB)
	v.wantTakenOver()
	master.Restart()
}

func migrate(a *arena) {
	key := []string{"one", "readers", "two{x}", "long"}[a.rng.IntN(4)]
	m := a.cluster.StartMigration(key)
	time.Sleep(ttl / 4)
	m.MoveKeys()
	time.Sleep(ttl / 4)
	m.MoveKeys()
	m.Finish()
}

func loseNode(a *arena) {
	old, replicas := a.cluster.MasterFor(victimsKey), a.servers[3:]
	v := a.victim()
	for _, r := range replicas {
		r.Pause()
	}
	lag(a, old)
	v.hold()
	old.Kill()
	for _, r := range replicas {
		r.Resume()
	}
	a.cluster.WaitFailover(victimsKey, old)
	v.wantTakenOver()
	old.Restart()
}

// wipeNodes makes two nodes at a time lose their data. The next two follow after the quarantine.
func wipeNodes(a *arena) {
	for done, i := range a.rng.Perm(len(a.servers)) {
		if done > 0 && done%2 == 0 {
			time.Sleep(redLockMaxTTL)
			a.awaitWork()
		}
		if a.rng.IntN(2) == 0 {
			a.servers[i].RestartEmpty()
		} else if err := a.client(a.servers[i]).FlushAll(a.Context()).Err(); err != nil {
			a.Fatal(err)
		}
	}
}

// nodesAhead moves two clocks ahead and leaves them there, because going back is another fault.
func nodesAhead(a *arena) {
	for _, i := range a.rng.Perm(len(a.servers))[:2] {
		a.servers[i].SetClock("+31s")
	}
	a.letFaultLast()
}

// silentMaster returns the port of a listener that never replies. Its replicas receive nothing.
func silentMaster(t testing.TB) int {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener.Addr().(*net.TCPAddr).Port
}
