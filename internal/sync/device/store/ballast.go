package store

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/kvnode/kvnode/internal/base/disk"
)

// Opening a store writes to it. So that a device can start on a disk that something else has filled, it
// holds some space in a file, which it deletes at such a start.
const (
	ballastFile = "ballast"
	// ballastBytes is enough to open both stores and still have minFreeBytes.
	ballastBytes = 2 * minFreeBytes
)

// IsFull reports whether an error was caused by a full disk.
func IsFull(err error) bool { return errors.Is(err, disk.ErrFull) || errors.Is(err, syscall.ENOSPC) }

// releaseBallast deletes the ballast, and reports whether there was one.
func releaseBallast(cfg Config) bool {
	if os.Remove(filepath.Join(cfg.Path, ballastFile)) != nil {
		return false
	}
	cfg.Logger.Warn("the disk is full: using the space that was kept for a start", "directory", cfg.Path)
	return true
}

// maybeCreateBallast allocates the ballast, at most once per run, if that leaves the copy its room.
func (d *Dir) maybeCreateBallast() {
	if d.Queue.freeBytes() < d.Copy.reserve+ballastBytes {
		return
	}
	d.ballastOnce.Do(func() {
		if err := allocate(filepath.Join(d.cfg.Path, ballastFile), ballastBytes); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			d.cfg.Logger.Warn("cannot keep space for a start on a full disk", "directory", d.cfg.Path, "error", err.Error())
		}
	})
}
