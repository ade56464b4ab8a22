package shard

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/kv"
)

// Limits on a request.
const (
	// MaxKeys separately bounds the number of keys read, of keys written, and of ranges and locks.
	// It allows for the largest batch plus the records of its tables.
	MaxKeys = kv.MaxBatch + 64
	// MaxBytes bounds the total size of keys and values. It allows for the largest value plus its
	// key and conditions.
	MaxBytes = maxValueBytes + 16<<10

	maxValueBytes = 8 << 20
	maxNameBytes  = 1024
	maxTTL        = 100 * 366 * 24 * time.Hour
	// maxHiddenNameBytes allows for the longest value of an indexed field and the longest key.
	maxHiddenNameBytes = 1600
)

// Version counts the transactions that have written to a shard. A key's version is that of its
// latest write, or 0 if the key is absent. It is not the Raft index, because one entry holds many
// transactions.
type Version uint64

// Age is a transaction's priority in lock conflicts: the lower number is older and wins. A shard
// assigns it when it first rejects the transaction or grants it a lock. Until then the age is 0,
// which counts as youngest.
type Age uint64

// Verb is the kind of a request.
type Verb uint8

// The verbs. Their numbers are stored in the log.
const (
	// Commit applies Writes if Reads and Ranges are unchanged and no older transaction holds a
	// conflicting lock.
	Commit Verb = iota
	// Lock adds Shared and Exclusive to the owner's locks.
	Lock
	// Release releases the owner's locks.
	Release
	// Reseat sets the desired membership of the group: which replicas vote, and which only learn.
	Reseat

	// Replicas send the next three themselves. A session tracks the requests of one run of a node;
	// see sessions.go.

	open  // opens or renews a session
	evict // releases all locks of a session
	raise // raises the group's feature level; see group.go

	// Series commits several transactions, each of which builds on the one before. Their reads are
	// certified once, and they get consecutive versions. See [View.AllowsSeries].
	Series
	// Discard declares that Table will never be written again, so the change log need not keep its
	// values. See [View.AllowsDiscard].
	Discard
	// Control applies an Adjustment and then Writes, if Reads are unchanged. It ignores locks. Only
	// the shards of sharded tables understand it; see control.go.
	Control
)

// Request is a command for a shard's state machine.
type Request struct {
	Verb Verb
	// Owner is the age from an earlier answer to the same transaction, or 0.
	Owner Age
	// HasLocks says that the transaction relies on explicit locks, and must be rejected if it has
	// lost them.
	HasLocks bool
	// Hold is the longest that locks are held. It applies to a Lock request. It also applies to a
	// Commit that turns out to be Stale, which then locks everything that it read and wrote. If
	// Hold is 0, such a Commit takes no locks.
	Hold time.Duration

	// At is the version at which Ranges were read.
	At     Version
	Ranges []Span
	Reads  []Read
	// ReadsCoverExpiry says that Reads includes the key that expires first among those found in
	// Ranges. That read detects any expiry that matters, so the removal of an expired key does not
	// count as a change to a range. Set it only if HidesExpired of the View is true.
	ReadsCoverExpiry bool
	// Writes is sorted by key, with at most one write per key. In a Series this applies to each
	// transaction, and the transactions follow one another.
	Writes []Write
	// Lengths says how many of the Writes belong to each transaction of a Series.
	Lengths []int

	// Shared and Exclusive are the key ranges that a Lock request locks.
	Shared, Exclusive []Span

	// Table is the dropped table of a Discard request.
	Table Table
	// Adjustment belongs to a Control request.
	Adjustment *Adjustment
	// Seating is the desired membership of a Reseat request.
	Seating
	levelRaise levelRaise
}

// Read is a condition: the key must still have this version.
type Read struct {
	Key     Key
	Version Version
}

// Write sets or deletes a key.
type Write struct {
	Key    Key
	Value  []byte
	Delete bool
	// RecordsPrevious adds the replaced value to the change log, now and when the key expires. The
	// group's views must report AllowsPrevious.
	RecordsPrevious bool
	// TTL is the key's time to live, measured in the shard's time; 0 means no expiry.
	TTL time.Duration
	// Ends, if not 0, replaces TTL by an expiry time. If that has passed, the key is deleted. The
	// group's views must report AllowsHiddenTables.
	Ends Time
}

// KeepTTL as the TTL of a write keeps the key's current expiry time. Its value is stored in
// the log.
const KeepTTL = maxTTL + 1

// Verdict is the outcome of a request. Keys are written only if it is Done.
type Verdict uint8

// The verdicts. Their numbers are stored on disk.
const (
	Done      Verdict = iota + 1
	Stale             // something that was read has changed
	Blocked           // an older transaction holds a conflicting lock
	LocksLost         // the locks have expired or were preempted
	Misplaced         // a key belongs to another shard
)

// Answer is a shard's response to a request.
type Answer struct {
	Verdict Verdict
	// Version is the shard's version after the request.
	Version Version
	// Owner is the transaction's age, to be sent with its next request. Blocker is the age of the
	// transaction that blocked it.
	Owner, Blocker Age
}

// Validate returns an error if the request is malformed or exceeds a limit.
func (r *Request) Validate() error {
	switch {
	case r.Verb > Reseat && r.Verb < Series || r.Verb > Control:
		return fmt.Errorf("%w: unknown verb %d", ErrBadRequest, r.Verb)
	case r.Verb == Reseat:
		return checkSeats(r.Seats)
	case r.Hold < 0 || r.Hold > maxTTL || r.Verb == Lock && r.Hold == 0:
		return fmt.Errorf("%w: locks cannot be held for %v", ErrBadRequest, r.Hold)
	}
	if err := cmp.Or(r.checkLengths(), r.checkControl()); err != nil {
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

// Validate returns an error if the key, value or TTL is out of bounds.
func (w *Write) Validate() error {
	switch name := w.Key.Name(); {
	case name == "" || len(name) > maxHiddenNameBytes || len(name) > maxNameBytes && w.Key.Table() < FirstHidden:
		return kv.ErrBadKey
	case len(w.Value) > maxValueBytes:
		return kv.ErrValueTooLarge
	case w.TTL < 0 || w.TTL > KeepTTL || w.Ends < 0 || w.Ends != 0 && w.TTL != 0:
		return kv.ErrBadTTL
	}
	return nil
}

// Size returns the total size of the request's keys and values, in bytes.
func (r *Request) Size() int {
	size := r.Adjustment.size()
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

// code encodes or decodes the request, depending on the direction of c.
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
	case Control:
		codec.List(c, &r.Reads, (*Read).code)
		codec.List(c, &r.Writes, (*Write).code)
		codec.Ensure(&r.Adjustment).code(c)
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
		c.Numbers(&r.levelRaise.level, &r.levelRaise.epoch)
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
	hasEnds := w.Ends != 0
	if c.Flags(&w.Delete, &w.RecordsPrevious, &hasEnds); hasEnds {
		codec.Number(c, &w.Ends)
	} else {
		codec.Number(c, &w.TTL)
	}
	codec.Bytes(c, &w.Value)
}

// Code encodes or decodes the answer.
func (a *Answer) Code(c *codec.Coder) {
	codec.Number(c, &a.Verdict)
	codec.Number(c, &a.Version)
	codec.Number(c, &a.Owner)
	codec.Number(c, &a.Blocker)
}

// MaxSeries is the largest number of transactions in a series.
const MaxSeries = 256

// AllowsSeries reports whether every member of the group understands Series requests.
func (v *View) AllowsSeries() bool { return v.level >= level2 }

// transactions yields, for each transaction of a valid request, the index of its first write and
// its writes.
func (r *Request) transactions() iter.Seq2[int, []Write] {
	return func(yield func(int, []Write) bool) {
		if r.Verb != Series {
			yield(0, r.Writes)
			return
		}
		from := 0
		for _, n := range r.Lengths {
			if !yield(from, r.Writes[from:from+n]) {
				return
			}
			from += n
		}
	}
}

// checkLengths returns an error if the Lengths of a series do not partition its Writes.
func (r *Request) checkLengths() error {
	if r.Verb != Series {
		return nil
	}
	left, fits := len(r.Writes), len(r.Lengths) > 0 && len(r.Lengths) <= MaxSeries
	for _, n := range r.Lengths {
		fits = fits && n >= 0 && n <= left
		left -= n
	}
	if !fits || left != 0 {
		return fmt.Errorf("%w: %d writes are not those of the %d transactions of a series", ErrBadRequest, len(r.Writes), len(r.Lengths))
	}
	return nil
}
