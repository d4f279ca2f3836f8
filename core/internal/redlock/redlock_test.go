package redlock

import (
	"errors"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

func TestCheck_InvalidConfiguration(t *testing.T) {
	_, five := newNodes(5)
	_, many := newNodes(16)
	twin := newNode(0)
	for name, r := range map[string]*RedLock{
		"two nodes":        New(five[:2]),
		"16 nodes":         New(many),
		"nil":              New([]Node{five[0], nil, five[2]}),
		"one server twice": New([]Node{five[0], five[1], twin}),
		"node timeout":     New(five, WithNodeTimeout(0)),
		"maximum TTL":      New(five, WithMaxTTL(25*time.Hour)),
	} {
		if err := r.Check(); !errors.Is(err, driver.ErrInvalidOption) {
			t.Errorf("%s: %v", name, err)
		}
		if err := r.Close(); err != nil {
			t.Errorf("%s: close: %v", name, err)
		}
	}
	long := hold("k")
	long.TTL = 2 * time.Minute
	if _, err := enrolled(t, five).Acquire(t.Context(), long); !errors.Is(err, driver.ErrInvalidOption) {
		t.Errorf("a TTL of 2 min: %v", err)
	}
}
