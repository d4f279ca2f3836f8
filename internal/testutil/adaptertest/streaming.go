package adaptertest

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
)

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
			t.Errorf("first line %q", lines.Text())
		}
		close(read)
		rest := ""
		for lines.Scan() {
			rest += lines.Text()
		}
		if rest != "data: two" {
			t.Errorf("the rest is %q", rest)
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
			t.Fatalf("%+v, %v", res, err)
		}
		if got := service.do(t.Context(), http.MethodGet, "/o/42", nil, nil); got.status != http.StatusConflict {
			t.Errorf("while connected: %+v, want 409", got)
		}
		conn := res.Body.(io.ReadWriteCloser)
		_, _ = io.WriteString(conn, "hello\n")
		if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || line != "hello\n" {
			t.Errorf("echo: %q, %v", line, err)
		}
		_ = res.Body.Close()
		wantFree(t, locks, "id:42") // a connection is not a response, so it is never a success
	}
}
