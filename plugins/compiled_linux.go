package plugins

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// moveCodeToFile replaces executable pages by a mapping of a nameless file with the same bytes. As with the program's
// own code, the kernel then loads only the pages that run, and can drop them again. After an error, such as a full disk
// or one that is mounted with noexec, the pages are unchanged.
func moveCodeToFile(code []byte, dir string) (err error) {
	file, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if _, err := file.Write(code); err != nil {
		return err
	}
	// A write that fails only later would corrupt the code.
	if err := file.Sync(); err != nil {
		return err
	}
	const executable = unix.PROT_READ | unix.PROT_EXEC
	// A fixed mapping that fails may already have removed the old one, so try it elsewhere first.
	trial, err := unix.Mmap(int(file.Fd()), 0, len(code), executable, unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	if err := unix.Munmap(trial); err != nil {
		return err
	}
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) // only advice
	at := unsafe.Pointer(unsafe.SliceData(code))
	if _, err := unix.MmapPtr(int(file.Fd()), 0, at, uintptr(len(code)), executable, unix.MAP_PRIVATE|unix.MAP_FIXED); err != nil {
		return err
	}
	_ = unix.Madvise(code, unix.MADV_RANDOM) // otherwise each fault would also load megabytes around it
	return nil
}
