package docs

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// The addresses in the documentation. Tests replace them by those of their own servers.
const (
	docRedis  = "localhost:6379"
	docListen = ":8080"
)

// serviceBlocks returns the blocks that are complete HTTP services.
func serviceBlocks(t *testing.T) (all []block) {
	for _, p := range originalPages(t) {
		for _, b := range p.blocks {
			if b.lang == "go" && strings.HasPrefix(b.text, "package main") && strings.Contains(b.text, docListen) {
				all = append(all, b)
			}
		}
	}
	if len(all) == 0 {
		t.Fatal("found no service")
	}
	return all
}

// On SIGTERM a service finishes the request in progress, releases its lock, and exits.
func TestServices_GracefulShutdown(t *testing.T) {
	t.Parallel()
	addr := startRedis(t)
	locks := newShopLocks(t, addr)
	for i, b := range serviceBlocks(t) {
		t.Run(fmt.Sprintf("%s:%d", b.page, b.line), func(t *testing.T) {
			listen := "127.0.0.1" + freePort(t)
			service := startService(t, listen, exec.Command(buildProgram(t, b)), "DOC_REDIS="+addr, "DOC_LISTEN="+listen)
			if status := postPayment(t, listen, "42"); status != http.StatusOK {
				t.Fatalf("a payment got status %d", status)
			}
			slow := fmt.Sprintf("slow%d", i)
			statuses := make(chan int)
			go func() { statuses <- postPayment(t, listen, slow) }()
			testwait.Until(t, "the slow payment to hold its order", func() bool {
				info, err := locks.Inspect(t.Context(), "order:"+slow)
				return err == nil && info.Held
			})

			if err := service.cmd.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			if status := <-statuses; status != http.StatusOK {
				t.Errorf("a payment under way got status %d", status)
			}
			select {
			case <-service.ended:
				if !service.cmd.ProcessState.Success() {
					t.Errorf("the service exited with %v\n%s", service.cmd.ProcessState, service.out)
				}
			case <-time.After(testTimeout):
				t.Errorf("the service did not exit\n%s", service.out)
			}
			if lease, err := locks.Acquire(t.Context(), "order:"+slow); err != nil {
				t.Errorf("the service left the order locked: %v", err)
			} else {
				_ = lease.Release(t.Context())
			}
		})
	}
	http.DefaultClient.CloseIdleConnections()
}

// A service responds with 503 at once if Redis refuses connections.
func TestServices_RedisDown(t *testing.T) {
	t.Parallel()
	for _, b := range serviceBlocks(t) {
		t.Run(fmt.Sprintf("%s:%d", b.page, b.line), func(t *testing.T) {
			program := buildProgram(t, b)

			// Load can only slow a response down, so one fast response shows that the client does not
			// redial. Each try has a new process, because after many failed dials any go-redis client
			// fails at once.
			testwait.Until(t, "a 503 within 300 ms", func() bool {
				listen := "127.0.0.1" + freePort(t)
				service := startService(t, listen, exec.Command(program), "DOC_REDIS=127.0.0.1"+freePort(t), "DOC_LISTEN="+listen)
				defer service.kill()

				for range 5 {
					began := time.Now()
					if status := postPayment(t, listen, "42"); status != http.StatusServiceUnavailable {
						t.Fatalf("without Redis a payment got status %d", status)
					}
					if time.Since(began) <= 300*time.Millisecond {
						return true
					}
				}
				return false
			})
		})
	}
	http.DefaultClient.CloseIdleConnections()
}

// Every documented client fails fast if Redis is down. By default go-redis dials five times.
func TestRedisClients_DialOnce(t *testing.T) {
	t.Parallel()
	n := 0
	for _, p := range allPages(t) {
		for _, b := range p.blocks {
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

func postPayment(t *testing.T, listen, order string) (status int) {
	resp, err := http.Post("http://"+listen+"/orders/"+order+"/pay", "", nil)
	if err != nil {
		t.Error(err)
		return 0
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	resp.Body.Close()
	return resp.StatusCode
}

type process struct {
	cmd   *exec.Cmd
	out   *bytes.Buffer // must not be read before ended is closed
	ended chan struct{}
}

func (p process) kill() {
	_ = p.cmd.Process.Kill()
	<-p.ended
}

// startService runs a server until the test ends, and returns when it listens.
func startService(t *testing.T, addr string, cmd *exec.Cmd, env ...string) process {
	t.Helper()
	p := process{cmd, new(bytes.Buffer), make(chan struct{})}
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
