//go:build linux || darwin || freebsd

package chunkstore

import "syscall"

// freeBytes returns the free space of the disk that has a directory.
func freeBytes(dir string) (free uint64, isKnown bool) {
	var s syscall.Statfs_t
	err := syscall.Statfs(dir, &s)
	return uint64(max(int64(s.Bavail), 0)) * uint64(s.Bsize), err == nil
}
