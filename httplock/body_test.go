package httplock_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
)

// A middleware between two locks that read the body can read it too.
func TestBody_RestoredBetweenLocks(t *testing.T) {
	const body = `{"order":42}`
	lock := httplock.By(httplock.JSON("order"), httplock.WithLocker(locktest.New(t)))
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if got, err := io.ReadAll(r.Body); string(got) != body || err != nil {
			t.Errorf("the handler read %q, %v; want %q", got, err, body)
		}
	})
	reading := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		lock(handler).ServeHTTP(w, r)
	})
	w := httptest.NewRecorder()
	if lock(reading).ServeHTTP(w, httptest.NewRequest("POST", "/", strings.NewReader(body))); w.Code != http.StatusOK {
		t.Errorf("got %d %s, want 200", w.Code, w.Body)
	}
}

// A proxy may respond while it is still reading from a silent client. The server waits for that
// read, but not forever.
func TestBody_ResponseWhileItIsRead(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(httplock.By(httplock.Header("Order"), httplock.WithLocker(locktest.New(t)))(
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			reads := make(chan struct{})
			go func() {
				close(reads)
				_, _ = io.Copy(io.Discard, r.Body)
			}()
			<-reads
			w.WriteHeader(http.StatusUnauthorized)
		})))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	_, _ = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: shop\r\nOrder: 42\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n")
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatalf("no response: %v", err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusUnauthorized {
		t.Errorf("got status %s, want the handler's 401", res.Status)
	}
}

// With full duplex a handler can respond while the client is sending. A connection also serves the
// next request after a chunked body was left unread.
func TestBody_FullDuplex(t *testing.T) {
	t.Parallel()
	connections := 0
	server := httptest.NewUnstartedServer(httplock.By(httplock.Header("Order"), httplock.WithLocker(locktest.New(t)))(
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rc, letter := http.NewResponseController(w), make([]byte, 1)
			if r.URL.Path == "/echo" {
				_ = rc.EnableFullDuplex()
				for {
					if _, err := r.Body.Read(letter); err != nil {
						return
					}
					_, _ = w.Write(letter)
					_ = rc.Flush()
				}
			}
			_, _ = r.Body.Read(letter)
			_, _ = w.Write(letter)
		})))
	server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			connections++
		}
	}
	server.Start()
	defer server.Close()
	post := func(path string, body io.Reader) *http.Response {
		r, _ := http.NewRequest(http.MethodPost, server.URL+path, body)
		r.Header.Set("Order", "42")
		res, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	for range 5 {
		res := post("/", io.MultiReader(strings.NewReader("1"), strings.NewReader("2"))) // of unknown length
		_, _ = io.Copy(io.Discard, res.Body)
		_ = res.Body.Close()
	}
	if connections != 1 {
		t.Errorf("5 requests took %d connections, want 1", connections)
	}
	body, send := io.Pipe()
	go func() { _, _ = io.WriteString(send, "a") }()
	res, letter := post("/echo", body), make([]byte, 1)
	for _, next := range []string{"b", "c", ""} {
		if _, err := res.Body.Read(letter); err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(send, next)
	}
	_ = send.Close()
	if letter[0] != 'c' {
		t.Errorf("the last letter was %q, want c", letter)
	}
	_ = res.Body.Close()
}

// A read after the handler has returned fails at once, because the server would wait for it before
// responding.
func TestBody_ReadAfterTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body, send := io.Pipe()
		defer func() { _ = send.Close() }()
		r := httptest.NewRequest("POST", "/?order=42", body)
		r = r.WithContext(context.WithValue(r.Context(), http.ServerContextKey, &http.Server{}))
		handler := http.HandlerFunc(func(_ http.ResponseWriter, inner *http.Request) { r = inner })
		httplock.By(httplock.Query("order"), httplock.WithLocker(locktest.New(t)))(handler).ServeHTTP(httptest.NewRecorder(), r)
		if _, err := r.Body.Read(make([]byte, 1)); !errors.Is(err, http.ErrBodyReadAfterClose) {
			t.Errorf("a read after the handler returned %v, want ErrBodyReadAfterClose", err)
		}
	})
}
