package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/scratch"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/dropped"
	devicestore "github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/kv"
)

var (
	// ErrUnwritable is kvnode.ErrDataDir.
	ErrUnwritable = errors.New("data directory cannot be written: choose another with --data, fix its permissions, or free space on its disk")
	// ErrStore is kvnode.ErrStore.
	ErrStore = errors.New("the contents of the data directory cannot be used")
)

const (
	cacheFolder = "cache"
	// probeBytes is the size of the file that Prepare writes.
	probeBytes = 64 << 10

	// lockTimeout is how long Open waits for another process to release the store. A supervisor may
	// start the new process before the old one has exited.
	lockTimeout       = 15 * time.Second
	lockRetryInterval = 250 * time.Millisecond
	// minBackoff and maxBackoff bound the time between a failure of the disk and the next rebuild.
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
	// watchInterval is the time between two checks of the disk.
	watchInterval = time.Second
	// maxWriteTime is how long a write may take before the disk counts as hung.
	maxWriteTime = 30 * time.Second
)

// Config is what the data directory needs of the node's configuration.
type Config struct {
	// Path is the directory. If it is empty the node keeps everything in memory.
	Path string
	// Node and Cluster are the names of the node and of its cluster.
	Node, Cluster string
	// HasPeers says that the node is configured to connect to others, which may have its data too.
	HasPeers bool
	// IsRequired makes Open fail if another process has the store. If it is false, the node then
	// runs without a store.
	IsRequired bool
	Logger     *slog.Logger
	// Alarm reports a problem to the operator.
	Alarm func(error)
	// Memory is the node's memory limit. Default: none.
	Memory *memlimit.Limit
}

// Dir is a node's data directory. It outlives restarts in place, and is safe for concurrent use.
type Dir struct {
	cfg Config
	// storePath is empty if the node has no store. It does not change after Open, and neither does dropped.
	storePath string
	dropped   *dropped.Folder
	// hasPeers says that other members were known or configured at Open.
	hasPeers bool
	// writingSince is when the store's write in progress began, or nil.
	writingSince atomic.Pointer[time.Time]
	// free is the free space in bytes at the last measurement, or nil. Tests set fakeFree to
	// override it.
	free, fakeFree atomic.Pointer[uint64]
	// scratch is nil until the store has been opened.
	scratch atomic.Pointer[scratch.Folder]
	// fakeScanErr is the error of scans that tests set before Open, or nil.
	fakeScanErr error

	// mu guards the fields below. Release it with unlock, which delivers the queued alarms.
	mu sync.Mutex
	// current is the store that a later process would find, or nil. next is its replacement while
	// that is being written.
	current, next *store
	// isUpToDate says that current has not missed any write of the engine.
	isUpToDate bool
	// isMarkedOutdated says that outdatedFile has to exist.
	isMarkedOutdated bool
	// damage is what is wrong with a closed store that has not been set aside yet.
	damage error
	// No rebuild is tried until backoff has passed since failedAt, the time of the last failed write.
	failedAt time.Time
	backoff  time.Duration
	loss     loss
	// alarms are delivered when mu is released, because the callback may call back.
	alarms []error
	// refusal is the latest reason why the disk accepts no writes.
	refusal error
	removal removal
	// wasLow says that the alarm about low space has been raised.
	wasLow bool
	// liveBytes is the estimated size of a new store, or 0 if it is not known.
	liveBytes uint64
}

// New returns a data directory that is not open yet.
func New(cfg Config) *Dir {
	return &Dir{cfg: cfg, backoff: minBackoff, dropped: dropped.New("", cfg.Alarm), removal: removal{files: map[string][]byte{}}}
}

// Prepare creates the directory if necessary, and checks that a file can be written there. It
// discards a cache that others could have changed.
func (d *Dir) Prepare() error {
	if d.cfg.Path == "" {
		return nil
	}
	if err := durable.MakeFolder(d.cfg.Path); err != nil {
		return fmt.Errorf("%w: %w", ErrUnwritable, err)
	}
	if err := probe(d.cfg.Path); err != nil {
		return fmt.Errorf("%w: %w", ErrUnwritable, err)
	}
	return d.discardSharedCache()
}

// discardSharedCache removes the cache if other users can write to it. The plugin host refuses such
// a folder, because it holds executable code, and the node could not start. That would happen
// routinely in Kubernetes, which makes everything in a volume group-writable when it mounts it.
func (d *Dir) discardSharedCache() error {
	if runtime.GOOS == "windows" { // modes say nothing about other users there
		return nil
	}
	dir := d.CacheDir()
	if info, err := os.Lstat(dir); err == nil && info.IsDir() && info.Mode().Perm()&0o022 != 0 {
		d.cfg.Logger.Warn("discarding compiled plugins, because other users can write to them", "directory", dir)
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("%w: %w", ErrUnwritable, err)
		}
	}
	return nil
}

// probe writes and syncs a temporary file, and removes it.
func probe(dir string) error {
	f, err := os.CreateTemp(dir, ".probe-*")
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, probeBytes))
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(f.Name()))
}

// CacheDir returns the folder for compiled handlers, or "" if there is no data directory.
func (d *Dir) CacheDir() string {
	if d.cfg.Path == "" {
		return ""
	}
	return filepath.Join(d.cfg.Path, cacheFolder)
}

// Open opens the store and returns what an earlier process has left in it, or nil if there is nothing.
func (d *Dir) Open(ctx context.Context) (*engine.CarriedState, error) {
	if d.cfg.Path == "" {
		return nil, nil
	}
	if devicestore.IsDeviceDir(d.cfg.Path) {
		return nil, fmt.Errorf("%w: %s belongs to a device, and may have its pending writes: add --follow, or choose another directory with --data", ErrStore, d.cfg.Path)
	}
	if err := d.Prepare(); err != nil {
		return nil, err
	}
	d.restrictFolders()
	known, err := d.LoadMembers()
	if err != nil {
		return nil, err
	}
	d.storePath = filepath.Join(d.cfg.Path, dirlayout.Store)
	isNew := d.isNew()
	d.hasPeers = len(known) > 0 || d.cfg.HasPeers
	state, err := d.load(ctx)
	if errors.Is(err, disk.ErrInUse) && !d.cfg.IsRequired {
		d.cfg.Alarm(fmt.Errorf("this node runs without a store on disk: %w", err))
		d.storePath = ""
		return nil, nil
	}
	if cluster := state.Cluster(); err == nil && cluster != "" && cluster != d.cfg.Cluster {
		err = fmt.Errorf("the data belongs to cluster %q, but this node is configured for cluster %q: choose another directory, or that cluster", cluster, d.cfg.Cluster)
	}
	if err == nil && state == nil {
		err = d.protectChunks()
	}
	if err == nil {
		err = d.awaitLostData()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrStore, err), d.Close())
	}
	d.loadOutdatedMark(state == nil)
	d.openDropped()
	if d.keepsChunks() {
		d.cfg.Alarm(errors.New(d.keepAdvice()))
	}
	if isNew { // worth a line, because a mistyped path looks like data loss
		d.cfg.Logger.Info("data directory has no store yet: creating a new one", "node", d.cfg.Node, "directory", absolute(d.cfg.Path))
	}
	return state, nil
}

func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil {
		return full
	}
	return path
}

// isNew reports whether there is neither a store nor a complete replacement.
func (d *Dir) isNew() bool {
	current, _, complete := d.paths()
	for _, dir := range []string{current, complete} {
		if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
			return false
		}
	}
	return true
}

// load opens the store and reads it. A store that cannot be read at all is set aside, provided that
// there are peers to fetch the data from. That takes proof of damage: an error of the file system may pass,
// and a new store would then lack keys for no reason.
func (d *Dir) load(ctx context.Context) (*engine.CarriedState, error) {
	d.mu.Lock()
	defer d.unlock()
	if err := d.finishRenameLocked(); err != nil {
		return nil, err
	}
	if err := d.checkFolders(); err != nil {
		return nil, err
	}
	err := d.awaitStoreLocked(ctx)
	if damage, is := errors.AsType[*disk.Damage](err); is {
		return nil, d.replaceUnreadableLocked(damage)
	}
	if err != nil {
		return nil, err
	}
	_ = d.removeNext() // left by a process that stopped during a rebuild
	reader := &faultRecorder{store: d.current, loggedAt: time.Now()}
	state, lost, err := engine.Reopen(reader)
	switch {
	case reader.fault != nil:
		return nil, fmt.Errorf("read the store %s: %w; start again, and if the error stays, copy it to another disk, or move %s away",
			d.storePath, reader.fault, d.describeStoreFiles())
	case errors.Is(err, engine.ErrLaterFormat), errors.Is(err, kv.ErrMemoryFull):
		return nil, err
	case err != nil:
		return nil, d.replaceUnreadableLocked(err)
	}
	// A partly readable store is rebuilt as soon as the engine runs. If there is no room for a
	// rebuild, it stays in use. That rewrites the damaged partitions in one batch, so their values must all be in memory.
	d.current.damage = lost
	staysInUse := lost == nil || d.checkRoomLocked() != nil && d.scratch.Load().Bytes() == 0
	d.setUpToDateLocked(d.acceptsWritesLocked() && staysInUse)
	d.loss.err = lost
	if lost == nil {
		return state, nil
	}
	if err := d.markIncomplete(); err != nil || !staysInUse {
		return state, err
	}
	return state, d.recordLossInPlaceLocked()
}

// describeStoreFiles names what must go for the node to start without its store. A member keeps the marker, which makes it
// wait for the others.
func (d *Dir) describeStoreFiles() string {
	if d.hasPeers {
		return d.storePath
	}
	return d.storePath + " and " + dirlayout.Marker(d.storePath)
}

// awaitStoreLocked opens the store, waiting up to lockTimeout for another process to release it.
func (d *Dir) awaitStoreLocked(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	tick := time.NewTicker(lockRetryInterval)
	defer tick.Stop()
	for isFirst := true; ; isFirst = false {
		err := d.openCurrentLocked()
		if !errors.Is(err, disk.ErrInUse) {
			return err
		}
		if isFirst { // not queued, so that the operator sees it during the wait
			d.cfg.Alarm(fmt.Errorf("waiting up to %v for another node to release the data directory: %w", lockTimeout, err))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return err
		}
	}
}

// replaceUnreadableLocked sets an unreadable store aside and creates an empty one. Without peers it
// fails instead, since the node would silently come up without its data.
func (d *Dir) replaceUnreadableLocked(damage error) error {
	if !d.hasPeers {
		return fmt.Errorf("%w; no other member is known that may have the data: "+
			"move %s away to start without it, and restore a backup if you have one", damage, d.describeStoreFiles())
	}
	if err := d.markIncomplete(); err != nil {
		return errors.Join(damage, err)
	}
	d.loss.err = damage
	moved, err := d.setAsideLocked()
	if err != nil {
		return errors.Join(damage, err)
	}
	d.reportSetAsideLocked(moved, damage)
	if err := d.openCurrentLocked(); err != nil {
		return err
	}
	d.setUpToDateLocked(d.acceptsWritesLocked())
	return nil
}

// EngineDisk returns the disk for the engine of a new incarnation, or nil if the node has no store.
// isFailed says that the disk lacks some of the node's data, so the engine must not rely on it.
func (d *Dir) EngineDisk() (_ engine.Disk, isFailed bool) {
	if d.storePath == "" {
		return nil, false
	}
	d.mu.Lock()
	defer d.unlock()
	d.abortRebuildLocked() // the previous engine was writing it
	if d.current == nil {
		return &store{dir: d}, true
	}
	return d.current, !d.isUpToDate
}

// StartEmpty sets the store aside and creates an empty one, for an incarnation that discards its data.
func (d *Dir) StartEmpty(reason string) {
	d.mu.Lock()
	defer d.unlock()
	if d.storePath == "" {
		return
	}
	moved, err := d.setAsideLocked()
	if err == nil {
		d.alarmLocked(fmt.Errorf("the store is in %s now: %s", moved, reason))
		err = d.openCurrentLocked()
	}
	d.markOutdatedLocked()
	d.setUpToDateLocked(err == nil)
	if err != nil {
		d.alarmLocked(err)
		d.backOffLocked()
	}
}

// Watch checks the disk every second until the engine stops, and starts a rebuild when one is due.
// It also passes all members to the callback noteFull, which looks for those that are full, even if
// this node has no store.
func (d *Dir) Watch(e *engine.Engine, noteFull func([]kv.Member)) {
	ctx := context.Background() // calls to the engine return when it stops
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	if d.storePath != "" {
		d.checkPresence() // it also remembers the files that a removal before the first tick would take
	}
	for {
		d.updateOutdatedMark(ctx, e)
		select {
		case <-tick.C:
		case <-e.Done():
			return
		}
		if members, err := e.Members(ctx); err == nil {
			noteFull(members)
		}
		// While dropped writes wait for their file, the store has their only copy on disk.
		if err := d.dropped.Flush(); err != nil || d.storePath == "" {
			continue
		}
		d.checkPresence()
		d.checkSpace()
		d.makeRoom(ctx, e)
		if next := d.maybeStartRebuild(); next != nil {
			e.MoveTo(next)
		}
	}
}

// Stats describes the store, for metrics.
type Stats struct {
	// IsUpToDate says that the store has missed no write.
	IsUpToDate bool
	// IsOpen says that the two sizes are known.
	IsOpen           bool
	Bytes, FreeBytes uint64
}

// Stats describes the store. It returns false if the node has none.
func (d *Dir) Stats() (Stats, bool) {
	if d.storePath == "" {
		return Stats{}, false
	}
	d.mu.Lock()
	defer d.unlock()
	stats := Stats{IsUpToDate: d.isUpToDate, IsOpen: d.current != nil}
	if stats.IsOpen {
		s := d.current.Stats()
		stats.Bytes, stats.FreeBytes = s.Bytes, s.FreeBytes
	}
	return stats, true
}

// Close closes the store.
func (d *Dir) Close() error {
	_ = d.dropped.Flush() // it reports its own failure
	d.mu.Lock()
	defer d.unlock()
	d.maybeEndWaitLocked()
	if folder := d.scratch.Swap(nil); folder != nil {
		_ = folder.Remove() // the next process tries again
	}
	d.loss.clearIfRecovered()
	d.abortRebuildLocked()
	if err := d.closeCurrentLocked(); d.isUpToDate {
		return err
	}
	return nil // the store's failure has been reported already
}

func (d *Dir) openCurrentLocked() error {
	s := &store{dir: d}
	err := s.open(d.storePath)
	if err == nil {
		d.current = s
		d.openScratchLocked()
	}
	return err
}

func (d *Dir) closeCurrentLocked() error {
	if d.current == nil {
		return nil
	}
	s := d.current
	d.current = nil
	return s.Close()
}

// setAsideLocked closes the store and renames it to store.aside-N.
func (d *Dir) setAsideLocked() (moved string, err error) {
	d.abortRebuildLocked()
	_ = d.closeCurrentLocked() // its data is in memory, or not wanted
	return disk.SetAside(d.storePath)
}

// acceptsWritesLocked reports whether the current store accepts writes, and raises an alarm if not.
func (d *Dir) acceptsWritesLocked() bool {
	refusal := d.current.Stats().Refusal
	if refusal != nil {
		d.reportRefusalLocked(refusal)
	}
	return refusal == nil
}

// reportRefusalLocked raises an alarm about why the node runs without its disk, unless the reason is the
// same as last time.
func (d *Dir) reportRefusalLocked(err error) {
	before := d.refusal
	d.refusal = err
	isStillFull := errors.Is(before, disk.ErrFull) && errors.Is(err, disk.ErrFull) // only the figures differ
	if before == nil || !isStillFull && before.Error() != err.Error() {
		d.alarmLocked(fmt.Errorf("the node serves without its disk, and keeps retrying: %w", err))
	}
}

// writeFailed records that the current store, or its replacement, has refused a write.
func (d *Dir) writeFailed(s *store) {
	d.mu.Lock()
	defer d.unlock()
	if s == d.next {
		d.abortRebuildLocked()
	}
	d.setUpToDateLocked(false)
	d.backOffLocked()
}

// backOffLocked doubles the time until the next rebuild, or resets it if the last failure was long ago.
func (d *Dir) backOffLocked() {
	if time.Since(d.failedAt) > 2*maxBackoff {
		d.backoff = minBackoff
	} else {
		d.backoff = wait.NextPause(d.backoff, minBackoff, maxBackoff)
	}
	d.failedAt = time.Now()
}

func (d *Dir) alarmLocked(err error) { d.alarms = append(d.alarms, err) }

// unlock releases mu, and then delivers the alarms that were raised while it was held.
func (d *Dir) unlock() {
	alarms := d.alarms
	d.alarms = nil
	d.mu.Unlock()
	for _, err := range alarms {
		d.cfg.Alarm(err)
	}
}
