package redisconn

// Prepare learns what must be known about the client before r can be built, and checks that r is
// safe with it. It may change r.Slot. Only the first requests have to wait for anything. Its error
// is classified.
func (rt *Router) Prepare(r *Request) error {
	if rt.unusable != nil {
		return rt.unusable
	}
	r.server, r.unwritten = rt.entry, true

	if rt.cluster != nil {
		if err := rt.cluster.load(r.deadline, rt.entry.health); err != nil && !rt.divertToWrapper(r, err) {
			return rt.ClassifyError(r, err)
		}
	}
	if err := rt.hooks.examine(r); err != nil {
		r.server = nil // a slow hook is no evidence about the server
		return rt.ClassifyError(r, err)
	}

	if rt.cluster != nil && rt.hooks.effect.prefix != "" {
		r.Slot = slotBehind(rt.hooks.effect.prefix, r.Key)
	}
	return rt.checkHooks(r)
}

// NeedsScript reports whether r, which must be prepared, has to be a single script. Several commands
// might be rewritten differently, or be sent to different nodes.
func (rt *Router) NeedsScript(r *Request) bool { return rt.hooks.effect.rewritesKeys || r.viaWrapper }

// checkHooks returns an error if r cannot be made safe with the client's hooks.
func (rt *Router) checkHooks(r *Request) error {
	const advice = "use a client without that hook, and WithPrefix"

	switch {
	case rt.hooks.effect.err != nil || !rt.hooks.effect.rewritesKeys:
		return rt.hooks.effect.err
	case r.FollowUp != nil && rt.hooks.effect.pipelinesDiffer:
		return unsafeClient("a hook of the Redis client rewrites keys differently in pipelines, which WithReplicas and RedLock need: %s", advice)
	case r.replicaWait > 0 && rt.cluster != nil:
		return unsafeClient("WithReplicas cannot send WAIT to the key's master through a hook that rewrites keys: %s", advice)
	case r.replicaWait > 0 && rt.entry.pool == nil:
		return unsafeClient("WithReplicas cannot send WAIT to the key's master through %T: embed the go-redis client in that type", rt.entry.client)
	}
	return nil
}
