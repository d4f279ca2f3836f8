package admit

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/locktest"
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

// One middleware serves all routes. Each has its own mistake, and the first has most of the requests.
func TestRefuse_LogsEachMistakeAtBoundedRate(t *testing.T) {
	log := logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		g := &Guard{}
		misspelled := func(route string) {
			g.RefuseKey(t.Context(), NotDeclared(`path parameter "id" of the route `+driver.Quote(route)))
		}
		for range 1000 {
			misspelled("/pay")
		}
		misspelled("/refund")
		for order := range 1000 {
			g.Refuse(t.Context(), fmt.Errorf("once %s: the table was not found", driver.Quote(fmt.Sprint(`"order":`, order))))
		}
		g.Refuse(t.Context(), driver.Invalid("WithTTL", 0, "positive"))
		g.Refuse(t.Context(), driver.Invalid("WithWait", -1, "positive"))
		time.Sleep(logInterval)
		misspelled("/pay")
	})

	want := []string{
		`requests=1 .*/pay`, `requests=1 .*/refund`, `requests=1 .*not found`, `requests=1 .*WithTTL`, `requests=1 .*WithWait`,
		`requests=1000 .*/pay`,
	}
	if !regexp.MustCompile(`^.*level=ERROR.*` + strings.Join(want, `.*\n.*level=ERROR.*`) + `.*\n$`).MatchString(log.String()) {
		t.Errorf("want one error for each of %q, got\n%.1000s", want, log)
	}
}

// A handler may pass any error to httplock.RefusalOf.
func TestRefuse_LogsEveryDistinctErrorInBoundedMemory(t *testing.T) {
	log := logtest.Capture(t)

	const requests = 3 * maxMistakes
	g := &Guard{}
	for order := range requests {
		g.Refuse(t.Context(), fmt.Errorf("order %d has no customer", order))
	}
	if lines := strings.Count(log.String(), "\n"); lines != requests || len(g.mistakes) > maxMistakes {
		t.Errorf("logged %d lines and kept %d texts, want %d and at most %d", lines, len(g.mistakes), requests, maxMistakes)
	}
}

func TestRefuse_AdviceForEndedLease(t *testing.T) {
	// The caller's client has hung up, so the caller has released its lock before its call arrives.
	locks, secret := locktest.New(t), []byte("a secret that both ends know")
	lease, err := locks.Acquire(t.Context(), "order:42")
	if err != nil {
		t.Fatal(err)
	}
	token, err := lease.Export(secret, time.Minute)
	if err := errors.Join(err, lease.Release(t.Context())); err != nil {
		t.Fatal(err)
	}
	_, lateCall := locks.Acquire(core.ContextWithOwner(t.Context(), secret, token), "order:42")

	const leaseHint = "the caller's lease has ended"
	for err, want := range map[error]string{
		lateCall:         leaseHint,
		driver.ErrTaken:  leaseHint,
		core.ErrReleased: leaseHint,
		fmt.Errorf("%w: not renewed: %w", core.ErrLost, core.ErrUnavailable): outageHint,
	} {
		log := logtest.Capture(t)
		outages = logThrottle{}

		if r := new(Guard).Refuse(t.Context(), err); r.Reason != Unavailable || !strings.Contains(log.String(), want) {
			t.Errorf("%v: got %v and the log %q, want unavailable and the advice %q", err, r.Reason, log, want)
		}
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
