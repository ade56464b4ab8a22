//go:build unix

package gateway

import (
	"math"
	"syscall"
)

// maxOpenFiles is RLIMIT_NOFILE, which the Go runtime has raised to the hard limit.
func maxOpenFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}
