package admit

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// tests/rpc checks what clients receive. They do not learn the cause, so the log must have it.
func TestRefuseHandlerError_LogsTheCause(t *testing.T) {
	for _, c := range []struct {
		cause error
		line  string
	}{
		{core.ErrResultDropped, "requests get no result"},
		{core.ErrClosed, "the locks were closed before the server"},
		{core.ErrUnavailable, "no lock can be taken"},
		{core.ErrDenied, "the backend denies access"},
		{core.ErrConflict, "programming or configuration error"},
	} {
		t.Run(c.line, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				guard, err := Guard{ForHandlers: true}, fmt.Errorf("account 7: %w", c.cause)

				time.Sleep(time.Hour) // away from the last line of another test, whose rate this one shares
				log := logtest.Capture(t)
				for range 3 {
					guard.RefuseHandlerError(t.Context(), err)
				}
				if text := log.String(); strings.Count(text, c.line) != 1 || !strings.Contains(text, err.Error()) {
					t.Errorf("after three requests the log is %q, want one line with %q and the cause", text, c.line)
				}

				time.Sleep(10 * time.Second)
				log = logtest.Capture(t)
				guard.RefuseHandlerError(t.Context(), err)
				if text := log.String(); !strings.Contains(text, "requests=3 ") {
					t.Errorf("10 s later the log is %q, want a line about three requests", text)
				}
			})
		})
	}
}

// A handler may call a key function itself.
func TestRefuseHandlerError_KeyFunctions(t *testing.T) {
	logtest.Capture(t)
	var guard Guard
	for _, c := range []struct {
		err    error
		reason Reason
		text   string
	}{
		{Missing("field"), BadKey, "field is missing or empty"},
		{NotDeclared("field"), Misuse, ""},
	} {
		if got := guard.RefuseHandlerError(t.Context(), c.err); got == nil || got.Reason != c.reason || got.Text() != c.text {
			t.Errorf("%q gave %v, want %v with the text %q", c.err, got, c.reason, c.text)
		}
	}
}
