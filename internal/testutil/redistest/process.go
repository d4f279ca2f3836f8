package redistest

import (
	"os"
	"os/exec"
	"runtime"
	"time"
)

// process is one run of a server.
type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when it has ended and was reaped
}

// spawn starts cmd so that it cannot outlive this process; see reap_*.go.
//
// The goroutine stays on its thread until the child exits, because Linux treats the exit of the
// forking thread as the death of the parent.
func spawn(cmd *exec.Cmd) (*process, error) {
	p := &process{cmd: cmd, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		release, err := startBoundToParent(cmd)
		started <- err
		if err != nil {
			return
		}
		_ = cmd.Wait()
		release()
		close(p.done)
	}()
	return p, <-started
}

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// kill ends the process at once, even if it is paused.
func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
}

// end sends SIGTERM, and kills the process after the grace period.
func (p *process) end(grace time.Duration) {
	_ = p.cmd.Process.Signal(terminate)
	select {
	case <-p.done:
	case <-time.After(grace):
		p.kill()
	}
}

func (p *process) signal(s os.Signal) error {
	return p.cmd.Process.Signal(s)
}
