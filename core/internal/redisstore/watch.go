package redisstore

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// watcher hears of releases, over one subscription for all keys. go-redis dials again when its connection breaks, and subscribes
// to everything again; each subscription that is confirmed wakes, so nothing is missed in between.
type watcher struct {
	rdb redis.UniversalClient

	mu     sync.Mutex
	sub    *redis.PubSub // nil until somebody watches
	topics map[string]*topic

	writing sync.Mutex // one command at a time, so that the last one is about what is wanted now
}

// topic is one lock's line as a channel.
type topic struct {
	wakes  map[*func(string)]struct{}
	asked  bool // the server was asked to subscribe to it
	stands bool // the subscription was confirmed
}

const (
	// linger is for how long a subscription outlives its last watcher, for waits on a busy key follow each other.
	linger = 2 * time.Second
	// silence is for how long a connection may be silent before it is asked for a sign of life, and then has to give one.
	silence = 3 * time.Second
)

// Watch implements driver.Backend.
func (s *Store) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	return s.watch.join(namesOf(key).companion("line"), &wake)
}

func (w *watcher) join(name string, wake *func(string)) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.sub == nil {
		w.sub, w.topics = w.rdb.Subscribe(context.Background()), make(map[string]*topic)
		go w.listen(w.sub)
	}
	t := w.topics[name]
	if t == nil {
		t = &topic{wakes: make(map[*func(string)]struct{})}
		w.topics[name] = t
		go w.settle(name)
	}
	t.wakes[wake] = struct{}{}
	if t.stands {
		go (*wake)("")
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(t.wakes, wake)
		if len(t.wakes) == 0 {
			time.AfterFunc(linger, func() { w.settle(name) })
		}
	}
}

// settle subscribes to a channel that is watched, and forgets one that is not.
func (w *watcher) settle(name string) {
	w.writing.Lock()
	defer w.writing.Unlock()
	w.mu.Lock()
	sub, t := w.sub, w.topics[name]
	if t == nil {
		w.mu.Unlock()
		return
	}
	wanted, asked := len(t.wakes) > 0, t.asked
	if t.asked = true; !wanted {
		delete(w.topics, name)
	}
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), driver.TripLimit)
	defer cancel()
	if wanted && !asked {
		if sub.Subscribe(ctx, name) != nil { // go-redis has found the connection dead, and opened another without this channel
			_ = sub.Subscribe(ctx, name)
		}
	} else if !wanted && asked {
		_ = sub.Unsubscribe(ctx, name)
	}
}

func (w *watcher) listen(sub *redis.PubSub) {
	ctx, asked := context.Background(), false
	for {
		msg, err := sub.ReceiveTimeout(ctx, silence)
		var timeout net.Error
		switch {
		case err == nil:
			asked = false
			w.hear(msg)
		case errors.Is(err, redis.ErrClosed):
			return
		case errors.As(err, &timeout) && timeout.Timeout() && !asked:
			asked = true
			_ = sub.Ping(ctx)
		case asked:
			asked = false
			hangUp(sub)
		default:
			time.Sleep(100 * time.Millisecond) // the server is away, or refuses
		}
	}
}

// hangUp has sub dial again: a write that is late before it begins breaks the connection.
func hangUp(sub *redis.PubSub) {
	ctx, cancel := context.WithDeadline(context.Background(), time.Now().Add(-time.Second))
	defer cancel()
	_ = sub.Ping(ctx)
}

// hear wakes those who watch a channel that stands, or on which a release is told. They are called with nothing locked: they may stop
// meanwhile.
func (w *watcher) hear(msg any) {
	var name, turn string
	switch m := msg.(type) {
	case *redis.Message:
		name, turn = m.Channel, m.Payload
	case *redis.Subscription:
		name = m.Channel // also when it ends, for nobody watches then
	}
	var wakes []*func(string)
	w.mu.Lock()
	if t := w.topics[name]; t != nil {
		t.stands = true
		wakes = slices.Collect(maps.Keys(t.wakes))
	}
	w.mu.Unlock()
	for _, wake := range wakes {
		(*wake)(turn)
	}
}

// close ends the subscription, unless somebody watches still: another engine on the same store, which closes it in its turn.
func (w *watcher) close() error {
	w.mu.Lock()
	sub, watched := w.sub, false
	for _, t := range w.topics {
		watched = watched || len(t.wakes) > 0
	}
	if !watched {
		w.sub, w.topics = nil, nil
	}
	w.mu.Unlock()
	if watched || sub == nil {
		return nil
	}
	closed := make(chan error, 1)
	go func() { closed <- sub.Close() }()
	select {
	case err := <-closed:
		return err
	case <-time.After(sendLimit): // go-redis is dialling a server that hangs, and closes it after that
		return nil
	}
}
