package admit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// An outage is logged at once with its cause, and then once per interval.
func TestRefuse_LogsOutageAtBoundedRate(t *testing.T) {
	log := logtest.Capture(t)
	outages = logThrottle{}

	g := &Guard{}
	down := fmt.Errorf("%w: connection refused", core.ErrUnavailable)
	late, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for range 100 {
		g.Refuse(context.Background(), down)
		g.Refuse(late, fmt.Errorf("%w: %w", down, late.Err()))               // the request ended before the backend call
		g.Refuse(endedBy(nil), fmt.Errorf("%w: %w", down, context.Canceled)) // or its client left
		g.Refuse(late, &core.NotAcquiredError{Key: "k", Err: late.Err()})    // a busy key is no outage
		g.Refuse(context.Background(), &core.NotAcquiredError{Key: "k"})
	}
	if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "requests=1 ") ||
		!strings.Contains(text, "connection refused") || !strings.Contains(text, "level=WARN") || !strings.Contains(text, "next=") {
		t.Errorf("want one warning, got\n%s", text)
	}
	if n := outages.count(time.Now().Add(logInterval)); n != 300 {
		t.Errorf("the next line counts %d requests, want 300", n)
	}
}

// A wrong password fails every request.
func TestRefuse_LogsDenialAtBoundedRate(t *testing.T) {
	log := logtest.Capture(t)
	denials = logThrottle{}

	for range 100 {
		new(Guard).Refuse(t.Context(), fmt.Errorf("%w: WRONGPASS", core.ErrDenied))
	}
	if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "level=ERROR") || !strings.Contains(text, "WRONGPASS") {
		t.Errorf("want one error, got\n%.500s", text)
	}
	if n := denials.count(time.Now().Add(logInterval)); n != 100 {
		t.Errorf("the next line counts %d requests, want 100", n)
	}
}

// Both the HTTP and the RPC adapters report a key function's error through RefuseKey.
func TestRefuseKey_LogsCustomErrorAtBoundedRate(t *testing.T) {
	log := logtest.Capture(t)

	g := &Guard{}
	g.RefuseKey(t.Context(), Invalid("the body is not JSON", errors.New("the client's mistake")))
	g.RefuseKey(endedBy(nil), context.Canceled)
	for range 100 {
		g.RefuseKey(t.Context(), errors.New("no session store"+strings.Repeat(".", 5000)))
	}

	text := log.String()
	if strings.Count(text, "\n") != 1 || !strings.Contains(text, "level=WARN") || !strings.Contains(text, "no session store") || len(text) > 600 {
		t.Errorf("want one short warning, got\n%.700s", text)
	}
	if n := g.keyErrors.count(time.Now().Add(logInterval)); n != 100 {
		t.Errorf("the next line counts %d requests, want 100", n)
	}
}
