//go:build unix && !linux

package sqltest

import "syscall"

// signalOnParentDeath does nothing, because only Linux offers it. Elsewhere a server outlives a test
// binary that crashes.
func signalOnParentDeath(*syscall.SysProcAttr, syscall.Signal) {}
