package shard

// Previous values.
//
// A write with RecordsPrevious makes the state machine copy the value that it replaces into the
// change log. The flag is also stored in the key's row, so that its expiry does the same. Writes
// and rows without the flag are encoded as if it did not exist.
//
// A new value is in the Raft entry, which bounds its size. A previous value is not: a small entry
// can delete thousands of large values. So each page has a budget for them, and a value that does
// not fit into what is left of it is recorded as omitted. The budget depends only on the rules, so
// all replicas omit the same values. Those that are kept count toward the size of the change log.

import "github.com/kvnode/kvnode/internal/strong/internal/codec"

const (
	// maxPreviousBytes bounds the previous values of a page, which must fit into one message of a
	// snapshot. It must be the same on all replicas.
	maxPreviousBytes = 2 * maxValueBytes
	// previousFlag is the bit that RecordsPrevious adds to the encoding of a ChangeKind.
	previousFlag = 1 << 6
)

// Previous is what a change replaced. Its value must not be modified.
type Previous struct {
	Value []byte
	// IsAbsent says that the key did not exist.
	IsAbsent bool
	// IsOmitted says that the key had a value that the change log lacks, because the page had no
	// room for it or the table has been discarded.
	IsOmitted bool
}

func (p *Previous) code(c *codec.Coder) {
	c.Flags(&p.IsAbsent, &p.IsOmitted)
	codec.Bytes(c, &p.Value)
}

// AllowsPrevious reports whether every member of the group understands Write.RecordsPrevious.
func (v *View) AllowsPrevious() bool { return v.level >= level2 }

// codeFate codes Fate and RecordsPrevious as one number.
func (e *Entry) codeFate(c *codec.Coder) {
	n := e.Fate
	if e.RecordsPrevious {
		n |= previousFlag
	}
	if codec.Number(c, &n); c.Reads() {
		e.Fate, e.RecordsPrevious = n&^previousFlag, n&previousFlag != 0
	}
}

// previousOf returns what the current page records of a replaced entry, and charges the page for it.
func (s *state) previousOf(old Entry) *Previous {
	budget := min(s.rules.ChangeLogBytes/4, maxPreviousBytes)
	if s.page.previousBytes+len(old.Value) > budget {
		return &Previous{IsOmitted: true}
	}
	s.page.previousBytes += len(old.Value)
	s.page.bytes += len(old.Value)
	return &Previous{Value: old.Value, IsAbsent: old.Version == 0}
}
