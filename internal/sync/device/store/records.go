package store

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/base/wait"
)

const (
	// A store has the key runKey, whose value is drawn at each start, countKey, the keys of logins.go, and the
	// caller's keys after recordPrefix.
	runKey       = "0"
	recordPrefix = "r"

	// bufferBytes is small because the device has all records in memory, and reads them only at its start.
	bufferBytes = 1 << 20
	// Below minFreeBytes a store takes only another graceBytes, which leaves it room to open again.
	minFreeBytes = 16 << 20
	graceBytes   = 256 << 10

	// minBackoff and maxBackoff bound the time between two attempts to reopen a store that has failed.
	minBackoff = time.Second
	maxBackoff = 5 * time.Minute
)

var (
	errMissing  = errors.New("its files are missing")
	errReplaced = errors.New("its files were replaced or used by another process: restart the device")
)

// Records is one store: a durable, ordered map whose keys and values the caller encodes.
type Records struct {
	cfg  Config
	path string
	// reserve is the free space that a commit must leave, unless it only deletes.
	reserve uint64
	// run is the value of runKey.
	run []byte

	// store is the last one that was opened, even if it has failed since.
	store atomic.Pointer[disk.Store]
	// refusal is the error of the last commit, and damage has been found since the start. Both may be nil.
	refusal, damage atomic.Pointer[error]

	// commitMu guards count, and is held during a commit, so that numbers reach the disk in order.
	commitMu sync.Mutex
	count    commitCount

	// mu guards the fields below, and is held while the store is replaced.
	mu       sync.Mutex
	isClosed bool
	// failure is set while the store has to be reopened, which is not tried before backoff has passed
	// since reopenedAt.
	failure    error
	reopenedAt time.Time
	backoff    time.Duration
}

func newRecords(cfg Config, folder string) *Records {
	return &Records{cfg: cfg, path: filepath.Join(cfg.Path, folder), run: []byte(rand.Text())}
}

// Batch is an atomic set of changes, in which later ones override earlier ones. It copies its arguments.
// The zero value is empty.
type Batch struct {
	changes disk.Batch
	// prefix, if set, replaces recordPrefix.
	prefix   string
	key      []byte
	setBytes uint64
}

// Set sets a record.
func (b *Batch) Set(key, value []byte) {
	b.changes.Set(b.prefixed(key), value)
	b.setBytes += uint64(len(b.key) + len(value))
}

// Delete removes a record, if it exists.
func (b *Batch) Delete(key []byte) { b.changes.Delete(b.prefixed(key)) }

// DeletePrefix removes all records whose keys start with prefix, which may be empty.
func (b *Batch) DeletePrefix(prefix []byte) {
	from := b.prefixed(prefix)
	b.changes.DeleteRange(from, prefixEnd(from))
}

func (b *Batch) prefixed(key []byte) []byte {
	b.key = append(append(b.key[:0], cmp.Or(b.prefix, recordPrefix)...), key...)
	return b.key
}

// prefixEnd returns the first key after all those with a prefix, which must have a byte below 0xff.
func prefixEnd(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}

// Load visits all records in the order of their keys. The bytes are valid only during the call of visit,
// whose error ends the scan. After a commit has failed, it shows what is on disk.
func (r *Records) Load(visit func(key, value []byte) error) error { return r.scan(recordPrefix, visit) }

func (r *Records) scan(prefix string, visit func(key, value []byte) error) error {
	s, err := r.working()
	if err != nil {
		return err
	}
	from := []byte(prefix)
	return s.Scan(from, prefixEnd(from), func(key, value []byte) error { return visit(key[len(from):], value) })
}

// Commit applies a batch, and returns once it is durable. After an error it may or may not be on disk.
func (r *Records) Commit(b *Batch) error {
	err := r.commit(b)
	if err == nil {
		if r.refusal.Swap(nil) != nil {
			r.cfg.Logger.Info("the disk accepts writes again", "directory", r.path)
		}
		return nil
	}
	if r.refusal.Swap(&err) == nil && !errors.Is(err, disk.ErrClosed) {
		r.cfg.Logger.Error("the disk refuses writes; retrying", "directory", r.path, "error", err.Error())
	}
	return err
}

func (r *Records) commit(b *Batch) error {
	s, err := r.working()
	if err != nil {
		return err
	}
	mustLeaveReserve := r.reserve > 0 && b.setBytes > 0
	if free := s.FreeBytes(); mustLeaveReserve && free < r.reserve+b.setBytes {
		return fmt.Errorf("%w: %d MiB are free where %s is, and the last %d MiB are reserved for pending writes: free space there, or select fewer tables",
			disk.ErrFull, free>>20, r.path, r.reserve>>20)
	}
	if err = r.commitCounted(s, &b.changes); errors.Is(err, disk.ErrFailed) {
		r.noteFailure(s, err)
	}
	return err
}

// commitCounted adds the next number to a batch, and commits it durably.
func (r *Records) commitCounted(s *disk.Store, b *disk.Batch) error {
	r.commitMu.Lock()
	defer r.commitMu.Unlock()
	r.count.number++
	b.Set([]byte(countKey), r.count.encode())
	if err := s.Commit(b, true); err != nil {
		return err
	}
	r.count.note(r.path)
	return nil
}

func (r *Records) noteFailure(s *disk.Store, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.store.Load() == s {
		r.failure = err
	}
}

// working returns the store, and first reopens it if it has failed. Each failure leaks the store's
// buffers, so attempts get rarer, and none is made on a full disk.
func (r *Records) working() (*disk.Store, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	since := time.Since(r.reopenedAt)
	isReopeningDue := r.failure != nil && since >= r.backoff
	switch {
	case r.isClosed:
		return nil, disk.ErrClosed
	case !isReopeningDue, r.freeBytes() < minFreeBytes:
		return r.store.Load(), r.failure
	case since > 2*maxBackoff:
		r.backoff = 0
	}
	r.failure = r.reopen()
	r.reopenedAt, r.backoff = time.Now(), wait.NextPause(r.backoff, minBackoff, maxBackoff)
	return r.store.Load(), r.failure
}

// reopen replaces a store that has failed. The caller's commits build on the earlier ones, so it refuses
// any files but those that this run has written.
func (r *Records) reopen() error {
	_ = r.store.Load().Close() // its failure is known
	s, err := r.open()
	if err != nil {
		return err
	}
	run, err := s.Get([]byte(runKey))
	isOfOtherRun := err == nil && !bytes.Equal(run, r.run)
	if errors.Is(err, disk.ErrNotFound) || isOfOtherRun {
		err = fmt.Errorf("open store %s: %w", r.path, errReplaced)
	} else if err == nil {
		if _, err = loadCount(s, r.path); err != nil {
			err = fmt.Errorf("open store %s: %w; run 'kvnode pending ls' before you restart the device", r.path, err)
		}
	}
	if err != nil {
		return errors.Join(err, s.Close())
	}
	r.store.Store(s)
	return nil
}

// start opens the store for the first time, and checks that all of it is readable.
func (r *Records) start(mustExist bool) error {
	if err := os.MkdirAll(r.path, privateMode); err != nil {
		return err
	}
	_ = os.Chmod(r.path, privateMode) // fails on a volume that belongs to another user, who has chosen its mode
	s, err := r.open()
	if err != nil {
		return err
	}
	if err := r.beginRun(s, mustExist); err != nil {
		return errors.Join(err, s.Close())
	}
	r.store.Store(s)
	r.damage.Store(nil)
	return nil
}

func (r *Records) beginRun(s *disk.Store, mustExist bool) error {
	if _, err := s.Get([]byte(runKey)); mustExist && errors.Is(err, disk.ErrNotFound) {
		return errMissing
	}
	if err := s.Scan(nil, nil, func(_, _ []byte) error { return nil }); err != nil {
		return err
	}
	count, err := loadCount(s, r.path)
	if err != nil {
		return err
	}
	r.count = count
	var b disk.Batch
	b.Set([]byte(runKey), r.run)
	return r.commitCounted(s, &b)
}

func (r *Records) open() (*disk.Store, error) {
	return r.cfg.openStore(r.path, disk.Options{BufferBytes: bufferBytes, ReserveBytes: minFreeBytes, GraceBytes: graceBytes, Report: r.report})
}

func (r *Records) report(n disk.Notice) {
	r.cfg.Logger.Warn("problem in the data directory", "what", n.Text, "directory", r.path, "error", n.Err.Error())
	if _, isDamage := errors.AsType[*disk.Damage](n.Err); isDamage {
		err := fmt.Errorf("%w; run 'kvnode pending wait' before you restart the device", n.Err)
		r.damage.Store(&err)
	}
}

func (r *Records) problem() error {
	if err := cmp.Or(r.damage.Load(), r.refusal.Load()); err != nil {
		return *err
	}
	return nil
}

func (r *Records) bytes() uint64 { return r.store.Load().Stats().Bytes }

func (r *Records) freeBytes() uint64 { return r.store.Load().FreeBytes() }

func (r *Records) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isClosed = true
	if s := r.store.Load(); s != nil {
		return s.Close()
	}
	return nil
}
