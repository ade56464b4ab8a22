package store

const (
	// lazyBytes is how much may gather although nobody waits for it.
	lazyBytes = 8 << 20
	// opBytes is what a change counts for beside its key and value.
	opBytes = 128
)

// Ticket names a batch. The zero value names one that is written.
type Ticket uint64

// Buffer gathers what all groups of a node write. One batch is under way at a time, and what
// gathers meanwhile shares the next sync. A batch has all that has gathered, or only what may go ahead:
// a log must be synced at once, while what follows from it can wait, and is often replaced meanwhile.
// It is not safe for concurrent use.
type Buffer struct {
	store *lookups
	// pending lies on top of writing, and that on top of the store.
	pending, writing overlay
	// A batch has ahead, queued and gathering, in this order. The last two take bytes.
	ahead, queued []Op
	bytes         int
	// The next batch is synced if mustSync, and has all that has gathered if mustFlush.
	mustSync, mustFlush bool
	taken, written      Ticket
	err                 error
}

var _ Store = (*Buffer)(nil)

// NewBuffer returns a buffer in front of a store.
func NewBuffer(s Store) *Buffer {
	b := &Buffer{store: &lookups{Store: s}}
	b.writing = newOverlay(b.store)
	b.pending = newOverlay(&b.writing)
	return b
}

// Get implements Reader.
func (b *Buffer) Get(key string) ([]byte, error) { return b.pending.Get(key) }

// Scan implements Reader. Nothing may be set meanwhile.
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

// Set gives a key a value, or removes it if that is nil. Readers see it at once.
func (b *Buffer) Set(key string, value []byte) {
	old, isReplaced := b.pending.changes.Set(key, value)
	if b.bytes += len(value) - len(old); !isReplaced {
		b.bytes += len(key) + opBytes
	}
}

// Queue adds a change that readers see only when it is written. Until then they keep off its keys.
// Only a Clear may be about keys that were given to Set.
func (b *Buffer) Queue(op Op) {
	b.queued = append(b.queued, op)
	b.bytes += len(op.Key) + len(op.Value) + len(op.Tail) + opBytes
	if op.Kind == Clear {
		b.pending.forget(op.Key, op.To)
	}
}

// QueueAhead is Queue for keys that are never given to Set or Queue. The change may be written before
// earlier ones of those. Whoever needs them written together calls Sync before the next Take.
func (b *Buffer) QueueAhead(op Op) { b.ahead = append(b.ahead, op) }

// Sync asks that all changes so far outlast a crash. They do once the ticket IsWritten.
func (b *Buffer) Sync() Ticket {
	b.mustFlush = true
	return b.SyncAhead()
}

// SyncAhead is Sync for the changes that were given to QueueAhead.
func (b *Buffer) SyncAhead() Ticket {
	b.mustSync = true
	return b.taken + 1
}

// Flush asks that all changes so far are written, but not for a sync.
func (b *Buffer) Flush() { b.mustFlush = b.mustFlush || b.bytes > 0 || len(b.ahead) > 0 }

// IsWritten reports whether the store has answered for a batch.
func (b *Buffer) IsWritten(t Ticket) bool { return t <= b.written }

// IsBusy reports whether a batch is under way.
func (b *Buffer) IsBusy() bool { return b.written < b.taken }

// Take returns the batch to write now, or nil.
func (b *Buffer) Take() *Batch {
	b.store.reset()
	isWhole := b.mustFlush || b.bytes >= lazyBytes
	if !isWhole && !b.mustSync || b.IsBusy() || b.err != nil {
		return nil
	}
	batch := &Batch{Ops: b.ahead, Sync: b.mustSync}
	if isWhole {
		batch.Ops = b.pending.appendTo(append(batch.Ops, b.queued...))
		b.queued, b.bytes = nil, 0
		b.writing.changes, b.pending.changes = b.pending.changes, b.writing.changes
	}
	b.ahead, b.mustSync, b.mustFlush = make([]Op, 0, 2), false, false
	b.taken++
	return batch
}

// Written says that the store has the batch that was taken last.
func (b *Buffer) Written() {
	b.store.reset()
	b.written = b.taken
	b.writing.changes.Clear()
}

// Fail ends all writing, unless err is nil: what has gathered may rest on a read that went wrong.
func (b *Buffer) Fail(err error) {
	if b.err == nil {
		b.err = err
	}
}

// Err returns the first failure.
func (b *Buffer) Err() error { return b.err }
