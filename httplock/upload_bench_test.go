package httplock_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
)

// BenchmarkWaitingUploads has 1,000 uploads of 1 MiB wait for one key over real connections. peak-MiB
// is the most memory that the process had mapped, including that of the clients.
func BenchmarkWaitingUploads(b *testing.B) {
	b.Run("prefetched", func(b *testing.B) { waitingUploads(b) })
	b.Run("fingerprinted", func(b *testing.B) { waitingUploads(b, httplock.WithReplay(time.Minute)) })
}

func waitingUploads(b *testing.B, opts ...httplock.Option) {
	const clients = 1000
	body := make([]byte, 1<<20)
	httplock.SetBodyBudget(64 << 20) // An example may have changed it.
	debug.FreeOSMemory()

	var peak uint64
	var rejected atomic.Int64
	for b.Loop() {
		locks := locktest.New(b)
		holder, err := locks.Acquire(b.Context(), "Host:shop")
		if err != nil {
			b.Fatal(err)
		}
		lock := httplock.By(httplock.Header("Host"), append(opts, httplock.WithLocker(locks), httplock.WithAcquire(core.WithWait(time.Minute)))...)
		server := httptest.NewServer(lock(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
		})))

		rejected.Store(0)
		var finished atomic.Int64
		var wg sync.WaitGroup
		for range clients {
			wg.Go(func() {
				defer finished.Add(1)
				switch status, err := uploadTo(server.Listener.Addr().String(), body); {
				case status == http.StatusServiceUnavailable:
					rejected.Add(1)
				case status != http.StatusOK:
					b.Errorf("the upload got %d, %v; want 200 or 503", status, err)
				}
			})
		}

		// Release the key once every request waits or has been rejected.
		for isHeld := true; finished.Load() < clients; time.Sleep(10 * time.Millisecond) {
			var memory runtime.MemStats
			runtime.ReadMemStats(&memory)
			peak = max(peak, memory.Sys-memory.HeapReleased)

			if waiting := locks.Waiting(); isHeld && len(waiting) == 1 && int64(waiting[0].Count)+finished.Load() >= clients {
				isHeld = holder.Release(b.Context()) != nil
			}
		}
		wg.Wait()
		server.Close()
	}
	b.ReportMetric(float64(peak)/(1<<20), "peak-MiB")
	b.ReportMetric(float64(rejected.Load()), "rejected")
}

// uploadTo posts body over a bare connection, which needs less memory than an http.Client.
func uploadTo(address string, body []byte) (status int, err error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	_ = conn.(*net.TCPConn).SetWriteBuffer(64 << 10) // Unread bodies would fill the kernel's memory.

	go func() {
		fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: %d\r\n\r\n", len(body))
		_, _ = conn.Write(body) // It fails if the request is rejected unread.
	}()
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}
