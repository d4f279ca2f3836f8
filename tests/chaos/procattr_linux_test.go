package chaos

import "syscall"

// killWithParent makes the kernel kill a worker when the test process exits, even a paused worker.
func killWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
