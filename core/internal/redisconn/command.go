package redisconn

import (
	"slices"

	"github.com/redis/go-redis/v9"
)

// Do prepares r and sends command for it, in place of the commands of its Builder. Its error is
// classified.
func (rt *Router) Do(r *Request, command redis.Cmder) error {
	if err := rt.Prepare(r); err != nil {
		return err
	}
	if err := rt.executeRaw(r, command); err != nil {
		return rt.ClassifyError(r, err)
	}
	rt.metReplica.Store(false) // a caller that only runs commands never notes a write
	return nil
}

// Reconnect returns when the server of r has replied to a cheap command, which discards stale
// connections on the way.
func (rt *Router) Reconnect(r *Request) error {
	exists := &Request{Context: r.Context, Key: r.Key, Slot: r.Slot, Builder: r.Builder, deadline: r.deadline, server: r.server}
	return rt.executeRaw(exists, redis.NewIntCmd(r.Context, "EXISTS", r.Key))
}

func (rt *Router) executeRaw(r *Request, command redis.Cmder) error {
	r.raw = &rawCommand{command, slices.Clone(command.Args())}
	for {
		if err := rt.Execute(r); err == nil || !rt.Reroute(r, err) {
			return err
		}
	}
}
