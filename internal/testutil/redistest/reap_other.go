//go:build !linux

package redistest

import (
	"os/exec"
	"strconv"
)

// startBoundToParent also starts a shell that reads a pipe from this process. The pipe closes
// however this process ends, and the shell then kills the child.
func startBoundToParent(cmd *exec.Cmd) (release func(), err error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	watchdog := exec.Command("/bin/sh", "-c", `read -r _; kill -9 "$1"`, "sh", strconv.Itoa(cmd.Process.Pid))
	pipe, err := watchdog.StdinPipe()
	if err == nil {
		err = watchdog.Start()
	}
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return nil, err
	}
	return func() {
		// Kill the watchdog before closing its pipe: the child's PID may have been reused.
		_ = watchdog.Process.Kill()
		_ = watchdog.Wait()
		_ = pipe.Close()
	}, nil
}
