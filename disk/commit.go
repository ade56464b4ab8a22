package disk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
)

// maxSyncs is how many commits can wait for the sync after the one that is under way.
const maxSyncs = 1024

// keptBatch is up to which size the memory of a batch that was built serves a later one.
const keptBatch = 16 << 20

// Batch is changes that are there as a whole or not at all; later ones win over earlier ones. The zero value is empty
// and ready. Keys and values are copied. It holds almost 4 GiB: a commit of more is refused, with ErrTooLarge.
type Batch struct {
	changes pebble.Batch
	lent    *pebble.Batch // in place of changes, during Build
	isOver  bool          // more than it holds was put into it
	holds   int           // maxBatch, unless a test sets less

	numDeletions int
}

// maxBatch is what Pebble takes, but for the heads of a last change.
const maxBatch = math.MaxInt & (4<<30 - 1<<10)

func (b *Batch) all() *pebble.Batch { return cmp.Or(b.lent, &b.changes) }

// hasRoom says whether some bytes more fit in.
func (b *Batch) hasRoom(parts ...[]byte) bool {
	size := b.Size()
	for _, part := range parts {
		size += len(part)
	}
	b.isOver = b.isOver || size > cmp.Or(b.holds, maxBatch)
	return !b.isOver
}

// Set gives a key a value.
func (b *Batch) Set(key, value []byte) {
	b.SetJoined(key, value, nil)
}

// SetJoined is Set for a value in two parts.
func (b *Batch) SetJoined(key, head, tail []byte) {
	if b.hasRoom(key, head, tail) {
		room := b.all().SetDeferred(len(key), len(head)+len(tail))
		copy(room.Key, key)
		copy(room.Value[copy(room.Value, head):], tail)
		_ = room.Finish()
	}
}

// Delete removes a key, if it is there.
func (b *Batch) Delete(key []byte) {
	if b.hasRoom(key) {
		_ = b.all().Delete(key, nil)
		b.numDeletions++
	}
}

// DeleteRange removes the keys from one, included, to another, excluded.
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
	b.isOver, b.numDeletions = false, 0
}

// commit is a batch on its way to the disk.
type commit struct {
	changes *pebble.Batch
	sync    bool
	done    chan error

	numDeletions int
}

// Commit applies a batch. With sync it returns when the batch and all that was committed before are on the disk.
// Without, they are there after the next synced commit, be it of an empty batch, or Close; the end of the process may lose
// them. Whoever syncs seldom learns late that the log is damaged: what no later sync vouches for looks cut off by a crash.
// The batch stays the caller's, to be changed or committed again.
func (s *Store) Commit(b *Batch, sync bool) error {
	if err := s.check(b); err != nil {
		return err
	}
	// A copy, since a commit that fails may keep its batch for ever.
	changes := s.db.NewBatch()
	if err := changes.Apply(b.all(), nil); err != nil {
		return fmt.Errorf("copy batch: %w", err)
	}
	return s.submit(changes, b.numDeletions, sync)
}

// Build is Commit without a copy, for a batch of about size bytes that fill makes and does not keep. With an error from
// fill nothing is written.
func (s *Store) Build(size int, sync bool, fill func(*Batch) error) error {
	b := Batch{lent: s.db.NewBatchWithSize(min(size, maxBatch), pebble.WithMaxRetainedSizeBytes(keptBatch))}
	if err := fill(&b); err != nil {
		return err
	}
	if err := s.check(&b); err != nil {
		return err
	}
	return s.submit(b.lent, b.numDeletions, sync)
}

func (s *Store) check(b *Batch) error {
	if b.isOver {
		return ErrTooLarge
	}
	return s.admit(b.Size())
}

func (s *Store) submit(changes *pebble.Batch, numDeletions int, sync bool) error {
	c := &commit{changes: changes, sync: sync, done: make(chan error, 1), numDeletions: numDeletions}
	select {
	case s.commits <- c:
	case <-s.gate.shut:
		return s.failure()
	case <-s.closing:
		return ErrClosed
	}
	select {
	case err := <-c.done:
		return err
	case <-s.gate.shut:
	}
	select {
	case err := <-c.done:
		return err
	default:
		return s.failure()
	}
}

// admit refuses what cannot be written, before Pebble meets it.
func (s *Store) admit(size int) error {
	select {
	case <-s.closing:
		return ErrClosed
	case <-s.gate.shut:
		return s.failure()
	default:
		return s.room.take(size)
	}
}

// apply puts one commit after the other into the log and into memory. It ends with the store, or is lost in a write
// that fails.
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

// sync makes the log last, once for all commits that wait for it. Before it ends with the store, it does so for the rest.
func (s *Store) sync() {
	var synced uint64
	var err error
	for c := range s.syncs {
		waiting := []*commit{c}
		for range len(s.syncs) {
			waiting = append(waiting, <-s.syncs)
		}
		synced, err = s.mark(synced, pebble.Sync)
		for _, c := range waiting {
			c.done <- err
		}
	}
	if synced, err = s.mark(synced, pebble.Sync); err == nil {
		_, _ = s.mark(synced, pebble.NoSync)
	}
}

// mark writes into the log up to where it is synced, see markOf, and returns up to where it was written before that.
func (s *Store) mark(synced uint64, o *pebble.WriteOptions) (written uint64, err error) {
	b := s.db.NewBatch()
	if err := errors.Join(b.LogData(markOf(synced), nil), s.write(b, o)); err != nil {
		return synced, err
	}
	written = uint64(b.SeqNum())
	return written, b.Close()
}

// write hands a batch to Pebble. A fatal error is told to the logger alone, and shuts the gate.
func (s *Store) write(b *pebble.Batch, o *pebble.WriteOptions) error {
	if err := s.db.Apply(b, o); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	if s.gate.isShut() {
		return s.failure()
	}
	return nil
}
