package lock

import "syscall"

// dieWithParent makes the kernel kill the command when kvnode dies, even if there is no guard.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }
