package redisstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// replyTimeout is how long a reply is awaited after the write, before the commands are sent
	// again on another connection. It is longer for a server that is known to be slow.
	replyTimeout = 500 * time.Millisecond
	// abandonDelay is how long go-redis gets to return by itself after a deadline.
	abandonDelay = 10 * time.Millisecond
)

// errAbandoned is returned for a call of go-redis that is still running after its deadline.
var errAbandoned = fmt.Errorf("the Redis client did not return in time: %w", context.DeadlineExceeded)

// pipeline is one round trip with the requests of one or more callers. It is also the context that
// go-redis gets for them.
type pipeline struct {
	requests []*request
	first    [1]*request // backs requests until a second one joins
	secret   [1]secret   // saves an allocation if there is only one request

	// Queueing. Guarded by node.mu.
	ready chan struct{} // closed when the pipeline may be sent; nil unless its sender waits for that
	done  chan struct{} // closed when err is set; nil unless another caller has joined
	err   error         // why there are no replies

	// Set before go-redis is called.
	started time.Time
	limit   context.Context // ends at the earliest deadline of the requests
	values  context.Context
	timeout time.Duration // for the reply

	written atomic.Int64 // the time from started to the first write; 0 until then
}

func newPipeline(r *request) *pipeline {
	p := &pipeline{first: [1]*request{r}}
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

func (p *pipeline) noteWrite() {
	if p.written.Load() == 0 {
		p.written.Store(int64(max(time.Since(p.started), 1)))
	}
}

// buildCommands returns the commands of all requests, and tells each request which are its own.
func (p *pipeline) buildCommands() []redis.Cmder {
	slices.SortStableFunc(p.requests, compareBatch)
	secrets := p.secret[:]
	if len(p.requests) > 1 {
		secrets = make([]secret, len(p.requests))
	}
	for i, r := range p.requests {
		secrets[i].value, secrets[i].pipeline = r.value, p
		r.sent = &secrets[i]
	}

	commands := make([]redis.Cmder, 0, 2*len(p.requests)+2)
	for rest := p.requests; len(rest) > 0; {
		n := 1
		for n < len(rest) && sharesCommands(rest[0], rest[n]) {
			n++
		}
		commands = appendBatch(commands, rest[:n])
		rest = rest[n:]
	}

	end := len(commands)
	for _, r := range p.requests {
		if r.followUp != nil && len(commands) == end {
			commands = append(commands, r.followUp()...)
		}
		r.followUps = commands[end:]
	}
	return commands
}

func appendBatch(commands []redis.Cmder, batch []*request) []redis.Cmder {
	start := len(commands)
	commands = batch[0].action.appendCommands(commands, batch)
	for i, r := range batch {
		r.commands, r.index, r.batchSize = commands[start:], i, len(batch)
	}
	return commands
}

func sharesCommands(a, b *request) bool {
	return a.batch != single && compareBatch(a, b) == 0 && a.action == b.action
}

// compareBatch orders requests so that those that can share commands are adjacent. The same counter
// implies the same prefix and, on a Cluster, the same slot. Single requests keep their order.
func compareBatch(a, b *request) int {
	if a.batch != b.batch || a.batch == single {
		return cmp.Compare(a.batch, b.batch)
	}
	return cmp.Or(cmp.Compare(a.counter, b.counter), cmp.Compare(a.ttl, b.ttl))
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

	if last := commands[len(commands)-1].Err(); !isReply(last) {
		return cmp.Or(err, last)
	}

	// If the server rejects the set-up of a connection, go-redis before 9.24 marks no command.
	if p.written.Load() == 0 {
		return err
	}
	return nil
}
