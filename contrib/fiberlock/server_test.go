package fiberlock_test

import (
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/httplock"
)

const formType = "application/x-www-form-urlencoded"

// server is an app on a loopback port.
type server struct {
	t      *testing.T
	url    string
	client *http.Client
}

func serve(t *testing.T, app *fiber.App) server {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	app.Handler() // prepares the routes
	go func() { _ = app.Server().Serve(listener) }()

	client := &http.Client{Transport: new(http.Transport), Timeout: 30 * time.Second}
	t.Cleanup(func() {
		client.CloseIdleConnections()
		_ = listener.Close()
	})
	return server{t, "http://" + listener.Addr().String(), client}
}

type result struct {
	status   int
	body     string
	replayed bool
}

func (r result) isCompleted() bool { return strings.Contains(r.body, httplock.TypeCompleted) }

// do sends a request. header holds names and values in turn.
func (s server) do(method, target string, body io.Reader, header ...string) result {
	s.t.Helper()
	r, err := http.NewRequest(method, s.url+target, body)
	if err != nil {
		s.t.Fatal(err)
	}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Add(pair[0], pair[1])
	}

	response, err := s.client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return result{response.StatusCode, string(content), response.Header.Get("Idempotency-Replayed") == "true"}
}

func (s server) post(target string) result {
	s.t.Helper()
	return s.do(http.MethodPost, target, nil)
}
