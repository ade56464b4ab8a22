package engine

import (
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// While a member is absent, the others collect the middle of their runs without it. That is safe only
// if it gets nothing from any of them. So a node that misses a known member announces a hash of the
// nodes that it does reach. If all its peers announce the same hash, they reach each other and nobody
// else, and the rest are absent. Until then everybody counts as present, and nothing new is shared.
//
// Each also announces its membership generation. The view's ID is a hash of all of these, so the
// members compute the same one, and another if the same network split happens again.

// connectedSet is that announcement.
type connectedSet struct {
	hash       uint64 // of connectedActors
	generation uint64
}

// connectedActors returns this node and its peers, sorted.
func (m *membership) connectedActors() []clock.Actor {
	actors := []clock.Actor{m.shared.cfg.Actor}
	for _, p := range m.sorted {
		actors = append(actors, p.actor)
	}
	slices.SortFunc(actors, clock.Actor.Compare)
	return actors
}

// isAnyAbsent reports whether one of these other members is not connected.
func (m *membership) isAnyAbsent(known []clock.Actor) bool {
	return slices.ContainsFunc(known, func(a clock.Actor) bool { return m.peers[a] == nil })
}

// announcement returns this node's connectedSet, unless all the known members are connected.
func (m *membership) announcement(known []clock.Actor) (_ connectedSet, ok bool) {
	if !m.boot.ready || !m.isAnyAbsent(known) {
		return connectedSet{}, false
	}
	var b []byte
	for _, a := range m.connectedActors() {
		id := a.Bytes()
		b = append(b, id[:]...)
	}
	return connectedSet{hash: xxh3.Hash(b), generation: m.generation}, true
}

// editView returns the view for collecting records. known must be sorted.
func (m *membership) editView(known []clock.Actor) merge.View {
	ours, ok := m.announcement(known)
	if !ok {
		return merge.View{Present: known}
	}
	v, b := merge.View{}, binary.BigEndian.AppendUint64(nil, ours.hash)
	for _, a := range m.connectedActors() {
		theirs := ours
		if p := m.peers[a]; p != nil {
			if !p.hello.MissesMembers || p.hello.Connected.hash != ours.hash {
				// This peer reaches other nodes than this one does. It may pass the middle of a run on to an absent member.
				return merge.View{Present: known}
			}
			theirs = p.hello.Connected
			v.Present = append(v.Present, a)
		}
		b = binary.BigEndian.AppendUint64(b, theirs.generation)
	}
	v.ID = xxh3.Hash(b) | 1
	return v
}

// collectEditsLocked drops the records of a partition that no merge will need. A node that is not ready
// may not know all members yet.
func (c *Core) collectEditsLocked(p *partition, v merge.View) {
	if !c.boot.ready && p.rep.Edits().Len() > 0 {
		// Without this, a node that is catching up keeps a whole old value for each key, which can fill its memory.
		p.rep.RebaseEdits()
	}
	hasWork := p.threeWay.Load() || p.rep.Edits().Len() > 0
	if !c.boot.ready || !hasWork {
		return
	}
	if p.rep.CollectEdits(v) {
		c.noteActivity()
	}
	if p.rep.Edits().TakeUrgent() {
		c.repair.syncWithin(urgentSyncInterval)
	}
}

// urgentSyncInterval is how often clocks are compared while a key has a large history. Its records stay
// for about three such rounds.
const urgentSyncInterval = 4 * TickInterval

// collectionAwaited reports that a write is waiting for records to be collected, which takes the
// peers' clocks.
type collectionAwaited struct{}

func (collectionAwaited) apply(c *Core) { c.repair.syncSoon() }

// noteUnsynced marks the empty partitions of a node that begins to serve although members are absent
// and none has given it data. The keys that it then creates may have a history elsewhere. If its disk fails,
// it marks the other partitions too, because it has probably served from memory before this start.
func (b *boot) noteUnsynced() {
	hasReadyPeer := slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return p.hello.Ready })
	if hasReadyPeer || !b.members.isAnyAbsent(b.members.knownActors()) {
		return
	}
	// An actor registers once it is ready. Otherwise the disk may be that of an interrupted first sync.
	wasMember := slices.ContainsFunc(b.members.former, func(a clock.Actor) bool { return !b.shared.store.catalogue.entry(a).IsEmpty() })
	for _, p := range b.shared.everyPartition() {
		switch {
		case !p.threeWay.Load():
		case p.isBlank():
			p.update(func(r *replica.Replica) {
				r.Edits().SetUnsynced(true)
				// A member that restarts alone from its disk has lost nothing of a partition that was never written,
				// and still accepts pushes. After an interrupted first sync, a blank partition may lack the receipts of
				// earlier attempts.
				p.isIntact = p.isIntact && wasMember
			})
		case b.shared.cfg.DiskFails && p.isPersistent():
			p.update((*replica.Replica).SetOutdated)
		}
	}
}
