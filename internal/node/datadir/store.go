package datadir

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
)

const (
	// bufferBytes is the unscaled size of each of the store's two write buffers.
	bufferBytes = 4 << 20
	// cacheBytes is the unscaled size of the block cache, which only histories need. The Bloom filters of a million
	// edits take about 5 MiB of it.
	cacheBytes, leastCacheBytes = 16 << 20, 2 << 20
	// flushesPerCompaction is high because most rows of a history are in the order of a hash. Each flush therefore overlaps
	// the whole level below, which a compaction rewrites.
	flushesPerCompaction = 8
	// changeBytes is the size of a change in a batch, apart from its keys and value.
	changeBytes = 16
)

// errStopScan makes disk.Store.Scan return early.
var errStopScan = errors.New("scan stopped")

// store adapts a disk.Store to the engine, and reports its failures to the Dir.
type store struct {
	*disk.Store

	dir *Dir
	// damage is what was found since the store was opened. Dir.mu guards it.
	damage error
}

var _ engine.Spare = (*store)(nil)

func (s *store) open(path string) error {
	limit := s.dir.cfg.Memory
	opened, err := disk.Open(path, disk.Options{
		Report: s.report, ReserveBytes: minFreeBytes, GraceBytes: graceBytes, BufferBytes: limit.ScaleDownTo(bufferBytes, bufferBytes/2), Memory: limit,
		CacheBytes: limit.ScaleDownTo(cacheBytes, leastCacheBytes), FlushesPerCompaction: flushesPerCompaction, SeparateValues: true,
	})
	if err == nil {
		s.Store = opened
		s.measureSpace()
	}
	if err == nil && path == s.dir.storePath {
		dirlayout.MarkUsed(path)
	}
	return err
}

// report receives the disk's notices. It uses a goroutine because the disk calls it with locks held.
func (s *store) report(n disk.Notice) {
	go func() {
		s.dir.mu.Lock()
		defer s.dir.unlock()
		if damage, is := errors.AsType[*disk.Damage](n.Err); is {
			s.damage = damage
		} else {
			s.dir.alarmLocked(fmt.Errorf("%s: %w", n.Text, n.Err))
		}
	}()
}

// Write implements engine.Disk. It first sets dropped writes aside, because the batch may remove their table.
func (s *store) Write(changes []engine.DiskChange) error {
	if s.dir.writingSince.CompareAndSwap(nil, new(time.Now())) {
		defer s.dir.writingSince.Store(nil)
	}
	if err := s.dir.dropped.Flush(); err != nil {
		s.dir.writeFailed(s)
		return err
	}
	err := s.WriteAhead(changes)
	s.measureSpace()
	if err != nil {
		s.dir.writeFailed(s)
	}
	return err
}

// WriteAhead is Write for changes that count only with a later batch. It does not call the engine, which holds its locks.
func (s *store) WriteAhead(changes []engine.DiskChange) error {
	size := changeBytes
	for _, c := range changes {
		size += changeBytes + len(c.Key) + len(c.Until) + len(c.Value)
	}
	return s.Build(size, true, func(b *disk.Batch) error {
		fill(b, changes)
		return nil
	})
}

func fill(b *disk.Batch, changes []engine.DiskChange) {
	for _, c := range changes {
		switch {
		case c.Until != nil:
			b.DeleteRange(c.Key, c.Until)
		case c.Value == nil:
			b.Delete(c.Key)
		default:
			b.Set(c.Key, c.Value)
		}
	}
}

// Scan implements engine.Disk.
func (s *store) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	if err := s.dir.fakeScanErr; err != nil {
		return err
	}
	if s.Store == nil { // it could not be opened
		return nil
	}
	err := s.Store.Scan(from, until, func(key, value []byte) error {
		if !yield(key, value) {
			return errStopScan
		}
		return nil
	})
	if errors.Is(err, errStopScan) {
		return nil
	}
	return err
}

// Lookups lets the engine read single keys, much faster than with scans. The value of an absent key is nil.
func (s *store) Lookups(use func(lookUp func(key []byte) ([]byte, error))) {
	if s.dir.fakeScanErr != nil || s.Store == nil {
		use(func([]byte) ([]byte, error) { return nil, s.dir.fakeScanErr })
		return
	}
	s.Store.Lookups(func(get func([]byte) ([]byte, error)) {
		use(func(key []byte) ([]byte, error) {
			value, err := get(key)
			if errors.Is(err, disk.ErrNotFound) {
				return nil, nil
			}
			return value, err
		})
	})
}

// faultRecorder remembers the first scan that failed without finding damage, and logs the progress.
type faultRecorder struct {
	*store

	readBytes atomic.Int64

	mu       sync.Mutex // guards what follows while scans run
	fault    error
	loggedAt time.Time
	percent  int
}

// MaxScans lets the engine read a partition on each core.
func (*faultRecorder) MaxScans() int { return runtime.GOMAXPROCS(0) }

// Scan implements engine.Disk.
func (r *faultRecorder) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	var unnoted int64
	err := r.store.Scan(from, until, func(key, value []byte) bool {
		if unnoted += int64(len(key) + len(value)); unnoted >= progressBytes {
			r.noteRead(unnoted)
			unnoted = 0
		}
		return yield(key, value)
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, isDamage := errors.AsType[*disk.Damage](err); !isDamage && r.fault == nil {
		r.fault = err
	}
	return err
}

// Install implements engine.Spare.
func (s *store) Install() error { return s.dir.finishRebuild(s) }

// Loss tells the engine why it must not make a backup. It concerns the directory, so it outlives this store.
func (s *store) Loss() string { return s.dir.describeLoss() }

// NoteLostHistory tells a replacement that it lacks the histories.
func (s *store) NoteLostHistory(cause error) error { return s.dir.recordLostHistory(cause) }

// Space tells the engine how full the disk was at the last measurement.
func (s *store) Space() (isLow, isExhausted bool) { return s.dir.space() }

// Room tells the engine how many bytes were free above the reserve at the last measurement.
func (s *store) Room() (bytes int64, isKnown bool) {
	free := s.dir.free.Load()
	if free == nil || *free > math.MaxInt64 {
		return 0, false
	}
	return int64(*free) - reserveBytes, true
}

func (s *store) measureSpace() { s.dir.free.Store(new(s.freeBytes())) }

func (s *store) freeBytes() uint64 {
	if fake := s.dir.fakeFree.Load(); fake != nil {
		return *fake
	}
	return s.FreeBytes()
}
