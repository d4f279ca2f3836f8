package main

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func TestRun_EmbeddedRedis(t *testing.T) { checkOutput(t, "") }

func TestRun_RealRedis(t *testing.T) { checkOutput(t, redistest.Start(t).Addr()) }

// somePaidTwice matches the route without a fence if it has paid some orders twice, but not all. On a
// busy machine, two clicks may miss each other.
var somePaidTwice = regexp.MustCompile(`(only the locks +10 +0 +)[1-9]\n`)

// checkOutput expects the output that the README shows.
func checkOutput(t *testing.T, redisAddr string) {
	t.Parallel()
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, redisAddr, run); err != nil {
		t.Fatal(err)
	}

	readme, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	if got := somePaidTwice.ReplaceAllString(out.String(), "${1}10\n"); !strings.Contains(string(readme), "```\n"+got+"```") {
		t.Errorf("the output differs from the README's:\n%s", &out)
	}
}

func TestHandle_FailedPaymentIsLogged(t *testing.T) {
	log := logtest.Capture(t)
	r := gin.New()
	r.POST("/:order", handle(func(context.Context, string) (int64, error) { return 0, errors.New("no database") }))

	response := httptest.NewRecorder()
	r.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/42", nil))
	if response.Code != http.StatusInternalServerError || !strings.Contains(log.String(), "no database") {
		t.Errorf("the handler responded %d and logged %q, want 500 and the cause", response.Code, log)
	}
}
