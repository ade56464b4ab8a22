package torture

import "syscall"

// Windows has no signals that stop a process or ask it to leave, so Run refuses to begin.
const (
	hasSignals     = false
	stopSignal     = syscall.Signal(0)
	continueSignal = syscall.Signal(0)
)

func apart() *syscall.SysProcAttr { return nil }
