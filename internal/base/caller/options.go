package caller

import (
	"strconv"
	"strings"
)

// WriteOptions are the options of a write that no program chooses. They are a field of kv.WriteOptions.
type WriteOptions struct {
	// Save says whether a put is a save. As an option of kv.Save, FirstSave promises that the idempotency key is new.
	Save Save
	// Acked, unless it is nil, gets the number of nodes that have acknowledged a kv.Save, which its result lacks.
	Acked *int
	// Claim is nil, unless a read replica puts or deletes its rows in an owned table. Such a write must not reach any
	// other kind of table, where the replica's repair would delete keys that it does not own.
	Claim *Claim
	// IsErasure marks the deletes of an erasure. No plugin checks them, and they keep no last value.
	IsErasure bool
	// OmitsResult allows a result without contexts and previous entries.
	OmitsResult bool
	// Recovers is nil, or the *lost.Entry that a conditional put brings back.
	Recovers LostEntry
	// AnnouncedBytes is the size of a streamed value according to its client, or 0 if that is unknown.
	AnnouncedBytes int64
}

// IsSave reports whether the write is a save.
func (o WriteOptions) IsSave() bool { return o.Save != NoSave }

// Claim identifies the run of a replica that writes as an owner.
type Claim struct {
	Name string
	// Started is when the replica was opened, in Unix microseconds by its own clock.
	Started int64
}

const startedParameter = "; started="

// String formats the claim as the header Kvnode-Owner has it.
func (c Claim) String() string { return c.Name + startedParameter + strconv.FormatInt(c.Started, 10) }

// ParseClaim is the inverse of String. A name alone is a claim that precedes all others. It does not check the name.
func ParseClaim(text string) (c Claim, ok bool) {
	name, started, hasStarted := strings.Cut(text, startedParameter)
	micros, err := strconv.ParseInt(started, 10, 64)
	return Claim{Name: name, Started: micros}, err == nil || !hasStarted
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
