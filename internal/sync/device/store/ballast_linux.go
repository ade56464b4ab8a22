package store

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate reserves disk space for a file without writing to it. The file's length stays zero, so copies
// and images of the directory do not grow.
func allocate(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size), f.Close())
}
