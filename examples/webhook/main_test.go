package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestRun_EmbeddedRedis(t *testing.T) { checkOutput(t, "") }

func TestRun_RealRedis(t *testing.T) { checkOutput(t, redistest.Start(t).Addr()) }

func checkOutput(t *testing.T, addr string) {
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, addr, run); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); !strings.HasSuffix(text, "\n15 deliveries, 5 bookings, balance 50\n") ||
		strings.Count(text, "503") != 1 || strings.Count(text, " 200 ") != 14 || !strings.Contains(text, "forged: 401") {
		t.Errorf("want 15 deliveries and 5 bookings, with one 503, 14 times 200, and 401 for the forged one, in:\n%s", text)
	}
}

func TestVerifySignature_LargeEvents(t *testing.T) {
	handler := verifySignature(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for size, want := range map[int]int{100 << 10: http.StatusOK, 2 << 20: http.StatusBadRequest} {
		body := make([]byte, size)
		request, response := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Signature", sign(body))

		handler.ServeHTTP(response, request)
		if response.Code != want {
			t.Errorf("a signed event of %d bytes: got %d %s, want %d", size, response.Code, response.Body, want)
		}
	}
}
