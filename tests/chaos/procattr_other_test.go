//go:build !linux

package chaos

import "syscall"

// killWithParent does nothing on this system. A worker exits when its standard input closes.
func killWithParent() *syscall.SysProcAttr { return nil }
