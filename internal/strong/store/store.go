// Package store is the storage interface of strong tables: an ordered map with synchronous reads
// and asynchronous, batched writes.
//
// The Raft event loop must never wait for a disk write. It therefore puts its changes into a
// [Buffer], which overlays them on the [Store] so that they can be read back at once, and hands
// them out as one [Batch] at a time for another goroutine to write. A [Ticket] tells the loop when
// a change has become durable, for example so that it can then send a vote.
//
// [Memory] is the in-memory store, used by the simulation and by nodes without a data directory;
// package ondisk has the persistent one. [Cache] is a row cache that is shared by snapshots of
// different versions.
package store

// Order is the direction of a scan.
type Order bool

// The directions.
const (
	Ascending  Order = false
	Descending Order = true
)

// Reader reads an ordered map. Values are never empty. Callers may retain them, but must not modify
// them.
type Reader interface {
	// Get returns a key's value, or nil.
	Get(key string) ([]byte, error)
	// Scan visits the keys in [from, to) until visit returns false.
	Scan(from, to string, order Order, visit func(key string, value []byte) bool) error
}

// Frozen is a point-in-time snapshot of a map. It is safe for concurrent use until it is closed.
type Frozen interface {
	Reader
	Close()
}

// Store is a map that is written in batches by another component. Readers see each batch atomically.
type Store interface {
	Reader
	Freeze() Frozen
}

// Batch is a list of changes that are applied atomically. After a crash the store holds a prefix of
// all batches, which includes the last one that was written with Sync.
type Batch struct {
	Ops  []Op
	Sync bool
}

// Op is one change.
type Op struct {
	Kind    Kind
	Key, To string
	Value   []byte
	// Tail is appended to Value. It saves copying a large value, and works only with Queue and
	// QueueAhead.
	Tail []byte
}

// Kind says what an Op does.
type Kind uint8

// The kinds of change.
const (
	// Set sets Key to Value, or deletes it if Value is nil.
	Set Kind = iota
	// Clear deletes the keys in [Key, To).
	Clear
	// Lift copies each key in [Key, To) to the same key without the prefix Key. All keys in the
	// range must have that prefix, and must have been written by earlier batches. They pass through
	// memory, so Lift is only suitable for a few keys.
	Lift
)
