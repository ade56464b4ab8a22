package disk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
)

// maxSyncs is how many commits can queue for the next sync while one is in progress.
const maxSyncs = 1024

// keptBatch is the unscaled size up to which Build's buffers are reused.
const keptBatch = 16 << 20

// Batch is an atomic set of changes, in which later changes override earlier ones. The zero value
// is an empty batch. Keys and values are copied. It holds almost 4 GiB; committing more fails with
// ErrTooLarge.
type Batch struct {
	changes  pebble.Batch
	external *pebble.Batch // used instead of changes during Build
	tooLarge bool          // the size limit was exceeded
	limit    int           // overrides maxBatch in tests

	numDeletions, largestValue int
}

// maxBatch is Pebble's limit, less some room for the header of the last change.
const maxBatch = math.MaxInt & (4<<30 - 1<<10)

func (b *Batch) all() *pebble.Batch { return cmp.Or(b.external, &b.changes) }

// hasRoom reports whether parts fit, and marks the batch as too large if not.
func (b *Batch) hasRoom(parts ...[]byte) bool {
	size := b.Size()
	for _, part := range parts {
		size += len(part)
	}
	b.tooLarge = b.tooLarge || size > cmp.Or(b.limit, maxBatch)
	return !b.tooLarge
}

// Set sets a key's value.
func (b *Batch) Set(key, value []byte) {
	b.SetJoined(key, value, nil)
}

// SetJoined is Set for a value in two parts.
func (b *Batch) SetJoined(key, head, tail []byte) {
	if b.hasRoom(key, head, tail) {
		op := b.all().SetDeferred(len(key), len(head)+len(tail))
		copy(op.Key, key)
		copy(op.Value[copy(op.Value, head):], tail)
		_ = op.Finish()
		b.largestValue = max(b.largestValue, len(head)+len(tail))
	}
}

// Delete removes a key, if it is there.
func (b *Batch) Delete(key []byte) {
	if b.hasRoom(key) {
		_ = b.all().Delete(key, nil)
		b.numDeletions++
	}
}

// DeleteRange removes the keys in [from, to).
func (b *Batch) DeleteRange(from, to []byte) {
	if bytes.Compare(from, to) < 0 && b.hasRoom(from, to) {
		_ = b.all().DeleteRange(from, to, nil)
		b.numDeletions++
	}
}

// Len returns the number of changes.
func (b *Batch) Len() int { return int(b.all().Count()) }

// Size returns the number of bytes that a commit of the batch writes.
func (b *Batch) Size() int { return b.all().Len() }

// Reset empties the batch, and keeps its memory for the next changes.
func (b *Batch) Reset() {
	b.all().Reset()
	b.tooLarge, b.numDeletions, b.largestValue = false, 0, 0
}

// commit is a batch queued for writing.
type commit struct {
	changes *pebble.Batch
	sync    bool
	done    chan error

	numDeletions int
}

// Commit applies a batch. With sync, it returns once this batch and all earlier ones are durable.
// Without sync, they become durable at the next synced commit, even an empty one, or at Close, and
// a crash may lose them. The caller keeps the batch, and may change or commit it again.
//
// Corruption in the WAL is detected only in data that a later sync has confirmed; anything after
// that looks like a torn write. So the rarer the syncs, the more data can be corrupted without
// being detected.
func (s *Store) Commit(b *Batch, sync bool) error {
	if err := s.check(b); err != nil {
		return err
	}
	// Copy the batch, since a commit that fails may never release it.
	changes := s.db.NewBatch()
	if err := changes.Apply(b.all(), nil); err != nil {
		return fmt.Errorf("copy batch: %w", err)
	}
	s.noteValue(b.largestValue)
	return s.submit(changes, b.numDeletions, sync)
}

// Build is like Commit, but avoids the copy. It calls the function fill, which adds about size
// bytes of changes to a batch and must not retain that batch. If fill returns an error, nothing is
// written.
func (s *Store) Build(size int, sync bool, fill func(*Batch) error) error {
	b := Batch{external: s.newBatch(min(size, maxBatch))}
	if err := fill(&b); err != nil {
		return err
	}
	if err := s.check(&b); err != nil {
		return err
	}
	s.noteValue(b.largestValue)
	return s.submit(b.external, b.numDeletions, sync)
}

// noteValue is called with the size of the largest value in each batch.
func (s *Store) noteValue(size int) {
	s.usage.noteValue(size)
	if size >= blobValueBytes {
		s.reclaimer.sweeper.hasWritten.Store(true)
	}
}

// newBatch returns a batch with room for size bytes. Pebble would replace a new buffer by one whose size
// is a power of two, so a batch that is too large to be reused gets a buffer with its header in place.
func (s *Store) newBatch(size int) *pebble.Batch {
	kept := int(s.memory.Scale(keptBatch))
	if size <= kept {
		return s.db.NewBatchWithSize(size, pebble.WithMaxRetainedSizeBytes(kept))
	}
	b := s.db.NewBatch(pebble.WithMaxRetainedSizeBytes(kept))
	_ = b.SetRepr(make([]byte, batchrepr.HeaderLen, batchrepr.HeaderLen+size)) // a header of zeros is valid
	return b
}

func (s *Store) check(b *Batch) error {
	if b.tooLarge {
		return ErrTooLarge
	}
	return s.admit(b.Size())
}

func (s *Store) submit(changes *pebble.Batch, numDeletions int, sync bool) error {
	size := int64(changes.Len())
	s.usage.batchBytes.Add(size)
	defer s.usage.batchBytes.Add(-size)
	c := &commit{changes: changes, sync: sync, done: make(chan error, 1), numDeletions: numDeletions}
	select {
	case s.commits <- c:
	case <-s.files.stopped:
		return s.failure()
	case <-s.closing:
		return ErrClosed
	}
	select {
	case err := <-c.done:
		return err
	case <-s.files.stopped:
	}
	select {
	case err := <-c.done:
		return err
	default:
		return s.failure()
	}
}

// admit refuses a write that would fail, before it reaches Pebble.
func (s *Store) admit(size int) error {
	select {
	case <-s.closing:
		return ErrClosed
	case <-s.files.stopped:
		return s.failure()
	default:
		return s.space.take(size)
	}
}

// apply writes commits to the WAL and the memtable, one at a time, until the store closes. It
// blocks forever if a write fails.
func (s *Store) apply() {
	defer close(s.syncs)
	for {
		select {
		case <-s.closing:
			return
		case c := <-s.commits:
			done := s.reclaimer.note(c.changes, c.numDeletions)
			err := errors.Join(s.write(c.changes, pebble.NoSync), c.changes.Close())
			s.reclaimer.add(done)
			if err == nil && c.sync {
				s.syncs <- c
				continue
			}
			c.done <- err
		}
	}
}

// sync performs group commit: it syncs the WAL once for all waiting commits. When the store closes,
// it syncs the remaining commits and writes a final sync marker.
func (s *Store) sync() {
	var synced uint64
	var err error
	for c := range s.syncs {
		waiting := []*commit{c}
		for range len(s.syncs) {
			waiting = append(waiting, <-s.syncs)
		}
		synced, err = s.writeSyncMarker(synced, pebble.Sync)
		for _, c := range waiting {
			c.done <- err
		}
	}
	if synced, err = s.writeSyncMarker(synced, pebble.Sync); err == nil {
		_, _ = s.writeSyncMarker(synced, pebble.NoSync)
	}
}

// writeSyncMarker writes a marker to the WAL which says that all changes below the given sequence
// number are synced (see syncMarker). It returns the sequence number that the WAL had reached.
func (s *Store) writeSyncMarker(synced uint64, o *pebble.WriteOptions) (written uint64, err error) {
	b := s.db.NewBatch()
	if err := errors.Join(b.LogData(syncMarker(synced), nil), s.write(b, o)); err != nil {
		return synced, err
	}
	written = uint64(b.SeqNum())
	return written, b.Close()
}

// write hands a batch to Pebble. Pebble reports fatal errors only to the logger, which stops the
// file system, so that is checked too.
func (s *Store) write(b *pebble.Batch, o *pebble.WriteOptions) error {
	if err := s.db.Apply(b, o); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	if s.files.isStopped() {
		return s.failure()
	}
	return nil
}
