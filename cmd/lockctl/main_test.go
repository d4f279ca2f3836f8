package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/internal/testutil/tracetest"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

// withRedis runs test on a Redis with an engine connected to it.
func withRedis(t *testing.T, test func(t *testing.T, addr string, rdb *redis.Client, locks *core.Locks)) {
	server := redistest.Start(t)
	rdb := server.Client()
	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:"), core.WithLabel("web-1/4711"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = locks.Close(ctx)
	})
	test(t, server.Addr(), rdb, locks)
}

// lockctl runs the program against addr.
func lockctl(t *testing.T, addr, input string, args ...string) (out string, err error) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	err = run(ctx, append([]string{"-redis", addr, "-prefix", "shop:"}, args...), strings.NewReader(input), &stdout, &stderr)
	return stdout.String() + stderr.String(), err
}

func mustAcquire(t *testing.T, locks *core.Locks, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := locks.Acquire(t.Context(), key, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

func TestList_AllModes(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, rdb *redis.Client, locks *core.Locks) {
		if out, err := lockctl(t, addr, "", "ls"); err != nil || out != "no locks\n" {
			t.Errorf("ls returned %v and printed %q, want no locks", err, out)
		}
		mustAcquire(t, locks, "order:42", core.WithTracer(tracetest.Request))
		for range 3 {
			mustAcquire(t, locks, "stock:7", core.WithShared())
		}
		mustAcquire(t, locks, "bad\n\x1b[31m\xff*", core.WithLabel("\x1b]0;title\x07"))
		if err := mustAcquire(t, locks, "done").ReleaseAfter(t.Context(), time.Minute); err != nil {
			t.Fatal(err)
		}
		go locks.Acquire(t.Context(), "order:42", core.WithFair(), core.WithWait(core.Forever)) // creates auxiliary keys
		// Keys that are not locks, and one of another service.
		rdb.Set(t.Context(), "shop:config", "a", 0)
		rdb.Set(t.Context(), "shop:cached", "a", time.Minute)
		rdb.RPush(t.Context(), "shop:list", "a")
		rdb.Set(t.Context(), "other:order:42", "a", time.Minute)

		out, err := lockctl(t, addr, "", "ls")
		lines := strings.Split(strings.TrimSpace(out), "\n")
		if err != nil || len(lines) != 5 {
			t.Fatalf("ls returned %v, want 5 lines in:\n%s", err, out)
		}
		for i, pattern := range []string{
			`^KEY +KIND +HOLDER +AGE +LEFT +WAIT +REQUEST$`,
			`^"bad\\n\\x1b\[31m\\xff\*" +exclusive +\\x1b\]0;title\\a .* 0 +-$`,
			`^done +done +web-1/4711 .* [0-9.]+ s `,
			`^order:42 +exclusive +web-1/4711 .* s +[01] +` + tracetest.TraceID + `$`,
			`^stock:7 +shared +web-1/4711 \+2 `,
		} {
			if !regexp.MustCompile(pattern).MatchString(lines[i]) {
				t.Errorf("line %d is %q, want %s", i, lines[i], pattern)
			}
		}
		if out, err := lockctl(t, addr, "", "ls", "sto"); err != nil || strings.Count(out, "\n") != 2 || !strings.Contains(out, "stock:7") {
			t.Errorf("ls sto returned %v, want only the heading and stock:7 in:\n%s", err, out)
		}
		var entries []entry
		out, err = lockctl(t, addr, "", "ls", "order:", "-json") // Flags may follow the command.
		if err := errors.Join(err, json.Unmarshal([]byte(out), &entries)); err != nil || len(entries) != 1 || entries[0].Key != "order:42" ||
			entries[0].Holders[0].Request != tracetest.TraceID || entries[0].Holders[0].Remaining <= 0 {
			t.Errorf("ls -json returned %v, want only order:42, with its holder's trace ID and remaining time, in:\n%s", err, out)
		}
	})
}

func TestTransferredLock(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, locks *core.Locks) {
		token, err := mustAcquire(t, locks, "order:42").Transfer(t.Context(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		wantOutput := func(command, pattern string) {
			t.Helper()
			out, err := lockctl(t, addr, "", strings.Fields(command)...)
			if err != nil || !regexp.MustCompile(pattern).MatchString(out) {
				t.Errorf("%s: %v, want %s in:\n%s", command, err, pattern, out)
			}
		}
		wantOutput("ls", `order:42 +transferred +web-1/4711 `)
		wantOutput("show order:42", `(?s)state +transferred, exclusive.*sent by +web-1/4711\n`)
		wantOutput("show order:42 -json", `"transferred": ?true`)

		if _, err := locks.Resume(t.Context(), token, core.WithLabel("worker-1/7")); err != nil {
			t.Fatal(err)
		}
		wantOutput("ls", `order:42 +exclusive +worker-1/7 `)
	})
}

// startWaiter makes another process wait for key until stop is called.
func startWaiter(t *testing.T, rdb *redis.Client, key string, opts ...core.Option) (stop func()) {
	t.Helper()
	locks, err := core.New(core.Redis(rdb), append(opts, core.WithPrefix("shop:"))...)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, err := locks.Acquire(t.Context(), key, core.WithWait(core.Forever)); !errors.Is(err, core.ErrClosed) {
			t.Error(err)
		}
	}()
	testwait.Until(t, "the waiter to be queued", func() bool {
		info, err := locks.Inspect(t.Context(), key)
		return err == nil && info.Waiters > 0
	})
	return func() {
		if err := locks.Close(t.Context()); err != nil {
			t.Error(err)
		}
		<-ended
	}
}

func TestShowAndForce_HeldKey(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, rdb *redis.Client, locks *core.Locks) {
		if out, err := lockctl(t, addr, "", "show", "order:42"); !errors.Is(err, errNotHeld) || !strings.Contains(out, "free") {
			t.Errorf("show returned %v, want errNotHeld and a free key in:\n%s", err, out)
		}
		if _, err := lockctl(t, addr, "", "-yes", "force", "order:42"); !errors.Is(err, errNotHeld) {
			t.Error(err)
		}
		lease := mustAcquire(t, locks, "order:\n42", core.WithTracer(tracetest.Request))
		if out, err := lockctl(t, addr, "", "show", `order:\n42`); err != nil || !strings.Contains(out, "waiting  none in other processes\n") {
			t.Errorf("show returned %v, want no waiters in:\n%s", err, out)
		}
		const next = "a3ce929d0e0e47364bf92f3577b34da6"
		stop := startWaiter(t, rdb, "order:\n42", core.WithLabel("web-2/\x1b815"), core.WithTracer(tracetest.Note("00-"+next+"-00f067aa0ba902b7-01")))
		out, err := lockctl(t, addr, "", "show", `order:\n42`)
		for _, want := range []string{`key      "order:\n42"`, "state    held, exclusive", "waiting  at least 1\n",
			"holder   web-1/4711\nrequest  " + tracetest.TraceID + "\nsince ", "waiter   web-2/\\x1b815\nrequest  " + next + "\nsince "} {
			if err != nil || !strings.Contains(out, want) {
				t.Errorf("%v, no %q in\n%s", err, want, out)
			}
		}
		var shown entry
		out, err = lockctl(t, addr, "", "-json", "show", `order:\n42`)
		if err := errors.Join(err, json.Unmarshal([]byte(out), &shown)); err != nil || shown.Waiters != 1 || len(shown.Line) != 1 ||
			shown.Line[0].Label != "web-2/\x1b815" || shown.Line[0].Request != next || time.Since(shown.Line[0].Since) > time.Minute {
			t.Errorf("show -json returned %v, want one waiter with its label, request and time in:\n%s", err, out)
		}
		if out, _ := lockctl(t, addr, "", "-prefix", "", "show", `order:\n42`); !strings.Contains(out, ` -prefix shop: show "order:\n42"`) {
			t.Errorf("no hint with the prefix: %s", out)
		}
		stop()
		for _, input := range []string{"", "no\n", "y\n"} {
			if out, err := lockctl(t, addr, input, "force", `order:\n42`); err == nil || !strings.Contains(out, "web-1/4711") {
				t.Errorf("force with the input %q returned %v, want an error, and the holder in:\n%s", input, err, out)
			}
		}
		if lease.Context().Err() != nil {
			t.Fatal("released without confirmation")
		}
		if out, err := lockctl(t, addr, "yes\n", "force", `order:\n42`); err != nil || !strings.Contains(out, "free\n") {
			t.Errorf("a confirmed force returned %v, want a free key in:\n%s", err, out)
		}
		if info, err := locks.Inspect(t.Context(), "order:\n42"); err != nil || info.Held {
			t.Errorf("after force, Inspect returned %+v, %v; want a free key", info, err)
		}
		mustAcquire(t, locks, "b")
		if out, err := lockctl(t, addr, "", "-yes", "-json", "force", "b"); err != nil || out != `{"forced":true,"key":"b"}`+"\n" {
			t.Errorf("force -json returned %v, want only the key b as forced in:\n%s", err, out)
		}
	})
}

// promptReader calls its function when lockctl reads the confirmation.
type promptReader func() string

func (r promptReader) Read(text []byte) (int, error) { return copy(text, r()), io.EOF }

// A confirmation covers the holder that was shown, not one that has replaced it.
func TestForce_HolderChangedDuringPrompt(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, locks *core.Locks) {
		lease := mustAcquire(t, locks, "order:42")
		force := func(meanwhile func()) error {
			input := promptReader(func() string { meanwhile(); return "yes\n" })
			return run(t.Context(), []string{"-redis", addr, "-prefix", "shop:", "force", "order:42"}, input, io.Discard, io.Discard)
		}
		release := func() {
			if err := lease.Release(t.Context()); err != nil {
				t.Error(err)
			}
		}
		err := force(func() {
			release()
			lease = mustAcquire(t, locks, "order:42")
		})
		if info, _ := locks.Inspect(t.Context(), "order:42"); err == nil || !info.Held {
			t.Errorf("the next holder lost it: %v, %+v", err, info)
		}
		if err := force(release); !errors.Is(err, errNotHeld) {
			t.Errorf("free meanwhile: %v", err)
		}
	})
}

func TestForce_Interrupted(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, locks *core.Locks) {
		mustAcquire(t, locks, "order:42")
		ctx, interrupt := context.WithCancel(t.Context())
		keyboard, typed := io.Pipe()
		defer typed.Close()
		timeout := time.AfterFunc(10*time.Second, func() { typed.Close() })
		out := &writeRecorder{}
		out.then = func(n int) {
			if strings.Contains(out.all[n-1], "(yes/no)") {
				interrupt()
			}
		}
		err := run(ctx, []string{"-redis", addr, "-prefix", "shop:", "force", "order:42"}, keyboard, out, out)
		if !timeout.Stop() || err == nil || !strings.Contains(err.Error(), "not released") {
			t.Errorf("still waiting for confirmation: %v", err)
		}
	})
}

// Only the size of a stored result is shown.
func TestShow_CompletedKey(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, locks *core.Locks) {
		if err := mustAcquire(t, locks, "report").Complete(t.Context(), []byte("secret"), time.Hour); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"show", "report"}, {"-json", "show", "report"}} {
			out, err := lockctl(t, addr, "", args...)
			if err != nil || strings.Contains(out, "secret") || !strings.Contains(out, "web-1/4711") ||
				!strings.Contains(out, "6 bytes") && !strings.Contains(out, `"answer":6,`) {
				t.Errorf("show returned %v, want the label and the result's size, but not the result, in:\n%s", err, out)
			}
		}
		if out, err := lockctl(t, addr, "no\n", "force", "report"); err == nil || !strings.Contains(out, "runs the work again") {
			t.Errorf("a declined force returned %v, want an error, and a warning that the work runs again in:\n%s", err, out)
		}
	})
}

// For a free key, show prints the commands for similar keys.
func TestShow_SimilarKeys(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, rdb *redis.Client, locks *core.Locks) {
		other, err := core.New(core.Redis(rdb), core.WithPrefix("it's:"), core.WithLabel("web-2/815"))
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close(t.Context())
		if err := mustAcquire(t, other, "first").Release(t.Context()); err != nil { // so that its prefix is known
			t.Fatal(err)
		}
		defer mustAcquire(t, other, "order:42").Release(t.Context())
		for _, key := range []string{"orderID:42", "sku:42", "order:421", "order:43"} {
			mustAcquire(t, locks, key)
		}
		if err := mustAcquire(t, locks, "orders:42").ReleaseAfter(t.Context(), time.Minute); err != nil {
			t.Fatal(err)
		}

		out, err := lockctl(t, addr, "", "show", "order:42")
		_, hints, _ := strings.Cut(out, "Similar keys that are held or done:\n\n")
		want := strings.ReplaceAll(`  lockctl -redis ADDR -prefix 'it'\''s:' show order:42   # held by web-2/815
  lockctl -redis ADDR -prefix shop: show orderID:42   # held by web-1/4711
  lockctl -redis ADDR -prefix shop: show orders:42   # done by web-1/4711
`, "ADDR", addr)
		if !errors.Is(err, errNotHeld) || hints != want {
			t.Errorf("%v\n%s\nwant\n%s", err, out, want)
		}
		var shown entry
		out, _ = lockctl(t, addr, "", "-json", "show", "order:42")
		if err := json.Unmarshal([]byte(out), &shown); err != nil || len(shown.Similar) != 3 || shown.Similar[2] != (hint{Prefix: "shop:", jsonKey: jsonKey{Key: "orders:42"}, Label: "web-1/4711", Completed: true}) {
			t.Errorf("decoding show -json returned %v, want 3 similar keys, the last the completed orders:42, in:\n%s", err, out)
		}
		if out, _ := lockctl(t, addr, "", "show", "42"); strings.Count(out, ":42   #") != 4 {
			t.Errorf("a value alone should find all that end in it:\n%s", out)
		}
		mustAcquire(t, locks, "-job:7")
		if out, _ := lockctl(t, addr, "", "show", "job:7"); !strings.Contains(out, " -prefix shop: show -- -job:7   #") {
			t.Errorf("a key that is read as a flag:\n%s", out)
		}
	})
}

// A route with a cooldown has a second key, which rejects requests even when the first is free.
func TestForce_NamesTheCooldownKey(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, locks *core.Locks) {
		const operation = "POST /orders/:order/pay order:42"
		payment := mustAcquire(t, locks, operation)
		mustAcquire(t, locks, "order:42")
		want := "lockctl -redis " + addr + " -prefix shop: show \"" + operation + "\"   # held by web-1/4711\n"
		if out, err := lockctl(t, addr, "", "-yes", "force", "order:42"); err != nil || !strings.HasPrefix(out, "order:42: free\n") ||
			!strings.HasSuffix(out, "done:\n\n  "+want) {
			t.Errorf("force returned %v, want order:42 free and then the hint %q in:\n%s", err, want, out)
		}
		if err := payment.ReleaseAfter(t.Context(), time.Minute); err != nil {
			t.Fatal(err)
		}
		want = strings.Replace(want, "held", "done", 1)
		for _, word := range []string{"show", "force"} {
			if out, err := lockctl(t, addr, "", word, "order:42"); !errors.Is(err, errNotHeld) || !strings.Contains(out, want) {
				t.Errorf("%s returned %v, want errNotHeld and the hint %q in:\n%s", word, err, want, out)
			}
		}
		if out, err := lockctl(t, addr, "", "-yes", "force", operation); err != nil || out != `"`+operation+`"`+": free\n" {
			t.Errorf("force of the cooldown's key returned %v, want only that key as free in:\n%s", err, out)
		}
	})
}

func TestWatch_PrintsChanges(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, locks *core.Locks) {
		lease := mustAcquire(t, locks, "order:42")
		ctx, cancel := context.WithCancel(t.Context())
		out := &writeRecorder{}
		out.then = func(n int) {
			switch n {
			case 1:
				if err := lease.Release(ctx); err != nil {
					t.Error(err)
				}
			case 2:
				cancel()
			}
		}
		err := run(ctx, []string{"-redis", addr, "-prefix", "shop:", "-json", "-every", "100ms", "watch"}, nil, out, out)
		if err != nil || !strings.Contains(out.all[0], `"order:42"`) || out.all[1] != "[]\n" {
			t.Errorf("watch returned %v and printed %q, want order:42 and then an empty list", err, out.all)
		}
	})
}

func TestWatch_SurvivesAnOutage(t *testing.T) {
	server := redistest.Start(t)
	ctx, cancel := context.WithCancel(t.Context())
	out := &writeRecorder{}
	out.then = func(n int) {
		if n == 1 {
			server.Kill()
		} else {
			cancel()
		}
	}
	err := run(ctx, []string{"-redis", server.Addr(), "-json", "-every", "100ms", "watch"}, nil, out, out)
	if err != nil || len(out.all) < 2 || !strings.HasPrefix(out.all[1], "lockctl: ") {
		t.Errorf("watch returned %v and printed %q, want it to print the outage's error and go on", err, out.all)
	}
}

// writeRecorder records each write and then calls then.
type writeRecorder struct {
	all  []string
	then func(n int)
}

func (r *writeRecorder) Write(text []byte) (int, error) {
	r.all = append(r.all, string(text))
	r.then(len(r.all))
	return len(text), nil
}

// stoppedRedis returns the address of a server that was killed. The test keeps its port reserved.
func stoppedRedis(t *testing.T) string {
	server := redistest.Start(t)
	server.Kill()
	return server.Addr()
}

func TestUsage_ShowsNoPassword(t *testing.T) {
	addr := stoppedRedis(t)
	t.Setenv("REDIS_URL", "redis://:secret@"+addr)
	for _, arg := range []string{"-h", "-x", "lss"} {
		var stderr bytes.Buffer
		if err := run(t.Context(), []string{arg}, nil, &stderr, &stderr); strings.Contains(stderr.String(), "secret") {
			t.Errorf("lockctl %s returned %v, want no password in:\n%s", arg, err, &stderr)
		}
	}
	if err := run(t.Context(), []string{"ls"}, nil, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), addr) {
		t.Errorf("$REDIS_URL is not used: %v", err)
	}
}

func TestUsage_InvalidArguments(t *testing.T) {
	addr := stoppedRedis(t)
	for _, args := range [][]string{
		{}, {"list"}, {"show"}, {"show", "a", "b"}, {"force", ""}, {"ls", "a", "b"}, {"-every", "1ms", "watch"}, {"-x", "ls"},
	} {
		if out, err := lockctl(t, addr, "", args...); !errors.Is(err, errUsage) || !strings.Contains(out, "lockctl [flags] ls") {
			t.Errorf("lockctl %v returned %v, want errUsage and the usage in:\n%s", args, err, out)
		}
	}
}

// A prefix is used as given, with a warning on stderr if it lacks a separator.
func TestPrefix_WithoutSeparator(t *testing.T) {
	withRedis(t, func(t *testing.T, addr string, _ *redis.Client, _ *core.Locks) {
		for prefix, hint := range map[string]bool{"shop": true, "shop2": true, "shop:": false, "shop/": false, "": false} {
			var stdout, stderr bytes.Buffer
			err := run(t.Context(), []string{"-redis", addr, "-prefix", prefix, "ls"}, nil, &stdout, &stderr)
			if err != nil || stdout.String() != "no locks\n" || strings.Contains(stderr.String(), "-prefix "+prefix+":") != hint {
				t.Errorf("ls with the prefix %q returned %v and printed %q and %q; want no locks, and a hint: %v", prefix, err, &stdout, &stderr, hint)
			}
		}
	})
}

// On a RedLock node the note starts with digits of the owner token, which must not be shown.
func TestShow_RedLockNode(t *testing.T) {
	first := redistest.Start(t)
	nodes := []redis.UniversalClient{first.Client(), redistest.Start(t).Client(), redistest.Start(t).Client()}
	locks, err := core.New(core.RedLock(nodes), core.WithPrefix("shop:"))
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close(t.Context())

	// Each case has its own key, because Release can return before the first node has freed it.
	for key, c := range map[string]struct {
		want string
		opts []core.Option
	}{
		"order:42": {"? (needs otellock", nil},
		"order:43": {tracetest.TraceID + "\n", []core.Option{core.WithTracer(tracetest.Request)}},
	} {
		lease := mustAcquire(t, locks, key, c.opts...)
		// The other two nodes are a majority, so the first may get the lock a moment later.
		testwait.Until(t, "the first node to hold the lock", func() bool {
			return nodes[0].Exists(t.Context(), "shop:"+key).Val() == 1
		})
		if out, err := lockctl(t, first.Addr(), "", "show", key); err != nil || !strings.Contains(out, "request  "+c.want) {
			t.Errorf("show returned %v, want the request %s in:\n%s", err, c.want, out)
		}
		if err := lease.Release(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

// A Sentinel has no locks, and rejects every command as unknown.
func TestConnect_Sentinel(t *testing.T) {
	addr := redistest.StartSentinel(t, 0, 1).Sentinels()[0].Addr()
	if _, err := lockctl(t, addr, "", "ls"); err == nil || !strings.Contains(err.Error(), "get-master-addr-by-name") {
		t.Error(err)
	}
}

func TestConnect_Refused(t *testing.T) {
	addr := stoppedRedis(t)
	_, err := lockctl(t, addr, "", "ls")
	if err == nil || !strings.Contains(err.Error(), "cannot connect to Redis at "+addr+": ") {
		t.Error(err)
	}
	for _, invalid := range []string{"redis://:secret@[", "user:secret@" + addr} {
		if _, err = lockctl(t, invalid, "", "ls"); err == nil || strings.Contains(err.Error(), "secret") {
			t.Error(err)
		}
	}
}

// listen calls handle for each connection to the returned address, until the test ends.
func listen(t *testing.T, handle func(net.Conn)) (addr string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	var handlers sync.WaitGroup
	handlers.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			handlers.Go(func() {
				defer conn.Close()
				handle(conn)
			})
		}
	})
	t.Cleanup(func() {
		listener.Close()
		handlers.Wait()
	})
	return listener.Addr().String()
}

// A server without TLS never replies to a handshake. That must cost one timeout, not five.
func TestConnect_ServerWithoutTLS(t *testing.T) {
	t.Parallel()
	var dials atomic.Int32
	addr := listen(t, func(net.Conn) {
		dials.Add(1)
		<-t.Context().Done()
	})

	_, err := lockctl(t, "rediss://"+addr, "", "ls")
	if n := dials.Load(); err == nil || n != 1 {
		t.Errorf("got %v after %d dials, want an error after one", err, n)
	}
}

// A server that requires TLS closes a plain connection. The error names the address that works.
func TestConnect_ServerRequiresTLS(t *testing.T) {
	addr := listen(t, func(conn net.Conn) { _, _ = conn.Read(make([]byte, 4096)) })

	if _, err := lockctl(t, addr, "", "ls"); err == nil || !strings.Contains(err.Error(), "-redis rediss://"+addr) {
		t.Error(err)
	}
}

func TestPrintTable_FitsTheTerminal(t *testing.T) {
	long := strings.Repeat("long/", 60)
	info := core.Info{Key: long + "end", Held: true, Holders: []core.Holder{{Label: strings.Repeat("host", 30), Note: string(tracetest.Request)}}}
	for _, width := range []int{80, 120} {
		var out bytes.Buffer
		if err := printTable(&out, [][]string{columns, row(info)}, width, 0); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(out.String()) {
			if n := utf8.RuneCountInString(strings.TrimSpace(line)); n > width && line != info.Key+"\n" {
				t.Errorf("%d columns of %d: %s", n, width, line)
			}
		}
		if !strings.Contains(out.String(), "…") || !strings.Contains(out.String(), info.Key+"\n") {
			t.Errorf("width %d: want a shortened cell and the whole key in:\n%s", width, out.String())
		}
	}
	var out bytes.Buffer // no terminal, so nothing is cut
	if err := printLocks(&out, []core.Info{info, info, info}, 1); err != nil || !strings.HasSuffix(out.String(), "… and 2 more\n") ||
		!strings.Contains(out.String(), info.Key) || !strings.Contains(out.String(), tracetest.TraceID) {
		t.Errorf("printLocks returned %v, want one whole row and a count of 2 more in:\n%s", err, out.String())
	}
}
