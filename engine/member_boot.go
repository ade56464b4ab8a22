package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Startup.
//
// A node must not serve until it has caught up. It picks one ready peer as its donor, and pulls the
// catalogue and then every partition of every table from it, using the transfers of repair. A node
// that still has its replicas needs only incremental transfers. Writers do not wait for it meanwhile,
// so it then catches up with all peers. It registers in the catalogue and is ready.
//
// There are two cases without a donor. If no peer appears, the node serves alone, after ReadyWait
// if it expects peers (see member_standalone.go). If there are peers but none is ready, the one
// with the highest joinRank performs a cold start, and becomes the donor of the rest. A node whose store was
// damaged does neither until a peer with the cluster's data is connected. An empty node may need more evidence too
// (member_bootstrap.go).

// coldStartDelay is how long all connected members must have been unready before one of them begins
// a cold start.
const coldStartDelay = time.Second

// minLivePeerWait leaves a peer time to connect and answer, however short ReadyWait is.
const minLivePeerWait = 3 * time.Second

// boot is this incarnation's progress towards being ready.
type boot struct {
	*env

	members    *membership
	retirement *retirement
	repair     *repairs
	conflicts  *conflictManager
	// setAsideForReplay is Core.setAsideForReplay, which resets several components.
	setAsideForReplay func()

	ready bool
	// readySince is when the node became ready.
	readySince time.Time
	// needsFirstSync is set until a node that began without data has been ready, in this incarnation or an earlier one.
	needsFirstSync bool
	// reportedWait is the last result of describeWait that was logged.
	reportedWait string
	// hasReplicas is set if an earlier incarnation handed its replicas over, so that incremental
	// transfers suffice.
	hasReplicas bool
	donor       clock.Actor
	// retirementsKnownUntil is the time of the latest retirement that this node's data reflects. It
	// starts with the value in the carried state. Comparing it with a peer's retirement horizon
	// shows whether the data is too old to keep (retire_lag.go).
	retirementsKnownUntil uint64
	// pulled records the peer from which each partition was completed.
	pulled map[*partition]clock.Actor
	// refused holds the partitions whose transfer found no room while the node was not ready.
	refused      map[catalogue.PartitionID]struct{}
	syncPlan     syncPlan
	finalSync    finalSync
	unreadySince time.Time
	coldStart    coldStart
	// noPeersSince is since when this node has had no peers.
	noPeersSince time.Time
	// hadPeers is set if an earlier incarnation had peers.
	hadPeers    bool
	unsupported unsupportedNode

	// journalIncomplete is set while the journal lacks the conflicts that were read from disk.
	journalIncomplete bool

	// standalone is set while this node's data has never been shared with a cluster. keys is the
	// key count that its last hello announced.
	standalone bool
	keys       uint64
	// toReplay holds the data from standalone periods that has yet to be replayed.
	toReplay []*replaySet
	volumes  volumes
	// replaying is set while only that replay remains before the node is ready.
	replaying bool
	// futileRestarts counts the consecutive restarts to rejoin that did not lead to a complete
	// sync. warned is set once that was reported.
	futileRestarts int
	warned         bool
}

func newBoot() boot {
	return boot{pulled: map[*partition]clock.Actor{}, retirementsKnownUntil: math.MaxUint64, needsFirstSync: true}
}

// advance makes progress towards being ready.
func (b *boot) advance() {
	switch {
	case b.ready:
	case !b.shared.cfg.Attached():
		// Silence means nothing without a network.
		b.unreadySince, b.noPeersSince, b.coldStart.lastReadyPeer = b.now, b.now, b.now
	case b.hasSkippedLevel():
		b.stopForOlderMember(b.unsupported.name)
	case b.isReplaced():
		b.stopAsReplaced()
	case b.awaitsLostData():
		b.unreadySince, b.coldStart.lastReadyPeer = b.now, b.now
	case len(b.members.sorted) == 0:
		b.unreadySince = b.now
		hasWaited := !b.expectsPeers() || b.now.Sub(b.noPeersSince) >= b.firstPeerWait()
		if hasWaited && b.mayServeWithoutDonor() {
			b.becomeReady("alone")
		}
	default:
		b.advanceWithPeers()
	}
}

func (b *boot) advanceWithPeers() {
	b.noPeersSince = b.now
	donor := b.chooseDonor()
	if donor == nil {
		if b.anyMayDonate() {
			b.unreadySince, b.coldStart.lastReadyPeer = b.now, b.now // a ready member is restarting, and will be back
		}
		if b.goesFirst() && b.mayServeWithoutDonor() && b.now.Sub(b.unreadySince) >= coldStartDelay && b.mergedAllPeers() {
			b.becomeReady("first of a cluster that starts")
		}
		return
	}
	b.copyFrom(donor)
}

// awaitsLostData reports whether this node has lost data that no connected peer can supply. A standalone
// node has never shared its data, so it waits for its operator.
func (b *boot) awaitsLostData() bool {
	isIncomplete := b.shared.cfg.IsIncomplete != nil && b.shared.cfg.IsIncomplete()
	hasWholeCopy := func(p *peer) bool { return p.joinRank().state == clusterState && !p.hello.HasPartialCopy }
	canFetch := !b.standalone && slices.ContainsFunc(b.members.sorted, hasWholeCopy)
	return isIncomplete && !canFetch
}

func (b *boot) hasPeerWithClusterState() bool {
	return slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return p.joinRank().state == clusterState })
}

// copyFrom is advance for a node that has found a donor.
func (b *boot) copyFrom(donor *peer) {
	b.unreadySince, b.coldStart.lastReadyPeer = b.now, b.now
	if b.standalone {
		b.setAsideForReplay()
	}
	if !b.takeDonor(donor) || !b.pulledAll() {
		return
	}
	if name, isListed := b.absentUnsupported(); isListed {
		b.stopForOlderMember(name)
		return
	}
	if !b.awaitsMemberWithDisk() && b.hasSyncedAll() {
		b.complete(donor)
	}
}

// firstPeerWait returns how long the node waits without peers before it serves alone. A node that
// has restarted to sync from its peers would only restart again if it gave up before they can answer.
func (b *boot) firstPeerWait() time.Duration {
	if b.hadPeers {
		return b.livePeerWait()
	}
	return b.shared.cfg.ReadyWait
}

// livePeerWait returns how long the node waits for a peer that it has just heard from.
func (b *boot) livePeerWait() time.Duration { return max(b.shared.cfg.ReadyWait, minLivePeerWait) }

// complete makes the node ready once it has everything from its donor.
func (b *boot) complete(donor *peer) {
	if b.retirement.retireDeferred(donor.actor); len(b.retirement.deferred) == 0 {
		// Otherwise the donor had missed retirements too.
		b.futileRestarts = 0
	}
	b.becomeReady("repaired from " + donor.hello.Name)
}

// anyMayDonate reports whether some peer could be a donor, even if it is about to leave.
func (b *boot) anyMayDonate() bool { return slices.ContainsFunc(b.members.sorted, b.mayDonate) }

// mayDonate reports whether this node, while it is unready or standalone, must sync from p. p must
// be ready. A standalone p qualifies only if no peer has a cluster's state, and this node has no
// state or a lower rank.
func (b *boot) mayDonate(p *peer) bool {
	switch {
	case !p.hello.Ready:
		return false
	case !p.isStandalone():
		return true
	case b.hasPeerWithClusterState():
		return false
	case b.awaitsMemberWithDisk():
		// A pull would make the two a cluster, and p would then not join the real one as a standalone node.
		return false
	}
	ours := b.joinRank()
	return ours.state == noState || p.joinRank().outranks(ours)
}

// isDonor reports whether this node can sync from p now.
func (b *boot) isDonor(p *peer) bool { return b.mayDonate(p) && !p.hello.Leaving }

// goesFirst reports whether this node performs the cold start: no unready peer outranks it.
func (b *boot) goesFirst() bool {
	ours := b.joinRank()
	return !slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return !p.hello.Ready && p.joinRank().outranks(ours) })
}

// expectsPeers reports whether there are other members to wait for.
func (b *boot) expectsPeers() bool {
	cfg := &b.shared.cfg
	if b.hadPeers || len(b.shared.store.otherActors(cfg.Name)) > 0 {
		return true
	}
	// A single server restarts, and its data lists no other member. An empty node cannot tell that from a lost disk.
	isKnownToBeAlone := cfg.HasNoAddresses && (b.joinRank().state != noState || b.shared.expectedNodes() == 1)
	return cfg.ExpectPeers && !isKnownToBeAlone
}

// chooseDonor returns the best candidate by compareDonors, and of those the first by name. It keeps
// the current donor if that is still ready, unless it is in another site and the best is not.
func (b *boot) chooseDonor() *peer {
	var best *peer
	current := b.members.peers[b.donor]
	isUsable := current != nil && current.hello.Ready && !current.hello.Leaving
	if isUsable && !current.isRemote() {
		return current
	}
	for _, p := range b.members.sorted {
		if b.isDonor(p) && (best == nil || compareDonors(p, best) < 0) {
			best = p
		}
	}
	if isUsable && (best == nil || best.isRemote()) {
		return current
	}
	return best
}

// becomeReady lets the node serve, once it has replayed its standalone writes. A node whose
// catalogue is still empty becomes standalone.
func (b *boot) becomeReady(how string) {
	b.needsFirstSync = false
	b.standalone = b.standalone || b.shared.store.catalogue.isBlank()
	if b.replaying = !b.replay(); b.replaying {
		return
	}
	b.forgetFormerNames()
	b.noteOrigins()
	b.reportIncomplete()
	b.ready, b.readySince = true, b.now
	b.pulled, b.syncPlan, b.finalSync, b.coldStart = map[*partition]clock.Actor{}, syncPlan{}, finalSync{}, coldStart{}
	b.toReplay = nil // an empty slice would keep its elements alive
	b.register()
	b.shareSecret()
	b.shared.report(Event{Kind: EventReady, Attrs: []slog.Attr{slog.String("how", how)}})
	b.nextHello = b.now
	b.conflicts.rescan = true
	if b.journalIncomplete {
		b.journalIncomplete = false
		b.conflicts.rebuildJournal()
	}
	b.members.viewChanged()
}

// shareSecret writes the cluster's token secret, unless there is one.
func (b *boot) shareSecret() {
	_, events, err := b.shared.decideCatalogue(catalogue.KeySecret, b.shared.stamp(), func(held []replica.Version) ([]byte, error) {
		if len(held) > 0 {
			return nil, errUnchanged
		}
		return b.shared.cfg.Secret, nil
	})
	if err != nil && !errors.Is(err, errUnchanged) {
		b.shared.report(Event{Kind: EventError, Err: err})
	}
	b.shared.report(events...)
}

// register writes this node's current incarnation to the catalogue.
func (b *boot) register() {
	b.members.registerPlacement() // first, so that no member takes this one for having the default
	b.members.registerSite()
	m := catalogue.Member{Name: b.shared.cfg.Name, Actor: b.shared.cfg.Actor, HTTP: b.shared.cfg.HTTP, Route: b.shared.cfg.Route}
	isNew := b.shared.isJoiningAsNew()
	dot, events, err := b.shared.putCatalogue(catalogue.KeyMember+m.Name, b.shared.codec.Encode(m), b.shared.stamp())
	if b.shared.reportWritten(events, err); isNew {
		b.shared.firstRegistration.Store(new(dot))
	}
	b.members.registerLevel()
	b.members.registerDisk()
	b.members.deregisterDataDirectory()
	b.members.registerExpectation()
	b.shared.publishAuthors()
}

const (
	// maxComparing bounds the tables that are being compared with the donor's at a time.
	maxComparing = 64
	// compareTimeout is how long the donor may take to compare a table. After that, all its
	// partitions are transferred.
	compareTimeout = time.Second
)

// syncPlan lists what an unready node may lack of its donor's data. Each table is first compared
// with a single probe, and only the partitions that differ are transferred. After a short outage
// most tables are equal, and so are empty ones. Each event touches only the front of the lists, so
// startup time is linear in the number of tables rather than quadratic.
type syncPlan struct {
	donor clock.Actor
	// opened is the value of store.opened for which the lists were built.
	opened uint64
	// unasked holds the tables still to compare, asked those being compared, and differing the
	// partitions to transfer, with running transfers first.
	unasked   []*table
	asked     map[string]askedTable
	differing []*partition
}

type askedTable struct {
	table *table

	at time.Time
}

// pulledAll starts the next comparisons and transfers, and reports whether the node has everything
// from its donor.
func (b *boot) pulledAll() bool {
	if !b.pulledFrom(b.shared.store.catalogue) {
		return false
	}
	b.planSync()
	b.askTables()
	b.pullDiffering()
	m := &b.syncPlan
	return len(m.unasked)+len(m.asked)+len(m.differing) == 0
}

// planSync rebuilds the plan if the donor or the set of tables has changed.
func (b *boot) planSync() {
	m := &b.syncPlan
	if opened := b.shared.store.opened.Load(); m.donor != b.donor || m.opened != opened {
		*m = syncPlan{donor: b.donor, opened: opened, asked: map[string]askedTable{}}
		for _, t := range b.shared.store.sortedTables() {
			isMissing := func(p *partition) bool { return !b.hasPulled(p) }
			if t.isReplicated() && slices.ContainsFunc(t.parts[:], isMissing) {
				m.unasked = append(m.unasked, t)
			}
		}
	}
}

// askTables sends probes for the next tables.
func (b *boot) askTables() {
	m := &b.syncPlan
	for len(m.asked) < maxComparing && len(m.unasked) > 0 {
		t := m.unasked[0]
		m.unasked = m.unasked[1:]
		m.asked[t.name] = askedTable{table: t, at: b.now}
		b.send(m.donor, LaneFast, b.shared.codec.frame(frameProbe, probeOf(t.name, t.epoch, t.parts[:])))
	}
}

// compared records which partitions of a table equal the donor's.
func (b *boot) compared(by clock.Actor, f clocksFrame) {
	m := &b.syncPlan
	t, asked := m.asked[f.Table]
	if b.ready || by != m.donor || !asked || f.Epoch != t.table.epoch {
		return
	}
	b.noteAnswer(by)
	for _, e := range f.Equal {
		if e.Index >= 0 && e.Index < Partitions && !e.SumDiffers && t.table.parts[e.Index].equals(e.Hash) {
			b.pulled[t.table.parts[e.Index]] = by
		}
	}
	b.endComparison(t.table)
	b.advance()
}

// endComparison queues the partitions of t that are not known to be equal.
func (b *boot) endComparison(t *table) {
	m := &b.syncPlan
	delete(m.asked, t.name)
	for _, p := range t.parts {
		if !b.hasPulled(p) {
			m.differing = append(m.differing, p)
		}
	}
}

// expireComparisons queues the tables whose probe went unanswered.
func (b *boot) expireComparisons() {
	m := &b.syncPlan
	for _, name := range slices.Sorted(maps.Keys(m.asked)) {
		if t := m.asked[name]; b.now.Sub(t.at) > compareTimeout+b.members.answerDelay(m.donor) {
			b.endComparison(t.table)
		}
	}
}

// pullDiffering transfers the partitions at the front of the list, and removes the completed ones.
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

// pulledFrom reports whether p is complete from the donor, and starts a transfer if not.
func (b *boot) pulledFrom(p *partition) bool {
	if b.hasPulled(p) {
		return true
	}
	b.repair.startTransfer(b.donor, p, !b.hasReplicas)
	return false
}

// forceFullSync makes a node that has kept its replicas pull everything in full, because its clocks
// no longer show what it lacks. It also forgets the clocks that members have reported, since those
// may still contain actors that have been retired since (see namedBy).
func (b *boot) forceFullSync() {
	if !b.hasReplicas {
		return
	}
	b.hasReplicas = false
	b.finalSync = finalSync{}
	b.pulled, b.syncPlan = map[*partition]clock.Actor{}, syncPlan{}
	b.repair.forgetTransfers(func(*transfer) bool { return true })
	for _, p := range b.shared.everyPartition() {
		p.update((*replica.Replica).ForgetMembers)
	}
}

// After a power failure no member is ready, and their disks are from different times. Whichever
// started first would serve stale data while acknowledged writes sit on other disks. In a cold
// start, the first node therefore pulls from every peer that has the cluster's state, one after
// another, as it would from a donor. It also waits up to ReadyWait for known members that are not
// connected.

// coldStartRetry is the silence after which a peer is asked again. It may not have known this node
// when it was first asked.
const coldStartRetry = 500 * time.Millisecond

// coldStart is the progress of the node that performs a cold start.
type coldStart struct {
	// done holds the peers that were merged completely, or did not answer.
	done map[clock.Actor]struct{}
	// from is the peer being pulled from, and answered is when it last answered.
	from     clock.Actor
	answered time.Time
	// lastReadyPeer is when there was last a ready peer, or the node was last not attached to the
	// network.
	lastReadyPeer time.Time
}

// mergedAllPeers continues the cold start, and reports whether the node may become ready.
func (b *boot) mergedAllPeers() bool {
	if b.joinRank().state != clusterState {
		return true // this node has the highest rank, so no peer has a cluster's state either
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
	return b.now.Sub(began) >= b.shared.cfg.ReadyWait || !b.hasAbsentMembers()
}

// mergedPeer pulls from p, and reports whether there is nothing more to wait for from it.
func (b *boot) mergedPeer(p *peer) bool {
	g := &b.coldStart
	if _, done := g.done[p.actor]; done || p.joinRank().state != clusterState {
		return true
	}
	if g.from != p.actor {
		g.from, g.answered = p.actor, b.now
	}
	if retry := coldStartRetry + b.members.answerDelay(p.actor); b.now.Sub(g.answered) >= retry {
		b.repair.forgetTransfers(func(t *transfer) bool { return t.peer == p.actor && b.now.Sub(t.asked) >= retry })
	}
	b.donor = p.actor
	hasAll := b.pulledAll()
	if !hasAll && b.now.Sub(g.answered) < b.livePeerWait() {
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

// noteAnswer extends the deadline of the peer being pulled from.
func (b *boot) noteAnswer(from clock.Actor) {
	if from == b.coldStart.from {
		b.coldStart.answered = b.now
	}
}

// hasAbsentMembers reports whether a known member is not connected.
func (b *boot) hasAbsentMembers() bool {
	return slices.ContainsFunc(b.shared.store.members(), func(m memberRecords) bool {
		return m.Name != b.shared.cfg.Name && !b.members.hasPeerNamed(m.Name)
	})
}

// The final sync of a starting node.
//
// A node that is copying its donor's data can be slow to acknowledge, and without the catalogue it cannot
// do so at all. Writers therefore do not wait for it. But once it is ready, it must have every write that
// was acknowledged at level AckAll. So when the copy is complete, it catches up with each peer as a backup
// does (repair_catchup.go):
//
//   - It sends a fence. From then on, the peer's writers wait for it.
//   - Once the peer has acknowledged the fence, the node pulls until it covers the peer's clocks. Those
//     include every write that did not wait.
//
// A peer that goes down or does not answer is left out, like one that was never connected. Its
// acknowledged writes are on the other peers, so the node asks those again.

// finalSyncTimeout bounds the final sync, apart from large transfers. A peer may have mutations that this
// node can never accept, and they must not keep it from serving.
const finalSyncTimeout = 10 * time.Second

// finalSync is the progress of the final sync.
type finalSync struct {
	donor    clock.Actor
	deadline time.Time
	sources  map[clock.Actor]*finalSource
	// silent holds the peers that were left out because they did not answer.
	silent map[clock.Actor]bool
	// hasNews is set if an answer has arrived since the last check.
	hasNews bool
	isDone  bool
}

// finalSource is the state of the final sync with one peer.
type finalSource struct {
	*catchUpSource

	// waitingSince is since when an answer has been outstanding, or zero.
	waitingSince time.Time
	isDone       bool
}

// hasSyncedAll continues the final sync, and reports whether it is over. A node that has had to refuse
// data for lack of memory cannot complete it, and its hellos say so.
func (b *boot) hasSyncedAll() bool {
	s := &b.finalSync
	if s.donor != b.donor {
		*s = finalSync{donor: b.donor, sources: map[clock.Actor]*finalSource{}, silent: map[clock.Actor]bool{}}
	}
	if s.deadline.IsZero() || b.repair.hasLargeTransfer() {
		s.deadline = b.now.Add(finalSyncTimeout)
	}
	if s.isDone {
		return true
	}
	s.isDone = b.repair.reserve.needed > 0 || b.now.After(s.deadline) || b.syncSources()
	if s.isDone {
		b.reportUnsynced()
	}
	return s.isDone
}

// reportUnsynced raises an alarm if the final sync has ended without some connected member.
func (b *boot) reportUnsynced() {
	var names []string
	for _, p := range b.members.sorted {
		if a := b.finalSync.sources[p.actor]; p.hello.Ready && (b.finalSync.silent[p.actor] || a != nil && !a.isDone) {
			names = append(names, p.hello.Name)
		}
	}
	if len(names) > 0 && b.repair.reserve.needed == 0 { // lack of memory has its own alarm
		b.shared.report(Event{Kind: EventAlarm, Err: fmt.Errorf("this node serves before it has the latest writes of %s, which did not answer in time: "+
			"repair will bring them; check the network", joinNames(names))})
	}
}

// syncSources sends what is due, and reports whether this node has caught up with all peers.
func (b *boot) syncSources() bool {
	s := &b.finalSync
	b.dropLostSources()
	var fence uint64 // one serves all peers
	isDone := true
	for _, p := range b.members.sorted {
		if s.silent[p.actor] || p.isStandalone() && p.actor != b.donor {
			continue
		}
		if s.sources[p.actor] == nil {
			s.sources[p.actor] = &finalSource{catchUpSource: newCatchUpSource(p)}
		}
		isDone = b.syncSource(s.sources[p.actor], p, &fence) && isDone
	}
	return isDone
}

// syncSource is syncSources for one peer. A peer that is still copying has no writers, so its
// acknowledgement of the fence is enough.
func (b *boot) syncSource(a *finalSource, p *peer, fence *uint64) bool {
	if a.waitingSince.IsZero() {
		a.waitingSince = b.now
	}
	a.isDone = a.isDone || a.isRecent && p.isCopying || b.repair.catchUps.hasCaughtUp(a.catchUpSource, fence)
	return a.isDone
}

// dropLostSources leaves out the peers that are down or silent. If one of them was still awaited, it starts
// again with the others.
func (b *boot) dropLostSources() {
	s, mustRepeat := &b.finalSync, false
	for actor, a := range s.sources {
		isSilent := !a.isDone && !a.waitingSince.IsZero() && b.now.Sub(a.waitingSince) > 2*b.shared.cfg.SuspectAfter+b.members.answerDelay(actor)
		if isSilent {
			s.silent[actor] = true
		}
		if isSilent || b.members.peers[actor] == nil {
			mustRepeat = mustRepeat || !a.isDone
			delete(s.sources, actor)
		}
	}
	if mustRepeat {
		clear(s.sources)
	}
}

// answeredBy notes an answer of a peer, and returns the state of the sync with it, or nil.
func (s *finalSync) answeredBy(member clock.Actor) *catchUpSource {
	a := s.sources[member]
	if a == nil || s.isDone {
		return nil
	}
	a.waitingSince, s.hasNews = time.Time{}, true
	return a.catchUpSource
}

// continueFinalSync acts on this step's answers, so that the node does not wait for a tick after each.
func (b *boot) continueFinalSync() {
	if b.finalSync.hasNews && !b.stopped {
		b.finalSync.hasNews = false
		b.advance()
	}
}
