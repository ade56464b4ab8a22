package disk

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// uncache evicts the first length bytes of a file from the page cache, or all of it for 0.
func uncache(f vfs.File, length int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), 0, length, unix.FADV_DONTNEED) // only advice
	}
}
