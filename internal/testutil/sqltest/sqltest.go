//go:build unix

// Package sqltest starts real database servers for tests and benchmarks. It imports no driver.
// A test calls [Require] before it starts or uses a server.
//
// A server keeps its files in a private temporary folder and listens on a Unix socket there. Under
// root it runs as the user nobody, because PostgreSQL and PgBouncer refuse to run as root.
package sqltest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const startTimeout = time.Minute

// ErrNotInstalled means that a server's programs were not found.
var ErrNotInstalled = errors.New("not installed (internal/tools/install-databases.sh installs it)")

// Server is a running database server. Its methods must not be called concurrently.
type Server struct {
	dir    string
	owner  *syscall.Credential // nil: the current user
	socket string

	argv        []string
	readyLine   string         // what the server logs when it accepts connections
	crashSignal syscall.Signal // ends it at once, without a checkpoint

	process *os.Process
	exited  chan struct{}
}

// newServer makes the folder of a server that is not running yet.
func newServer() (*Server, error) {
	// The path of a Unix socket is limited to about 100 bytes, and the user nobody has to reach it.
	// TMPDIR promises neither.
	dir, err := os.MkdirTemp("/tmp", "latchkit-sql-")
	if err != nil {
		return nil, err
	}

	s := &Server{dir: dir}
	if os.Geteuid() == 0 {
		if s.owner, err = lookUpNobody(); err == nil {
			err = os.Chown(dir, int(s.owner.Uid), int(s.owner.Gid))
		}
	}
	if err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

func lookUpNobody() (*syscall.Credential, error) {
	nobody, err := user.Lookup("nobody")
	if err != nil {
		return nil, err
	}
	uid, uidErr := strconv.Atoi(nobody.Uid)
	gid, gidErr := strconv.Atoi(nobody.Gid)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(uidErr, gidErr)
}

// Socket returns the path of the server's Unix socket.
func (s *Server) Socket() string { return s.socket }

// Crash ends the server at once and starts it again, so that it recovers from its log.
func (s *Server) Crash() error {
	s.kill()
	return s.start()
}

// Stop ends the server and removes its files.
func (s *Server) Stop() {
	s.kill()
	_ = os.RemoveAll(s.dir)
}

func (s *Server) kill() {
	if s.process != nil {
		_ = s.process.Signal(s.crashSignal)
		<-s.exited
		s.process = nil
	}
}

func (s *Server) command(argv ...string) *exec.Cmd {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = s.dir
	cmd.Env = []string{"LC_ALL=C", "PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.owner}
	return cmd
}

// run runs a set-up program to its end.
func (s *Server) run(argv ...string) error {
	if out, err := s.command(argv...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w:\n%s", argv[0], err, out)
	}
	return nil
}

// firstStart finishes the set-up of a new server, and cleans up if that or err is a failure.
func (s *Server) firstStart(err error) (*Server, error) {
	if err == nil {
		err = s.start()
	}
	if err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

func (s *Server) start() error {
	log, err := os.Create(filepath.Join(s.dir, "server.log"))
	if err != nil {
		return err
	}
	defer log.Close()

	cmd := s.command(s.argv...)
	cmd.Stdout, cmd.Stderr = log, log
	signalOnParentDeath(cmd.SysProcAttr, s.crashSignal)

	started, exited := make(chan error), make(chan struct{})
	go func() {
		// Linux sends the parent-death signal when the forking thread ends, so keep that thread.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(exited)

		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return err
	}

	s.process, s.exited = cmd.Process, exited
	return s.waitUntilReady(log.Name())
}

func (s *Server) waitUntilReady(logPath string) error {
	timeout := time.After(startTimeout)
	for {
		var failure string
		select {
		case <-time.After(10 * time.Millisecond):
		case <-s.exited:
			failure = "exited"
		case <-timeout:
			failure = "is not ready after " + startTimeout.String()
		}

		log, err := os.ReadFile(logPath)
		switch {
		case err != nil:
			return err
		case failure != "":
			return fmt.Errorf("%s %s:\n%s", s.argv[0], failure, log)
		case strings.Contains(string(log), s.readyLine):
			return nil
		}
	}
}

// findProgram looks on the PATH, then in the folders that match the patterns.
func findProgram(name string, patterns ...string) (string, error) {
	if path, err := exec.LookPath(name); err == nil {
		return filepath.EvalSymlinks(path)
	}
	for _, pattern := range patterns {
		if found, _ := filepath.Glob(filepath.Join(pattern, name)); len(found) > 0 {
			return found[len(found)-1], nil
		}
	}
	return "", fmt.Errorf("%s is %w", name, ErrNotInstalled)
}
