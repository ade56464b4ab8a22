package shard

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/internal/codec"
)

// The limits of a request.
const (
	// MaxKeys bounds the keys that are read, those that are written, and ranges and locks, each: the
	// largest batch, with room for the records of its tables.
	MaxKeys = kv.MaxBatch + 64
	// MaxBytes bounds keys and values together: the largest value, with room for its key and conditions.
	MaxBytes = maxValueBytes + 16<<10

	maxValueBytes = 8 << 20
	maxNameBytes  = 1024
	maxTTL        = 100 * 366 * 24 * time.Hour
)

// Version counts the transactions that have written to a shard. A key has that of its last write,
// and 0 while it is absent.
type Version uint64

// Age orders transactions that compete: the lower is the older. A shard gives one to a transaction
// when it first refuses it or grants it a lock. Until then it has 0, and is younger than all.
type Age uint64

// Verb says what a request asks for.
type Verb uint8

// The verbs. Their numbers are in logs.
const (
	// Commit applies Writes if Reads and Ranges are unchanged and no older owner's mark is in the way.
	Commit Verb = iota
	// Lock adds Shared and Exclusive to the owner's marks.
	Lock
	// Release ends the owner's marks.
	Release
	// Reseat says who the members of the group are to be.
	Reseat

	open  // begins the session of a start, or keeps it alive
	evict // ends all marks of a session
	raise // raises the group's release

	// Series is Commit for several transactions, of which each has built on the one before. Their reads
	// are certified once, and they get consecutive versions. See [View.AllowsSeries].
	Series
	// Discard says that Table is never written again, and that the change log need not keep its values.
	// See [View.AllowsDiscard].
	Discard
)

// Request is what a client asks of a shard.
type Request struct {
	Verb Verb
	// Owner is the age from an earlier answer to the same transaction.
	Owner Age
	// HasLocks says that the owner relies on locks, and is to be refused if they are gone.
	HasLocks bool
	// Hold is how long marks last at most: those of a Lock, and those that a Commit which is Stale
	// leaves on all that it read and wrote. With 0 it leaves none.
	Hold time.Duration

	// At is the version at which Ranges were read.
	At     Version
	Ranges []Span
	Reads  []Read
	// ReadsCoverExpiry says that Reads has the key that expires first of those that were found in Ranges. Then
	// removing an expired key does not change a range. It needs a group whose views report HidesExpired.
	ReadsCoverExpiry bool
	// Writes are in the order of their keys, one for each; in a Series, one transaction after the other.
	Writes []Write
	// Lengths says how many of the Writes belong to each transaction of a Series.
	Lengths []int

	Shared, Exclusive []Span

	// Table is for Discard.
	Table Table
	// Seating is for Reseat.
	Seating
	releaseRaise releaseRaise
}

// Read is a condition: the key has this version.
type Read struct {
	Key     Key
	Version Version
}

// Write sets or deletes a key.
type Write struct {
	Key    Key
	Value  []byte
	Delete bool
	// TTL is how long the key lives, by the shard's time; 0 is for ever.
	TTL time.Duration
}

// KeepTTL as the TTL of a write lets the key end when it would have. Its number is in logs.
const KeepTTL = maxTTL + 1

// Verdict says what came of a request. Only with Done is anything written.
type Verdict uint8

// The verdicts. Their numbers are on disc.
const (
	Done      Verdict = iota + 1
	Stale             // something that was read has changed
	Blocked           // an older owner's mark is in the way
	LocksLost         // they have ended, or an older owner has taken them
	Misplaced         // a key belongs to another shard
)

// Answer is what a shard says to a request.
type Answer struct {
	Verdict Verdict
	// Version is the shard's, after the request.
	Version Version
	// Owner is the transaction's age, for its next request; Blocker that of the one in its way.
	Owner, Blocker Age
}

// Validate refuses a request that no shard takes.
func (r *Request) Validate() error {
	switch {
	case r.Verb > Reseat && r.Verb != Series && r.Verb != Discard:
		return fmt.Errorf("%w: unknown verb %d", ErrBadRequest, r.Verb)
	case r.Verb == Reseat:
		return checkSeats(r.Seats)
	case r.Hold < 0 || r.Hold > maxTTL || r.Verb == Lock && r.Hold == 0:
		return fmt.Errorf("%w: marks cannot last %v", ErrBadRequest, r.Hold)
	}
	if err := r.checkLengths(); err != nil {
		return err
	}
	for _, writes := range r.transactions() {
		if err := checkWrites(writes); err != nil {
			return err
		}
	}
	if max(len(r.Reads), len(r.Writes), len(r.Ranges)+len(r.Shared)+len(r.Exclusive)) > MaxKeys || r.Size() > MaxBytes {
		return ErrTooLarge
	}
	return nil
}

func checkWrites(writes []Write) error {
	for i, w := range writes {
		if err := w.Validate(); err != nil {
			return err
		}
		if i > 0 && writes[i-1].Key >= w.Key {
			return fmt.Errorf("%w: the write of %v is out of order", ErrBadRequest, w.Key)
		}
	}
	return nil
}

// Validate refuses a write that no shard takes.
func (w *Write) Validate() error {
	switch name := w.Key.Name(); {
	case name == "" || len(name) > maxNameBytes:
		return kv.ErrBadKey
	case len(w.Value) > maxValueBytes:
		return kv.ErrValueTooLarge
	case w.TTL < 0 || w.TTL > KeepTTL:
		return kv.ErrBadTTL
	}
	return nil
}

// Size returns the bytes of all keys and values.
func (r *Request) Size() int {
	size := 0
	for _, read := range r.Reads {
		size += len(read.Key)
	}
	for _, w := range r.Writes {
		size += len(w.Key) + len(w.Value)
	}
	for _, s := range slices.Concat(r.Ranges, r.Shared, r.Exclusive) {
		size += len(s.From) + len(s.To)
	}
	return size
}

func (r *Request) liesIn(keys Span) bool {
	return !slices.ContainsFunc(r.Reads, func(r Read) bool { return !keys.Has(r.Key) }) &&
		!slices.ContainsFunc(r.Writes, func(w Write) bool { return !keys.Has(w.Key) }) &&
		!slices.ContainsFunc(slices.Concat(r.Ranges, r.Shared, r.Exclusive), func(s Span) bool { return !keys.covers(s) })
}

func (r *Request) code(c *codec.Coder) {
	codec.Number(c, &r.Verb)
	switch r.Verb {
	case Commit, Series:
		r.codeOwner(c)
		codec.Number(c, &r.At)
		codec.List(c, &r.Ranges, (*Span).code)
		codec.List(c, &r.Reads, (*Read).code)
		codec.List(c, &r.Writes, (*Write).code)
		if r.Verb == Series {
			codec.List(c, &r.Lengths, func(n *int, c *codec.Coder) { codec.Number(c, n) })
			c.Require(r.checkLengths() == nil)
		}
	case Lock:
		r.codeOwner(c)
		codec.List(c, &r.Shared, (*Span).code)
		codec.List(c, &r.Exclusive, (*Span).code)
	case Release:
		codec.Number(c, &r.Owner)
	case Reseat:
		c.Numbers(&r.Epoch)
		c.Bool(&r.IsFixed)
		codec.List(c, &r.Seats, (*Seat).code)
	case Discard:
		codec.Number(c, &r.Table)
	case raise:
		c.Numbers(&r.releaseRaise.release, &r.releaseRaise.epoch)
	case open, evict:
	default:
		c.Require(false)
	}
}

func (r *Request) codeOwner(c *codec.Coder) {
	codec.Number(c, &r.Owner)
	c.Flags(&r.HasLocks, &r.ReadsCoverExpiry)
	codec.Number(c, &r.Hold)
}

func (r *Read) code(c *codec.Coder) {
	codec.Bytes(c, &r.Key)
	codec.Number(c, &r.Version)
}

func (w *Write) code(c *codec.Coder) {
	codec.Bytes(c, &w.Key)
	c.Bool(&w.Delete)
	codec.Number(c, &w.TTL)
	codec.Bytes(c, &w.Value)
}

func (a *Answer) code(c *codec.Coder) {
	codec.Number(c, &a.Verdict)
	codec.Number(c, &a.Version)
	codec.Number(c, &a.Owner)
	codec.Number(c, &a.Blocker)
}
