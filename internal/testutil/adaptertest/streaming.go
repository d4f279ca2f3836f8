package adaptertest

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
)

// StreamingCases are about responses that are sent while the handler runs.
var StreamingCases = Feature{
	http: []httpCase{
		{"a flush is obeyed", flushIsObeyed},
		{"server-sent events", serverSentEvents},
		{"websocket", upgrade},
	},
}

func serverSentEvents(t *testing.T, h HTTP, proto string) {
	h.skipIfBuffered(t)
	for _, options := range []Options{{}, {Cooldown: time.Minute}, {Replay: time.Minute}} {
		options.Locker = locktest.New(t)
		read := make(chan struct{})
		service := h.start(t, proto, Route{Method: http.MethodGet, Path: "/o/:id", Key: byParam("id"),
			Options: HTTPOptions{Options: options},
			Handler: func(w http.ResponseWriter, _ *http.Request) error {
				w.Header().Set("Content-Type", "text/event-stream")
				_, _ = io.WriteString(w, "data: one\n\n")
				w.(http.Flusher).Flush()
				select {
				case <-read:
				case <-time.After(waitTimeout):
					t.Error("the event did not arrive before the handler's end")
				}
				_, _ = io.WriteString(w, "data: two\n\n")
				return http.NewResponseController(w).Flush()
			}})
		res, err := service.client.Get(service.url + "/o/42")
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(res.Body)
		if !lines.Scan() || lines.Text() != "data: one" {
			t.Errorf("the first line is %q, want \"data: one\"", lines.Text())
		}
		close(read)
		rest := ""
		for lines.Scan() {
			rest += lines.Text()
		}
		if rest != "data: two" {
			t.Errorf("the rest is %q, want \"data: two\"", rest)
		}
		_ = res.Body.Close()
	}
}

// upgrade has a handler take the connection over, as one for websockets does.
func upgrade(t *testing.T, h HTTP, proto string) {
	h.skipIfBuffered(t)
	if proto != "HTTP/1.1" {
		t.Skip("HTTP/2 has no Upgrade")
	}
	for _, options := range []Options{{}, {Cooldown: time.Minute}, {Replay: time.Minute}} {
		locks := locktest.New(t)
		options.Locker = locks
		service := h.start(t, proto, Route{Method: http.MethodGet, Path: "/o/:id", Key: byParam("id"),
			Options: HTTPOptions{Options: options},
			Handler: func(w http.ResponseWriter, _ *http.Request) error {
				conn, buffered, err := http.NewResponseController(w).Hijack()
				if err != nil {
					return fmt.Errorf("hijack: %w", err)
				}
				defer func() { _ = conn.Close() }()
				_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
				line, err := buffered.ReadString('\n')
				_, _ = io.WriteString(conn, line)
				return err
			}})
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, service.url+"/o/42", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Connection", "Upgrade")
		r.Header.Set("Upgrade", "echo")
		res, err := service.client.Transport.RoundTrip(r) // a client with a timeout would hide the connection
		if err != nil || res.StatusCode != http.StatusSwitchingProtocols {
			t.Fatalf("the upgrade got %+v, %v; want 101", res, err)
		}
		if got := service.do(t.Context(), http.MethodGet, "/o/42", nil, nil); got.status != http.StatusConflict {
			t.Errorf("while connected: %+v, want 409", got)
		}
		conn := res.Body.(io.ReadWriteCloser)
		_, _ = io.WriteString(conn, "hello\n")
		if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || line != "hello\n" {
			t.Errorf("the echo is %q, %v; want the line hello", line, err)
		}
		_ = res.Body.Close()
		wantFree(t, locks, "id:42") // a connection is not a response, so it is never a success
	}
}

// A webhook's handler acknowledges the event first, and then does the work.
func flushIsObeyed(t *testing.T, h HTTP, proto string) {
	h.skipIfBuffered(t)
	for status, body := range map[int]string{http.StatusOK: "success", http.StatusNoContent: ""} {
		for _, options := range []Options{{}, {Replay: keep}} {
			options.Locker = locktest.New(t)
			received := make(chan struct{})
			service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: options},
				Handler: func(w http.ResponseWriter, _ *http.Request) error {
					if body != "" {
						w.Header().Set("Content-Length", strconv.Itoa(len(body)))
					}
					w.WriteHeader(status)
					_, _ = io.WriteString(w, body)
					w.(http.Flusher).Flush()

					select {
					case <-received:
					case <-time.After(waitTimeout):
						t.Errorf("the client has not received the flushed %d", status)
					}
					return nil
				}})

			res, err := service.client.Post(service.url+"/o/1", "", nil)
			if err != nil {
				t.Fatal(err)
			}
			got := make([]byte, len(body))
			_, err = io.ReadFull(res.Body, got)
			close(received)
			_ = res.Body.Close()
			if res.StatusCode != status || string(got) != body || err != nil {
				t.Errorf("%d %q, %v; want %d %q", res.StatusCode, got, err, status, body)
			}
		}
	}
}
