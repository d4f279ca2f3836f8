package adaptertest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
)

// RunSlow runs the cases about clients that send their body slowly. They use a fake clock and no
// network.
func RunSlow(t *testing.T, h HTTP) {
	t.Run("silent", func(t *testing.T) { silentClient(t, h) })
	t.Run("slow", func(t *testing.T) { slowClient(t, h) })
	t.Run("pause before the lock", func(t *testing.T) { pauseBeforeTheLock(t, h) })
	t.Run("silent before the lock", func(t *testing.T) { silentBeforeTheLock(t, h) })
	t.Run("silent after much", func(t *testing.T) { silentAfterLargeBody(t, h) })
	t.Run("not reading", func(t *testing.T) { clientDoesNotRead(t, h) })
}

// A client that does not read a long response keeps the order locked until the server's
// WriteTimeout.
func clientDoesNotRead(t *testing.T, h HTTP) {
	for _, http2 := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			client := serveInMemory(t, h, &http.Server{WriteTimeout: 30 * time.Second}, http2, func(w http.ResponseWriter, _ *http.Request) {
				for err := error(nil); err == nil; {
					_, err = w.Write(make([]byte, 1<<20))
				}
			})
			began := time.Now()
			res, err := client.Post("http://shop/o/42", "text/plain", nil)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = res.Body.Close() }()
			for postOrder(t, client) == http.StatusConflict {
				if time.Since(began) > 31*time.Second {
					t.Fatalf("HTTP/2 %v: the order is still locked after 31s, want it free after about 30s", http2)
				}
				time.Sleep(time.Second)
			}
			if time.Since(began) < 29*time.Second {
				t.Errorf("HTTP/2 %v: the order was free after %v, want at least 29s", http2, time.Since(began))
			}
		})
	}
}

// A client that sends two bytes of a body, and then nothing, keeps the order locked for some seconds and no longer.
func silentClient(t *testing.T, h HTTP) {
	readAll := func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			w.WriteHeader(http.StatusBadRequest)
		}
	}
	longResponse := func(w http.ResponseWriter, r *http.Request) {
		var v any
		_ = json.NewDecoder(r.Body).Decode(&v)
		_, _ = io.WriteString(w, strings.Repeat("x", 10_000)) // over HTTP/1 the server reads the rest of the body first
	}
	closing := func(w http.ResponseWriter, r *http.Request) {
		var v any
		_ = json.NewDecoder(r.Body).Decode(&v)
		_ = r.Body.Close() // over HTTP/1 that is to read the rest
	}
	for name, c := range map[string]struct {
		length      int64
		expect      string
		http2       bool
		readTimeout time.Duration
		handler     http.HandlerFunc
	}{
		"chunked":                           {-1, "", false, 0, readAll},
		"large":                             {10 << 20, "", false, 0, readAll},
		"Expect":                            {10, "100-continue", false, 0, readAll},
		"the handler closes the body":       {-1, "", false, 0, closing},
		"HTTP/2":                            {10 << 20, "", true, 0, readAll},
		"HTTP/2, prefetched":                {10, "", true, 0, readAll},
		"HTTP/2, one value is read":         {-1, "", true, 0, longResponse},
		"a limit of the server":             {-1, "", false, 5 * time.Second, readAll},
		"the same, and one value is read":   {-1, "", false, 5 * time.Second, longResponse},
		"the same, and the handler is slow": {-1, "", false, 5 * time.Second, func(w http.ResponseWriter, r *http.Request) { time.Sleep(7 * time.Second); longResponse(w, r) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := serveInMemory(t, h, &http.Server{ReadTimeout: c.readTimeout}, c.http2, c.handler)
				body, send := io.Pipe()
				defer func() { _ = send.Close() }()
				slow, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://shop/o/42", body)
				if err != nil {
					t.Fatal(err)
				}
				slow.ContentLength = c.length
				if c.expect != "" {
					slow.Header.Set("Expect", c.expect)
				}
				go func() { _, _ = io.WriteString(send, "{}") }()
				go func() {
					if res, err := client.Do(slow); err == nil {
						_ = res.Body.Close()
					}
				}()
				synctest.Wait()
				began := time.Now()
				for postOrder(t, client) == http.StatusConflict {
					if time.Since(began) > 10*time.Second {
						t.Fatal("the order is still locked after 10 s")
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
		})
	}
}

// A slow client that keeps sending is served. A server's own ReadTimeout, positive or negative,
// takes precedence.
func slowClient(t *testing.T, h HTTP) {
	for name, c := range map[string]struct {
		readTimeout, pause time.Duration
		pieces             int
		path               string
	}{
		"1 KB a second":             {0, time.Second, 60, "/o/42"},
		"no limit":                  {-1, time.Minute, 10, "/o/42"},
		"a limit of one hour":       {time.Hour, time.Minute, 10, "/o/42"},
		"a middleware reads it all": {0, time.Minute, 10, "/o/42?buffer"},
	} {
		for _, http2 := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				got := 0
				client := serveInMemory(t, h, &http.Server{ReadTimeout: c.readTimeout}, http2, func(w http.ResponseWriter, r *http.Request) {
					first, err := r.Body.Read(make([]byte, 100))
					time.Sleep(20 * time.Second) // while the handler is busy, the client waits for it
					rest, err2 := io.ReadAll(r.Body)
					if got = first + len(rest); err != nil || err2 != nil {
						t.Errorf("%s, HTTP/2 %v: %v, %v", name, http2, err, err2)
					}
					time.Sleep(time.Minute)
					if err := r.Context().Err(); err != nil {
						t.Errorf("%s, HTTP/2 %v: the client waits, and the handler's context has ended: %v", name, http2, err)
					}
				})
				body, send := io.Pipe()
				go func() {
					for range c.pieces {
						_, _ = io.WriteString(send, strings.Repeat("x", 1024))
						time.Sleep(c.pause)
					}
					_ = send.Close()
				}()
				res, err := client.Post("http://shop"+c.path, "text/plain", body)
				if err != nil {
					t.Fatal(err)
				}
				_ = res.Body.Close()
				if got != c.pieces*1024 {
					t.Errorf("%s, HTTP/2 %v: the handler got %d bytes, want %d", name, http2, got, c.pieces*1024)
				}
			})
		}
	}
}

// While a body is buffered no lock is held, so the client may pause for longer.
func pauseBeforeTheLock(t *testing.T, h HTTP) {
	for _, path := range []string{"/o/42", "/replay/42"} {
		for _, http2 := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				client := serveInMemory(t, h, &http.Server{}, http2, func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(w, r.Body)
				})
				body, send := io.Pipe()
				time.AfterFunc(7*time.Second, func() {
					_, _ = io.WriteString(send, "{}")
					_ = send.Close()
				})
				r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://shop"+path, body)
				if err != nil {
					t.Fatal(err)
				}
				r.ContentLength = 2

				res, err := client.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = res.Body.Close() }()
				if got, _ := io.ReadAll(res.Body); string(got) != "{}" {
					t.Errorf("%s, HTTP/2 %v: got %d %s, want the body {}", path, http2, res.StatusCode, got)
				}
			})
		}
	}
}

// A body that never arrives must not keep its buffer, and its share of the budget, for ever.
func silentBeforeTheLock(t *testing.T, h HTTP) {
	for _, path := range []string{"/o/42", "/replay/42"} {
		for _, http2 := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				client := serveInMemory(t, h, &http.Server{}, http2, func(http.ResponseWriter, *http.Request) {})
				body, send := io.Pipe()
				defer func() { _ = send.Close() }()
				go func() { _, _ = io.WriteString(send, "{}") }()
				defer time.AfterFunc(31*time.Second, func() { _ = send.Close() }).Stop()

				r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://shop"+path, body)
				if err != nil {
					t.Fatal(err)
				}
				r.ContentLength = 1 << 20

				res, err := client.Do(r)
				if err != nil {
					t.Fatalf("%s, HTTP/2 %v: no response after 31 s: %v", path, http2, err)
				}
				_ = res.Body.Close()
				if res.StatusCode != http.StatusRequestTimeout {
					t.Errorf("%s, HTTP/2 %v: %d, want 408", path, http2, res.StatusCode)
				}
			})
		}
	}
}

// A large body does not buy a long silence, and a middleware's own read deadline of 2s applies.
func silentAfterLargeBody(t *testing.T, h HTTP) {
	for path, limit := range map[string]time.Duration{"/o/42": 30 * time.Second, "/o/42?limit": 2 * time.Second} {
		for _, http2 := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				const much = 1 << 20
				client := serveInMemory(t, h, &http.Server{}, http2, func(_ http.ResponseWriter, r *http.Request) {
					began := time.Now()
					n, err := io.Copy(io.Discard, r.Body)
					if waited := time.Since(began); n != much || err == nil || waited != limit {
						t.Errorf("%s, HTTP/2 %v: the handler got %d bytes and, after %v, the error %v; want %d bytes and an error after %v",
							path, http2, n, waited, err, much, limit)
					}
				})
				body, send := io.Pipe()
				defer func() { _ = send.Close() }()
				go func() { _, _ = send.Write(make([]byte, much)) }()
				res, err := client.Post("http://shop"+path, "text/plain", body)
				if err != nil {
					t.Fatal(err)
				}
				_ = res.Body.Close()
			})
		}
	}
}

func postOrder(t *testing.T, client *http.Client) int {
	t.Helper()
	res, err := client.Post("http://shop/o/42", "text/plain", nil)
	if err != nil {
		t.Fatal(err)
	}
	_ = res.Body.Close()
	return res.StatusCode
}

// serveInMemory starts a server without a network, so that it uses the fake clock, and returns its
// client.
func serveInMemory(t *testing.T, h HTTP, server *http.Server, http2 bool, handler http.HandlerFunc) *http.Client {
	t.Helper()
	server.Protocols = onlyProtocol(http2)
	route := Route{Method: http.MethodPost, Path: "/o/:order", Key: byParam("order"),
		Options: HTTPOptions{Options: Options{Locker: locktest.New(t)}},
		Handler: func(w http.ResponseWriter, r *http.Request) error { handler(w, r); return nil }}
	replayed := route
	replayed.Path, replayed.Options.Replay = "/replay/:order", keep
	server.Handler = outerBodyReader(h.mount(t, route, replayed))
	return clientInBubble(t, server)
}

// clientInBubble runs server in the test's synctest bubble, and returns a client for its Protocols.
func clientInBubble(t *testing.T, server *http.Server) *http.Client {
	listener := NewPipeListener()
	go func() { _ = server.Serve(listener) }()
	transport := &http.Transport{Protocols: server.Protocols, ExpectContinueTimeout: time.Hour, DialContext: listener.DialContext}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		_ = server.Close()
		time.Sleep(time.Second) // the server takes half of one to end a connection
	})
	return &http.Client{Transport: transport}
}

// outerBodyReader is a middleware that reads the body or sets a read deadline if the query asks for
// it.
func outerBodyReader(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("buffer") {
			content, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(content))
		}
		if r.URL.Query().Has("limit") {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(2 * time.Second))
		}
		next.ServeHTTP(w, r)
	})
}
