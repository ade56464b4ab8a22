package store

const (
	// FlushBytes is how much may accumulate by default before it is written without anybody asking.
	FlushBytes = 8 << 20
	// opBytes is the overhead charged for each change, in addition to its key and value.
	opBytes = 128
)

// Ticket identifies a batch. The zero Ticket counts as already written.
type Ticket uint64

// Buffer collects the writes of all groups on a node, for group commit: one batch is in flight at a
// time, and whatever accumulates meanwhile shares the next sync.
//
// A batch holds either everything, or only the changes given to QueueAhead. That lets the Raft log
// be synced immediately, while the state derived from it waits, and is often overwritten before it
// is written at all. A Buffer is not safe for concurrent use.
type Buffer struct {
	store *lookups
	// Reads go through pending, then writing (the batch in flight), then the store.
	pending, writing overlay
	// A full batch consists of ahead, queued and pending, in that order. bytes is the size of the
	// last two.
	ahead, queued []Op
	bytes         int
	// writingBytes is what bytes was when the batch in flight was taken.
	writingBytes, flushBytes int
	// The next batch is synced if mustSync is set, and is a full batch if mustFlush is.
	mustSync, mustFlush bool
	taken, written      Ticket
	err                 error
}

var _ Store = (*Buffer)(nil)

// NewBuffer returns a buffer in front of a store.
func NewBuffer(s Store) *Buffer {
	b := &Buffer{store: &lookups{Store: s}, flushBytes: FlushBytes}
	b.writing = newOverlay(b.store)
	b.pending = newOverlay(&b.writing)
	return b
}

// SetFlushBytes replaces FlushBytes for this buffer.
func (b *Buffer) SetFlushBytes(bytes int) { b.flushBytes = bytes }

// Bytes estimates the memory of the changes that are not written yet, apart from those given to
// QueueAhead.
func (b *Buffer) Bytes() int { return b.bytes + b.writingBytes }

// Get implements Reader.
func (b *Buffer) Get(key string) ([]byte, error) { return b.pending.Get(key) }

// Scan implements Reader. Set must not be called during the scan.
func (b *Buffer) Scan(from, to string, order Order, visit func(string, []byte) bool) error {
	return b.pending.Scan(from, to, order, visit)
}

// Freeze implements Store.
func (b *Buffer) Freeze() Frozen {
	base := b.store.Freeze()
	return frozen{b.pending.over(b.writing.over(base)), base}
}

type frozen struct {
	Reader
	base Frozen
}

func (f frozen) Close() { f.base.Close() }

// Set sets a key, or deletes it if value is nil. Readers see the change immediately.
func (b *Buffer) Set(key string, value []byte) {
	old, isReplaced := b.pending.changes.Set(key, value)
	if b.bytes += len(value) - len(old); !isReplaced {
		b.bytes += len(key) + opBytes
	}
}

// Queue adds a change that becomes visible only once it is written. Until then its keys must not be
// read. Only a Clear may affect keys that were given to Set.
func (b *Buffer) Queue(op Op) {
	b.queued = append(b.queued, op)
	b.bytes += len(op.Key) + len(op.Value) + len(op.Tail) + opBytes
	if op.Kind == Clear {
		b.pending.forget(op.Key, op.To)
	}
}

// QueueAhead is like Queue, for keys that are never given to Set or Queue. The change may be
// written before earlier changes made through those. To have them written in one batch, call Sync
// before the next Take.
func (b *Buffer) QueueAhead(op Op) { b.ahead = append(b.ahead, op) }

// Sync requests that all changes so far be made durable. They are once IsWritten is true for the
// ticket.
func (b *Buffer) Sync() Ticket {
	b.mustFlush = true
	return b.SyncAhead()
}

// SyncAhead is like Sync, but covers only the changes given to QueueAhead.
func (b *Buffer) SyncAhead() Ticket {
	b.mustSync = true
	return b.taken + 1
}

// Flush requests that all changes so far be written, without a sync.
func (b *Buffer) Flush() { b.mustFlush = b.mustFlush || b.bytes > 0 || len(b.ahead) > 0 }

// IsWritten reports whether the batch has been written.
func (b *Buffer) IsWritten(t Ticket) bool { return t <= b.written }

// IsBusy reports whether a batch is in flight.
func (b *Buffer) IsBusy() bool { return b.written < b.taken }

// Take returns the batch to write now, or nil.
func (b *Buffer) Take() *Batch {
	b.store.reset()
	isWhole := b.mustFlush || b.bytes >= b.flushBytes
	if !isWhole && !b.mustSync || b.IsBusy() || b.err != nil {
		return nil
	}
	batch := &Batch{Ops: b.ahead, Sync: b.mustSync}
	if isWhole {
		batch.Ops = b.pending.appendTo(append(batch.Ops, b.queued...))
		b.queued, b.bytes, b.writingBytes = nil, 0, b.bytes
		b.writing.changes, b.pending.changes = b.pending.changes, b.writing.changes
	}
	b.ahead, b.mustSync, b.mustFlush = make([]Op, 0, 2), false, false
	b.taken++
	return batch
}

// Written records that the batch returned by the last Take has been written.
func (b *Buffer) Written() {
	b.store.reset()
	b.written, b.writingBytes = b.taken, 0
	b.writing.changes.Clear()
}

// Fail stops all further writing, because the pending changes may be based on a failed read. It
// does nothing if err is nil.
func (b *Buffer) Fail(err error) {
	if b.err == nil {
		b.err = err
	}
}

// Err returns the first failure.
func (b *Buffer) Err() error { return b.err }

// manyLookups is the number of consecutive lookups after which more are expected.
const manyLookups = 16

// lookups wraps a store, and serves a long run of Gets from a single snapshot. A transaction looks
// up its keys in order, and a snapshot on disk can seek forward from the previous key, whereas the
// store searches from the top each time.
type lookups struct {
	Store
	count  int
	frozen Frozen
}

// Get implements Reader.
func (l *lookups) Get(key string) ([]byte, error) {
	if l.count++; l.count <= manyLookups {
		return l.Store.Get(key)
	}
	if l.frozen == nil {
		l.frozen = l.Freeze()
	}
	return l.frozen.Get(key)
}

// reset drops the snapshot. It must be called before anybody relies on seeing a later batch.
func (l *lookups) reset() {
	if l.frozen != nil {
		l.frozen.Close()
	}
	l.count, l.frozen = 0, nil
}
