package shell

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// createUnnamed opens a file with O_TMPFILE, so that the kernel removes it however the process
// exits. link gives it a name. Not every file system supports this.
func createUnnamed(dir string) (file *os.File, link func(name string) error, err error) {
	file, err = os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600) //nolint:gosec // the user has named the directory
	if err != nil {
		return nil, nil, err
	}
	self := "/proc/self/fd/" + strconv.Itoa(int(file.Fd()))
	if _, err := os.Stat(self); err != nil {
		_ = file.Close()
		return nil, nil, err
	}
	return file, func(name string) error {
		return os.NewSyscallError("linkat", unix.Linkat(unix.AT_FDCWD, self, unix.AT_FDCWD, name, unix.AT_SYMLINK_FOLLOW))
	}, nil
}
