package docs

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// The page's test runs unchanged on each router of testdata/wiring.
func TestWiringTest_NamesTheCause(t *testing.T) {
	t.Parallel()
	b, err := findBlock("docs/testing.md", "func TestPay_Wiring(")
	must(t, err)
	text := b.lineDirective() + strings.Replace(b.text, "func newRouter(", "func newRouterOfPage(", 1)
	overlay := writeOverlay(t, "testdata/wiring", map[string]string{"page_test.go": text})

	cmd := exec.CommandContext(t.Context(), "go", "test", "-json", "-overlay", overlay, "-vet=off", "-count=1", "-timeout=3m", "-run=TestRouters", "./testdata/wiring")
	events, err := cmd.CombinedOutput()
	outputs := map[string]string{}
	for line := range bytes.Lines(events) {
		var event struct{ Test, Output string }
		if json.Unmarshal(line, &event) == nil {
			outputs[event.Test] += event.Output
		}
	}
	if outputs["TestRouters"] == "" {
		t.Fatalf("the test has not run: %v\n%s", err, events)
	}

	const passes, fails = `--- PASS`, `(?s:.*)--- FAIL`
	for router, want := range map[string]string{
		"Page":                     passes,
		"Gin":                      passes,
		"Echo":                     passes,
		"Swapped":                  passes, // a limit that the page states
		"LockAfterHandler":         `the order is not locked.*a handler follows` + fails,
		"LockInMiddlewares":        `the order is not locked.*a handler follows` + fails,
		"IdempotencyInMiddlewares": `a failure counts as a success.*a handler follows` + fails,
		"GroupBeforeLock":          `the order is not locked.*before groups` + fails,
		"GroupBeforeIdempotency":   `the payment is not replayed.*before groups` + fails,
		"MisspelledOptionalKey":    `the order is not locked.*spelling of an Optional key` + fails,
		"UnsetOptionalUser":        `the payment is not replayed.*Optional user` + fails,
		"WrapMiddleware":           `a failure counts as a success.*echo\.WrapMiddleware` + fails,
		"NoCredentials":            `the first request got 401` + fails,
	} {
		if got := outputs["TestRouters/"+router]; !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("with the router %s the test printed\n%s\nwant a match of %q", router, got, want)
		}
	}
}
