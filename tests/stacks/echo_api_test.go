package stacks_test

import (
	"os"
	"strings"
	"testing"
)

// The packages for both versions of echo have the same key functions, options and examples, except
// for echo's own changes.
func TestEchoAdapters_SameAPI(t *testing.T) {
	toV5 := strings.NewReplacer("echolock", "echo5lock", "echo/v4", "echo/v5", "echo.Context", "*echo.Context",
		"status, isWritten := c.Response().Status, c.Response().Committed",
		"response, status := echo.ResolveResponseStatus(c.Response(), err)\n\t\tisWritten := response != nil && response.Committed")
	for _, file := range []string{"keys.go", "options.go", "idempotency.go", "marks.go", "example_test.go"} {
		v4, err := os.ReadFile("../../echolock/" + file)
		if err != nil {
			t.Fatal(err)
		}
		v5, err := os.ReadFile("../../echo5lock/" + file)
		if err != nil {
			t.Fatal(err)
		}
		want, got := strings.Split(toV5.Replace(string(v4)), "\n"), strings.Split(string(v5), "\n")
		for i := range max(len(want), len(got)) {
			if i >= len(want) || i >= len(got) || want[i] != got[i] {
				t.Errorf("echo5lock/%s and echolock/%s differ from line %d on", file, file, i+1)
				break
			}
		}
	}
}
