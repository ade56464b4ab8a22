package engine

import (
	"errors"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// A table shifts to disc in two stages (catalogue.Shift). In the first its options still say memory,
// so nobody waits while each member writes it in pieces. A member that has all of it on disc says
// so in its hellos, and whoever hears that of all connected ones writes the second stage. From then
// on the levels count those who say so: one that was away may not even know of the shift yet.
//
// A table shifts to memory at once. It lingers until the disc knows of that: a start would still
// find it there, with the keys that were deleted since, so writers go on waiting for the disc.

// shiftedDigest is the name under which a hello tells of a table that has shifted to disc, and is
// whole there.
const shiftedDigest = "/shifted"

func digestOfShift(id catalogue.PartitionID, stamp uint64) tableDigest {
	return tableDigest{Table: shiftedDigest, Epoch: id.Epoch, Clocks: stamp, Sum: xxh3.HashString(id.Table)}
}

// withShifts adds these tables to the digests of a hello.
func (g *ground) withShifts(digests []tableDigest) []tableDigest {
	for _, t := range g.space.tablesWhere(func(t *table) bool { return t.shift.Stamp != 0 && g.hasWhole(t) }) {
		digests = append(digests, digestOfShift(t.parts[0].id, t.shift.Stamp))
	}
	return digests
}

// tablesWhere returns some of the open tables, by name.
func (s *space) tablesWhere(is func(*table) bool) (out []*table) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.tables {
		if is(t) {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b *table) int { return strings.Compare(a.name, b.name) })
	return out
}

// hasWhole says whether all of a table is on this node's disc, with the next batch at the latest.
func (g *ground) hasWhole(t *table) bool {
	return t.isKept && g.keeps() && !slices.ContainsFunc(t.parts[:], func(p *partition) bool { return p.isPartial.Load() })
}

// hasShifted says whether a member has followed the shift to disc of a partition's table, if there
// was one.
func (m *membership) hasShifted(member clock.Actor, p *partition) bool {
	if member == m.cfg.Actor {
		return !p.isPartial.Load()
	}
	stamp := p.shifted.Load()
	if stamp == 0 {
		return true
	}
	peer, connected := m.peers[member]
	return connected && slices.Contains(peer.hello.Tables, digestOfShift(p.id, stamp))
}

// weight is 1 for a member whose confirmation counts for a writer, and 0 for one that has yet to
// write the table to its disc.
func (q *waiting) weight(member clock.Actor, w *waiter) int {
	if w.onDisc && slices.ContainsFunc(w.dots, func(d waitDot) bool { return !q.members.hasShifted(member, d.p) }) {
		return 0
	}
	return 1
}

// pursueShifts ends the shifts that have come far enough.
func (k *keeper) pursueShifts() {
	for _, t := range k.space.tablesWhere(func(t *table) bool { return t.shift.Stage == catalogue.ToDisk || t.parts[0].lingers.Load() != 0 }) {
		switch {
		case !t.isKept:
			k.afterwards(func(error) {
				for _, p := range t.parts {
					p.lingers.CompareAndSwap(t.shift.Stamp, 0)
				}
			})
		case k.boot.ready && k.leaving == nil && k.isOnAllDiscs(t):
			k.afterwards(func(failed error) {
				if failed == nil {
					k.concludeShift(t)
				}
			})
		}
	}
}

// peersWithDiscs are the members with a disc for which a write at level all waits.
func (k *keeper) peersWithDiscs() []*peer {
	return slices.DeleteFunc(slices.Clone(k.members.sorted), func(p *peer) bool { return !p.hello.hasDisc() || !k.boot.awaits(p) })
}

// isOnAllDiscs says whether some connected member has a disc, and each of these the whole table.
func (k *keeper) isOnAllDiscs(t *table) bool {
	peers := k.peersWithDiscs()
	if slices.ContainsFunc(peers, func(p *peer) bool { return !k.members.hasShifted(p.actor, t.parts[0]) }) {
		return false
	}
	return k.hasWhole(t) || !k.keeps() && len(peers) > 0
}

// concludeShift writes that a table is on disc, unless its record has changed meanwhile.
func (k *keeper) concludeShift(t *table) {
	_, events, err := k.decideCatalogue(catalogue.KeyOfStorageChange(t.name), k.stamp(), func(held []replica.Version) ([]byte, error) {
		shift := catalogue.StorageChangeOf(k.codec.Codec, held)
		if shift != t.shift {
			return nil, errAsItIs
		}
		shift.Stage = catalogue.OnDisk
		return k.codec.Encode(shift), nil
	})
	if !errors.Is(err, errAsItIs) {
		k.reportWritten(events, err)
	}
}
