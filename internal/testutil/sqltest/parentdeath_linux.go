package sqltest

import "syscall"

// signalOnParentDeath keeps a server from outliving a test binary that crashes or times out.
func signalOnParentDeath(attr *syscall.SysProcAttr, signal syscall.Signal) { attr.Pdeathsig = signal }
