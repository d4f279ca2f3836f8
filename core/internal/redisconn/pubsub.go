package redisconn

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/usercode"
)

const (
	// unsubscribeDelay is how long a subscription outlives its last watcher. Watchers of a busy
	// channel follow each other closely.
	unsubscribeDelay = 2 * time.Second
	// pingInterval is how long the connection may be idle before it is pinged, and how long the
	// reply may then take.
	pingInterval = 3 * time.Second
	// receiveBackoff is the pause after the server was unreachable or returned an error.
	receiveBackoff = 100 * time.Millisecond
)

// watcher receives the messages of all channels over one pub/sub connection. When that
// breaks, go-redis reconnects and subscribes again. Every confirmed subscription wakes its
// watchers, so a message in between is not missed.
type watcher struct {
	rdb redis.UniversalClient // nil if the client cannot subscribe
	// refused is set while the server replies with an error, for example because SUBSCRIBE is
	// disabled.
	refused atomic.Bool
	// hasPanicked is set for good when the connection has panicked, which may leave a mutex of go-redis
	// locked. Watchers poll from then on.
	hasPanicked atomic.Bool
	// guard logs that panic. It may never recur, so it does not share the rate of clientGuard.
	guard usercode.Guard

	// writeMu serializes SUBSCRIBE and UNSUBSCRIBE, so that the last one sent is the current one.
	writeMu sync.Mutex

	mu       sync.Mutex
	sub      *redis.PubSub // nil until the first watcher, and after its client was closed
	channels map[string]*channel
}

// channel is one pub/sub channel.
type channel struct {
	wakes     map[*func(string)]struct{}
	requested bool // SUBSCRIBE was sent
	confirmed bool // the server has acknowledged it
}

// works reports whether subscriptions can be expected to succeed.
func (w *watcher) works() bool { return w.isUsable() && !w.refused.Load() }

func (w *watcher) isUsable() bool { return w.rdb != nil && !w.hasPanicked.Load() }

// useConnection runs fn, and wakes all watchers if it panics.
func (w *watcher) useConnection(fn func()) {
	if !w.guard.Call("Redis client (pub/sub)", fn) {
		w.hasPanicked.Store(true)
		w.wakeAll()
	}
}

// add registers wake for the named channel.
func (w *watcher) add(name string, wake *func(string)) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.sub == nil {
		w.connectLocked()
	}

	ch := w.channels[name]
	if ch == nil {
		ch = &channel{wakes: make(map[*func(string)]struct{})}
		w.channels[name] = ch
		go w.syncSubscription(name)
	}
	ch.wakes[wake] = struct{}{}
	if ch.confirmed || !w.works() {
		go (*wake)("")
	}

	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(ch.wakes, wake)
		if len(ch.wakes) == 0 {
			time.AfterFunc(unsubscribeDelay, func() { w.syncSubscription(name) })
		}
	}
}

// connectLocked opens the connection, and subscribes to the channels that an earlier one had.
func (w *watcher) connectLocked() {
	sub := w.rdb.Subscribe(context.Background())
	w.sub = sub
	go w.useConnection(func() { w.receive(sub) })

	if w.channels == nil {
		w.channels = make(map[string]*channel)
	}
	for name, ch := range w.channels {
		ch.requested, ch.confirmed = false, false
		go w.syncSubscription(name)
	}
}

// dropClosed forgets sub if its client was closed, which a wrapper does when it has a new one.
// Watchers poll until the next one has subscribed again.
func (w *watcher) dropClosed(sub *redis.PubSub) {
	// Both change before any watcher is woken, and before the next one can subscribe.
	w.mu.Lock()
	isCurrent := w.sub == sub
	if isCurrent {
		w.sub = nil
		w.refused.Store(true)
	}
	w.mu.Unlock()

	if isCurrent {
		w.wakeAll()
	}
}

// syncSubscription subscribes to the channel if it has watchers, and drops it otherwise.
func (w *watcher) syncSubscription(name string) {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()

	w.mu.Lock()
	sub, ch := w.sub, w.channels[name]
	if ch == nil {
		w.mu.Unlock()
		return
	}
	wanted, requested := len(ch.wakes) > 0, ch.requested
	ch.requested = true
	if !wanted {
		delete(w.channels, name)
	}
	w.mu.Unlock()

	ctx, cancel := context.WithTimeout(context.Background(), driver.TripLimit)
	defer cancel()
	w.useConnection(func() {
		switch {
		case sub == nil: // connectLocked will subscribe
		case wanted && !requested:
			// If the connection was dead, go-redis has opened a new one without this channel.
			if sub.Subscribe(ctx, name) != nil {
				_ = sub.Subscribe(ctx, name)
			}
		case !wanted && requested:
			_ = sub.Unsubscribe(ctx, name)
		}
	})
}

// receive dispatches messages until sub is closed. It replaces a connection that ignores a ping.
func (w *watcher) receive(sub *redis.PubSub) {
	ctx, pinged := context.Background(), false
	for {
		msg, err := sub.ReceiveTimeout(ctx, pingInterval)
		switch {
		case err == nil:
			pinged = false
			w.dispatch(msg)
		case errors.Is(err, redis.ErrClosed):
			w.dropClosed(sub)
			return
		case isReply(err): // the connection works, but SUBSCRIBE does not
			pinged = false
			w.noteRefusal()
			time.Sleep(receiveBackoff)
		case isTimeout(err) && !pinged:
			pinged = true
			_ = sub.Ping(ctx)
		case pinged: // go-redis keeps a connection whose read has timed out
			pinged = false
			forceReconnect(sub)
		default: // go-redis reconnects at the next call
			time.Sleep(receiveBackoff)
		}
	}
}

// forceReconnect makes go-redis replace the connection, through a write whose deadline has passed.
func forceReconnect(sub *redis.PubSub) {
	ctx, cancel := context.WithDeadline(context.Background(), time.Now().Add(-time.Second))
	defer cancel()
	_ = sub.Ping(ctx)
}

// dispatch wakes the watchers of a channel after a message or a confirmed subscription.
func (w *watcher) dispatch(msg any) {
	var name, payload string
	switch m := msg.(type) {
	case *redis.Message:
		name, payload = m.Channel, m.Payload
	case *redis.Subscription:
		name = m.Channel // after UNSUBSCRIBE too, but then the channel has no watchers
		if m.Kind == "subscribe" {
			w.refused.Store(false)
		}
	}

	var wakes []*func(string)
	w.mu.Lock()
	if ch := w.channels[name]; ch != nil {
		ch.confirmed = true
		wakes = slices.Collect(maps.Keys(ch.wakes))
	}
	w.mu.Unlock()

	// The mutex is not held here, because a watcher may call stop.
	for _, wake := range wakes {
		(*wake)(payload)
	}
}

// noteRefusal wakes all watchers the first time the server refuses. Their next attempt then learns
// that it has to poll.
func (w *watcher) noteRefusal() {
	if !w.refused.Swap(true) {
		w.wakeAll()
	}
}

func (w *watcher) wakeAll() {
	var wakes []*func(string)
	w.mu.Lock()
	for _, ch := range w.channels {
		wakes = slices.AppendSeq(wakes, maps.Keys(ch.wakes))
	}
	w.mu.Unlock()

	for _, wake := range wakes {
		(*wake)("")
	}
}

// close closes the connection, unless a channel is still watched. Its watcher closes it later.
func (w *watcher) close() error {
	w.mu.Lock()
	sub, watched := w.sub, false
	for _, ch := range w.channels {
		watched = watched || len(ch.wakes) > 0
	}
	if !watched {
		w.sub, w.channels = nil, nil
	}
	w.mu.Unlock()
	if watched || sub == nil {
		return nil
	}

	// Close blocks while go-redis dials a hung server. It finishes in the background then.
	closed := make(chan error, 1)
	go func() { closed <- callClient(sub.Close) }()
	select {
	case err := <-closed:
		return err
	case <-time.After(replyTimeout):
		return nil
	}
}
