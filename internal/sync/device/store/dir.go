package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/sync/device/login"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

const (
	queueFolder   = "queue"
	copyFolder    = "copy"
	oldCopyFolder = "copy.old"
	privateMode   = 0o700

	// lockTimeout is how long Open waits for another process to release the directory. A supervisor may
	// start the new process before the old one has exited.
	lockTimeout       = 15 * time.Second
	lockRetryInterval = 250 * time.Millisecond
)

// Config says where the directory is.
type Config struct {
	Path   string
	Logger *slog.Logger
	// ReserveBytes is the free space below which new writes are refused. It is at least MinReserveBytes, or
	// zero for a size that suits the disk.
	ReserveBytes uint64

	// openStore replaces disk.Open in tests.
	openStore func(dir string, o disk.Options) (*disk.Store, error)
}

// Dir is the open data directory of a device. It is safe for concurrent use.
type Dir struct {
	// Queue has the pending writes, and Copy the cluster's tables.
	Queue, Copy *Records
	// Issuer is zero if it could not be stored.
	Issuer queue.Issuer

	cfg         Config
	ballastOnce sync.Once
	// reserve is the free space below which new writes are refused.
	reserve uint64
	logins  logins
	// queueDir identifies the folder in which the queue was opened.
	queueDir fs.FileInfo
}

// Open opens and locks a directory, and creates it if necessary. It reads both stores once, so that
// damage is found now. ctx limits the wait for another process that has the directory.
func Open(ctx context.Context, cfg Config) (*Dir, error) {
	if cfg.openStore == nil {
		cfg.openStore = disk.Open
	}
	d, err := openStores(ctx, cfg)
	if IsFull(err) && releaseBallast(cfg) {
		d, err = openStores(ctx, cfg)
	}
	if err != nil {
		return nil, err
	}
	if d.Queue.freeBytes() < minFreeBytes {
		releaseBallast(cfg)
	}
	if d.Issuer, err = loadIssuer(cfg); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	if err := d.CheckRoom(); err != nil {
		cfg.Logger.Warn("the disk is nearly full: refusing new writes", "error", err.Error())
	}
	d.maybeCreateBallast()
	return d, nil
}

func openStores(ctx context.Context, cfg Config) (*Dir, error) {
	d := &Dir{cfg: cfg, Queue: newRecords(cfg, queueFolder), Copy: newRecords(cfg, copyFolder)}
	d.logins.current = &login.Entry{}
	isUsed, err := readMarker(cfg.Path)
	if err != nil {
		return nil, err
	}
	if err := d.openQueue(ctx, isUsed); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	if d.queueDir, err = os.Stat(d.Queue.path); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	d.reserve, d.Copy.reserve = reservesOf(d.Queue.store.Load().Stats().TotalBytes, cfg.ReserveBytes)
	if err := d.openCopy(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// CheckRoom returns kv.ErrOverloaded while the disk's free space is below the reserve, and kv.ErrNotReady if the
// directory has been removed. The device then accepts no new writes. Commits still work, so that the queue can drain.
func (d *Dir) CheckRoom() error {
	if d.isRemoved() {
		return reword.As(fmt.Sprintf("device not ready: its data directory %s was removed, so a restart would lose new writes: "+
			"deliver the pending ones with 'kvnode pending wait', and then restart the device", d.cfg.Path), kv.ErrNotReady)
	}
	if free := d.Queue.freeBytes(); free < d.reserve {
		return fmt.Errorf("%w: %d MiB are free where %s is, and a device accepts no writes below %d MiB: free space there, or lower --disk-reserve",
			kv.ErrOverloaded, free>>20, d.cfg.Path, d.reserve>>20)
	}
	return nil
}

// isRemoved notices what a commit cannot, since writes to open files still succeed. Somebody may also have made a new
// directory in place of the old one.
func (d *Dir) isRemoved() bool {
	present, err := os.Stat(d.Queue.path)
	return errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(present, d.queueDir)
}

// Problem says what is wrong with the disk, or is nil.
func (d *Dir) Problem() error { return cmp.Or(d.Queue.problem(), d.CheckRoom(), d.Copy.problem()) }

// Works reports whether both stores are undamaged and have accepted their last commits.
func (d *Dir) Works() bool { return d.Queue.problem() == nil && d.Copy.problem() == nil }

// Bytes measures the size of both stores.
func (d *Dir) Bytes() uint64 { return d.Queue.bytes() + d.Copy.bytes() }

// FreeBytes returns a recent measurement of the disk's free space.
func (d *Dir) FreeBytes() uint64 { return d.Queue.freeBytes() }

// Close closes both stores, and unlocks the directory.
func (d *Dir) Close() error { return errors.Join(d.Copy.close(), d.Queue.close()) }

// openQueue opens the queue, whose lock is that of the directory.
func (d *Dir) openQueue(ctx context.Context, isUsed bool) error {
	if isUsed && lacksFiles(d.Queue.path) {
		return d.ExplainLoss(errMissing)
	}
	err := d.awaitLock(ctx, func() error { return d.Queue.start(isUsed) })
	switch {
	case errors.Is(err, errShortened):
		return fmt.Errorf("the queue of pending writes in %s is damaged: %w; put it back if you have it, "+
			"or delete %s to start with the writes that remain", d.Queue.path, err, filepath.Join(d.Queue.path, countFile))
	case isLost(err):
		return d.ExplainLoss(err)
	case errors.Is(err, disk.ErrInUse):
		return fmt.Errorf("%w: %s belongs to a device that is running: stop it, or choose another directory with --data", disk.ErrInUse, d.cfg.Path)
	case err != nil, isUsed:
		return err
	}
	// Worth a line, because a mistyped path looks like data loss.
	d.cfg.Logger.Info("data directory has no queue yet: creating a new one", "directory", d.cfg.Path)
	return writeMarker(d.cfg.Path)
}

// lacksFiles reports whether a store has lost its folder or its write-ahead log. Someone who frees space
// may delete all files named *.log, and the store would then open without its latest commits.
func lacksFiles(path string) bool {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return true
	}
	files, err := os.ReadDir(filepath.Join(path, "pebble"))
	return err == nil && !slices.ContainsFunc(files, func(f fs.DirEntry) bool { return filepath.Ext(f.Name()) == ".log" })
}

// awaitLock repeats open for up to lockTimeout while another process has the directory.
func (d *Dir) awaitLock(ctx context.Context, open func() error) error {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	isFirst := true
	return wait.Retry(ctx, open, func(err error) (time.Duration, bool) {
		isInUse := errors.Is(err, disk.ErrInUse)
		if isInUse && isFirst {
			d.cfg.Logger.Warn("waiting for another device to release the data directory", "directory", d.cfg.Path, "limit", lockTimeout)
		}
		isFirst = false
		return lockRetryInterval, isInUse
	})
}

// ExplainLoss says what to do about a queue that is damaged or missing.
func (d *Dir) ExplainLoss(cause error) error {
	return fmt.Errorf("the queue of pending writes in %s cannot be read: %w; put it back if you have it, "+
		"or move %s away to start without the writes that the cluster does not have yet", d.Queue.path, cause, d.cfg.Path)
}

// openCopy opens the copy, or an empty one in place of a damaged one.
func (d *Dir) openCopy() error {
	old := filepath.Join(d.cfg.Path, oldCopyFolder)
	if err := os.RemoveAll(old); err != nil {
		return err
	}
	err := d.Copy.start(false)
	if !isLost(err) {
		return err
	}
	d.cfg.Logger.Warn("the copy is damaged: deleting it, and fetching it again", "error", err.Error())
	// Renaming is atomic, so a crash cannot leave a part of the store that looks like all of it.
	if err := cmp.Or(disk.Rename(d.Copy.path, old), os.RemoveAll(old)); err != nil {
		return fmt.Errorf("delete the damaged copy: %w", err)
	}
	return d.Copy.start(false)
}

// isLost reports whether an error proves that a store has lost data. Any other fault may pass.
func isLost(err error) bool {
	_, isDamage := errors.AsType[*disk.Damage](err)
	return isDamage || errors.Is(err, errMissing) || errors.Is(err, errShortened) || errors.Is(err, disk.ErrForeign)
}
