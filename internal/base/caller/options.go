package caller

// WriteOptions are the options of a write that no program chooses. They are a field of kv.WriteOptions.
type WriteOptions struct {
	// IsErasure marks the deletes of an erasure. No plugin checks them, and they keep no last value.
	IsErasure bool
	// Recovers is nil, or the *lost.Entry that a conditional put brings back.
	Recovers LostEntry
}

// LostEntry is implemented by *lost.Entry, which package kv cannot import.
type LostEntry interface{ RecoveryID() [16]byte }

// JournalOptions is like WriteOptions, for a listing of the conflict journal.
type JournalOptions struct {
	// Filter, unless it is nil, makes the listing skip entries before it reads or counts them.
	Filter JournalFilter
}

// JournalFilter selects entries of the conflict journal.
type JournalFilter interface {
	Includes(table, key, id string) bool
}
