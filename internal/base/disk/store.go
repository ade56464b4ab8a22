package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// DefaultReserve is the default of Options.ReserveBytes.
const DefaultReserve = 256 << 20

const (
	// memtableBytes is the default of BufferBytes. Pebble takes two memtables from its cache.
	memtableBytes = 4 << 20
	// closeTimeout is how long Close waits for the disk and for reads in progress.
	closeTimeout = 10 * time.Second
	// dataFolder is where Pebble's files are, below the store's directory.
	dataFolder = dirlayout.Database
	// backgroundFailed is the text of notices about flushes and compactions.
	backgroundFailed = "disk work in the background failed"
	// damageFound is the text of notices about corruption.
	damageFound = "damage found on disk"
)

// Options configure a store. The zero value is what a node uses.
type Options struct {
	// Report receives notices for the operator. It is called with locks held, so it must return
	// quickly and must not call the store.
	Report func(Notice)
	// ReserveBytes is the free space below which commits are refused. Default 256 MiB. If it is
	// less than compactions need, about 50 MiB, the store may fail instead of refusing.
	ReserveBytes uint64
	// GraceBytes is how much may still be committed once the reserve is reached. It goes into the
	// WAL's preallocated space, so it should be far less than BufferBytes. Default none.
	GraceBytes uint64
	// CacheBytes is the size of the block cache. Default none, which suits data that is read only
	// at startup.
	CacheBytes int64
	// BufferBytes is the size of a memtable, of which two are held in memory. Default 4 MiB. A
	// larger one means fewer compactions, and more to replay after a crash.
	BufferBytes int64
	// FlushesPerCompaction is how many flushes of overlapping keys are merged into the level below at once. More of them
	// rewrite that level less often, but a read must look at each. Default 2.
	FlushesPerCompaction int
	// Queue is a key range that is written in order, rarely read, and deleted in the same order,
	// like a log. Compactions do not rewrite its values. It needs both bounds, and raises the store
	// to format 2. Default none.
	Queue Span
	// SeparateValues keeps large values in blob files, so that compactions rarely copy them. It raises
	// the store to format 2, and is ignored if there is a Queue. Default false.
	SeparateValues bool
	// Memory, unless it is nil, is told how much memory the store uses. It is for internal use.
	Memory *memlimit.Limit

	// These are for tests: another file system, closeTimeout and reclaimInterval.
	files           vfs.FS
	timeout         time.Duration
	reclaimInterval time.Duration
}

// format returns the lowest format that supports these options.
func (o Options) format() int {
	if o.Queue.To == nil && !o.SeparateValues {
		return firstFormat
	}
	return blobFormat
}

// memoryBytes returns the size of Pebble's cache, which includes two memtables.
func (o Options) memoryBytes() int64 { return 2*cmp.Or(o.BufferBytes, memtableBytes) + o.CacheBytes }

// Notice is an event on the disk that no call returned as an error.
type Notice struct {
	// Text is a constant description of the kind of event.
	Text string
	// Err has the details. It is a *Damage for corruption.
	Err error
}

// Store is an open store. It is safe for concurrent use.
type Store struct {
	dir   string
	files *failStopFS
	lock  io.Closer
	db    *pebble.DB
	space *spaceMonitor
	queue Span
	blobs blobPolicy

	memory  *memlimit.Limit
	usage   usage
	untrack func()

	reclaimer      *reclaimer
	stopReclaiming context.CancelFunc
	// timeout is how long Close waits for the disk.
	timeout time.Duration

	commits chan *commit
	syncs   chan *commit
	// working tracks the background goroutines, which stop once closing is closed.
	working sync.WaitGroup

	// reading is read-locked during each read. Close first closes the channel closing, and then
	// locks reading permanently.
	reading   sync.RWMutex
	endReads  sync.Once
	closeOnce sync.Once
	closing   chan struct{}
	closeErr  error
	// views has the open views as its keys.
	views sync.Map
}

// Open opens the store in a directory, creating both if necessary. Errors: ErrInUse, ErrForeign,
// ErrLater, ErrFull, a *Damage if the existing store is unreadable, and file system errors.
func Open(dir string, o Options) (*Store, error) {
	if o.files == nil {
		o.files = vfs.Default
	}
	if o.Report == nil {
		o.Report = func(Notice) {}
	}
	if o.ReserveBytes == 0 {
		o.ReserveBytes = DefaultReserve
	}
	if o.timeout == 0 {
		o.timeout = closeTimeout
	}
	o.SeparateValues = o.SeparateValues && o.Queue.To == nil
	dir, lock, err := claim(o.files, dir, o.format())
	if err != nil {
		return nil, explain(dir, err)
	}
	s := &Store{
		dir: dir, files: newFailStopFS(o.files), lock: lock, timeout: o.timeout, queue: o.Queue, memory: o.Memory,
		space:   &spaceMonitor{files: o.files, dir: dir, reserve: o.ReserveBytes, grace: o.GraceBytes},
		commits: make(chan *commit), syncs: make(chan *commit, maxSyncs), closing: make(chan struct{}),
	}
	s.files.onBlobDamage = func(err error) {
		if o.SeparateValues && !s.blobs.isDamaged.Swap(true) {
			o.Report(Notice{Text: damageFound, Err: &Damage{Dir: dir, Err: err}})
		}
	}
	if s.db, err = s.open(o); err != nil {
		return nil, errors.Join(err, s.release())
	}
	s.untrack = o.Memory.Track(memlimit.Storage, func() int64 { return o.memoryBytes() + s.usage.bytes() })
	s.startReclaiming(o)
	s.working.Go(s.apply)
	s.working.Go(s.sync)
	return s, nil
}

func (s *Store) startReclaiming(o Options) {
	s.reclaimer = &reclaimer{
		db: s.db, files: s.files, dir: filepath.Join(s.dir, dataFolder), space: s.space,
		bufferBytes: uint64(cmp.Or(o.BufferBytes, memtableBytes)), report: throttled(o.Report), sweeper: sweeper{policy: &s.blobs},
	}
	ctx, stop := context.WithCancel(context.Background())
	s.stopReclaiming = stop
	s.working.Go(func() { s.reclaimer.run(ctx, cmp.Or(o.reclaimInterval, reclaimInterval)) })
}

// open opens the database on a separate goroutine, which blocks forever if the disk fails
// meanwhile.
func (s *Store) open(o Options) (*pebble.DB, error) {
	cut, err := checkLog(s.files.FS, s.dir)
	if err = errors.Join(err, checkManifest(s.files.FS, s.dir)); err != nil {
		return nil, explain(s.dir, err)
	}
	if cut != nil {
		o.Report(Notice{Text: "a crash has cut off the last commits", Err: cut})
	}
	type result struct {
		db  *pebble.DB
		err error
	}
	opened := make(chan result, 1)
	go func() {
		var r result
		defer func() {
			if p := recover(); p != nil {
				r.err = &Damage{Dir: s.dir, Err: fmt.Errorf("%v", p)}
			}
			opened <- r
		}()
		r.db, r.err = openData(filepath.Join(s.dir, dataFolder), s.options(o))
		if r.err == nil && o.SeparateValues {
			s.checkBlobs(r.db)
		}
	}()
	select {
	case r := <-opened:
		if r.err != nil {
			s.files.stop(r.err)
		}
		return r.db, explain(s.dir, r.err)
	case <-s.files.stopped:
		return nil, explain(s.dir, s.files.err)
	}
}

// openData opens Pebble's database. It opens a new one twice, because Pebble starts in an old
// format, and checkLog could not check a first WAL in that format.
func openData(dir string, o *pebble.Options) (*pebble.DB, error) {
	found, err := pebble.Peek(dir, o.FS)
	if err != nil || !found.Exists {
		created, err := pebble.Open(dir, o)
		if err != nil {
			return nil, err
		}
		if err := created.Close(); err != nil {
			return nil, err
		}
	}
	return pebble.Open(dir, o)
}

// options returns Pebble's options.
func (s *Store) options(given Options) *pebble.Options {
	var reported sync.Map
	report, buffer := throttled(given.Report), cmp.Or(given.BufferBytes, memtableBytes)
	o := &pebble.Options{
		FS: turnFS{FS: s.files, memory: given.Memory, usage: &s.usage},
		// Pebble upgrades files to this format automatically and irreversibly. A release that
		// changes it must also raise the store's format marker, so that older releases give a clear
		// error.
		FormatMajorVersion: pebble.FormatWALSyncChunks,
		CacheSize:          given.memoryBytes(),
		MemTableSize:       uint64(buffer),
		// Pebble compacts level 0 at half as many sublevels as this says. Zero is its default.
		L0CompactionThreshold: 2 * given.FlushesPerCompaction,
		// Never make commits wait for level 0 to be compacted: with a corrupt sstable, they would wait forever.
		L0StopWritesThreshold: math.MaxInt32,
		Logger:                logger{report: report, fail: s.files.stop},
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) {
				// Corruption is reported once, below. Pebble hits it at every attempt to compact
				// the table.
				if !isCorruption(err) {
					report(Notice{Text: backgroundFailed, Err: err})
				}
			},
			DataCorruption: func(i pebble.DataCorruptionInfo) {
				if _, again := reported.LoadOrStore(i.Path, true); again {
					return
				}
				lost := []Span{{From: i.Bounds.Start, To: i.Bounds.End.Key}}
				given.Report(Notice{Text: damageFound, Err: &Damage{Dir: s.dir, Lost: lost, Err: i.Details}})
			},
		},
	}
	s.usage.listen(o.EventListener)
	// Disable read-triggered compactions: reads must not wait for disk writes.
	o.Experimental.ReadSamplingMultiplier = -1
	// A store with a cache serves lookups. Without filters, each would read a block at every level,
	// even for an absent key. The other levels inherit the policy, and files need not have a filter.
	if given.CacheBytes > 0 {
		o.Levels[0].FilterPolicy = bloom.FilterPolicy(filterBitsPerKey)
	}
	if given.Queue.To != nil {
		separateValues(given.Queue, o)
	}
	if given.SeparateValues {
		s.blobs.configure(o, s.files.stop)
	}
	return o
}

// filterBitsPerKey gives Bloom filters about one false positive in a hundred.
const filterBitsPerKey = 10

// explain turns an error from opening into one that an operator can act on.
func explain(dir string, err error) error {
	var damage *Damage
	switch {
	case err == nil, errors.As(err, &damage):
		return err
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("open store %s: %w; free some space and start again: %w", dir, ErrFull, err)
	case pebble.IsCorruptionError(err) && !isTransient(err):
		return &Damage{Dir: dir, Err: err}
	default:
		return fmt.Errorf("open store %s: %w", dir, err)
	}
}

// Close closes the store. Reads in progress fail with ErrClosed. It waits up to ten seconds for the
// disk. If the disk does not respond, or had already failed, the store's memory of about 20 MiB is
// leaked. If Close returns nil, all commits are durable.
func (s *Store) Close() error {
	s.closeOnce.Do(func() {
		close(s.closing)
		s.stopReclaiming()
		s.closeErr = errors.Join(s.close(), s.release())
		s.untrack()
	})
	return s.closeErr
}

func (s *Store) close() error {
	closed := make(chan error, 1)
	go func() {
		s.endReads.Do(s.reading.Lock)
		s.working.Wait()
		if !s.files.isStopped() {
			for v := range s.views.Range {
				v.(*View).release()
			}
			closed <- s.db.Close()
		}
	}()
	select {
	case err := <-closed:
		return err
	case <-s.files.stopped:
		return s.failure()
	case <-time.After(s.timeout):
		s.files.stop(fmt.Errorf("close store %s: the disk has not answered for %v", s.dir, s.timeout))
		return s.failure()
	}
}

// Stats describes the state of a store.
type Stats struct {
	// Bytes is the store's size on disk, and FreeBytes the free space of its file system.
	Bytes, FreeBytes uint64
	// TotalBytes is the size of the file system, or 0 if the system does not report it.
	TotalBytes uint64
	// Refusal is why commits are currently refused: ErrFull, ErrFailed or ErrClosed, with the
	// cause. It is nil if they are accepted.
	Refusal error
}

// Stats measures the store and its file system. FreeBytes is then up to date too.
func (s *Store) Stats() Stats {
	s.space.expire()
	stats := Stats{Refusal: s.admit(0)}
	files := s.files.FS
	data := filepath.Join(s.dir, dataFolder)
	names, _ := files.List(data)
	for _, name := range names {
		// A file may be gone by now.
		if info, err := files.Stat(filepath.Join(data, name)); err == nil {
			stats.Bytes += uint64(info.Size())
		}
	}
	if usage, err := files.GetDiskUsage(s.dir); err == nil {
		stats.FreeBytes, stats.TotalBytes = usage.AvailBytes, usage.TotalBytes
	}
	return stats
}

// FreeBytes returns a recent measurement of the free space, or math.MaxUint64 if the system does
// not report it. Unlike Stats it is cheap enough to call for every write.
func (s *Store) FreeBytes() uint64 { return s.space.free() }

// release unlocks the directory, once this store can no longer write to it, and closes any files
// that a failed store has left open.
func (s *Store) release() error {
	s.files.stop(ErrClosed)
	released := make(chan error, 1)
	go func() {
		s.files.drain()
		released <- s.lock.Close()
		s.endReads.Do(s.reading.Lock)
		s.files.abandon()
	}()
	select {
	case err := <-released:
		return err
	case <-time.After(s.timeout):
		return fmt.Errorf("%w until the disk answers: %s", ErrInUse, s.dir)
	}
}

// failure returns the error for callers once the file system has stopped.
func (s *Store) failure() error {
	if errors.Is(s.files.err, ErrClosed) {
		return ErrClosed
	}
	return fmt.Errorf("%w, and must be opened again: %w", ErrFailed, s.files.err)
}

// logger is Pebble's logger. The default one exits the process on a fatal error.
type logger struct {
	report func(Notice)
	fail   func(error)
}

func (logger) Infof(string, ...any) {}

func (l logger) Errorf(format string, args ...any) {
	l.report(Notice{Text: "store reports an error", Err: fmt.Errorf(format, args...)})
}

// Fatalf stops the file system and returns. Pebble continues, but nothing that it does reaches the
// disk any more.
func (l logger) Fatalf(format string, args ...any) { l.fail(fmt.Errorf(format, args...)) }

// throttled passes on each kind of notice once a second at most. Pebble retries failed background
// work without a pause, and reports every attempt.
func throttled(report func(Notice)) func(Notice) {
	var mu sync.Mutex
	last := map[string]time.Time{} // by Text, of which there are only a few
	return func(n Notice) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last[n.Text]) >= time.Second {
			last[n.Text] = time.Now()
			report(n)
		}
	}
}
