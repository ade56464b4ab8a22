package quota

import (
	"math"
	"time"
)

// How full a resource is when health names the largest prefixes, when those stop growing, and when all do. The rest
// is for the users of the users file.
const (
	WarningPercent = 60
	TightPercent   = 75
	ClosedPercent  = 90
)

// smallShare is the fraction of the remaining room that a small prefix may have.
const smallShare = 16

// Room says how full memory or the chunk store is. A Capacity of 0 means no limit.
type Room struct{ Used, Capacity int64 }

// Percent returns how much of the capacity is used.
func (r Room) Percent() int64 {
	if r.Capacity <= 0 {
		return 0
	}
	return 100 * r.Used / r.Capacity
}

// Allowance returns the size to which a prefix may grow, once pending more bytes are used. It is a fraction of what is
// left, so that any number of prefixes that take all they can still leave something for a smaller one.
func (r Room) Allowance(pending int64) int64 {
	r.Used += pending
	return r.AllowanceBetween(TightPercent, ClosedPercent)
}

// AllowanceBetween is Allowance with other values for TightPercent and ClosedPercent.
func (r Room) AllowanceBetween(tightPercent, closedPercent int64) int64 {
	if r.Percent() < tightPercent {
		return math.MaxInt64
	}
	return max(r.Capacity/100*closedPercent-r.Used, 0) / smallShare
}

// Table is a node's count of one table.
type Table interface {
	Ledger() *Ledger
	// MarkBytes returns the memory of the marks that erasing has left below a prefix. The ledger lacks them, since they
	// have only a hash of it.
	MarkBytes(prefix string) int64
	// MergeTime returns the processor time that merging a key's current siblings has taken, or 0 if that is unknown.
	MergeTime(key string) time.Duration
	// ValueBytes returns the size of a key's value, or -1 if it has none. It runs no handler, and so fails for a key
	// with siblings.
	ValueBytes(key string) (bytes int64, ok bool)
}

// Node is a store that counts.
type Node interface {
	// QuotaTable returns nil for a table that is not counted.
	QuotaTable(name string) Table
	MemoryRoom() Room
	ChunkRoom() Room
}
