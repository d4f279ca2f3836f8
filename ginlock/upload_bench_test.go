package ginlock_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

// uploadService returns a service whose handler reads the body with read, behind middlewares.
func uploadService(read func(io.Reader), middlewares ...gin.HandlerFunc) *gin.Engine {
	engine := gin.New()
	engine.Use(middlewares...).POST("/", func(c *gin.Context) { read(c.Request.Body) })
	return engine
}

// idempotencyWithoutLock reads a request as Idempotency does, and then always runs its handler.
func idempotencyWithoutLock() gin.HandlerFunc {
	noLock := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, nil })
	return ginlock.Idempotency(func(*gin.Context) (string, error) { return "ada", nil }, time.Hour, ginlock.WithLocker(noLock))
}

// BenchmarkBegunUploads reports the heap and stacks that 1,000 connections hold, each of which has
// announced 1 MiB and sent 16 KiB. That includes the clients' sockets.
func BenchmarkBegunUploads(b *testing.B) {
	readAll := func(body io.Reader) { _, _ = io.ReadAll(body) }

	var plain, locked float64
	for b.Loop() {
		plain = measureBegunUploads(b, uploadService(readAll))
		locked = measureBegunUploads(b, uploadService(readAll, idempotencyWithoutLock()))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(plain, "gin-MiB")
	b.ReportMetric(locked, "latchkit-MiB")
	b.ReportMetric(locked/plain, "ratio")
}

func measureBegunUploads(b *testing.B, service http.Handler) (mebibytes float64) {
	const uploads, announced, sent = 1000, 1 << 20, 16 << 10

	var stalled sync.WaitGroup
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = &stallingBody{ReadCloser: r.Body, remaining: sent, onStall: sync.OnceFunc(stalled.Done)}
		service.ServeHTTP(w, r)
	}))
	defer server.Close()

	request := fmt.Appendf(nil, "POST / HTTP/1.1\r\nHost: shop\r\nIdempotency-Key: k\r\nContent-Length: %d\r\n\r\n%s",
		announced, make([]byte, sent))
	before := memoryInUse()
	for range uploads {
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			b.Fatal(err)
		}
		defer func() { _ = conn.Close() }()

		stalled.Add(1)
		if _, err := conn.Write(request); err != nil {
			b.Fatal(err)
		}
	}
	stalled.Wait()
	return (memoryInUse() - before) / (1 << 20)
}

func memoryInUse() float64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its items for one cycle

	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc + stats.StackInuse)
}

// stallingBody calls onStall when its reader asks for more than the client has sent.
type stallingBody struct {
	io.ReadCloser
	remaining int
	onStall   func()
}

func (b *stallingBody) Read(p []byte) (int, error) {
	if b.remaining == 0 {
		b.onStall()
	}
	n, err := b.ReadCloser.Read(p)
	b.remaining -= n
	return n, err
}

// BenchmarkWholeUpload measures what a body costs that arrives at once.
func BenchmarkWholeUpload(b *testing.B) {
	service := uploadService(func(body io.Reader) { _, _ = io.Copy(io.Discard, body) }, idempotencyWithoutLock())

	for _, kibibytes := range []int{1, 32, 100, 1024} {
		b.Run(fmt.Sprint(kibibytes, "KiB"), func(b *testing.B) {
			body := make([]byte, kibibytes<<10)
			r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body))
			r.Header.Set("Idempotency-Key", "k")

			b.ReportAllocs()
			for b.Loop() {
				w := httptest.NewRecorder()
				r.Body = io.NopCloser(bytes.NewReader(body))
				if service.ServeHTTP(w, r); w.Code != http.StatusOK {
					b.Fatalf("got %d %s, want 200", w.Code, w.Body)
				}
			}
		})
	}
}
