package disk

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// uncache lets the system forget what it has written of the first bytes of a file; 0 means all.
func uncache(f vfs.File, length int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), 0, length, unix.FADV_DONTNEED) // only advice
	}
}
