package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// membership is who is connected: heard of within SuspectAfter.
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
	// replaced maps an incarnation to the newer one of the same name; it is ignored while that one lives.
	replaced map[clock.Actor]clock.Actor
	// foreign are nodes whose hello was refused, and reported.
	foreign map[clock.Actor]struct{}
	// former are this node's own earlier incarnations.
	former []clock.Actor
	// absent is since when a known member has not been connected, by name.
	absent map[string]time.Time
	// changed is when the set of ready, connected members last changed; generation counts the changes.
	changed    time.Time
	generation uint64
}

// peer is one connected member.
type peer struct {
	actor           clock.Actor
	hello           helloFrame
	heard           time.Time
	since           time.Time     // when it started, by this node's clock
	clockOffset     time.Duration // of this node's wall clock, if it says
	standaloneSince time.Time     // since when it says that it is a loner; zero when it does not
	sequence        uint64        // last mutation frame that arrived
	nextSync        time.Time
	// knownRetirements is the digest of seals of the member that this node knows too, asked when it last asked for others, and told whether it was answered.
	knownRetirements       uint64
	askedRetirements       time.Time
	hasReportedRetirements bool
	window                 window
	reachability           reachability
	// chunks are those of repairs that it was sent and has not asked on after. Answered is when the question was asked that it answered last, and arriving
	// when a part of its mutations came that are not complete.
	chunks             window
	answered, arriving time.Time
}

func newMembership() membership {
	return membership{peers: map[clock.Actor]*peer{}, replaced: map[clock.Actor]clock.Actor{}, absent: map[string]time.Time{}, foreign: map[clock.Actor]struct{}{}}
}

// hear notes that something large of a member's is arriving: it lives, and so do the transfers from it.
func (m *membership) hear(e Heard) {
	actor, err := clock.ParseActor(e.From)
	p, known := m.peers[actor]
	if err != nil || !known {
		return
	}
	p.heard = m.now
	if e.Lane == LaneBulk {
		m.repair.extendTransfers(actor)
		m.boot.noteAnswer(actor)
	} else {
		p.arriving = m.now
	}
}

// isArriving says whether all that ours lacks of another member's clock is on its way here from those that wrote it, so that nobody else need send it.
func (m *membership) isArriving(from clock.Actor, ours, theirs clock.Clock) bool {
	for author := range theirs.Missing(ours) {
		if p, connected := m.peers[author]; !connected || author == from || m.now.Sub(p.arriving) > m.cfg.SuspectAfter {
			return false
		}
	}
	return true
}

var errForeign = errors.New("a node that does not fit this cluster was ignored")

// onHello learns of a member, or that it lives on.
func (m *membership) onHello(from clock.Actor, h helloFrame) error {
	switch {
	case h.Actor != from:
		return fmt.Errorf("%w: hello of %s from %s", errFrame, h.Actor, from)
	case h.Cluster != m.cfg.Cluster:
		return m.refuse(from, fmt.Errorf("%w: its cluster is %q, this one is %q", errForeign, h.Cluster, m.cfg.Cluster))
	case h.Partitions != Partitions:
		return m.refuse(from, fmt.Errorf("%w: it has %d partitions, this cluster has %d", errForeign, h.Partitions, Partitions))
	case h.Name == m.cfg.Name:
		m.resolveNameClash(h)
		return nil
	}
	if _, gone := m.replaced[from]; gone {
		return nil
	}
	if m.boot.isTooStale(h.horizon()) {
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
	changed := p.hello.Ready != h.Ready || p.hello.Leaving != h.Leaving
	diskChanged := p.hello.hasDisk() != h.hasDisk() || p.hello.diskState() != h.diskState()
	p.hello = h
	p.noteStandalone(m.now)
	p.since = m.now.Add(-time.Duration(h.Uptime) * time.Millisecond)
	m.store.clusterClock.observe(p, m.now)
	if wall, ok := h.wall(); ok {
		p.clockOffset = wall.Sub(m.cfg.Now())
	}
	if !known {
		m.conflicts.reestimateAges(h.Name)
	}
	m.heartbeats.noteSequence(p, h.Sequence)
	if changed {
		m.viewChanged()
	} else if diskChanged {
		m.publish()
	}
	m.repair.compareDigests(p)
	return nil
}

// uptimeSlack is how close two uptimes must be to count as equal: more than a hello may be on its way.
const uptimeSlack = 5 * time.Second

// maxForeign bounds the refused nodes that are remembered.
const maxForeign = 1024

// refuse remembers a node that does not belong here. It is reported once.
func (m *membership) refuse(from clock.Actor, why error) error {
	if _, known := m.foreign[from]; known || len(m.foreign) >= maxForeign {
		return nil
	}
	m.foreign[from] = struct{}{}
	return why
}

// resolveNameClash settles that two live nodes have one name: the one that serves stays; of two alike the one that is clearly longer up; of two as old as
// each other the smaller actor. The rule is symmetric, so that they never refuse each other.
func (m *membership) resolveNameClash(h helloFrame) {
	ahead := m.now.Sub(m.started) - time.Duration(h.Uptime)*time.Millisecond
	var stay bool
	switch {
	case m.boot.ready != h.Ready:
		stay = m.boot.ready
	case ahead.Abs() > uptimeSlack:
		stay = ahead > 0
	default:
		stay = m.cfg.Actor.Compare(h.Actor) < 0
	}
	if stay {
		m.send(h.Actor, LaneFast, m.codec.frame(frameBye, byeFrame{Refuse: h.Actor}))
		return
	}
	m.stopForNameClash()
}

// stopForNameClash ends this node: it falls silent, and never serves again.
func (m *membership) stopForNameClash() {
	m.stopped = true
	m.report(Event{Kind: EventNameTaken, Peer: m.cfg.Name, Err: ErrNameTaken})
	m.do(Stop{Err: fmt.Errorf("%w (name %q)", ErrNameTaken, m.cfg.Name)})
}

func (m *membership) addPeer(h helloFrame) *peer {
	for _, old := range slices.Clone(m.sorted) {
		if old.hello.Name == h.Name {
			m.replaced[old.actor] = h.Actor
			m.removePeer(old)
		}
	}
	p := &peer{
		actor: h.Actor, hello: h, heard: m.now, since: m.now.Add(-time.Duration(h.Uptime) * time.Millisecond), sequence: h.Sequence, nextSync: m.now,
	}
	m.peers[h.Actor] = p
	m.sorted = append(m.sorted, p)
	slices.SortFunc(m.sorted, func(a, b *peer) int {
		if by := strings.Compare(a.hello.Name, b.hello.Name); by != 0 {
			return by
		}
		return a.actor.Compare(b.actor)
	})
	m.report(Event{Kind: EventMemberUp, Peer: h.Name, Attrs: []slog.Attr{slog.String("incarnation", h.Actor.Short())}})
	m.viewChanged()
	m.nextHello = m.now // so that it knows of us at once
	return p
}

// removePeer forgets that a member is connected; the catalogue still knows it.
func (m *membership) removePeer(p *peer) {
	delete(m.peers, p.actor)
	m.sorted = slices.DeleteFunc(m.sorted, func(q *peer) bool { return q == p })
	for old, by := range m.replaced {
		if by == p.actor {
			delete(m.replaced, old)
		}
	}
	m.repair.dropTransfers(p.actor)
	m.outgoing.forgetSent(p.actor)
	if !m.isListed(p.hello.Name, p.actor) { // it left the list before it went, or never came onto it
		m.forgetSeen(p.actor)
	}
	m.report(Event{Kind: EventMemberDown, Peer: p.hello.Name, Attrs: []slog.Attr{slog.String("incarnation", p.actor.Short())}})
	m.viewChanged()
	m.ackTracker.checkAllWaiters()
}

func (m *membership) onBye(from clock.Actor, f byeFrame) error {
	switch {
	case f.Refuse == m.cfg.Actor:
		m.stopForNameClash()
	case f.Closed == m.cfg.Actor:
		m.retirement.reincarnate(reasonAway)
	case !f.Refuse.IsZero(), !f.Closed.IsZero():
	default:
		if p, ok := m.peers[from]; ok {
			m.removePeer(p)
		}
	}
	return nil
}

// viewChanged restarts the wait for a stable view; conflicts get new mergers.
func (m *membership) viewChanged() {
	m.changed = m.now
	m.generation++
	m.publish()
}

// excuseOwnPause moves the deadlines of peers when this node itself stood still: it did not listen, so silence means nothing.
func (m *membership) excuseOwnPause() {
	gap := m.now.Sub(m.lastTick)
	if gap < m.cfg.SuspectAfter/2 {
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
		if m.now.Sub(p.heard) > m.cfg.SuspectAfter {
			m.removePeer(p)
		}
	}
}

func (m *membership) sendBye() {
	m.home.close()
	m.broadcast(m.codec.frame(frameBye, byeFrame{}))
}

// knownActors are the current incarnations of the known members besides this one: stability waits for all of them.
func (m *membership) knownActors() []clock.Actor {
	m.store.mu.RLock()
	defer m.store.mu.RUnlock()
	var out []clock.Actor
	for name, r := range m.store.facts.Members {
		if name != m.cfg.Name {
			out = append(out, r.Actor)
		}
	}
	return append(out, m.unlistedActorsLocked()...)
}

// unlistedActorsLocked are connected members that the catalogue does not name yet, or names by an earlier incarnation.
func (m *membership) unlistedActorsLocked() []clock.Actor {
	var out []clock.Actor
	for _, p := range m.sorted {
		if m.store.facts.Members[p.hello.Name].Actor != p.actor {
			out = append(out, p.actor)
		}
	}
	return out
}

// liveActors are the incarnations that somebody is: this node, the connected, and the known members.
func (m *membership) liveActors() map[clock.Actor]struct{} {
	live := map[clock.Actor]struct{}{m.cfg.Actor: {}}
	for a := range m.peers {
		live[a] = struct{}{}
	}
	for _, a := range m.knownActors() {
		live[a] = struct{}{}
	}
	return live
}

// hasSmallestActor says whether this node's actor is the smallest of the connected members.
func (m *membership) hasSmallestActor() bool {
	return !slices.ContainsFunc(m.sorted, func(p *peer) bool { return m.cfg.Actor.Compare(p.actor) > 0 })
}

// broadcast sends a frame to all members; only a hello goes out when there are none. Others do not hear from a loner what it does with its data.
func (m *membership) broadcast(frame []byte) {
	kind := frameKind(frame[1])
	if kind == frameHello || len(m.sorted) > 0 && (!m.boot.standalone || isAcceptedWhenStandalone(kind)) {
		m.do(Transmit{Lane: LaneFast, Payload: frame})
	}
}

func (p *peer) mayBeHome() bool { return p.hello.Ready && p.isResponsive() && p.supportsHomes() }

func (p *peer) isResponsive() bool { return !p.hello.Leaving && !p.reachability.isUnresponsive }

// supportsHomes says whether frames about homes mean something to a member.
func (p *peer) supportsHomes() bool { return !p.isStandalone() && p.hello.release() >= releaseFour }

// joinRank is a member's place, as it says.
func (p *peer) joinRank() joinRank {
	s := joinRank{state: clusterState, name: p.hello.Name, actor: p.actor}
	if i := slices.IndexFunc(p.hello.Tables, func(t tableDigest) bool { return t.Table == standaloneDigest }); i >= 0 {
		s.state, s.keys = standaloneState, p.hello.Tables[i].Epoch
	} else if len(p.hello.Tables) == 0 || p.hello.Tables[0].Clocks == (clock.Clock{}).Hash() {
		s.state = noState // the catalogue comes first
	}
	return s
}

// noteStandalone remembers since when a member says that it is a loner.
func (p *peer) noteStandalone(now time.Time) {
	if p.joinRank().state != standaloneState {
		p.standaloneSince = time.Time{}
	} else if p.standaloneSince.IsZero() {
		p.standaloneSince = now
	}
}

func (p *peer) isStandalone() bool { return !p.standaloneSince.IsZero() }

// receiveFenced tells an incarnation that it has been fenced here, and learns whether this one has
// been fenced there. Both happen when the two sides of a network split have forgotten each other
// and each has retired the other's actors.
func (m *membership) receiveFenced(kind frameKind, from clock.Actor, body []byte) {
	switch kind { //nolint:exhaustive // nothing else is heard of it
	case frameHello:
		m.send(from, LaneFast, m.codec.frame(frameBye, byeFrame{Closed: from}))
	case frameBye:
		if f, err := decode[byeFrame](m.codec, body); err == nil && f.Closed == m.cfg.Actor {
			m.retirement.reincarnate(reasonAway)
		}
	}
}

// isConnected says whether an incarnation is this one, or connected.
func (m *membership) isConnected(a clock.Actor) bool { return a == m.cfg.Actor || m.peers[a] != nil }

// isReachable says whether an incarnation is this one, or connected both ways.
func (m *membership) isReachable(a clock.Actor) bool {
	return a == m.cfg.Actor || m.peers[a] != nil && !m.peers[a].reachability.isUnresponsive
}
