package mutants

import (
	"bytes"
	"encoding/json"
	"errors"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// test names one test or subtest.
type test struct {
	pkg   string // the directory, relative to the repository's root
	name  string // as go test -v prints it, with every level
	flags string // further arguments of go test, separated by spaces
	// report is a regular expression that the output of a failure must match, if the test can fail
	// for reasons other than a broken promise.
	report string
}

// outcome is how a run of a test has ended.
type outcome string

const (
	passed          outcome = "passed"
	failed          outcome = "failed"
	failedOtherwise outcome = "failed for another reason"
	skipped         outcome = "was skipped"
	timedOut        outcome = "timed out"
	notRun          outcome = "did not run" // it does not build, or does not exist
)

// run runs the test, with a build overlay unless that is empty.
func (tt test) run(t *testing.T, overlay string) (result outcome, output string) {
	t.Helper()
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(tt.name), "/", "$/^") + "$"
	args := []string{"test", "-json", "-vet=off", "-count=1", "-timeout=4m", "-overlay=" + overlay, "-run=" + pattern, "./" + tt.pkg}
	cmd := exec.CommandContext(t.Context(), "go", append(args, strings.Fields(tt.flags)...)...)
	cmd.Dir = root

	events, err := cmd.CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}

	lastAction, output := tt.readEvents(events)
	// A panic in another goroutine ends the process before the test can report a failure.
	hasCrashed := lastAction == "run" && crash.MatchString(output)
	hasFailed := lastAction == "fail" || hasCrashed
	switch {
	case strings.Contains(output, "panic: test timed out"):
		return timedOut, output
	case lastAction == "":
		return notRun, output
	case lastAction == "skip":
		return skipped, output
	case lastAction == "pass" && err == nil:
		return passed, output
	case hasFailed && regexp.MustCompile(tt.report).MatchString(output):
		return failed, output
	default:
		return failedOtherwise, output
	}
}

// readEvents returns the last change of the test's state in the output of go test -json, and all text.
func (tt test) readEvents(events []byte) (lastAction, output string) {
	var text strings.Builder
	for line := range bytes.Lines(events) {
		var event struct{ Action, Test, Output string }
		if json.Unmarshal(line, &event) != nil {
			text.Write(line) // a message of the go command itself
			continue
		}

		text.WriteString(event.Output)
		if event.Test == tt.name {
			switch event.Action {
			case "run", "pass", "fail", "skip":
				lastAction = event.Action
			}
		}
	}
	return lastAction, text.String()
}

var (
	crash   = regexp.MustCompile(`(?m)^(panic|fatal error): .*`)
	message = regexp.MustCompile(`(?m)^ +(\w+\.go:\d+|BROKEN): .*`)
)

// summarize returns the first messages of a failed test, which say what it has found.
func summarize(output string) string {
	return strings.Join(append(message.FindAllString(output, 3), crash.FindAllString(output, 1)...), "\n")
}
