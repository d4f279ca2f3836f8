package redisconn_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// prefixHook puts a prefix before every key.
type prefixHook struct {
	prefix         string
	restores       bool // it undoes the change when the command returns
	skipsPipelines bool
	skipsScripts   bool
	prefixesScript bool // it takes the first argument of every command for a key
}

func (h prefixHook) rewrite(cmd redis.Cmder) (undo func()) {
	args := cmd.Args()
	original := slices.Clone(args)

	var keys []any
	switch name := cmd.Name(); {
	case name == "mget":
		keys = args[1:]
	case slices.Contains([]string{"set", "get", "pttl", "del", "exists"}, name):
		keys = args[1:2]
	case name != "eval" && name != "evalsha", h.skipsScripts:
	case h.prefixesScript:
		keys = args[1:2]
	default:
		keys = args[3 : 3+args[2].(int)]
	}
	for i, key := range keys {
		keys[i] = h.prefix + key.(string)
	}

	return func() {
		if h.restores {
			copy(args, original)
		}
	}
}

func (prefixHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h prefixHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		defer h.rewrite(cmd)()
		return next(ctx, cmd)
	}
}

func (h prefixHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	if h.skipsPipelines {
		return next
	}
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			defer h.rewrite(cmd)()
		}
		return next(ctx, cmds)
	}
}

// printingHook prints the arguments of every command, as tracing hooks do.
type printingHook struct {
	mu      sync.Mutex
	printed strings.Builder
	errs    []error
}

func (h *printingHook) print(cmds ...redis.Cmder) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, cmd := range cmds {
		fmt.Fprintf(&h.printed, "%s %v %#v\n", cmd.String(), cmd.Args(), cmd.Args())
		if err := cmd.Err(); err != nil {
			h.errs = append(h.errs, err)
		}
	}
}

func (*printingHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *printingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.print(cmd)
		return next(ctx, cmd)
	}
}

func (h *printingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.print(cmds...)
		return next(ctx, cmds)
	}
}

// Two tenants use the same key. Neither sees the other's lock or result, whatever the client.
func TestHooks_RewritingAppliesToEveryCommand(t *testing.T) {
	t.Parallel()
	server, cluster := redistest.Start(t), redistest.StartCluster(t, 2, 0)
	clients := map[string]func() redis.UniversalClient{
		"default":    func() redis.UniversalClient { return server.Client() },
		"not cloned": func() redis.UniversalClient { return server.NewClient(usedAsItIs) },
		"wrapped":    func() redis.UniversalClient { return wrappedClient{server.Client()} },
		"Cluster":    func() redis.UniversalClient { return cluster.Client() },
	}
	hooks := map[string]prefixHook{"in place": {}, "restoring": {restores: true}, "without pipelines": {skipsPipelines: true}}

	for clientName, newClient := range clients {
		for hookName, hook := range hooks {
			t.Run(clientName+"/"+hookName, func(t *testing.T) {
				for _, hook.prefix = range []string{"a:", "{b}:"} {
					rdb := newClient()
					rdb.AddHook(hook)
					store := open(t, rdb)
					h := acquire(t, store, hold(t.Name()))
					if newClient().Exists(t.Context(), hook.prefix+t.Name()).Val() != 1 {
						t.Errorf("the lock is not stored under %q", hook.prefix)
					}

					// A subscription would not see the rewritten channel, so waiters must poll.
					var busy *driver.NotAcquiredError
					if _, err := store.Acquire(t.Context(), hold(t.Name())); !errors.As(err, &busy) || !busy.Silent {
						t.Errorf("got %#v, want a refusal without notifications", err)
					}
					must(t, errorOf(store.Extend(t.Context(), h)))
					must(t, errorOf(store.Release(t.Context(), h, driver.After{Keep: time.Minute, Result: []byte(hook.prefix)})))
				}
			})
		}
	}
}

// A hook that leaves scripts alone must not apply to plain commands either.
func TestHooks_PartialRewritingAppliesToNone(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).NewClient(usedAsItIs)
	rdb.AddHook(prefixHook{prefix: "a:", skipsScripts: true})
	store := open(t, rdb)

	h := acquire(t, store, hold("k"))
	want(t, errorOf(store.Acquire(t.Context(), waiting(hold("k")))), driver.ErrNotAcquired)
	must(t, release(store, h))
}

func TestHooks_UnsafeOnesAreRefused(t *testing.T) {
	t.Parallel()
	server, cluster := redistest.Start(t), redistest.StartCluster(t, 1, 0)
	hooked := func(rdb redis.UniversalClient, hook prefixHook) redis.UniversalClient {
		hook.prefix = "a:"
		rdb.AddHook(hook)
		return rdb
	}
	onNodes := cluster.Client()
	onNodes.OnNewNode(func(node *redis.Client) { hooked(node, prefixHook{}) })

	for reason, rdb := range map[string]redis.UniversalClient{
		"exactly the KEYS":         hooked(server.Client(), prefixHook{prefixesScript: true}),
		"differently in pipelines": hooked(server.Client(), prefixHook{skipsPipelines: true}),
		"on the nodes":             onNodes,
	} {
		h := hold("k")
		if reason == "differently in pipelines" {
			h.Replicas, h.ReplicaTimeout = 1, time.Millisecond
		}
		_, err := open(t, rdb).Acquire(t.Context(), h)
		want(t, err, driver.ErrInvalidOption)
		wantText(t, err, reason)
	}
}

func TestHooks_SeeNoSecrets(t *testing.T) {
	t.Parallel()
	rdb, hook := redistest.Start(t).NewClient(usedAsItIs), &printingHook{}
	rdb.AddHook(hook)
	store := open(t, rdb)

	h, joined := acquire(t, store, hold("k")), hold("k")
	joined.Join = h.Owner
	must(t, release(store, acquire(t, store, joined)))
	must(t, errorOf(store.Extend(t.Context(), h)))
	must(t, errorOf(store.Release(t.Context(), h, driver.After{Keep: time.Minute, Result: []byte("card 4242")})))

	printed := hook.printed.String()
	if !strings.Contains(printed, "SET k ? NX") {
		t.Fatalf("the hook has not seen the acquisition:\n%s", printed)
	}
	for _, secret := range []string{h.Owner, joined.Owner, "card 4242"} {
		if strings.Contains(printed, secret) {
			t.Errorf("the hook has seen %q", secret)
		}
	}
}

// Hooks such as redisotel's see the commands if the client obeys contexts and does not retry.
func TestHooks_SeeCommands(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).NewClient(usedAsItIs)
	seen := &recordingHook{}
	rdb.AddHook(seen)
	store := open(t, rdb)
	must(t, release(store, acquire(t, store, hold("k"))))
	if names := strings.Join(seen.names, " "); !strings.Contains(names, "set time mget pttl") || !strings.Contains(names, "evalsha") {
		t.Errorf("the hook saw %q", names)
	}
}

// A hook may keep commands and read them later, so they must not be reused.
func TestHooks_MayKeepCommands(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).NewClient(usedAsItIs)
	seen := &recordingHook{}
	rdb.AddHook(seen)
	store := open(t, rdb)
	for i := range 20 {
		acquire(t, store, hold(fmt.Sprint("k", i)))
	}
	keys := map[any]bool{}
	for _, cmd := range seen.kept {
		if cmd.Name() == "set" {
			keys[cmd.Args()[1]] = true
		}
	}
	if len(keys) != 20 {
		t.Errorf("of 20 keys the hook has %d", len(keys))
	}
}

type recordingHook struct {
	names []string
	kept  []redis.Cmder
}

func (c *recordingHook) DialHook(next redis.DialHook) redis.DialHook { return next }
func (c *recordingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		c.names = append(c.names, cmd.Name())
		return next(ctx, cmd)
	}
}
func (c *recordingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		c.kept = append(c.kept, cmds...)
		for _, cmd := range cmds {
			c.names = append(c.names, cmd.Name())
		}
		return next(ctx, cmds)
	}
}

type tenantKey struct{}

// tenantHook takes the prefix from the context, if that has one.
type tenantHook struct{ prefixHook }

func (tenantHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		prefix, _ := ctx.Value(tenantKey{}).(string)
		return prefixHook{prefix: prefix}.ProcessHook(next)(ctx, cmd)
	}
}

// A prefix from the context is refused, even if the first caller has none.
func TestHooks_PrefixFromContextIsRefused(t *testing.T) {
	t.Parallel()
	server, cluster := redistest.Start(t), redistest.StartCluster(t, 1, 0)
	ofTenant := context.WithValue(t.Context(), tenantKey{}, "a:")

	for _, rdb := range []redis.UniversalClient{server.Client(), cluster.Client()} {
		rdb.AddHook(tenantHook{})
		fresh, used := open(t, rdb), open(t, rdb)
		warm(t, used)

		for _, store := range []driver.Backend{fresh, used, used} {
			_, err := store.Acquire(ofTenant, hold("k"))
			want(t, err, driver.ErrInvalidOption)
			wantText(t, err, "depending on the context")
		}
		warm(t, used)
	}
}

// A hook may read the context, as tracing hooks do. That costs one more dry run, not one per call.
func TestHooks_MayReadContext(t *testing.T) {
	t.Parallel()
	rdb, seen := redistest.Start(t).Client(), &printingHook{}
	rdb.AddHook(seen)
	rdb.AddHook(tenantHook{})
	store := open(t, rdb)
	dryRuns := func() int { return strings.Count(seen.printed.String(), "latchkit~none") }
	warm(t, store)
	first := dryRuns()

	withoutEffect := context.WithValue(t.Context(), tenantKey{}, "")
	for i := range 3 {
		must(t, errorOf(store.Acquire(withoutEffect, hold(fmt.Sprint(i)))))
	}
	if n := dryRuns(); n != 2*first {
		t.Errorf("%d dry runs, want 2", n/first)
	}
}

// stubHook fails every command without passing it on, as redismock does for an unexpected one.
type stubHook struct{ prefixHook }

var errUnexpected = errors.New("the command was not expected")

func (stubHook) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(context.Context, redis.Cmder) error { return errUnexpected }
}

func (stubHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(_ context.Context, cmds []redis.Cmder) error {
		cmds[0].SetErr(errUnexpected)
		return errUnexpected
	}
}

// A mock is a client with a hook that passes nothing on. The server at its address gets no lock.
func TestHooks_MockIsObeyed(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	mock := server.Client()
	mock.AddHook(stubHook{})
	store := open(t, mock)

	for _, h := range []driver.Hold{hold("plain"), waiting(hold("script"))} {
		want(t, errorOf(store.Acquire(t.Context(), h)), errUnexpected)
		want(t, release(store, h), errUnexpected)
	}
	if keys := server.Client().Keys(t.Context(), "*").Val(); len(keys) > 0 {
		t.Errorf("the server has the keys %q", keys)
	}
}

// Tracing hooks describe a command, with its error, before they pass it on.
func TestHooks_SeeNoErrorBeforeTheReply(t *testing.T) {
	t.Parallel()
	rdb, hook := redistest.Start(t).NewClient(usedAsItIs), &printingHook{}
	rdb.AddHook(hook)
	warm(t, open(t, rdb))

	if !strings.Contains(hook.printed.String(), "SET ") || len(hook.errs) > 0 {
		t.Errorf("the hook saw the errors %v in:\n%s", hook.errs, hook.printed.String())
	}
}

// resultHook records the errors that a tracer would report. Like redisotel, it ignores [redis.Nil].
type resultHook struct {
	printingHook
	dryRuns int
}

func (h *resultHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if isDryRun([]redis.Cmder{cmd}) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.dryRuns++
			if err != nil && !errors.Is(err, redis.Nil) {
				h.errs = append(h.errs, err)
			}
		}
		return err
	}
}

// Each process makes a dry run, so an error in it would show in a trace after each deployment.
func TestHooks_DryRunOnClusterShowsNoError(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, 1, 0)
	rdb, onCluster, onNode := cluster.Client(), &resultHook{}, &resultHook{}
	rdb.AddHook(onCluster)
	rdb.OnNewNode(func(node *redis.Client) { node.AddHook(onNode) })
	healthyStore{t, open(t, rdb)}.mustAcquire(hold("k"))

	if onCluster.dryRuns == 0 || len(onCluster.errs)+len(onNode.errs) > 0 {
		t.Errorf("in %d commands, the Cluster's hook saw %v and the node's %v", onCluster.dryRuns, onCluster.errs, onNode.errs)
	}
	if n := calls(cluster.Nodes()[0].Client(), "eval"); n > 0 {
		t.Errorf("the server has run %d scripts of the dry run", n)
	}
}
