package admit

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// Another application uses the same keys in Redis. Each ErrConflict quotes its key twice.
func TestRefuse_LogsConflictsOfAllKeysAsOneMistake(t *testing.T) {
	rdb := redistest.Start(t).Client()
	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:"))
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close(t.Context())

	var conflicts []error
	for order := range 3 {
		key := fmt.Sprint("order:", order)
		if err := rdb.Set(t.Context(), "shop:"+key, "not a lock", 0).Err(); err != nil {
			t.Fatal(err)
		}
		_, err := locks.Acquire(t.Context(), key)
		if !errors.Is(err, core.ErrConflict) || strings.Count(err.Error(), key) != 2 {
			t.Fatalf("Acquire returned %v, want an ErrConflict that quotes %s twice", err, key)
		}
		conflicts = append(conflicts, err)
	}

	for name, g := range map[string]*Guard{"middleware": {}, "handler": {ForHandlers: true}} {
		t.Run(name, func(t *testing.T) {
			log := logtest.Capture(t)
			for _, err := range conflicts {
				g.Refuse(t.Context(), err)
			}
			if lines := strings.Count(log.String(), "\n"); lines != 1 {
				t.Errorf("%d conflicts logged %d lines, want 1:\n%s", len(conflicts), lines, log)
			}
		})
	}
}
