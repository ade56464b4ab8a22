package torture

import "syscall"

// Windows has no signals to suspend a process or stop it gracefully, so Run refuses to start.
const (
	hasSignals     = false
	stopSignal     = syscall.Signal(0)
	continueSignal = syscall.Signal(0)
)
