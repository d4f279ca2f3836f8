package core_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/tracetest"
)

// The key is deleted, and the work ends before the next renewal. That is still a loss.
func TestRelease_ReportsALoss(t *testing.T) {
	store, tracer := core.Local(), &recordingTracer{}
	locks := newLocks(t, store, core.WithTracer(tracer))
	lease := acquire(t, locks, "order:42")
	if err := newLocks(t, store).ForceRelease(t.Context(), "order:42"); err != nil {
		t.Fatal(err)
	}
	wantErr(t, lease.Release(t.Context()), core.ErrLost)
	if lost := locks.Losses(); len(lost) != 1 || lost[0].Key != "order:42" || lost[0].Reason != "deleted" {
		t.Errorf("Losses returned %+v, want only order:42, deleted", lost)
	}
	if events := tracer.take(); !slices.Contains(events, "end order:42 true deleted mark of order:42") {
		t.Errorf("the Tracer got %q, want the end of order:42 with the reason deleted", events)
	}
}

// A loss is one line with its reason, request and advice. A thousand at once are six lines.
func TestLog_Losses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		locks, err := core.New(core.Local(), core.WithLogger(slog.New(slog.NewTextHandler(&log, nil))), core.WithTracer(tracetest.Request))
		if err != nil {
			t.Fatal(err)
		}
		for i := range 1001 {
			if _, err := locks.Acquire(t.Context(), fmt.Sprint("order:", i)); err != nil {
				t.Fatal(err)
			}
		}
		if err := locks.ForceRelease(t.Context(), "order:1000"); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"level=WARN", "key=order:1000 ", "reason=forced", "next=", "request=" + tracetest.TraceID} {
			if !strings.Contains(log.String(), want) {
				t.Errorf("the log does not contain %q:\n%s", want, &log)
			}
		}

		time.Sleep(2 * time.Second)
		log.Reset()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_ = locks.Close(ctx)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if lines := strings.Count(log.String(), "\n"); lines != 6 || !strings.Contains(log.String(), "count=995 ") {
			t.Errorf("%d lines for 1000 losses:\n%s", lines, &log)
		}
	})
}

// An expiry after WithMaxHold looks like one after a pause, so the line names both causes.
func TestLog_LossAfterMaxHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		locks, err := core.New(core.Local(), core.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := locks.Acquire(t.Context(), "order:42", core.WithMaxHold(time.Minute)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if text := log.String(); !strings.Contains(text, "reason=expired") || !strings.Contains(text, "WithMaxHold") {
			t.Errorf("the loss is logged as\n%s", text)
		}
		_ = locks.Close(t.Context())
	})
}
