//go:build unix

package plain

import (
	"errors"
	"syscall"
)

const canProbe = true

// isQuiet reports whether a socket is open and has nothing to read. If not, it is of no more use.
func isQuiet(fd uintptr) bool {
	var one [1]byte
	_, err := syscall.Read(int(fd), one[:])
	return errors.Is(err, syscall.EAGAIN)
}
