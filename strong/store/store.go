// Package store is the disc as consistent tables see it: an ordered map that is read at once and
// written later, in batches. A [Buffer] shows what is still on its way, so that no decision waits
// for a write.
package store

// Order is the direction of a scan.
type Order bool

// The directions.
const (
	Ascending  Order = false
	Descending Order = true
)

// Reader reads an ordered map. Values are never empty; they may be kept, but not changed.
type Reader interface {
	// Get returns a key's value, or nil.
	Get(key string) ([]byte, error)
	// Scan visits the keys from one, included, to another, excluded, until visit returns false.
	Scan(from, to string, order Order, visit func(key string, value []byte) bool) error
}

// Frozen is a map as it was at one moment. It is safe for concurrent use until Close.
type Frozen interface {
	Reader
	Close()
}

// Store is a map that somebody writes batches to. Readers see each batch as a whole or not at all.
type Store interface {
	Reader
	Freeze() Frozen
}

// Batch is changes that are there as a whole or not at all. A crash leaves a prefix of all batches,
// which includes the last one that was written with Sync.
type Batch struct {
	Ops  []Op
	Sync bool
}

// Op is one change.
type Op struct {
	Kind    Kind
	Key, To string
	Value   []byte
	// Tail is the rest of the Value, if that would be much to copy. It is for Queue and QueueAhead.
	Tail []byte
}

// Kind says what an Op does.
type Kind uint8

// The kinds of change.
const (
	// Set gives Key the Value, or removes it if that is nil.
	Set Kind = iota
	// Clear removes the keys from Key, included, to To, excluded.
	Clear
	// Lift copies the keys from Key to To, which all begin with Key and were written by earlier
	// batches, to their names without that beginning. They pass through memory, so it suits few keys only.
	Lift
)
