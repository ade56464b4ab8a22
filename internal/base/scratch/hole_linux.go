package scratch

import (
	"os"

	"golang.org/x/sys/unix"
)

// punchHole makes a range read as zeros and frees its blocks, and reports whether it could.
func punchHole(m medium, offset, size int64) bool {
	f, isFile := m.(*os.File)
	return isFile && unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, size) == nil
}
