package usercode_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/internal/usercode"
)

func TestGuard_LogsOnePanicPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		guard := usercode.Guard{Logger: slog.New(slog.NewTextHandler(&log, nil))}
		if !guard.Call("OnChange", func() {}) {
			t.Error("Call reports a panic for a function that returned")
		}

		for range 20 {
			if guard.Call("OnChange", func() { panic("boom") }) {
				t.Error("Call does not report the panic")
			}
			time.Sleep(100 * time.Millisecond)
		}
		if n := strings.Count(log.String(), "callback=OnChange panic=boom"); n != 2 {
			t.Errorf("%d lines in two seconds, want 2:\n%s", n, &log)
		}
	})
}

type panickingWriter struct{}

func (panickingWriter) Write([]byte) (int, error) { panic("in the logger") }

func TestGuard_LoggerPanics(t *testing.T) {
	guard := usercode.Guard{Logger: slog.New(slog.NewTextHandler(panickingWriter{}, nil))}
	if guard.Call("logger", func() { guard.Logger.Info("hello") }) {
		t.Error("Call does not report the panic")
	}
}
