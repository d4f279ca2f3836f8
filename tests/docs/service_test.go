package docs

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// The addresses in the documentation. Tests replace them by those of their own servers.
const (
	docRedis  = "localhost:6379"
	docListen = ":8080"
)

// The service responds with 503 at once if Redis refuses connections.
func TestService_RedisDown(t *testing.T) {
	t.Parallel()
	startTutorial(t, 0, "redis", "127.0.0.1"+freePort(t)) // builds it, which may take longer than the wait below

	// Load can only slow a response down, so one fast response shows that the client does not
	// redial. Each try has a new process, because after many failed dials any go-redis client
	// fails at once.
	testwait.Until(t, "a 503 within 300 ms", func() bool {
		service, listen := startTutorial(t, 0, "redis", "127.0.0.1"+freePort(t))
		defer service.kill()

		for range 5 {
			began := time.Now()
			if status := postPayment(t, listen, "42", ""); status != http.StatusServiceUnavailable {
				t.Fatalf("without Redis a payment got status %d", status)
			}
			if time.Since(began) <= 300*time.Millisecond {
				return true
			}
		}
		return false
	})
}

// startPostgres returns the URL of an empty database on a new server.
func startPostgres(t *testing.T) string {
	t.Helper()
	sqltest.Require(t, "postgres")
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Stop)
	return "postgres://postgres@/postgres?port=5432&host=" + filepath.Dir(server.Socket())
}

// Every documented client fails fast if Redis is down. By default go-redis dials five times.
func TestRedisClients_DialOnce(t *testing.T) {
	t.Parallel()
	n := 0
	for _, p := range allPages(t) {
		for _, b := range p.blocks {
			if strings.Contains(b.text, "redis.ParseURL(") {
				n++
				if !strings.Contains(b.text, ".DialerRetries = 1") {
					t.Errorf("%s:%d: no DialerRetries = 1", b.page, b.line)
				}
			}
			for i, line := range strings.Split(b.text, "\n") {
				if strings.Contains(line, "redis.Options{") {
					n++
					if !strings.Contains(line, "DialerRetries: 1") {
						t.Errorf("%s:%d: no DialerRetries: 1", b.page, b.line+i)
					}
				}
			}
		}
	}
	if n < 5 {
		t.Errorf("found %d clients", n)
	}
}

// Every documented gRPC stream has a time limit. Without one, an idle client keeps its lock.
func TestStreams_HaveMaxHold(t *testing.T) {
	t.Parallel()
	n := 0
	for _, p := range allPages(t) {
		for _, b := range p.blocks {
			if strings.Contains(b.text, "grpclock.StreamServerInterceptor(") {
				n++
				if !strings.Contains(b.text, "core.WithMaxHold(") {
					t.Errorf("%s:%d: no core.WithMaxHold", b.page, b.line)
				}
			}
		}
	}
	if n == 0 {
		t.Error("found no stream")
	}
}

// postPayment returns the status of a payment, or 0 if it got no response. key may be empty.
func postPayment(t *testing.T, listen, order, key string) (status int) {
	return post(t.Context(), t, "http://ada:secret@"+listen+"/orders/"+order+"/pay", key)
}

// post is like postPayment, for any URL. The client leaves when ctx ends.
func post(ctx context.Context, t *testing.T, url, key string) (status int) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		t.Error(err)
		return 0
	}
	req.Close = true
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Log(err)
		return 0
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	resp.Body.Close()
	return resp.StatusCode
}

// output is what a process has printed so far.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

type process struct {
	cmd   *exec.Cmd
	out   *output
	ended chan struct{}
}

func (p process) kill() {
	_ = p.cmd.Process.Kill()
	<-p.ended
}

func (p process) terminate(t *testing.T) {
	t.Helper()
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
}

func (p process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// wait waits for the process to exit with success.
func (p process) wait(t *testing.T) {
	t.Helper()
	p.waitForStatus(t, 0)
}

// waitForStatus waits for the process to exit with the given status.
func (p process) waitForStatus(t *testing.T, want int) {
	t.Helper()
	select {
	case <-p.ended:
	case <-time.After(testTimeout):
		p.kill()
	}
	if p.cmd.ProcessState.ExitCode() != want {
		t.Errorf("the service exited with %v, want status %d\n%s", p.cmd.ProcessState, want, p.out)
	}
}

// startService runs a server until the test ends, and returns when it listens.
func startService(t *testing.T, addr string, cmd *exec.Cmd, env ...string) process {
	t.Helper()
	p := process{cmd, new(output), make(chan struct{})}
	cmd.Stdout, cmd.Stderr = p.out, p.out
	cmd.Env = append(append(os.Environ(), "GIN_MODE=release"), env...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { defer close(p.ended); _ = cmd.Wait() }()
	t.Cleanup(p.kill)
	for {
		if conn, err := net.Dial("tcp", addr); err == nil {
			_ = conn.Close()
			return p
		}
		select {
		case <-p.ended:
			t.Fatalf("the service exited before it listened\n%s", p.out)
		case <-time.After(10 * time.Millisecond):
		}
	}
}
