package clock

import "maps"

// Context is the causal context of a key, in the form of a version vector: for each actor, the
// counter up to which its mutations of that key have been seen. A missing actor has counter 0. A
// nil Context is empty; it can be read but not joined into.
type Context map[Actor]uint64

// Covers reports whether the context includes d.
func (c Context) Covers(d Dot) bool {
	return c[d.Actor] >= d.Counter
}

// CoversAll reports whether the context includes everything in other.
func (c Context) CoversAll(other Context) bool {
	for a, n := range other {
		if c[a] < n {
			return false
		}
	}
	return true
}

// Join raises c to the pointwise maximum of c and other. c must not be nil unless other is empty.
func (c Context) Join(other Context) {
	for a, n := range other {
		if n > c[a] {
			c[a] = n
		}
	}
}

// Clone returns an independent copy. The clone of nil is nil.
func (c Context) Clone() Context {
	return maps.Clone(c)
}

// Equal reports whether both contexts cover the same dots.
func (c Context) Equal(other Context) bool {
	return c.CoversAll(other) && other.CoversAll(c)
}
