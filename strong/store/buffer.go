package store

// lazyBytes is how much may gather although nobody waits for it.
const lazyBytes = 1 << 20

// Ticket names a batch. The zero value names one that is written.
type Ticket uint64

// Buffer gathers what all groups of a node write. One batch is under way at a time, and what
// gathers meanwhile shares the next sync. It is not safe for concurrent use.
type Buffer struct {
	store Store
	// gathering lies on top of writing, and that on top of the store.
	gathering, writing overlay
	next               Batch
	bytes              int
	taken, written     Ticket
	err                error
}

var _ Store = (*Buffer)(nil)

// NewBuffer returns a buffer in front of a store.
func NewBuffer(s Store) *Buffer {
	b := &Buffer{store: s, writing: newOverlay(s)}
	b.gathering = newOverlay(&b.writing)
	return b
}

// Get implements Reader.
func (b *Buffer) Get(key string) ([]byte, error) { return b.gathering.Get(key) }

// Scan implements Reader. Nothing may be set meanwhile.
func (b *Buffer) Scan(from, to string, order Order, visit func(string, []byte) bool) error {
	return b.gathering.Scan(from, to, order, visit)
}

// Freeze implements Store.
func (b *Buffer) Freeze() Frozen {
	base := b.store.Freeze()
	return frozen{b.gathering.over(b.writing.over(base)), base}
}

type frozen struct {
	Reader
	base Frozen
}

func (f frozen) Close() { f.base.Close() }

// Set gives a key a value, or removes it if that is nil. Readers see it at once.
func (b *Buffer) Set(key string, value []byte) {
	b.gathering.changes.Set(key, value)
	b.Queue(Op{Key: key, Value: value})
}

// Queue adds a change that readers see only when it is written. Until then they keep off its keys.
func (b *Buffer) Queue(op Op) {
	b.next.Ops = append(b.next.Ops, op)
	b.bytes += len(op.Key) + len(op.Value)
}

// Sync asks that all changes so far outlast a crash. They do once the ticket IsWritten.
func (b *Buffer) Sync() Ticket {
	b.next.Sync = true
	return b.taken + 1
}

// IsWritten reports whether the store has answered for a batch.
func (b *Buffer) IsWritten(t Ticket) bool { return t <= b.written }

// IsBusy reports whether a batch is under way.
func (b *Buffer) IsBusy() bool { return b.written < b.taken }

// Take returns the batch to write now, or nil. A small one that nobody waits for is held back unless
// the caller is eager.
func (b *Buffer) Take(eager bool) *Batch {
	isDue := b.next.Sync || b.bytes >= lazyBytes || eager && len(b.next.Ops) > 0
	if !isDue || b.IsBusy() || b.err != nil {
		return nil
	}
	batch := b.next
	b.next, b.bytes = Batch{Ops: make([]Op, 0, 8)}, 0
	b.writing.changes, b.gathering.changes = b.gathering.changes, b.writing.changes
	b.taken++
	return &batch
}

// Written says that the store has the batch that was taken last.
func (b *Buffer) Written() {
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
