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

// onDiskDigest is the name under which a hello tells of a table that has shifted to disc, and is
// whole there.
const onDiskDigest = "/shifted"

func digestOfStorageChange(id catalogue.PartitionID, stamp uint64) tableDigest {
	return tableDigest{Table: onDiskDigest, Epoch: id.Epoch, Clocks: stamp, Sum: xxh3.HashString(id.Table)}
}

// withStorageChanges adds these tables to the digests of a hello.
func (en *env) withStorageChanges(digests []tableDigest) []tableDigest {
	for _, t := range en.store.tablesWhere(func(t *table) bool { return t.storageChange.Stamp != 0 && en.hasWholeOnDisk(t) }) {
		digests = append(digests, digestOfStorageChange(t.parts[0].id, t.storageChange.Stamp))
	}
	return digests
}

// tablesWhere returns some of the open tables, by name.
func (s *store) tablesWhere(is func(*table) bool) (out []*table) {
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

// hasWholeOnDisk says whether all of a table is on this node's disc, with the next batch at the latest.
func (en *env) hasWholeOnDisk(t *table) bool {
	return t.isPersistent && en.persists() && !slices.ContainsFunc(t.parts[:], func(p *partition) bool { return p.isPartial.Load() })
}

// hasCompletedStorageChange says whether a member has followed the shift to disc of a partition's table, if there
// was one.
func (m *membership) hasCompletedStorageChange(member clock.Actor, p *partition) bool {
	if member == m.cfg.Actor {
		return !p.isPartial.Load()
	}
	stamp := p.storageStamp.Load()
	if stamp == 0 {
		return true
	}
	peer, connected := m.peers[member]
	return connected && slices.Contains(peer.hello.Tables, digestOfStorageChange(p.id, stamp))
}

// weight is 1 for a member whose confirmation counts for a writer, and 0 for one that has yet to
// write the table to its disc.
func (tr *ackTracker) weight(member clock.Actor, w *waiter) int {
	if w.onDisk && slices.ContainsFunc(w.dots, func(d waitDot) bool { return !tr.members.hasCompletedStorageChange(member, d.p) }) {
		return 0
	}
	return 1
}

// advanceStorageChanges ends the shifts that have come far enough.
func (ps *persister) advanceStorageChanges() {
	for _, t := range ps.store.tablesWhere(func(t *table) bool {
		return t.storageChange.Stage == catalogue.ToDisk || t.parts[0].leavingDisk.Load() != 0
	}) {
		switch {
		case !t.isPersistent:
			ps.whenDurable(func(error) {
				for _, p := range t.parts {
					p.leavingDisk.CompareAndSwap(t.storageChange.Stamp, 0)
				}
			})
		case ps.boot.ready && ps.leaving == nil && ps.isOnAllDisks(t):
			ps.whenDurable(func(failed error) {
				if failed == nil {
					ps.concludeStorageChange(t)
				}
			})
		}
	}
}

// peersWithDisks are the members with a disc for which a write at level all waits.
func (ps *persister) peersWithDisks() []*peer {
	return slices.DeleteFunc(slices.Clone(ps.members.sorted), func(p *peer) bool { return !p.hello.hasDisk() || !ps.boot.awaits(p) })
}

// isOnAllDisks says whether some connected member has a disc, and each of these the whole table.
func (ps *persister) isOnAllDisks(t *table) bool {
	peers := ps.peersWithDisks()
	if slices.ContainsFunc(peers, func(p *peer) bool { return !ps.members.hasCompletedStorageChange(p.actor, t.parts[0]) }) {
		return false
	}
	return ps.hasWholeOnDisk(t) || !ps.persists() && len(peers) > 0
}

// concludeStorageChange writes that a table is on disc, unless its record has changed meanwhile.
func (ps *persister) concludeStorageChange(t *table) {
	_, events, err := ps.decideCatalogue(catalogue.KeyOfStorageChange(t.name), ps.stamp(), func(held []replica.Version) ([]byte, error) {
		change := catalogue.StorageChangeOf(ps.codec.Codec, held)
		if change != t.storageChange {
			return nil, errUnchanged
		}
		change.Stage = catalogue.OnDisk
		return ps.codec.Encode(change), nil
	})
	if !errors.Is(err, errUnchanged) {
		ps.reportWritten(events, err)
	}
}
