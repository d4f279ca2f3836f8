package redisconn

import (
	"context"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
)

// hookEffect describes what the hooks of a client do to keys, for example to prefix them with a
// tenant. Such a hook must apply to every command. It would not by itself: a clone has no hooks
// before go-redis 9.24, and the clients of a Cluster's nodes never have those of the Cluster.
//
// The effect is found by a dry run: harmless commands pass through the hooks and are stopped
// before they reach the network. That costs no round trip, and works while the server is down.
type hookEffect struct {
	// rewritesKeys is set if any key was changed. Each request is then one script, sent alone
	// through the user's client.
	rewritesKeys bool
	// key is what the key of the dry run's script has become.
	key string
	// prefix is what the hooks put before the keys of a script, if that is all they do.
	prefix string
	// keepsSuffix reports whether prefix describes the change.
	keepsSuffix bool
	// pipelinesDiffer is set if a script gets other keys in a pipeline than it gets alone.
	pipelinesDiffer bool
	// passesNothing is set if no command got through the hooks, as with a mock.
	passesNothing bool
	// err is set if no script can work with these hooks.
	err error
}

const (
	dryRunScript = "return 0"
	dryRunHash   = "06d3d9b2060dd51343d5f19f0e531f15c507e3d1" // of dryRunScript
)

// dryRunScripts returns an EVAL and an EVALSHA on key.
func dryRunScripts(ctx context.Context, key string) (eval, evalSha *redis.Cmd) {
	return redis.NewCmd(ctx, "EVAL", dryRunScript, 1, key), redis.NewCmd(ctx, "EVALSHA", dryRunHash, 1, key)
}

// scriptArgs are the arguments of a dry run's script as they would reach the server.
type scriptArgs struct{ script, key string }

func scriptArgsOf(cmd redis.Cmder) scriptArgs {
	args := cmd.Args()
	if len(args) < 4 {
		return scriptArgs{}
	}
	return scriptArgs{argText(args[1]), argText(args[3])}
}

func argText(arg any) string {
	if b, ok := arg.([]byte); ok {
		return string(b)
	}
	return fmt.Sprint(arg)
}

// newHookEffect derives the effect from what the hooks made of the scripts on key.
func newHookEffect(key string, eval, evalSha scriptArgs) hookEffect {
	effect := hookEffect{rewritesKeys: eval.key != key, key: eval.key}
	if prefix, ok := strings.CutSuffix(eval.key, key); ok {
		effect.prefix, effect.keepsSuffix = prefix, true
	}

	// A hook may replace EVAL by EVALSHA or the reverse, but it must not take the script for a key.
	isIntact := func(a scriptArgs) bool { return a.script == dryRunScript || a.script == dryRunHash }
	if !isIntact(eval) || !isIntact(evalSha) || eval.key != evalSha.key {
		effect.err = unsafeClient("a hook of the Redis client does not rewrite exactly the KEYS of both EVAL and EVALSHA: " +
			"use a client without that hook, and WithPrefix")
	}
	return effect
}

// clientHookEffect runs the dry run on a client of one server. A Conn has a copy of the client's
// hooks and takes no connection until it needs one, so an innermost hook can intercept everything.
func clientHookEffect(ctx context.Context, client *redis.Client, key string) hookEffect {
	conn := client.Conn()
	defer func() { _ = conn.Close() }()
	intercepted := &interceptor{}
	conn.AddHook(intercepted)

	// A command that another hook handles by itself is never intercepted, and counts as unchanged.
	run := func(cmd redis.Cmder) scriptArgs {
		intercepted.script = scriptArgsOf(cmd)
		_ = conn.Process(ctx, cmd)
		return intercepted.script
	}
	eval, evalSha := dryRunScripts(ctx, key)
	alone := run(eval)
	effect := newHookEffect(key, alone, run(evalSha))

	_, evalSha = dryRunScripts(ctx, key)
	pipe := conn.Pipeline()
	_ = pipe.BatchProcess(ctx, evalSha, redis.NewStringCmd(ctx, "GET", key),
		redis.NewStringSliceCmd(ctx, "MGET", key), redis.NewIntCmd(ctx, "PTTL", key))
	_, _ = pipe.Exec(ctx)

	effect.passesNothing = !intercepted.reached
	effect.pipelinesDiffer = intercepted.script.key != alone.key
	effect.rewritesKeys = effect.rewritesKeys || effect.pipelinesDiffer
	for _, plain := range intercepted.plainKeys {
		effect.rewritesKeys = effect.rewritesKeys || plain != key
	}
	return effect
}

// interceptor is a hook that records keys instead of sending commands.
type interceptor struct {
	reached   bool       // by any command
	script    scriptArgs // of the latest script
	plainKeys []string   // of all other commands
}

func (*interceptor) DialHook(next redis.DialHook) redis.DialHook { return next }

func (i *interceptor) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(_ context.Context, cmd redis.Cmder) error {
		i.record(cmd)
		return nil
	}
}

func (i *interceptor) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(_ context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			i.record(cmd)
		}
		return nil
	}
}

func (i *interceptor) record(cmd redis.Cmder) {
	i.reached = true
	switch cmd.Name() {
	case "eval", "evalsha":
		i.script = scriptArgsOf(cmd)
	case "get", "mget", "pttl":
		i.plainKeys = append(i.plainKeys, argText(cmd.Args()[1]))
	}
}

// clusterHookEffect runs the dry run on a Cluster client. Its hooks cannot be copied, so the
// commands are stopped by a cancelled context instead. Pipelines need no check, because they always
// go straight to a node.
func clusterHookEffect(ctx context.Context, client redis.UniversalClient, key string) hookEffect {
	cancelled, cancel := context.WithCancel(ctx)
	cancel()

	run := func(cmd *redis.Cmd) scriptArgs {
		// Without a step count, go-redis 9.22 first fetches COMMAND from a random node.
		if c, ok := any(cmd).(interface{ SetStepCount(int8) }); ok {
			c.SetStepCount(1)
		}

		// A hook may restore the arguments when it returns, so look at them whenever the context is
		// checked, too.
		original := scriptArgsOf(cmd)
		seen := original
		observe := func() {
			if args := scriptArgsOf(cmd); args != original {
				seen = args
			}
		}
		_ = client.Process(observedContext{cancelled, observe}, cmd)
		observe()
		return seen
	}

	eval, evalSha := dryRunScripts(ctx, key)
	return newHookEffect(key, run(eval), run(evalSha))
}

// observedContext wraps a cancelled context, and calls observe whenever its Done method is called.
type observedContext struct {
	context.Context
	observe func()
}

func (c observedContext) Done() <-chan struct{} {
	c.observe()
	return c.Context.Done()
}

// Err becomes the error of the command. Tracing hooks report [context.Canceled] as a failure, but not
// [redis.Nil].
func (observedContext) Err() error { return redis.Nil }
