package shard

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/store"
)

// footprint is the keys that somebody reads and writes.
type footprint struct{ read, written spans }

func footprintOf(r *Request) footprint {
	var read, written []Span
	for _, k := range r.Reads {
		read = append(read, k.Key.Span())
	}
	for _, w := range r.Writes {
		written = append(written, w.Key.Span())
	}
	return footprint{MergeSpans(read, r.Ranges, r.Shared), MergeSpans(written, r.Exclusive)}
}

func (f footprint) excludes(g footprint) bool {
	return f.written.meets(g.written) || f.written.meets(g.read) || f.read.meets(g.written)
}

// claim is all marks of one owner. They end together.
type claim struct {
	footprint
	owner   Age
	session uint64
	until   Time
}

func (m *claim) code(c *codec.Coder) {
	codec.Number(c, &m.owner)
	c.Numbers(&m.session)
	codec.Number(c, &m.until)
	codec.List(c, (*[]Span)(&m.read), (*Span).code)
	codec.List(c, (*[]Span)(&m.written), (*Span).code)
}

// marks are the claims of a shard, the oldest first. Invariant: none excludes another.
type marks struct {
	disc   *store.Buffer
	prefix string
	claims []*claim
}

func (m *marks) load() (err error) {
	m.claims, err = readRows(m.disc, m.prefix, (*claim).code)
	return err
}

func (m *marks) place(owner Age) (int, bool) {
	return slices.BinarySearchFunc(m.claims, owner, func(c *claim, a Age) int { return cmp.Compare(c.owner, a) })
}

func (m *marks) find(owner Age) *claim {
	if i, ok := m.place(owner); ok {
		return m.claims[i]
	}
	return nil
}

// older returns an older owner whose marks are in the way, or 0.
func (m *marks) older(owner Age, needs footprint) Age {
	for _, c := range m.claims {
		if (owner == 0 || c.owner < owner) && c.excludes(needs) {
			return c.owner
		}
	}
	return 0
}

// grant adds to an owner's marks. No older owner is in the way.
func (m *marks) grant(c *claim) {
	if had := m.find(c.owner); had != nil {
		c.footprint = footprint{MergeSpans(c.read, had.read), MergeSpans(c.written, had.written)}
	}
	m.displace(c.owner, c.footprint)
	i, _ := m.place(c.owner)
	m.claims = slices.Insert(m.claims, i, c)
	m.disc.Set(m.prefix+ordered(c.owner), codec.Encode(c.code))
}

// displace ends the owner's claim, and those in its way.
func (m *marks) displace(owner Age, needs footprint) {
	m.dropIf(func(c *claim) bool { return c.owner == owner || c.excludes(needs) })
}

func (m *marks) drop(owner Age) { m.dropIf(func(c *claim) bool { return c.owner == owner }) }

func (m *marks) dropSession(id uint64) { m.dropIf(func(c *claim) bool { return c.session == id }) }

func (m *marks) dropIf(ends func(*claim) bool) {
	m.claims = slices.DeleteFunc(m.claims, func(c *claim) bool {
		if !ends(c) {
			return false
		}
		m.disc.Set(m.prefix+ordered(c.owner), nil)
		return true
	})
}

func (m *marks) due() Time {
	due := never
	for _, c := range m.claims {
		due = min(due, c.until)
	}
	return due
}
