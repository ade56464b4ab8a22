//go:build unix

package torture

import "syscall"

// The signals that suspend and resume a process.
const (
	hasSignals     = true
	stopSignal     = syscall.SIGSTOP
	continueSignal = syscall.SIGCONT
)
