package replica

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

// maxBlockedLines is how many blocked writes are logged in a row, after which one a minute is. Revoking a
// right can block thousands at once.
const maxBlockedLines = 20

// openDir opens the data directory, if the replica is a device.
func (r *Process) openDir(ctx context.Context) (err error) {
	if r.cfg.DataDir == "" {
		return nil
	}
	r.dir, err = store.Open(ctx, store.Config{Path: r.cfg.DataDir, Logger: r.log, ReserveBytes: uint64(max(r.cfg.DiskReserve, 0))})
	return explainOpenError(r.cfg.DataDir, err)
}

// explainOpenError replaces the advice of datadir.ErrUnwritable where a directory may have pending writes,
// which choosing another one would abandon.
func explainOpenError(path string, err error) error {
	unwritable := func(advice string) error {
		text := fmt.Sprintf("data directory %s cannot be written: %s, and keep its files, which may hold pending writes: %v", path, advice, err)
		return reword.As(text, datadir.ErrUnwritable, err)
	}
	switch {
	case err == nil:
		return nil
	case store.IsFull(err):
		return unwritable("free 32 MiB on its disk")
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return unwritable("make it writable")
	case errors.Is(err, syscall.ENOTDIR):
		return fmt.Errorf("%w: %w", datadir.ErrUnwritable, err)
	default:
		return fmt.Errorf("%w: %w", datadir.ErrStore, err)
	}
}

func (r *Process) closeDir() error {
	if r.dir == nil {
		return nil
	}
	return r.dir.Close()
}

// openClient starts the part that follows the cluster, as a device if there is a data directory.
func (r *Process) openClient(cfg readreplica.Config) (*readreplica.Replica, error) {
	if r.dir == nil {
		return readreplica.Open(cfg)
	}
	limit := rate.NewLimiter(rate.Every(time.Minute), maxBlockedLines)
	logBlocked := func(w kv.PendingWrite) {
		if limit.Allow() {
			r.log.Error("pending write is blocked: see 'kvnode pending ls'", "table", w.Table, "key", w.Key, "reason", string(w.Reason), "error", w.Message)
		}
	}
	logRefused := func(cause error) {
		r.log.Error("device cannot use the cluster, and keeps its writes", "error", cause.Error())
	}
	r.merger = newMerger(r.log, r.dir)
	device.Attach(&cfg, device.Config{
		Queue: r.dir.QueueStore(), Copy: r.dir.CopyStorage(), Logins: r.dir, Issuer: r.dir.Issuer, MaxPendingBytes: r.cfg.PendingBytes,
		OnBlocked: logBlocked, OnRefused: logRefused, Merge: r.merger.merge, Prefixes: r.cfg.Prefixes,
		Modules: r.dir, NeedsModule: r.merger.needsModule, OnNoModule: r.merger.logNoModule,
	})
	client, err := readreplica.Open(cfg)
	switch {
	case errors.Is(err, queue.ErrDamaged):
		return nil, fmt.Errorf("%w: %w", datadir.ErrStore, r.dir.ExplainLoss(err))
	case errors.Is(err, queue.ErrNewer):
		return nil, fmt.Errorf("%w: %w", datadir.ErrStore, err)
	}
	return client, err
}

// describeDisk adds the state of a device's disk to its status.
func (r *Process) describeDisk(s *kv.Status) {
	if r.dir == nil {
		return
	}
	s.DiskFreeBytes = r.dir.FreeBytes()
	if err := r.dir.Problem(); err != nil {
		s.Disc = err.Error()
	}
}
