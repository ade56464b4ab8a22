//go:build unix

package torture

import "syscall"

// The signals that keep a process from running, and let it go on.
const (
	hasSignals     = true
	stopSignal     = syscall.SIGSTOP
	continueSignal = syscall.SIGCONT
)
