package redistest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"
)

// Server is one redis-server on loopback.
type Server struct {
	t    testing.TB
	cfg  config
	base string // the directory of the log, the clock file and the data directory
	port int

	mu     sync.Mutex // guards the fields below
	proc   *process
	paused bool
}

// Start starts one server without persistence and waits until it replies.
func Start(t testing.TB, opts ...Option) *Server {
	t.Helper()
	return StartN(t, 1, opts...)[0]
}

// StartN starts n independent servers concurrently.
func StartN(t testing.TB, n int, opts ...Option) []*Server {
	t.Helper()
	return startAll(t, n, configure(t, opts))
}

// startAll starts n servers with the same configuration. All are cleaned up even if one fails.
func startAll(t testing.TB, n int, cfg config) []*Server {
	t.Helper()
	servers := make([]*Server, n)
	for i := range servers {
		servers[i] = &Server{t: t, cfg: cfg, base: t.TempDir()}
		t.Cleanup(servers[i].cleanup)
	}
	errs := make([]error, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		wg.Go(func() { errs[i] = s.launch() })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatalf("redistest: %v", err)
	}
	return servers
}

func (s *Server) launch() (err error) {
	if s.port, err = takePort(); err != nil {
		return err
	}
	return s.start()
}

// start runs the server on its port and in its directory, and waits until it replies.
func (s *Server) start() error {
	cmd, err := s.command()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(s.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the child has its own copy
	cmd.Stdout, cmd.Stderr = log, log
	proc, err := spawn(cmd)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.proc, s.paused = proc, false
	s.mu.Unlock()
	return s.awaitReady(proc)
}

func (s *Server) awaitReady(proc *process) error {
	err := poll(startTimeout, func() error {
		if proc.ended() {
			return nil
		}
		return ping(s.Addr())
	})
	if proc.ended() {
		err = fmt.Errorf("the server on port %d ended:\n%s", s.port, s.Log())
	}
	return err
}

// cleanup runs after that of the server's clients and proxies.
func (s *Server) cleanup() {
	s.kill()
	if s.port != 0 {
		returnPort(s.port)
	}
	if s.t.Failed() {
		s.t.Logf("log of the server on port %d:\n%s", s.port, s.Log())
	}
}

func (s *Server) kill() {
	if proc := s.running(); proc != nil {
		proc.kill()
	}
}

// running returns the process, or nil if none is running.
func (s *Server) running() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil || s.proc.ended() {
		return nil
	}
	return s.proc
}

// isResponsive reports whether the server is running and not paused.
func (s *Server) isResponsive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.proc != nil && !s.proc.ended() && !s.paused
}

// Pause suspends the process (SIGSTOP). Connections stay open and get no replies.
func (s *Server) Pause() {
	s.t.Helper()
	s.setPaused(true)
}

// Resume continues a paused server (SIGCONT).
func (s *Server) Resume() {
	s.t.Helper()
	s.setPaused(false)
}

func (s *Server) setPaused(paused bool) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	sig := resume
	if paused {
		sig = pause
	}
	if s.proc == nil {
		s.t.Fatalf("redistest: no server to send %v to", sig)
	}
	if err := s.proc.signal(sig); err != nil {
		s.t.Fatalf("redistest: %v: %v", sig, err)
	}
	s.paused = paused
}

// Kill ends the process at once (SIGKILL) and returns when it is gone.
func (s *Server) Kill() { s.kill() }

// Stop shuts the server down (SIGTERM), even if it is paused, and waits until it has exited.
func (s *Server) Stop() {
	proc := s.running()
	if proc == nil {
		return
	}
	_ = proc.signal(resume)
	proc.end(5 * time.Second)
}

// Restart kills the process if it is running, and starts it again with the same port and directory.
// Without [WithPersistence] it loses its data.
func (s *Server) Restart() {
	s.t.Helper()
	s.kill()
	s.mustStart()
}

// RestartEmpty is like Restart, and deletes the server's files first.
func (s *Server) RestartEmpty() {
	s.t.Helper()
	s.kill()
	if err := os.RemoveAll(s.Dir()); err != nil {
		s.t.Fatalf("redistest: %v", err)
	}
	s.mustStart()
}

func (s *Server) mustStart() {
	s.t.Helper()
	if err := s.start(); err != nil {
		s.t.Fatalf("redistest: restart: %v", err)
	}
}

// Addr returns the server's address as host:port.
func (s *Server) Addr() string { return loopback(s.port) }

// Port returns the server's port, which survives restarts.
func (s *Server) Port() int { return s.port }

// Dir returns the server's working directory.
func (s *Server) Dir() string { return filepath.Join(s.base, "data") }

// Pid returns the process ID, or 0 if the server is not running.
func (s *Server) Pid() int {
	if proc := s.running(); proc != nil {
		return proc.cmd.Process.Pid
	}
	return 0
}

func (s *Server) String() string { return "redis:" + strconv.Itoa(s.port) }
