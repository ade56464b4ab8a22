package lock

import "syscall"

// dieWithParent makes the kernel kill the command when kvnode dies, even if there is no guard
// process (see guardScript).
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }
