package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// Membership.
//
// A node needs two answers: whom it can talk to now, and who must eventually get every write. There
// is no consensus on either, so that both sides of a network split keep working.
//
// Connected members (peers) are found by a heartbeat failure detector. Every node broadcasts a
// heartbeat each HelloInterval (member_heartbeat.go). A node becomes a peer with its first hello,
// and stops being one when it says bye or has been silent for SuspectAfter, or longer if it is in
// another site (member_heartbeat.go). Level AckAll and the choice of mergers and home nodes use the peers.
//
// Known members are those that the catalogue lists. A node registers its current incarnation there
// when it becomes ready (member_boot.go), and stays listed while it is down. Quorums are counted
// over the known members, and logs and tombstones are collected only once all of them have the
// mutations. A member leaves the list by resigning (member_leave.go), or by being forgotten
// (member_forget.go).
//
// Invariants:
//
//   - A name belongs to one live incarnation. A hello from a new actor replaces the peer of that
//     name, and if two live nodes share a name, a symmetric rule stops exactly one.
//   - Frames other than hello, beat and bye are accepted only from peers, so data never crosses
//     between clusters. Some wait briefly for their sender's hello.
//   - Every change of the peers increments generation and publishes an immutable clusterView
//     (member_view.go), which client goroutines read without a lock.
//
// Hellos also carry each node's protocol level (member_protocol_level.go) and its wall clock, from which the
// cluster time is derived (member_time.go). A node that starts empty and finds no peers runs
// standalone (member_standalone.go). Nodes also tell each other which links are down (member_links.go).

// membership tracks the connected members: those heard from within SuspectAfter.
type membership struct {
	*env

	boot       *boot
	heartbeats *heartbeats
	retirement *retirement
	repair     *repairs
	outgoing   *outgoing
	ackTracker *ackTracker
	conflicts  *conflictManager
	home       *home

	peers  map[clock.Actor]*peer
	sorted []*peer // by name, then actor
	// replaced maps an incarnation to the newer one of the same name. Hellos from the old one are
	// ignored while the newer one is connected.
	replaced map[clock.Actor]clock.Actor
	// foreign holds the nodes whose hello was refused, so that each is reported once.
	foreign map[clock.Actor]struct{}
	// replacement is zero unless a cluster that was restored from this one's backup is running.
	replacement replacement
	// former lists this node's own earlier incarnations.
	former []clock.Actor
	// absent holds the known members that are disconnected, by name. majoritySince is since when the others
	// have been a majority of this node's site, or zero.
	absent        map[string]absence
	majoritySince time.Time
	// changed is when the peers or their readiness last changed. generation counts these changes.
	changed    time.Time
	generation uint64
	// siteChanges counts those of them that concern this node's site.
	siteChanges siteChanges
	// links is what this node's hellos say about its links. suspectedSince holds since when each
	// link has been down although a peer reaches its other end.
	links          links
	suspectedSince map[suspectedLink]time.Time
	// reportedSlowLink is when this node has last told all members that large data are arriving slowly.
	reportedSlowLink time.Time
}

// peer is one connected member.
type peer struct {
	actor           clock.Actor
	hello           hello
	helloHash       uint64 // by which its beats refer to that hello
	links           links  // from its hello
	heard           time.Time
	connected       time.Time     // when it became a peer
	since           time.Time     // when it started, by this node's clock
	clockOffset     time.Duration // how far its wall clock is ahead of ours
	standaloneSince time.Time     // zero unless its hellos say that it is standalone
	sequence        uint64        // of the last mutation frame received
	nextSync        time.Time
	// hasSharedCatalogue is set once a hello of this connection has shown the same catalogue as ours. Clients'
	// goroutines read it.
	hasSharedCatalogue atomic.Bool
	// isCopying is set until a starting peer begins its final sync. Writers do not wait for it meanwhile.
	isCopying bool
	// isNoted is set once noteNewcomer has written a record for the peer.
	isNoted bool
	// knownRetirements is the peer's latest digest of its retirement records for which this node is
	// known to have all the records. askedRetirements is when this node last asked the peer for
	// them, and hasReportedRetirements is set once the peer has answered.
	knownRetirements       uint64
	askedRetirements       time.Time
	hasReportedRetirements bool
	window                 window
	reachability           reachability
	roundTrips             roundTrips
	pulls                  pullProgress
	progress               progress
	// chunks limits the repair chunks in flight to the peer, which confirms each by pulling the
	// next. answered is when the latest of this node's pulls that the peer has answered was sent.
	// arriving is when the peer last delivered a part of a mutation frame that is still incomplete.
	chunks             window
	answered, arriving time.Time
}

func newMembership() membership {
	return membership{peers: map[clock.Actor]*peer{}, replaced: map[clock.Actor]clock.Actor{}, absent: map[string]absence{}, foreign: map[clock.Actor]struct{}{}}
}

// hear notes that part of a large payload has arrived from a peer. This keeps the peer and the
// transfers from it alive, and its writers waiting.
func (m *membership) hear(e Heard) {
	actor, err := clock.ParseActor(e.From)
	p, known := m.peers[actor]
	if err != nil || !known {
		return
	}
	p.heard = m.now
	m.noteLargeData(p, false)
	if e.Lane == LaneBulk {
		m.repair.extendTransfers(actor)
		m.boot.noteAnswer(actor)
	} else {
		p.arriving = m.now
	}
}

// isArriving reports whether the mutations that are in the clock theirs, but not in ours, are
// probably on their way, so that repair need not fetch them. That is so if each was written by a
// peer other than from, and a large frame from that peer is being received.
func (m *membership) isArriving(from clock.Actor, ours, theirs clock.Clock) bool {
	for author := range theirs.Missing(ours) {
		if p, connected := m.peers[author]; !connected || author == from || m.now.Sub(p.arriving) > m.failureTimeout(p) {
			return false
		}
	}
	return true
}

var errForeign = errors.New("ignored a node that is incompatible with this cluster")

// onHello adds or updates a peer.
func (m *membership) onHello(from clock.Actor, f helloFrame) error {
	h := f.hello()
	if isAdmitted, err := m.admit(from, h); !isAdmitted {
		return err
	}
	if _, gone := m.replaced[from]; gone {
		return nil
	}
	if m.boot.isTooStale(h.Horizon) {
		m.boot.discardData()
		return nil
	}
	p, known := m.peers[from]
	if !known {
		if m.isTooOld(h) {
			return m.refuseOld(from, h)
		}
		p = m.addPeer(h)
	}
	m.boot.noteMeeting(h)
	m.boot.leaveScopeFor(h)
	wasMissing := p.links.missing
	p.links = h.Links
	changed := p.hello.Ready != h.Ready || p.hello.Leaving != h.Leaving || p.links.missing != wasMissing
	diskChanged := p.hello.HasDisk != h.HasDisk || p.hello.DiskState != h.DiskState
	memoryChanged := p.hello.MemoryState != h.MemoryState || p.hello.WriteCeiling != h.WriteCeiling
	p.hello, p.helloHash = h, m.shared.codec.helloHash(f)
	p.isCopying = p.isCopying && !h.Ready
	p.noteStandalone(m.now)
	p.pulls.note(h, m.now)
	p.since = m.now.Add(-time.Duration(h.Uptime) * time.Millisecond)
	m.process.clusterClock.observe(p, m.now)
	p.clockOffset = h.wall().Sub(m.shared.cfg.Now())
	if !known {
		m.conflicts.reestimateAges(h.Name)
	}
	m.heartbeats.noteSequence(p, h.Sequence)
	if changed {
		m.viewChanged()
	} else if diskChanged || memoryChanged || m.boot.awaitsFirstSync() { // describeWait depends on the peers' hellos
		m.publish()
	}
	m.noteNewcomer(p)
	m.repair.compareDigests(p)
	return nil
}

// admit reports whether the sender of a hello may be a member of this cluster. A refusal has an error only the first time.
func (m *membership) admit(from clock.Actor, h hello) (bool, error) {
	if h.Actor != from {
		return false, fmt.Errorf("%w: hello of %s from %s", errFrame, h.Actor, from)
	}
	switch err := m.checkCluster(h); {
	case err != nil:
		if p := m.peers[from]; p != nil { // one of the two was still empty when they met
			m.removePeer(p)
		}
		return false, m.refuse(from, err)
	case h.Level < oldestLevel:
		return false, m.refuseUnsupported(from, h)
	case h.Name == m.shared.cfg.Name:
		m.resolveNameClash(h)
		return false, nil
	}
	return true, nil
}

// checkCluster returns an error if the sender of a hello must not exchange data with this node.
func (m *membership) checkCluster(h hello) error {
	switch {
	case h.Cluster != m.shared.cfg.Cluster:
		return fmt.Errorf("%w: its cluster is %q, this one is %q", errForeign, h.Cluster, m.shared.cfg.Cluster)
	case h.Partitions != Partitions:
		return fmt.Errorf("%w: it has %d partitions, this cluster has %d", errForeign, h.Partitions, Partitions)
	}
	return m.checkLineage(h)
}

// uptimeSlack is the difference within which two uptimes count as equal. It exceeds the transit
// time of a hello.
const uptimeSlack = 5 * time.Second

// maxForeign bounds the refused nodes that are remembered.
const maxForeign = 1024

// refuse remembers a node that does not belong to this cluster. It returns why only the first time.
func (m *membership) refuse(from clock.Actor, why error) error {
	if _, known := m.foreign[from]; known || len(m.foreign) >= maxForeign {
		return nil
	}
	m.foreign[from] = struct{}{}
	return why
}

// resolveNameClash decides which of two live nodes with the same name keeps running: the ready one,
// else the one that has clearly been up longer, else the one with the smaller actor. The rule is
// symmetric, so they never both stop.
func (m *membership) resolveNameClash(h hello) {
	ahead := m.now.Sub(m.started) - time.Duration(h.Uptime)*time.Millisecond
	var stay bool
	switch {
	case m.boot.ready != h.Ready:
		stay = m.boot.ready
	case ahead.Abs() > uptimeSlack:
		stay = ahead > 0
	default:
		stay = m.shared.cfg.Actor.Compare(h.Actor) < 0
	}
	if stay {
		m.send(h.Actor, LaneFast, m.shared.codec.frame(frameBye, byeFrame{Refuse: h.Actor}))
		return
	}
	m.stopForNameClash()
}

// stopForNameClash stops this node permanently, because another has its name.
func (m *membership) stopForNameClash() {
	m.stopped = true
	m.shared.report(Event{Kind: EventNameTaken, Peer: m.shared.cfg.Name, Err: kv.ErrNameTaken})
	m.do(Stop{Err: fmt.Errorf("%w (name %q)", kv.ErrNameTaken, m.shared.cfg.Name)})
}

func (m *membership) addPeer(h hello) *peer {
	for _, old := range slices.Clone(m.sorted) {
		if old.hello.Name == h.Name {
			m.replaced[old.actor] = h.Actor
			m.removePeer(old)
		}
	}
	p := &peer{
		actor: h.Actor, hello: h, heard: m.now, since: m.now.Add(-time.Duration(h.Uptime) * time.Millisecond), sequence: h.Sequence, nextSync: m.now,
		isCopying: !h.Ready, roundTrips: m.newRoundTrips(h), connected: m.now,
	}
	m.peers[h.Actor] = p
	m.sorted = append(m.sorted, p)
	slices.SortFunc(m.sorted, func(a, b *peer) int {
		if by := strings.Compare(a.hello.Name, b.hello.Name); by != 0 {
			return by
		}
		return a.actor.Compare(b.actor)
	})
	m.shared.report(Event{Kind: EventMemberUp, Peer: h.Name, Attrs: []slog.Attr{slog.String("incarnation", h.Actor.Short())}})
	m.viewChanged()
	m.nextHello = m.now // introduce ourselves at once
	return p
}

// removePeer marks a member as disconnected. The catalogue still lists it.
func (m *membership) removePeer(p *peer) {
	delete(m.peers, p.actor)
	m.noteDisconnected(p)
	m.sorted = slices.DeleteFunc(m.sorted, func(q *peer) bool { return q == p })
	for old, by := range m.replaced {
		if by == p.actor {
			delete(m.replaced, old)
		}
	}
	m.repair.dropTransfers(p.actor)
	m.outgoing.forgetSent(p.actor)
	if !m.isListed(p.hello.Name, p.actor) { // it deregistered before it left, or never registered
		m.forgetSeen(p.actor)
	}
	m.shared.report(Event{Kind: EventMemberDown, Peer: p.hello.Name, Attrs: []slog.Attr{slog.String("incarnation", p.actor.Short())}})
	m.viewChanged()
	m.ackTracker.checkAllWaiters()
}

func (m *membership) onBye(from clock.Actor, f byeFrame) error {
	switch {
	case f.Refuse == m.shared.cfg.Actor:
		m.stopForNameClash()
	case f.Closed == m.shared.cfg.Actor:
		m.retirement.reincarnate(reasonRetired)
	case !f.Refuse.IsZero(), !f.Closed.IsZero():
	default:
		if p, ok := m.peers[from]; ok {
			m.home.handoff.noteBye(from)
			m.removePeer(p)
			m.noteStoppedNewcomer(p)
		}
	}
	return nil
}

// viewChanged restarts the wait for a stable view, since conflicts may now have other mergers.
func (m *membership) viewChanged() {
	m.changed = m.now
	m.generation++
	m.noteSiteChange()
	m.publish()
}

// excuseOwnPause extends the peers' deadlines after this process was paused. It was not listening,
// so their silence means nothing.
func (m *membership) excuseOwnPause() {
	gap := m.now.Sub(m.lastTick)
	if gap < m.shared.cfg.SuspectAfter/2 {
		return
	}
	for _, p := range m.sorted {
		p.heard = p.heard.Add(gap)
		if p.heard.After(m.now) {
			p.heard = m.now
		}
	}
}

func (m *membership) expirePeers() {
	for _, p := range slices.Clone(m.sorted) {
		if m.isSilent(p) {
			m.removePeer(p)
			m.noteSilentNewcomer(p)
		}
	}
}

func (m *membership) sendBye() {
	m.home.close()
	m.broadcast(m.shared.codec.frame(frameBye, byeFrame{}))
}

// knownActors returns the incarnations of all other known or connected members. A mutation is
// stable once all of them have it.
func (m *membership) knownActors() []clock.Actor {
	out := m.shared.store.otherActors(m.shared.cfg.Name)
	for _, p := range m.sorted {
		if !slices.Contains(out, p.actor) { // the catalogue does not list this incarnation yet
			out = append(out, p.actor)
		}
	}
	slices.SortFunc(out, clock.Actor.Compare)
	return out
}

// ownRecords returns what the catalogue says about this incarnation.
func (m *membership) ownRecords() memberRecords {
	return m.shared.store.recordsOf(catalogue.Member{Name: m.shared.cfg.Name, Actor: m.shared.cfg.Actor})
}

func (m *membership) hasPeerNamed(name string) bool {
	return slices.ContainsFunc(m.sorted, func(p *peer) bool { return p.hello.Name == name })
}

// liveActors returns the actors that may still write: this node, its peers, and the known members.
func (m *membership) liveActors() map[clock.Actor]struct{} {
	live := map[clock.Actor]struct{}{m.shared.cfg.Actor: {}}
	for a := range m.peers {
		live[a] = struct{}{}
	}
	for _, a := range m.knownActors() {
		live[a] = struct{}{}
	}
	return live
}

// hasSmallestActor reports whether this node's actor is smaller than that of every peer. This
// elects one node for housekeeping.
func (m *membership) hasSmallestActor() bool {
	return !slices.ContainsFunc(m.sorted, func(p *peer) bool { return m.shared.cfg.Actor.Compare(p.actor) > 0 })
}

// broadcast sends a frame to all members. Without peers only hellos are sent, and a standalone node
// sends nothing about its data.
func (m *membership) broadcast(frame []byte) {
	kind := frameKind(frame[1])
	if kind == frameHello || len(m.sorted) > 0 && m.maySend(kind) {
		m.do(Transmit{Lane: LaneFast, Payload: frame})
	}
}

func (p *peer) mayBeHome() bool { return p.hello.Ready && p.isResponsive() && !p.isStandalone() }

func (p *peer) isResponsive() bool { return !p.hello.Leaving && !p.reachability.isUnresponsive }

// joinRank returns a peer's rank, from its hello.
func (p *peer) joinRank() joinRank {
	s := joinRank{state: clusterState, isPartial: p.hello.HasPartialCopy, name: p.hello.Name, actor: p.actor}
	if p.hello.IsStandalone {
		s.state, s.keys = standaloneState, p.hello.NumKeys
	} else if len(p.hello.Tables) > 0 && p.hello.Tables[0].Clocks == (clock.Clock{}).Hash() {
		s.state = noState // the first digest is the catalogue's
	}
	return s
}

// noteStandalone tracks since when a peer's hellos have said that it is standalone.
func (p *peer) noteStandalone(now time.Time) {
	if p.joinRank().state != standaloneState {
		p.standaloneSince = time.Time{}
	} else if p.standaloneSince.IsZero() {
		p.standaloneSince = now
	}
}

func (p *peer) isStandalone() bool { return !p.standaloneSince.IsZero() }

// receiveFenced handles a frame from an incarnation that this node has fenced, that is, stopped
// accepting data from in order to retire it. It tells the sender so, and restarts if the sender
// says the same of this node. Both happen when the two sides of a network split have forgotten each
// other and each has retired the other's actors.
func (m *membership) receiveFenced(kind frameKind, from clock.Actor, body []byte) {
	switch kind { //nolint:exhaustive // nothing else is heard of it
	case frameHello:
		m.send(from, LaneFast, m.shared.codec.frame(frameBye, byeFrame{Closed: from}))
	case frameBye:
		if f, err := decode[byeFrame](m.shared.codec, body); err == nil && f.Closed == m.shared.cfg.Actor {
			m.retirement.reincarnate(reasonRetired)
		}
	}
}

// isConnected reports whether an incarnation is this node or a peer.
func (m *membership) isConnected(a clock.Actor) bool {
	return a == m.shared.cfg.Actor || m.peers[a] != nil
}

// isReachable reports whether an incarnation is this node, or connected in both directions.
func (m *membership) isReachable(a clock.Actor) bool {
	return a == m.shared.cfg.Actor || m.peers[a] != nil && !m.peers[a].reachability.isUnresponsive
}

// Frames that arrive before their sender's hello.
//
// Data is accepted only from peers, and a node becomes a peer with a hello. Other frames can arrive first:
// when the routes to a new node come up one by one, and when a stalled connection resumes after its sender
// was taken for down. Dropping them would do harm in two cases, so these wait briefly for the hello:
//
//   - A pull. The starting node that sent it could not continue until it repeats it.
//   - Mutations. If their sender has crashed meanwhile, repair cannot bring them, and the later edits of the same
//     three-way keys are lost with them.
//
// To the rest of the protocol, such a frame has merely been delayed.

// earlyFrames holds the frames of unknown senders, oldest first.
type earlyFrames struct {
	frames []earlyFrame
	bytes  int
}

type earlyFrame struct {
	Arrived

	from clock.Actor
	at   time.Time
}

// size includes the bookkeeping, so that the limit also applies to many small frames.
func (f earlyFrame) size() int { return len(f.Payload) + 128 }

// holdEarly keeps a frame of an unknown sender, if it is of such a kind and there is room. A sender stops
// once its window is full, so the same limit is enough here.
func (c *Core) holdEarly(kind frameKind, from clock.Actor, e Arrived) {
	if kind != frameMutations && kind != framePull || c.early.bytes >= c.shared.windowLimit() {
		return
	}
	e.Payload = slices.Clone(e.Payload) // the original is recycled after the step
	f := earlyFrame{Arrived: e, from: from, at: c.now}
	c.early.frames, c.early.bytes = append(c.early.frames, f), c.early.bytes+f.size()
}

// receiveEarly handles the frames that were held for a node, if it is a peer now.
func (c *Core) receiveEarly(from clock.Actor) {
	if c.members.peers[from] == nil {
		return
	}
	for _, f := range c.early.take(func(f earlyFrame) bool { return f.from == from }) {
		c.receive(f.Arrived)
	}
}

// expireEarly drops the frames that no hello has followed. That may wait behind many large ones on a slow link.
func (c *Core) expireEarly() {
	c.early.take(func(f earlyFrame) bool {
		if len(f.Payload) >= largePayloadBytes {
			return c.now.Sub(f.at) > maxPresumedTime
		}
		return c.now.Sub(f.at) > c.shared.cfg.SuspectAfter
	})
}

// take removes and returns the frames that which selects.
func (e *earlyFrames) take(which func(earlyFrame) bool) (taken []earlyFrame) {
	e.frames = slices.DeleteFunc(e.frames, func(f earlyFrame) bool {
		if !which(f) {
			return false
		}
		taken, e.bytes = append(taken, f), e.bytes-f.size()
		return true
	})
	if len(e.frames) == 0 {
		e.frames = nil
	}
	return taken
}
