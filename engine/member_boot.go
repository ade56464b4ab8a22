package engine

import (
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// coldStartDelay is how long all connected members must have been unready before one of them prepares to go first.
const coldStartDelay = time.Second

// boot is how far this incarnation is on its way to ready: catalogue first, then every partition of every table from one ready peer.
type boot struct {
	*env

	members    *membership
	retirement *retirement
	repair     *repairs
	conflicts  *conflictManager
	// setAsideForReplay sets aside all that there is here, which concerns every part.
	setAsideForReplay func()

	ready bool
	// readySince is since when.
	readySince time.Time
	// hasReplicas says that an earlier incarnation handed its replicas over: a delta is enough.
	hasReplicas bool
	donor       clock.Actor
	// retirementsKnownUntil is the date of the last end of an incarnation that this node knew of when it began with what an earlier one had, or when that was last compared.
	retirementsKnownUntil uint64
	// pulled says from whom a partition was completed.
	pulled       map[*partition]clock.Actor
	syncPlan     syncPlan
	unreadySince time.Time
	coldStart    coldStart
	// noPeersSince is since when this node sees nobody.
	noPeersSince time.Time
	// hadPeers says that an earlier incarnation was connected with others.
	hadPeers bool

	// journalIncomplete says that the journal lacks the conflicts that an earlier process has left on disc.
	journalIncomplete bool

	// standalone says that what this node has was given to it alone; keys is how much of it the last hello told.
	standalone bool
	keys       uint64
	// toReplay is what this node was given alone before it joined others, and still has to write.
	toReplay []*replaySet
	volumes  volumes
	// replaying says that there is nothing else to do before this node is ready.
	replaying bool
	// futileRestarts is how many incarnations in a row were ended to take everything from others, and did not; warned says that this was reported.
	futileRestarts int
	warned         bool
}

func newBoot() boot {
	return boot{pulled: map[*partition]clock.Actor{}, retirementsKnownUntil: math.MaxUint64}
}

// advance takes the next step towards ready.
func (b *boot) advance() {
	if b.ready {
		return
	}
	if !b.cfg.Attached() {
		b.unreadySince, b.noPeersSince, b.coldStart.lastReadyPeer = b.now, b.now, b.now // that nobody is heard means nothing
		return
	}
	if len(b.members.sorted) == 0 {
		b.unreadySince = b.now
		if !b.expectsPeers() || b.now.Sub(b.noPeersSince) >= b.cfg.ReadyWait {
			b.becomeReady("alone")
		}
		return
	}
	b.noPeersSince = b.now
	donor := b.chooseDonor()
	if donor == nil {
		if b.anyMayDonate() {
			b.unreadySince, b.coldStart.lastReadyPeer = b.now, b.now // it is going down for a restart, and will be back
		}
		if b.goesFirst() && b.now.Sub(b.unreadySince) >= coldStartDelay && b.mergedAllPeers() {
			b.becomeReady("first of a cluster that starts")
		}
		return
	}
	b.unreadySince, b.coldStart.lastReadyPeer = b.now, b.now
	if b.standalone {
		b.setAsideForReplay()
	}
	b.donor = donor.actor
	if b.pulledAll() {
		b.complete(donor)
	}
}

// complete makes the node ready that has everything of a member.
func (b *boot) complete(donor *peer) {
	if b.retirement.retireDeferred(donor.actor); len(b.retirement.deferred) == 0 {
		b.futileRestarts = 0 // else the donor was no help, and those of the first release do not say so before
	}
	b.becomeReady("repaired from " + donor.hello.Name)
}

// anyMayDonate says whether a connected member is ready and has what this node may lack, even if it is about to leave.
func (b *boot) anyMayDonate() bool { return slices.ContainsFunc(b.members.sorted, b.mayDonate) }

// mayDonate says whether this node, when it is not ready or a loner, has to take everything from a member: one that is ready, and no loner unless this node
// remembers less, and nobody here remembers a cluster.
func (b *boot) mayDonate(p *peer) bool {
	switch {
	case !p.hello.Ready:
		return false
	case !p.isStandalone():
		return true
	case slices.ContainsFunc(b.members.sorted, func(q *peer) bool { return q.joinRank().state == clusterState }):
		return false
	}
	ours := b.joinRank()
	return ours.state == noState || p.joinRank().outranks(ours)
}

// isDonor says whether this node can take everything from a member now.
func (b *boot) isDonor(p *peer) bool { return b.mayDonate(p) && !p.hello.Leaving }

// goesFirst says whether this node begins when nobody is ready: nobody who is not ready remembers more, and of equals it has the smallest actor.
func (b *boot) goesFirst() bool {
	ours := b.joinRank()
	return !slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return !p.hello.Ready && p.joinRank().outranks(ours) })
}

// expectsPeers says whether there are other members to wait for.
func (b *boot) expectsPeers() bool {
	b.store.mu.RLock()
	defer b.store.mu.RUnlock()
	others := len(b.store.facts.Members)
	if _, listed := b.store.facts.Members[b.cfg.Name]; listed {
		others--
	}
	return b.cfg.ExpectPeers || b.hadPeers || others > 0
}

// chooseDonor keeps the ready peer that this node began with, or picks the one that has missed least, of several the first by name.
func (b *boot) chooseDonor() *peer {
	if p, ok := b.members.peers[b.donor]; ok && p.hello.Ready && !p.hello.Leaving {
		return p
	}
	var best *peer
	for _, p := range b.members.sorted {
		if b.isDonor(p) && (best == nil || p.hello.lag().compare(best.hello.lag()) < 0) {
			best = p
		}
	}
	return best
}

// becomeReady lets the node serve, once it has written what it was given while it was alone. A node that knows nothing then is a loner.
func (b *boot) becomeReady(how string) {
	b.standalone = b.standalone || b.store.catalogue.isBlank()
	if b.replaying = !b.replay(); b.replaying {
		return
	}
	b.ready, b.readySince = true, b.now
	b.pulled, b.syncPlan, b.coldStart = map[*partition]clock.Actor{}, syncPlan{}, coldStart{}
	b.toReplay = nil // an empty slice would keep what was in it
	b.register()
	b.shareSecret()
	b.report(Event{Kind: EventReady, Attrs: []slog.Attr{slog.String("how", how)}})
	b.nextHello = b.now
	b.conflicts.rescan = true
	if b.journalIncomplete {
		b.journalIncomplete = false
		b.conflicts.rebuildJournal()
	}
	b.members.viewChanged()
}

// shareSecret gives the cluster its secret, if nobody has before.
func (b *boot) shareSecret() {
	_, events, err := b.decideCatalogue(catalogue.KeySecret, b.stamp(), func(held []replica.Version) ([]byte, error) {
		if len(held) > 0 {
			return nil, errUnchanged
		}
		return b.cfg.Secret, nil
	})
	if err != nil && !errors.Is(err, errUnchanged) {
		b.report(Event{Kind: EventError, Err: err})
	}
	b.report(events...)
}

// register writes this node's current incarnation into the catalogue.
func (b *boot) register() {
	m := catalogue.Member{Name: b.cfg.Name, Actor: b.cfg.Actor, HTTP: b.cfg.HTTP, Route: b.cfg.Route}
	_, events, err := b.putCatalogue(catalogue.KeyMember+m.Name, b.codec.Encode(m), b.stamp())
	b.reportWritten(events, err)
	b.members.registerRelease()
	b.members.registerDisk()
}

const (
	// maxComparing bounds the tables that a node compares with its donor's at a time.
	maxComparing = 64
	// compareTimeout is how long the donor may take to compare a table; then its partitions are taken without.
	compareTimeout = time.Second
)

// syncPlan is what a node that is not ready may lack of what its donor has. Each table is compared first, with one question for all its partitions, and those
// that differ are taken: most tables of a node that was away for a moment are equal, and so are empty ones. What an event changes is seen to at the front of
// these lists, so that the time to become ready grows with the tables, and not with their square.
type syncPlan struct {
	donor clock.Actor
	// opened is the count of the space's tables that these lists are of.
	opened uint64
	// unasked are the tables to compare, asked those that are being compared, and differing the partitions to take, those under way first.
	unasked   []*table
	asked     map[string]askedTable
	differing []*partition
}

type askedTable struct {
	*table

	at time.Time
}

// pulledAll starts what is missing and says whether there is nothing left.
func (b *boot) pulledAll() bool {
	if !b.pulledFrom(b.store.catalogue) {
		return false
	}
	b.planSync()
	b.askTables()
	b.pullDiffering()
	m := &b.syncPlan
	return len(m.unasked)+len(m.asked)+len(m.differing) == 0
}

// planSync begins the lists anew when there is another donor, or other tables.
func (b *boot) planSync() {
	m := &b.syncPlan
	if opened := b.store.opened.Load(); m.donor != b.donor || m.opened != opened {
		*m = syncPlan{donor: b.donor, opened: opened, asked: map[string]askedTable{}}
		for _, t := range b.store.sortedTables() {
			isMissing := func(p *partition) bool { return !b.hasPulled(p) }
			if !t.options.Local && slices.ContainsFunc(t.parts[:], isMissing) {
				m.unasked = append(m.unasked, t)
			}
		}
	}
}

// askTables has some tables compared.
func (b *boot) askTables() {
	m := &b.syncPlan
	for len(m.asked) < maxComparing && len(m.unasked) > 0 {
		t := m.unasked[0]
		m.unasked = m.unasked[1:]
		m.asked[t.name] = askedTable{table: t, at: b.now}
		b.send(m.donor, LaneFast, b.codec.frame(frameProbe, probeOf(t.name, t.epoch, t.parts[:])))
	}
}

// compared notes which partitions of a table differ from the donor's.
func (b *boot) compared(by clock.Actor, f clocksFrame) {
	m := &b.syncPlan
	t, asked := m.asked[f.Table]
	if b.ready || by != m.donor || !asked || f.Epoch != t.epoch {
		return
	}
	b.noteAnswer(by)
	for _, e := range f.Equal {
		if e.Index >= 0 && e.Index < Partitions && !e.SumDiffers && t.parts[e.Index].equals(e.Hash) {
			b.pulled[t.parts[e.Index]] = by
		}
	}
	b.endComparison(t.table)
	b.advance()
}

// endComparison lists what is not known to be equal.
func (b *boot) endComparison(t *table) {
	m := &b.syncPlan
	delete(m.asked, t.name)
	for _, p := range t.parts {
		if !b.hasPulled(p) {
			m.differing = append(m.differing, p)
		}
	}
}

// expireComparisons takes the tables whose comparison got lost.
func (b *boot) expireComparisons() {
	m := &b.syncPlan
	for _, name := range slices.Sorted(maps.Keys(m.asked)) {
		if t := m.asked[name]; b.now.Sub(t.at) > compareTimeout {
			b.endComparison(t.table)
		}
	}
}

// pullDiffering takes the partitions at the front of the list. Those that are complete leave it.
func (b *boot) pullDiffering() {
	m, seen := &b.syncPlan, 0
	var left []*partition
	for ; seen < len(m.differing) && len(left) < maxTransfers; seen++ {
		if p := m.differing[seen]; !b.pulledFrom(p) {
			left = append(left, p)
		}
	}
	m.differing = m.differing[seen-len(left):]
	copy(m.differing, left)
}

func (b *boot) hasPulled(p *partition) bool { return b.pulled[p] == b.donor }

// pulledFrom says whether the donor's partition is here, and begins to take it if not.
func (b *boot) pulledFrom(p *partition) bool {
	if b.hasPulled(p) {
		return true
	}
	b.repair.startTransfer(b.donor, p, !b.hasReplicas)
	return false
}

// forceFullSync makes a node that has kept its memory pull everything in full: what it has is not enough to tell what it lacks. What members told it earlier it forgets:
// they may have removed incarnations since that they named then (see namedBy).
func (b *boot) forceFullSync() {
	if !b.hasReplicas {
		return
	}
	b.hasReplicas = false
	b.pulled, b.syncPlan = map[*partition]clock.Actor{}, syncPlan{}
	b.repair.forgetTransfers(func(*transfer) bool { return true })
	for _, p := range b.everyPartition() {
		p.update((*replica.Replica).ForgetMembers)
	}
}

// After a power cut nobody is ready, and everybody has a disc of another moment. Whoever begins would serve an old one, beside acknowledged writes that are on the
// discs of others. So the first to be ready takes what all have who remember something, one after the other, as it would from a ready member, and gives the known
// members the time to come that a lone node gives them.

// coldStartRetry is the silence after which a member is asked once more: it may not have known this node yet when it was asked.
const coldStartRetry = 500 * time.Millisecond

// coldStart is how far a node is that would be the first to be ready.
type coldStart struct {
	// done are those of whom it has everything, or no answer.
	done map[clock.Actor]struct{}
	// from is whom it asks now, and answered when that one last answered.
	from     clock.Actor
	answered time.Time
	// lastReadyPeer is when somebody who is ready, or the network, was last there.
	lastReadyPeer time.Time
}

// mergedAllPeers goes on with what this node lacks of those who remember something, and says whether it may begin.
func (b *boot) mergedAllPeers() bool {
	if b.joinRank().state != clusterState {
		return true // nor does anybody else remember more
	}
	for _, p := range b.members.sorted {
		if !b.mergedPeer(p) {
			return false
		}
	}
	began := b.started
	if b.coldStart.lastReadyPeer.After(began) {
		began = b.coldStart.lastReadyPeer
	}
	return b.now.Sub(began) >= b.cfg.ReadyWait || !b.hasAbsentMembers()
}

// mergedPeer takes what a member has, and says whether there is nothing more to wait for.
func (b *boot) mergedPeer(p *peer) bool {
	g := &b.coldStart
	if _, done := g.done[p.actor]; done || p.joinRank().state != clusterState {
		return true
	}
	if g.from != p.actor {
		g.from, g.answered = p.actor, b.now
	}
	if b.now.Sub(g.answered) >= coldStartRetry {
		b.repair.forgetTransfers(func(t *transfer) bool { return t.peer == p.actor && b.now.Sub(t.asked) >= coldStartRetry })
	}
	b.donor = p.actor
	hasAll := b.pulledAll()
	if !hasAll && b.now.Sub(g.answered) < b.cfg.ReadyWait {
		return false
	}
	if hasAll && b.retirement.hasMissedNothing(p) {
		b.retirement.retireDeferred(p.actor)
	}
	if g.done == nil {
		g.done = map[clock.Actor]struct{}{}
	}
	g.done[p.actor] = struct{}{}
	return true
}

// noteAnswer gives a member more time that sends what it is asked for.
func (b *boot) noteAnswer(from clock.Actor) {
	if from == b.coldStart.from {
		b.coldStart.answered = b.now
	}
}

// hasAbsentMembers says whether a member that the catalogue knows is not connected.
func (b *boot) hasAbsentMembers() bool {
	b.store.mu.RLock()
	defer b.store.mu.RUnlock()
	for name := range b.store.facts.Members {
		isIt := func(p *peer) bool { return p.hello.Name == name }
		if name != b.cfg.Name && !slices.ContainsFunc(b.members.sorted, isIt) {
			return true
		}
	}
	return false
}
