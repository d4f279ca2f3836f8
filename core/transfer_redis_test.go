package core_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// The replica stops between the two calls of a Resume. After a failover it would accept the token
// again, so this worker must not get a lease.
func TestResume_WaitsForReplicas(t *testing.T) {
	servers := redistest.StartN(t, 2, redistest.WithArgs("--repl-diskless-sync-delay", "0"))
	master, replica := servers[0], servers[1]
	must(t, replica.Client().Do(t.Context(), "REPLICAOF", "127.0.0.1", master.Port()).Err())
	replicated := core.WithReplicas(1, time.Second)
	web := newLocks(t, core.Redis(master.Client()), replicated, core.WithWait(time.Minute))
	release(t, resume(t, web, transfer(t, acquire(t, web, "with the replica"))))

	token := transfer(t, acquire(t, web, "k"))
	worker := newLocks(t, hookedBackend{core.Redis(master.Client()), func(call string, h driver.Hold) error {
		if call == "release" && h.Parked {
			replica.Pause()
		}
		return nil
	}}, replicated)
	defer replica.Resume()

	_, err := worker.Resume(t.Context(), token)
	wantErr(t, err, core.ErrUnavailable)
	if !strings.Contains(err.Error(), "0 of 1 replicas have the used transfer token") {
		t.Errorf("the error does not name the cause: %v", err)
	}
}

// A key with several holders expires with the last one that is left.
func TestRedis_KeyEndsWithItsLastMember(t *testing.T) {
	rdb := redistest.Start(t).Client()
	locks := newLocks(t, core.Redis(rdb))
	wantTTL := func(key string, want time.Duration) {
		t.Helper()
		if ttl := rdb.PTTL(t.Context(), key).Val(); ttl > want || ttl < want-time.Minute {
			t.Errorf("%s expires in %v, want %v", key, ttl, want)
		}
	}

	for _, cooldown := range []time.Duration{2 * time.Minute, 2 * time.Hour} {
		key := fmt.Sprint("cooldown of ", cooldown)
		token, err := acquire(t, locks, key).Transfer(t.Context(), time.Hour)
		must(t, err)
		wantTTL(key, time.Hour)
		worker := resume(t, locks, token, core.WithTTL(10*time.Minute))
		wantTTL(key, 10*time.Minute)
		must(t, worker.ReleaseAfter(t.Context(), cooldown))
		wantTTL(key, cooldown)
	}

	read := func(ttl time.Duration) *core.Lease {
		return acquire(t, locks, "readers", core.WithShared(), core.WithTTL(ttl))
	}
	short, medium, long, longest := read(2*time.Minute), read(10*time.Minute), read(time.Hour), read(2*time.Hour)
	release(t, longest)
	wantTTL("readers", time.Hour)
	must(t, medium.ReleaseAfter(t.Context(), 30*time.Minute))
	wantTTL("readers", time.Hour)
	release(t, long)
	wantTTL("readers", 30*time.Minute)
	release(t, short)
	wantTTL("readers", 30*time.Minute)
}

// Redis asks scripts to use only the keys that they declare, and some servers enforce that.
func TestRedis_ScriptsDeclareTheirKeys(t *testing.T) {
	server := redistest.Start(t)
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", server.Addr())
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = conn.Write([]byte("MONITOR\r\n"))
	must(t, err)
	monitor := bufio.NewScanner(conn)
	monitor.Scan() // OK

	useEveryScript(t, newLocks(t, core.Redis(server.Client())))
	must(t, server.Client().Echo(t.Context(), "finished").Err())

	// A line is like: +1700000000.1 [0 lua] "GET" "key"
	var declared []string
	checked := 0
	for monitor.Scan() && !strings.HasSuffix(monitor.Text(), `"finished"`) {
		client, command, _ := strings.Cut(monitor.Text(), `] "`)
		args := strings.Split(strings.TrimSuffix(command, `"`), `" "`)
		switch {
		case strings.HasPrefix(args[0], "EVAL"):
			n, err := strconv.Atoi(args[2])
			must(t, err)
			declared = args[3 : 3+n]
		case strings.HasSuffix(client, " lua") && len(args) > 1:
			checked++
			if !slices.Contains(declared, args[1]) {
				t.Errorf("%s uses %q, but the script declares %q", args[0], args[1], declared)
			}
		}
	}
	must(t, monitor.Err())
	if checked == 0 {
		t.Error("MONITOR has shown no command of a script")
	}
}

func useEveryScript(t *testing.T, locks *core.Locks) {
	ctx := context.Background()
	for i, mode := range []core.Option{core.WithFair(), core.WithShared()} {
		key := fmt.Sprint("k", i)
		lease := resume(t, locks, transfer(t, acquire(t, locks, key, mode)))
		must(t, lease.Extend(ctx, time.Minute))
		_, err := locks.Inspect(ctx, key)
		must(t, err)
		must(t, lease.Complete(ctx, []byte("paid"), time.Minute))
		must(t, locks.ForceRelease(ctx, key))
	}

	permit := acquire(t, locks, "permits", core.WithLimit(1))
	_, err := locks.Acquire(ctx, "permits", core.WithLimit(1), core.WithFair(), core.WithWait(time.Millisecond))
	wantErr(t, err, core.ErrNotAcquired)
	release(t, permit)
}
