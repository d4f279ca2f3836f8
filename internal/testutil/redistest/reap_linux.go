package redistest

import (
	"os/exec"
	"syscall"
)

// startBoundToParent makes the kernel kill the child when the calling thread exits. The caller must
// keep that thread.
func startBoundToParent(cmd *exec.Cmd) (release func(), err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return func() {}, cmd.Start()
}
