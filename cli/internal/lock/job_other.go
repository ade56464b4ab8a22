//go:build unix && !linux

package lock

import "syscall"

// dieWithParent does nothing: only the guard process (see guardScript) stops the command when
// kvnode dies.
func dieWithParent(*syscall.SysProcAttr) {}
