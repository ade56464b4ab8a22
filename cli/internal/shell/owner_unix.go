//go:build unix

package shell

import (
	"os"
	"syscall"
)

func inheritOwner(next *os.File, from os.FileInfo) error {
	if stat, ok := from.Sys().(*syscall.Stat_t); ok {
		return next.Chown(int(stat.Uid), int(stat.Gid))
	}
	return nil
}
