// Package storetest has the helpers that the tests of redisstore and redisconn share.
package storetest

import (
	"context"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Hold returns an exclusive hold with a new owner.
func Hold(name string) driver.Hold {
	return driver.Hold{Key: driver.Key{Name: name}, Owner: driver.NewOwner(), TTL: time.Minute, Since: time.Now(), Label: "test"}
}

// Waiting returns h with a ticket for the wait queue.
func Waiting(h driver.Hold) driver.Hold {
	h.Turn = h.Owner[:16]
	return h
}

// Acquire returns h with its fencing token.
func Acquire(t testing.TB, s driver.Backend, h driver.Hold) driver.Hold {
	t.Helper()
	grant, err := s.Acquire(context.Background(), h)
	Must(t, err)
	h.Fence = grant.Fence
	return h
}

// Release releases h and keeps nothing.
func Release(s driver.Backend, h driver.Hold) error {
	_, err := s.Release(context.Background(), h, driver.After{})
	return err
}

// Warm makes the store connect and the server load the scripts.
func Warm(t testing.TB, s driver.Backend) {
	t.Helper()
	h := Acquire(t, s, Hold(driver.NewOwner()))
	_, err := s.Extend(context.Background(), h)
	Must(t, err)
	Must(t, Release(s, h))
}

// Watch subscribes to the releases of key, and returns once that has taken effect. The channel
// receives the turn of each later wake-up.
func Watch(t testing.TB, s driver.Backend, key driver.Key) <-chan string {
	t.Helper()
	turns := make(chan string, 100)
	t.Cleanup(s.Watch(key, func(turn string) { turns <- turn }))
	AwaitTurn(t, turns, "")
	return turns
}

// AwaitTurn waits for a wake-up with the given turn, and ignores others.
func AwaitTurn(t testing.TB, turns <-chan string, turn string) {
	t.Helper()
	for timeout := time.After(20 * time.Second); ; {
		select {
		case got := <-turns:
			if got == turn {
				return
			}
		case <-timeout:
			t.Fatalf("no wake-up for the turn %q", turn)
		}
	}
}
