package clock

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Clock is a node-wide dotted clock: the set of mutations that one replica has seen. Unlike a
// version vector, it can represent gaps.
//
// The zero Clock is empty and ready to use. Assigning a Clock shares its entries; use Clone for an
// independent copy.
type Clock struct {
	entries map[Actor]Entry
}

// Has reports whether the mutation d is in the clock.
func (c Clock) Has(d Dot) bool {
	return c.entries[d.Actor].Has(d.Counter)
}

// Base returns the counter up to which the clock has every mutation of a.
func (c Clock) Base(a Actor) uint64 {
	return c.entries[a].Base
}

// Entry returns the clock's entry for a. It shares memory with the clock, so clone it to keep it
// across a change.
func (c Clock) Entry(a Actor) Entry {
	return c.entries[a]
}

// Contiguous reports whether the entry of a has no gaps. A node's own entry is always contiguous,
// or the node would have forgotten mutations that it made.
func (c Clock) Contiguous(a Actor) bool {
	return len(c.entries[a].Ext) == 0
}

// Len returns the number of actors in the clock.
func (c Clock) Len() int {
	return len(c.entries)
}

// Actors returns the actors in the clock, sorted.
func (c Clock) Actors() []Actor {
	return SortedActors(c.entries)
}

// SortedActors returns the keys of m in sorted order, or nil if it is empty.
func SortedActors[T any](m map[Actor]T) []Actor {
	if len(m) == 0 {
		return nil
	}
	out := make([]Actor, 0, len(m))
	for a := range m {
		out = append(out, a)
	}
	slices.SortFunc(out, Actor.Compare)
	return out
}

// Add adds the mutation d to the clock.
func (c *Clock) Add(d Dot) {
	c.AddRange(d.Actor, d.Counter, d.Counter)
}

// AddRange adds the mutations of a from lo to hi inclusive. An empty range changes nothing.
func (c *Clock) AddRange(a Actor, lo, hi uint64) {
	if lo > hi || hi == 0 {
		return
	}
	e := c.entries[a]
	e.add(Interval{max(lo, 1), hi})
	c.set(a, e)
}

// Join adds every mutation of other to the clock, without sharing memory with it.
func (c *Clock) Join(other Clock) {
	for a, f := range other.entries {
		e := c.entries[a]
		switch {
		case len(f.Ext) == 0 && f.Base <= e.Base:
			continue
		case len(e.Ext) == 0 && len(f.Ext) == 0:
			e.Base = max(e.Base, f.Base)
		default:
			e = e.union(f)
		}
		c.set(a, e)
	}
}

// Seal finalizes the entry of a dead actor: it raises the base to at least top, closing any gaps
// below it, and drops the intervals above the base.
func (c *Clock) Seal(a Actor, top uint64) {
	base := max(c.entries[a].Base, top)
	if base > 0 {
		c.set(a, Entry{Base: base})
	}
}

// Cut drops the mutations of a above top.
func (c *Clock) Cut(a Actor, top uint64) {
	e := c.entries[a]
	if e.Max() <= top {
		return
	}
	if e = e.Intersect(Entry{Base: top}); e.IsEmpty() {
		c.Drop(a)
		return
	}
	c.set(a, e)
}

// Drop removes the entry of a.
func (c *Clock) Drop(a Actor) {
	delete(c.entries, a)
}

// Clone returns a copy that shares nothing with c.
func (c Clock) Clone() Clock {
	out := Clock{entries: maps.Clone(c.entries)}
	for a, e := range out.entries {
		if len(e.Ext) > 0 {
			out.entries[a] = e.Clone()
		}
	}
	return out
}

// Equal reports whether both clocks contain the same mutations.
func (c Clock) Equal(other Clock) bool {
	return maps.EqualFunc(c.entries, other.entries, Entry.Equal)
}

// Covers reports whether every mutation of other is in c.
func (c Clock) Covers(other Clock) bool {
	for a, f := range other.entries {
		if !c.entries[a].Covers(f) {
			return false
		}
	}
	return true
}

// Missing yields the mutations that c has and other lacks, as intervals, sorted by actor and then
// by counter.
func (c Clock) Missing(other Clock) iter.Seq2[Actor, Interval] {
	return func(yield func(Actor, Interval) bool) {
		for _, a := range c.Actors() {
			for _, iv := range c.entries[a].Minus(other.entries[a]) {
				if !yield(a, iv) {
					return
				}
			}
		}
	}
}

// Bases returns a new context that holds the non-zero base of every actor.
func (c Clock) Bases() Context {
	out := make(Context, len(c.entries))
	c.CopyBases(out)
	return out
}

// CopyBases is like Bases but fills in an existing context, which must be empty and not nil.
func (c Clock) CopyBases(to Context) {
	for a, e := range c.entries {
		if e.Base > 0 {
			to[a] = e.Base
		}
	}
}

// All yields the actors and their entries in no particular order. The entries share memory with the
// clock.
func (c Clock) All() iter.Seq2[Actor, Entry] {
	return maps.All(c.entries)
}

// Hash returns 64 bits of the SHA-256 of the clock's encoding. Equal clocks have the same hash on
// every node.
func (c Clock) Hash() uint64 {
	var buf [256]byte
	sum := sha256.Sum256(c.AppendBinary(buf[:0]))
	return binary.BigEndian.Uint64(sum[:])
}

// String formats the clock for display, sorted by actor: "a1b2c3d4:17 b1b2b3b4:3,5-9".
func (c Clock) String() string {
	var b strings.Builder
	for i, a := range c.Actors() {
		if i > 0 {
			b.WriteByte(' ')
		}
		e := c.entries[a]
		b.WriteString(Dot{a, e.Base}.String())
		for _, iv := range e.Ext {
			b.WriteByte(',')
			b.WriteString(iv.String())
		}
	}
	return b.String()
}

// String formats the interval as "5-9", or as "5" if it has a single counter.
func (i Interval) String() string {
	if i.Lo == i.Hi {
		return strconv.FormatUint(i.Lo, 10)
	}
	return strconv.FormatUint(i.Lo, 10) + "-" + strconv.FormatUint(i.Hi, 10)
}

func (c *Clock) set(a Actor, e Entry) {
	if c.entries == nil {
		c.entries = make(map[Actor]Entry)
	}
	c.entries[a] = e
}
