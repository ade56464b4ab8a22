package engine

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

// Repair between sites.
//
// After a network split, all members of a site lack the same data. If each fetched them from the other
// site, they would cross the slow link several times. So one member fetches them, and the others repair
// from that one:
//
//   - Whenever a node probes a peer in another site, it also probes those in its own. Their answers arrive
//     first, so it pulls from them whatever they have.
//   - For each partition, rendezvous hashing orders the ready members of a site. The first is the puller,
//     and starts transfers from other sites at once.
//   - The others wait. They pull for themselves once the data have not arrived for pullerTimeout, and no
//     member before them has reported progress for as long. Each waits a little longer than the one
//     before it, so that a single member replaces a stuck puller.
//   - A starting node prefers a donor in its own site. If there is none, it waits in the same way for the
//     members of its site that began to start earlier, and then copies from one of them.
//
// Nothing here affects safety: members that disagree on the order only transfer more, or later. The
// catalogue is small and urgent, so every node pulls it. Neither do handoffs and the catch-ups of clients
// wait, since they have deadlines.

const (
	// pullerTimeout is how long the second member in the order waits without progress. Each further one
	// waits pullerStagger longer.
	pullerTimeout = 10 * time.Second
	pullerStagger = 3 * time.Second
	// slowChunk is the time from a pull to its chunk beyond which the link is busy with repair.
	slowChunk = time.Second
)

// siteRepair is the state of repair between sites.
type siteRepair struct {
	// progress counts the chunks of long repairs that this node has received from other sites.
	progress uint64
	waits    map[catalogue.PartitionID]*pullWait
	// copyWaitSince is since when this node, while it starts, has had a donor in another site.
	copyWaitSince time.Time
}

// pullWait is a wait for the puller of one partition.
type pullWait struct {
	// target is the clock that a member of another site had at the time since.
	target clock.Clock
	since  time.Time
	// lastLacked is when such a member was last found to have more than this node.
	lastLacked time.Time
}

// pullProgress is what a peer's hellos have said about its repair from other sites.
type pullProgress struct {
	count     uint64
	changedAt time.Time
}

// note records the progress in a peer's hello.
func (g *pullProgress) note(h hello, now time.Time) {
	if h.NumPulledChunks != 0 && h.NumPulledChunks != g.count {
		g.count, g.changedAt = h.NumPulledChunks, now
	}
}

// countProgress counts a merged chunk from another site, unless it was a whole small transfer. Those
// are routine while clients write, and would hide that the puller is stuck on something else.
func (r *repairs) countProgress(m *chunkMerge) {
	isRoutine := r.boot.ready && m.isLast && r.now.Sub(m.asked) < slowChunk && len(r.incoming) < maxTransfers/2
	if m.err == nil && m.needed == 0 && !isRoutine && r.isFromOtherSite(m.transfer) {
		r.sites.progress++
	}
}

func (r *repairs) isFromOtherSite(t *transfer) bool {
	p := r.members.peers[t.peer]
	return p != nil && p.isRemote()
}

// syncOwnSiteFirst makes the peers in this node's site due for a probe if one in another site is.
func (r *repairs) syncOwnSiteFirst() {
	if !slices.ContainsFunc(r.members.sorted, func(p *peer) bool { return p.isRemote() && !r.now.Before(p.nextSync) }) {
		return
	}
	for _, p := range r.members.sorted {
		if !p.isRemote() {
			p.nextSync = r.now
		}
	}
}

// mayPull reports whether to start a transfer from a peer whose clock, theirs, has mutations that ours lacks.
func (r *repairs) mayPull(from clock.Actor, p *partition, ours, theirs clock.Clock) bool {
	source := r.members.peers[from]
	switch {
	case source == nil || !source.isRemote() || p == r.shared.store.catalogue || r.isUrgent(from, p):
		return true
	case !r.boot.ready:
		return false // it copies from its donor
	}
	before := r.pullersBefore(p.id, source)
	return len(before) == 0 || r.areStuck(before, r.waitFor(p.id, ours, theirs).since)
}

// isUrgent reports whether a final sync, a catch-up or the handoff of a table waits for a member's data.
func (r *repairs) isUrgent(member clock.Actor, p *partition) bool {
	if a := r.boot.finalSync.sources[member]; a != nil && !a.isDone {
		return true
	}
	return r.isAwaitedByHandoff(member, p) || slices.ContainsFunc(r.catchUps.waits, func(w *catchUp) bool {
		return !w.isBackground && slices.ContainsFunc(w.sources, func(a *catchUpSource) bool { return a.actor == member })
	})
}

// yieldToHandoff abandons a partition's transfer from another site, if the handoff of its table needs the
// data of member, and does not wait for that site.
func (r *repairs) yieldToHandoff(member clock.Actor, p *partition) {
	t := r.incoming[p.id]
	if t != nil && r.isFromOtherSite(t) && r.isAwaitedByHandoff(member, p) && !r.isAwaitedByHandoff(t.peer, p) {
		r.abandonTransfer(t)
	}
}

func (r *repairs) isAwaitedByHandoff(member clock.Actor, p *partition) bool {
	h := r.members.home.tables.byTable[p.id.Table]
	return h != nil && h.targets[member] != nil
}

// pullersBefore returns the peers that come before this node in a partition's order, and can pull from source.
func (r *repairs) pullersBefore(id catalogue.PartitionID, source *peer) (before []*peer) {
	seed := xxh3.HashStringSeed(id.Table, uint64(id.Index))
	own := xxh3.HashStringSeed(r.shared.cfg.Name, seed)
	for _, p := range r.members.sorted {
		isAble := p.hello.Ready && !p.isStandalone() && p.hello.MemoryState&memoryExhausted == 0 && !p.links.has(source.hello.Name, linkMissing)
		if isAble && p.sharesRepair() && xxh3.HashStringSeed(p.hello.Name, seed) > own {
			before = append(before, p)
		}
	}
	return before
}

// sharesRepair reports whether a peer is in this node's site, and can pull for it.
func (p *peer) sharesRepair() bool { return !p.isRemote() && p.isResponsive() }

// waitFor returns the wait for a partition. It begins a new one if what was awaited has arrived.
func (r *repairs) waitFor(id catalogue.PartitionID, ours, theirs clock.Clock) *pullWait {
	w := r.sites.waits[id]
	if w != nil {
		r.retirement.dropRetired(&w.target)
	}
	if w == nil || ours.Covers(w.target) {
		w = &pullWait{target: theirs.Clone(), since: r.now}
		if r.sites.waits == nil {
			r.sites.waits = map[catalogue.PartitionID]*pullWait{}
		}
		r.sites.waits[id] = w
	}
	w.lastLacked = r.now
	return w
}

// areStuck reports whether this node has waited long enough, since the given time, for the peers before it.
func (en *env) areStuck(before []*peer, since time.Time) bool {
	for _, p := range before {
		if p.pulls.changedAt.After(since) {
			since = p.pulls.changedAt
		}
	}
	return en.now.Sub(since) >= pullerTimeout+time.Duration(len(before)-1)*pullerStagger
}

// expirePullWaits forgets the waits for partitions that have not been found lacking for several rounds.
func (r *repairs) expirePullWaits() {
	maps.DeleteFunc(r.sites.waits, func(_ catalogue.PartitionID, w *pullWait) bool {
		return r.now.Sub(w.lastLacked) > pullerTimeout+2*r.shared.cfg.SyncInterval
	})
}

// abandonLostPulls starts again the transfers from other sites whose first answer is overdue after a loss.
// When a split heals, every route that opens reports a loss while the first chunks are crossing the link.
// Abandoning those at once would make them cross it twice.
func (r *repairs) abandonLostPulls() {
	var lost []*transfer
	for _, t := range r.incoming {
		if t.mayBeLost && t.step == 1 && t.chunk == nil && r.now.Sub(t.alive) > pullRetry+r.members.answerDelay(t.peer) {
			lost = append(lost, t)
		}
	}
	slices.SortFunc(lost, func(a, b *transfer) int { return cmp.Compare(a.id, b.id) })
	for _, t := range lost {
		r.abandonTransfer(t)
		r.syncSoon()
	}
}

// compareDonors orders donors by the retirements that they have missed, and then puts those in this
// node's site first.
func compareDonors(a, b *peer) int {
	by := a.hello.Lag.compare(b.hello.Lag)
	switch {
	case by != 0 || a.isRemote() == b.isRemote():
		return by
	case a.isRemote():
		return 1
	}
	return -1
}

// takeDonor makes p the donor, and reports whether it has. It does not while the copy is left to another
// member of this node's site.
func (b *boot) takeDonor(p *peer) bool {
	next := p.actor
	if b.leavesCopyToSite(p) {
		next = clock.Actor{}
	}
	if old := b.members.peers[b.donor]; old != nil && old.isRemote() && next != b.donor {
		b.repair.forgetTransfers(func(t *transfer) bool { return t.peer == b.donor })
	}
	b.donor = next
	return next == p.actor
}

// leavesCopyToSite reports whether to wait for a member of this node's site instead of copying from donor.
func (b *boot) leavesCopyToSite(donor *peer) bool {
	s := &b.repair.sites
	if !donor.isRemote() {
		s.copyWaitSince = time.Time{}
		return false
	}
	s.copyWaitSince = orDefault(s.copyWaitSince, b.now)
	var before []*peer
	for _, p := range b.members.sorted {
		if p.sharesRepair() && !p.hello.Ready && b.isOlder(p) {
			before = append(before, p)
		}
	}
	return len(before) > 0 && !b.areStuck(before, s.copyWaitSince)
}

// isOlder reports whether a peer started before this node. Both compare the times in their hellos, and so
// agree even if their clocks differ.
func (b *boot) isOlder(p *peer) bool {
	return cmp.Or(cmp.Compare(p.hello.Began, b.members.heartbeats.began.UnixMilli()), strings.Compare(p.hello.Name, b.shared.cfg.Name)) < 0
}
