//go:build unix

package shell

import (
	"os/signal"
	"syscall"
)

// ignoreTerminalStop lets a node in the background write to a terminal with "stty tostop", which
// would otherwise suspend the process.
func ignoreTerminalStop() { signal.Ignore(syscall.SIGTTOU) }
