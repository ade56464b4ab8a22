// Package disk keeps bytes that outlive the process: one ordered map of keys to values in a directory, written in
// batches that are there as a whole or not at all. It is the one place that knows Pebble, and knows nothing of what the
// bytes mean.
//
// After a crash there is a prefix of all commits, with at least everything up to the last one that was synced. Whatever
// the disk does, no call ends the process, returns a wrong value, or says that something is written which is not.
// The space of deleted keys is returned to the file system in the background, also while nothing is written.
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
	"github.com/cockroachdb/pebble/v2/vfs"
)

// DefaultReserve is how much of the disk stays free, see [Options].
const DefaultReserve = 256 << 20

const (
	// memtableBytes is the default of BufferBytes. Pebble takes two memtables from its cache.
	memtableBytes = 4 << 20
	// closePatience is how long Close waits for the disk, and for reads that are under way.
	closePatience = 10 * time.Second
	// dataFolder is where Pebble's files are, below the store's directory.
	dataFolder = "pebble"
	// backgroundFailed is the text of notices about flushes and compactions.
	backgroundFailed = "disk work in the background failed"
)

// Options say how a store behaves. The zero value is what a node uses.
type Options struct {
	// Report is told what an operator may want to know. It is called with locks held: it must return soon, and not
	// call the store.
	Report func(Notice)
	// ReserveBytes is how much of the disk stays free: below it commits are refused. Default 256 MiB. With less than
	// what the store needs to tidy up, some 50 MiB, it may fail instead of refusing.
	ReserveBytes uint64
	// GraceBytes is how much is still committed after the disk has reached the reserve. That goes into
	// the log, whose space is allocated in advance, so it should be far less than BufferBytes. Default none.
	GraceBytes uint64
	// CacheBytes is the memory for blocks that were read. Default none, which suits data that is read once, at the start.
	CacheBytes int64
	// BufferBytes is how much is written before it is sorted into a file; twice that is held in memory. Default 4 MiB.
	// With more, files are merged less often, and a start after a crash reads more.
	BufferBytes int64
	// Queue are keys that are written in order, seldom read, and removed in the same order, as those of a log. Their
	// values are not copied again when others are merged. It takes both ends, and format 2. Default none.
	Queue Span

	// These are for tests: another file system, closePatience and reclaimInterval.
	files           vfs.FS
	patience        time.Duration
	reclaimInterval time.Duration
}

// format is the earliest in which a store can have these options.
func (o Options) format() int {
	if o.Queue.To == nil {
		return firstFormat
	}
	return queueFormat
}

// Notice is something that happened on the disk and that no call returned.
type Notice struct {
	// Text says what, and is the same whenever it happens.
	Text string
	// Err has the details: a *Damage when it is that.
	Err error
}

// Store is an open store. It is safe for concurrent use.
type Store struct {
	dir   string
	gate  *gate
	lock  io.Closer
	db    *pebble.DB
	room  *room
	queue Span

	reclaimer      *reclaimer
	stopReclaiming context.CancelFunc
	// patience is how long Close waits for the disk.
	patience time.Duration

	commits chan *commit
	syncs   chan *commit
	// working are the goroutines that commit; they end once closing is closed.
	working sync.WaitGroup

	// reading is held, shared, while somebody reads; Close takes it for good. closing is closed before that.
	reading   sync.RWMutex
	closeOnce sync.Once
	closing   chan struct{}
	closeErr  error
	// views has the open views as its keys.
	views sync.Map
}

// Open opens the store in a directory, and creates both where they are missing. Its errors are ErrInUse, ErrForeign,
// ErrLater and ErrFull, *Damage when what is there cannot be read, and those of the file system.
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
	if o.patience == 0 {
		o.patience = closePatience
	}
	dir, lock, err := claim(o.files, dir, o.format())
	if err != nil {
		return nil, explain(dir, err)
	}
	s := &Store{
		dir: dir, gate: newGate(o.files), lock: lock, patience: o.patience, queue: o.Queue,
		room:    &room{files: o.files, dir: dir, reserve: o.ReserveBytes, grace: o.GraceBytes},
		commits: make(chan *commit), syncs: make(chan *commit, maxSyncs), closing: make(chan struct{}),
	}
	if s.db, err = s.open(o); err != nil {
		return nil, errors.Join(err, s.release())
	}
	s.startReclaiming(o)
	s.working.Go(s.apply)
	s.working.Go(s.sync)
	return s, nil
}

func (s *Store) startReclaiming(o Options) {
	s.reclaimer = &reclaimer{
		db: s.db, files: s.gate, dir: filepath.Join(s.dir, dataFolder), room: s.room,
		bufferBytes: uint64(cmp.Or(o.BufferBytes, memtableBytes)), report: throttled(o.Report),
	}
	ctx, stop := context.WithCancel(context.Background())
	s.stopReclaiming = stop
	s.working.Go(func() { s.reclaimer.run(ctx, cmp.Or(o.reclaimInterval, reclaimInterval)) })
}

// open opens the database, in a goroutine that is lost when the disk fails meanwhile.
func (s *Store) open(o Options) (*pebble.DB, error) {
	cut, err := checkLog(s.gate.FS, s.dir)
	if err = errors.Join(err, checkManifest(s.gate.FS, s.dir)); err != nil {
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
	}()
	select {
	case r := <-opened:
		if r.err != nil {
			s.gate.close(r.err)
		}
		return r.db, explain(s.dir, r.err)
	case <-s.gate.shut:
		return nil, explain(s.dir, s.gate.err)
	}
}

// openData opens Pebble's database, and a new one twice: it begins in an early format, and so would its first log, which
// could not be checked.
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

// options are Pebble's.
func (s *Store) options(given Options) *pebble.Options {
	var told sync.Map
	report, buffer := throttled(given.Report), cmp.Or(given.BufferBytes, memtableBytes)
	o := &pebble.Options{
		FS: s.gate,
		// Pebble moves files to a later format by itself and never back. A release that pins another one here writes
		// another number into the store's marker, so that earlier releases say what is wrong.
		FormatMajorVersion: pebble.FormatWALSyncChunks,
		CacheSize:          2*buffer + given.CacheBytes,
		MemTableSize:       uint64(buffer),
		// Commits never wait for tables to be merged: where one is damaged that would be for ever.
		L0StopWritesThreshold: math.MaxInt32,
		Logger:                logger{report: report, fail: s.gate.close},
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) {
				// Damage is told once, below; Pebble meets it each time that it tries to merge the table.
				if !pebble.IsCorruptionError(err) {
					report(Notice{Text: backgroundFailed, Err: err})
				}
			},
			DataCorruption: func(i pebble.DataCorruptionInfo) {
				if _, again := told.LoadOrStore(i.Path, true); again {
					return
				}
				lost := []Span{{From: i.Bounds.Start, To: i.Bounds.End.Key}}
				given.Report(Notice{Text: "damage found on disk", Err: &Damage{Dir: s.dir, Lost: lost, Err: i.Details}})
			},
		},
	}
	// No compactions because of reads: reads must not wait for the disk to write.
	o.Experimental.ReadSamplingMultiplier = -1
	if given.format() == queueFormat {
		keepApart(given.Queue, o)
	}
	return o
}

// explain says what an error of opening means for whoever started the node.
func explain(dir string, err error) error {
	var damage *Damage
	switch {
	case err == nil, errors.As(err, &damage):
		return err
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("open store %s: %w; free some space and start again: %w", dir, ErrFull, err)
	case pebble.IsCorruptionError(err):
		return &Damage{Dir: dir, Err: err}
	default:
		return fmt.Errorf("open store %s: %w", dir, err)
	}
}

// Close ends the store. Reads that are under way end early, with ErrClosed. It returns after ten seconds at most; if
// the disk has not answered by then, or had failed before, the store's memory is not given back, some 20 MiB. What was
// committed without sync is on the disk if Close returns nil.
func (s *Store) Close() error {
	s.closeOnce.Do(func() {
		close(s.closing)
		s.stopReclaiming()
		s.closeErr = errors.Join(s.close(), s.release())
	})
	return s.closeErr
}

func (s *Store) close() error {
	closed := make(chan error, 1)
	go func() {
		s.reading.Lock()
		s.working.Wait()
		if !s.gate.isShut() {
			for v := range s.views.Range {
				v.(*View).release()
			}
			closed <- s.db.Close()
		}
	}()
	select {
	case err := <-closed:
		return err
	case <-s.gate.shut:
		return s.failure()
	case <-time.After(s.patience):
		s.gate.close(fmt.Errorf("close store %s: the disk has not answered for %v", s.dir, s.patience))
		return s.failure()
	}
}

// Stats is how a store is doing.
type Stats struct {
	// Bytes is what the store takes on the disk, and FreeBytes what is left there for everybody.
	Bytes, FreeBytes uint64
	// Refusal is why commits are refused now: ErrFull, ErrFailed or ErrClosed, with the cause. It is nil while they are not.
	Refusal error
}

// Stats looks at the disk.
func (s *Store) Stats() Stats {
	stats := Stats{Refusal: s.admit(0)}
	files := s.gate.FS
	data := filepath.Join(s.dir, dataFolder)
	names, _ := files.List(data)
	for _, name := range names {
		// A file may be gone by now.
		if info, err := files.Stat(filepath.Join(data, name)); err == nil {
			stats.Bytes += uint64(info.Size())
		}
	}
	if usage, err := files.GetDiskUsage(s.dir); err == nil {
		stats.FreeBytes = usage.AvailBytes
	}
	return stats
}

// FreeBytes returns how much space the disk had left a moment ago, or math.MaxUint64 if the system
// does not say. Unlike Stats it is cheap enough to call for every write.
func (s *Store) FreeBytes() uint64 { return s.room.free() }

// release lets others open the directory, once nothing of this store can be written any more.
func (s *Store) release() error {
	s.gate.close(ErrClosed)
	released := make(chan error, 1)
	go func() {
		s.gate.settle()
		released <- s.lock.Close()
	}()
	select {
	case err := <-released:
		return err
	case <-time.After(s.patience):
		return fmt.Errorf("%w until the disk answers: %s", ErrInUse, s.dir)
	}
}

// failure is what callers get once the gate is shut.
func (s *Store) failure() error {
	if errors.Is(s.gate.err, ErrClosed) {
		return ErrClosed
	}
	return fmt.Errorf("%w, and must be opened again: %w", ErrFailed, s.gate.err)
}

// logger is what Pebble tells. Its default one ends the process when something fatal happens.
type logger struct {
	report func(Notice)
	fail   func(error)
}

func (logger) Infof(string, ...any) {}

func (l logger) Errorf(format string, args ...any) {
	l.report(Notice{Text: "store reports an error", Err: fmt.Errorf(format, args...)})
}

// Fatalf returns, and Pebble goes on. It can do no harm: nothing that it does from now on reaches the disk.
func (l logger) Fatalf(format string, args ...any) { l.fail(fmt.Errorf(format, args...)) }
