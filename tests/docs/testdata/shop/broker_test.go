package shop

import (
	"context"
	"math"
	"slices"
	"sync"
	"testing"
	"time"
)

// A broker stands in for a JetStream consumer, on a fake clock. It delivers a message again once the
// delay of NakWithDelay or ackWait has passed, and drops it after maxDeliveries.
type broker struct {
	maxDeliveries int
	ready         chan *queuedMessage
	unsettled     sync.WaitGroup // the messages that are neither acknowledged nor dropped

	mu       sync.Mutex // also guards the messages
	messages []*queuedMessage
	logged   []error // what process has returned, except for nil
}

const (
	unlimitedDeliveries = math.MaxInt
	ackWait             = 10 * time.Minute // longer than any work here
)

// A queuedMessage is a Message of a broker.
type queuedMessage struct {
	broker *broker
	id     string

	deliveries int
	delays     []time.Duration // of each NakWithDelay
	isAcked    bool
	timer      *time.Timer // of the next delivery
}

func newBroker(maxDeliveries int, ids ...string) *broker {
	b := &broker{maxDeliveries: maxDeliveries, ready: make(chan *queuedMessage, len(ids))}
	for _, id := range ids {
		m := &queuedMessage{broker: b, id: id}
		b.messages = append(b.messages, m)
		b.unsettled.Add(1)
		b.ready <- m
	}
	return b
}

func (m *queuedMessage) Ack() error {
	m.broker.mu.Lock()
	defer m.broker.mu.Unlock()
	m.timer.Stop()
	m.isAcked = true
	m.broker.unsettled.Done()
	return nil
}

func (m *queuedMessage) NakWithDelay(delay time.Duration) error {
	m.broker.mu.Lock()
	defer m.broker.mu.Unlock()
	m.delays = append(m.delays, delay)
	m.timer.Reset(delay)
	return nil
}

func (m *queuedMessage) beginDelivery() {
	m.broker.mu.Lock()
	defer m.broker.mu.Unlock()
	m.deliveries++
	m.timer = time.AfterFunc(ackWait, m.redeliver)
}

func (m *queuedMessage) redeliver() {
	m.broker.mu.Lock()
	defer m.broker.mu.Unlock()
	if m.deliveries == m.broker.maxDeliveries {
		m.broker.unsettled.Done()
		return
	}
	m.broker.ready <- m
}

// A messageHandler handles the message with the given id.
type messageHandler func(ctx context.Context, id string) error

// consume is the loop that jobs.md describes.
func (b *broker) consume(ctx context.Context, handle messageHandler) {
	for ctx.Err() == nil {
		select {
		case m := <-b.ready:
			m.beginDelivery()
			if err := process(ctx, m, func(ctx context.Context) error { return handle(ctx, m.id) }); err != nil {
				b.mu.Lock()
				b.logged = append(b.logged, err)
				b.mu.Unlock()
			}
		case <-ctx.Done():
		}
	}
}

// drain runs consumers on both pods until every message is acknowledged or dropped.
func (b *broker) drain(t *testing.T, consumers int, handle messageHandler) {
	ctx, stop := context.WithCancel(t.Context())
	var loops sync.WaitGroup
	for i := range consumers {
		loops.Go(func() { b.consume(onPod(ctx, i%2), handle) })
	}
	b.unsettled.Wait()
	stop()
	loops.Wait()
}

// dropped returns the messages that drain has left unacknowledged.
func (b *broker) dropped() []*queuedMessage {
	return slices.DeleteFunc(slices.Clone(b.messages), func(m *queuedMessage) bool { return m.isAcked })
}
