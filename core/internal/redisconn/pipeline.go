package redisconn

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// pipeline is one round trip with the requests of one or more callers. It is also the context that
// go-redis gets for them.
type pipeline struct {
	requests []*Request
	first    [1]*Request // backs requests until a second one joins
	secret   [1]Secret   // saves an allocation if there is only one request

	// Queueing. Guarded by node.mu.
	ready chan struct{} // closed when the pipeline may be sent; nil unless its sender waits for that
	done  chan struct{} // closed when err is set; nil unless another caller has joined
	err   error         // why there are no replies

	writeClock

	// Set before go-redis is called.
	limit   context.Context // ends at the earliest deadline of the requests
	values  context.Context
	timeout time.Duration // for the reply
}

func newPipeline(r *Request) *pipeline {
	p := &pipeline{first: [1]*Request{r}}
	p.requests = p.first[:]
	return p
}

// Deadline implements [context.Context]. Waiting for a connection and setting it up may take all
// the time there is. Once the commands are written the deadline moves closer, so that a dead
// connection leaves time for a retry. That works because go-redis asks before each read and write.
func (p *pipeline) Deadline() (time.Time, bool) {
	final, _ := p.limit.Deadline()
	setup := time.Duration(p.written.Load())
	if setup == 0 {
		return final, true
	}

	// A slow set-up suggests a distant server.
	early := p.started.Add(setup + max(p.timeout, setup))
	if leavesTimeToRetry := final.Sub(early) > replyTimeout; leavesTimeToRetry {
		return early, true
	}
	return final, true
}

func (p *pipeline) Done() <-chan struct{} { return p.limit.Done() }
func (p *pipeline) Err() error            { return p.limit.Err() }
func (p *pipeline) Value(key any) any     { return p.values.Value(key) }

// buildCommands returns the commands of all requests, and then their follow-up commands.
func (p *pipeline) buildCommands() []redis.Cmder {
	if r := p.requests[0]; r.raw != nil { // it is alone
		r.Command = r.raw.restore()
		return []redis.Cmder{r.Command}
	}

	secrets := p.secret[:]
	if len(p.requests) > 1 {
		secrets = make([]Secret, len(p.requests))
	}
	for i, r := range p.requests {
		secrets[i].value, secrets[i].clock = r.Value, &p.writeClock
		r.sent = &secrets[i]
	}
	commands := p.requests[0].Builder.BuildCommands(p.requests)

	// The first request that has follow-up commands adds them for all.
	end := len(commands)
	for _, r := range p.requests {
		if r.FollowUp != nil && len(commands) == end {
			commands = append(commands, r.FollowUp()...)
		}
		r.followUps = commands[end:]
	}
	return commands
}

// exchangeDetached is exchange on a goroutine of its own, which is abandoned if it outlasts the
// pipeline's deadline.
func (p *pipeline) exchangeDetached(client redis.UniversalClient, commands []redis.Cmder) error {
	done := make(chan error, 1)
	go func() { done <- p.exchange(client, commands) }()

	timer := time.NewTimer(replyTimeout)
	defer timer.Stop()
	for {
		// The deadline moves when the commands are written, so check it again periodically.
		deadline, _ := p.Deadline()
		left := time.Until(deadline) + abandonDelay
		if left <= 0 {
			return errAbandoned
		}
		timer.Reset(min(left, replyTimeout))

		select {
		case err := <-done:
			return err
		case <-timer.C:
		}
	}
}

// exchange sends commands and reads their replies. It returns nil if every command has a reply,
// which may be an error.
func (p *pipeline) exchange(client redis.UniversalClient, commands []redis.Cmder) (err error) {
	defer func() {
		// go-redis panics on a reply that announces an impossible length. A hook may panic, too.
		if p := recover(); p != nil {
			err = fmt.Errorf("the Redis client failed: %v", p)
		}
	}()

	if len(commands) == 1 {
		// An asynchronous AutoPipeliner returns at once, and waits for the reply in Err.
		if err = client.Process(p, commands[0]); err == nil {
			err = commands[0].Err()
		}
		if isReply(err) {
			return nil
		}
		return err
	}

	pipe := client.Pipeline()
	_ = pipe.BatchProcess(p, commands...) // only queues them
	_, err = pipe.Exec(p)

	// Replies are read in order, so all have arrived if the last has.
	if last := commands[len(commands)-1].Err(); !isReply(last) {
		return cmp.Or(err, last)
	}

	// If the server rejects the set-up of a connection, go-redis before 9.24 marks no command.
	if p.written.Load() == 0 {
		return err
	}

	// Nor does 9.17 if the connection is closed between the write and the read. If a command is marked,
	// err is its reply, which a hook may have reworded.
	if !isReply(err) && !slices.ContainsFunc(commands, hasError) {
		return err
	}
	return nil
}

func hasError(command redis.Cmder) bool { return command.Err() != nil }
