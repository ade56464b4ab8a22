package engine

// The home of a whole table.
//
// A Redis transaction or script may use any keys, so all keys of a Redis table have the same home.
// Instead of a handoff read for each key, it makes one handoff for the table:
//
//  1. It asks all connected members for their clocks of the table.
//  2. A member first gives up its own grant and any handoff of its own, and then answers. So the clocks
//     include everything that it has committed, and it commits nothing more without a new handoff.
//  3. The node fetches what it lacks by ordinary repair. Once its clocks cover all answers, it has a
//     grant: the permission to commit.
//
// The grant is also revoked whenever another node may have acted as the home: after a change of the
// members, in this node's view or in a requester's, after lost frames, and after a pause.
//
// Requests wait for the handoff. A repair after a long network split can take minutes, however, so
// after tableHandoffTimeout the node takes the grant anyway and raises an alarm. The handoff continues,
// and the grant counts as forced until it is complete. If no member has the memory to catch up, each
// takes a forced grant for its own clients at once; see memory_writes.go.
//
// If the table's scope is the site, all of this happens within each site, and concerns only the writes that
// were made there.
//
// Invariant: of two nodes in the table's scope that hear each other, at most one has a grant that was not
// forced.

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
)

const (
	tableHandoffTimeout = 10 * time.Second
	// For forcedPeriod after that timeout, or until one is complete, handoffs wait only for handoffTimeout.
	forcedPeriod = time.Minute
)

var errForcedGrant = errors.New("this node is the table's home node, and accepts writes although it has not caught up with all members: " +
	"until it has, a lock in the table may have two holders")

// grant lets one incarnation commit to a table. Its identity matters: a batch commits only under the
// grant under which it began.
type grant struct {
	holder   clock.Actor
	isForced bool // only for the step
	// until is extended by every tick. A goroutine that resumes after a pause of the process thus finds
	// the grant expired, even if the step has not run yet.
	until atomic.Pointer[time.Time]
	// missing is a redis.Missing, which every tick updates.
	missing atomic.Uint32
}

// validGrant returns this node's grant for a table, or nil. Safe for concurrent use.
func (sh *sharedState) validGrant(t *table, now time.Time) *grant {
	if g := t.batches.grant.Load(); g != nil && g.holder == sh.cfg.Actor && now.Before(*g.until.Load()) {
		return g
	}
	return nil
}

// tableHandoffFrame asks for the clocks of a table. It is resent until it is answered.
type tableHandoffFrame struct {
	_      struct{} `cbor:",toarray"`
	Number uint64
	Table  string
	Epoch  uint64
}

// tableHandoffReplyFrame has no clocks if the sender lacks the table. It lists the sender's peers,
// because two nodes that join at once may not have heard of each other.
type tableHandoffReplyFrame struct {
	_      struct{} `cbor:",toarray"`
	Number uint64
	Table  string
	Clocks [][]byte
	Peers  []clock.Actor
}

// tableHandoffs obtains and revokes this node's grants.
type tableHandoffs struct {
	piggyback
	home     *home
	catchUps *catchUps

	byTable  map[string]*tableHandoff
	last     uint64
	isClosed bool
}

// tableHandoff is the state of a table for which this node has wanted a grant.
type tableHandoff struct {
	t       *table
	waiting []*request
	// number is that of the attempt in progress, or 0. targets has the clocks of its members.
	number  uint64
	targets map[clock.Actor]*targetClocks
	// since is when the first attempt began, or zero unless the node is waiting for a grant.
	since, notBefore, forcedAt time.Time
}

// acquire returns the grant for a table. If there is none, it begins a handoff, after which the
// waiting requests are due again.
func (hs *tableHandoffs) acquire(t *table, waiting ...*request) *grant {
	hs.home.handoff.noteViewIn(t.isPerSite())
	if g := hs.shared.validGrant(t, hs.wall); g != nil {
		return g
	}
	h := hs.byTable[t.name]
	if h != nil && !h.isFor(t) {
		hs.abandon(h)
		h = nil
	}
	if h == nil {
		h = &tableHandoff{t: t}
		hs.byTable[t.name] = h
	}
	if h.waiting = append(h.waiting, waiting...); h.since.IsZero() {
		h.since = hs.now
		h.revoke()
		hs.advance(h)
	}
	return nil
}

// isFor is false if h is for an earlier table of that name, or from before a change of its scope.
func (h *tableHandoff) isFor(t *table) bool {
	return h.t.batches == t.batches && h.t.isPerSite() == t.isPerSite()
}

// revoke ends the grant, and makes the answers to the current attempt void.
func (h *tableHandoff) revoke() {
	h.t.batches.grant.Store(nil)
	h.number, h.targets = 0, nil
}

func (hs *tableHandoffs) revokeAll() {
	for _, h := range hs.byTable {
		h.revoke()
	}
}

// revokeIn is revokeAll for the tables of one scope.
func (hs *tableHandoffs) revokeIn(isPerSite bool) {
	for _, h := range hs.byTable {
		if h.t.isPerSite() == isPerSite {
			h.revoke()
		}
	}
}

// noteLostFrames lets handoffs in progress continue, since they fetch what was lost.
func (hs *tableHandoffs) noteLostFrames(isPerSite bool) {
	for _, h := range hs.byTable {
		if h.since.IsZero() && h.t.isPerSite() == isPerSite {
			h.revoke()
		}
	}
}

// isInUse reports whether this node has acted as the home of any table.
func (hs *tableHandoffs) isInUse() bool { return len(hs.byTable) > 0 }

// close ends all commits, and sends the last ones. The members ignore what arrives after this node's
// bye, so the next home would decide without them, and they would return later as siblings.
func (hs *tableHandoffs) close() {
	hs.isClosed = true
	for _, h := range hs.byTable {
		h.revoke()
		updateAll(h.t.parts[:], func() {}) // waits for a commit in progress
	}
	if hs.isInUse() {
		hs.outgoing.flush()
	}
}

// abandon stops wanting a grant, until a request asks for one again.
func (hs *tableHandoffs) abandon(h *tableHandoff) {
	h.revoke()
	h.since = time.Time{}
	hs.wake(h)
}

func (hs *tableHandoffs) wake(h *tableHandoff) {
	hs.home.due, h.waiting = append(hs.home.due, h.waiting...), nil
}

// publishHomes records the name of each Redis table's home.
func (hs *tableHandoffs) publishHomes() {
	for _, t := range hs.shared.store.tablesWhere((*table).hasSingleHome) {
		name := hs.shared.cfg.Name
		if p := hs.members.peers[hs.members.homeOf(t, "")]; p != nil {
			name = p.hello.Name
		}
		t.batches.homeName.Store(name)
	}
}

func (hs *tableHandoffs) tick() {
	hs.publishHomes()
	for _, h := range inOrder(hs.byTable) {
		t, err := hs.shared.store.table(h.t.name)
		switch g := h.t.batches.grant.Load(); {
		case err != nil || !h.isFor(t) || hs.stopped || hs.home.isClosed:
			hs.abandon(h)
			delete(hs.byTable, h.t.name)
		case g != nil:
			if hs.extend(g); g.isForced {
				hs.advance(h)
			}
			hs.noteMissing(h.t, g)
		case len(h.waiting) == 0 && hs.members.homeOf(t, "") != hs.shared.cfg.Actor && (h.number == 0 || hs.isSelfStale()):
			hs.abandon(h)
		case !h.since.IsZero():
			hs.excusePause(h)
			hs.dropStalledTransfers(h)
			hs.advance(h)
			hs.wake(h) // some may be late by now, or have another home
		}
	}
}

// excusePause keeps a pause of this process from counting as time that the members had to answer.
func (hs *tableHandoffs) excusePause(h *tableHandoff) {
	if hs.home.handoff.wasPaused() {
		h.since = hs.now.Add(-max(hs.lastTick.Sub(h.since), 0))
	}
}

// dropStalledTransfers lets repairs start again whose first pull has no answer. By their own timeout,
// two lost frames would be enough to force the grant. This one grows, in case the link is only slow.
func (hs *tableHandoffs) dropStalledTransfers(h *tableHandoff) {
	timeout := max(2*resendAfter, hs.now.Sub(h.since)/3)
	hs.members.repair.forgetTransfers(func(t *transfer) bool {
		return t.p.id.Table == h.t.name && t.step == 1 && t.chunk == nil && hs.now.Sub(t.alive) > timeout+hs.members.answerDelay(t.peer)
	})
}

func (hs *tableHandoffs) extend(g *grant) {
	g.until.Store(new(hs.wall.Add(hs.shared.cfg.SuspectAfter / 2)))
}

// advance sends what is due, and takes the grant once no member is left to wait for.
func (hs *tableHandoffs) advance(h *tableHandoff) {
	if hs.noteActivity(); hs.isClosed || hs.now.Before(h.notBefore) || hs.home.handoff.wasPaused() {
		return
	}
	if hs.isSelfStale() && hs.members.homeOf(h.t, "") == hs.shared.cfg.Actor {
		hs.takeGrantIfWanted(h) // it cannot catch up, and serves only its own clients
		return
	}
	if h.number == 0 {
		hs.last++
		h.number, h.targets = hs.last, map[clock.Actor]*targetClocks{}
		h.include(hs.inScope(h.t, clock.SortedActors(hs.members.liveActors())))
	}
	isComplete := true
	for _, a := range clock.SortedActors(h.targets) {
		if !hs.members.boot.standalone && hs.home.handoff.isAwaited(a) && !hs.catchUps.isReached(h.targets[a]) {
			isComplete = false
			hs.ask(h, a)
		}
	}
	if !h.since.IsZero() && (isComplete || hs.giveUpWaiting(h)) {
		hs.takeGrant(h)
	}
	if g := h.t.batches.grant.Load(); g != nil && isComplete {
		g.isForced, h.number, h.targets, h.forcedAt = false, 0, nil, time.Time{}
		hs.noteMissing(h.t, g)
	}
}

func (hs *tableHandoffs) takeGrantIfWanted(h *tableHandoff) {
	if !h.since.IsZero() {
		hs.takeGrant(h)
	}
}

func (hs *tableHandoffs) takeGrant(h *tableHandoff) {
	g := &grant{holder: hs.shared.cfg.Actor, isForced: true}
	hs.extend(g)
	hs.noteMissing(h.t, g)
	h.t.batches.grant.Store(g)
	h.since = time.Time{}
	hs.wake(h)
}

func (h *tableHandoff) include(members []clock.Actor) {
	for _, a := range members {
		if h.targets[a] == nil {
			h.targets[a] = &targetClocks{table: h.t.name, epoch: h.t.epoch}
		}
	}
}

// ask requests a member's clocks or, once they are known, starts a repair from it.
func (hs *tableHandoffs) ask(h *tableHandoff, member clock.Actor) {
	target := h.targets[member]
	if hs.now.Before(target.due) {
		return
	}
	if target.due = hs.now.Add(resendAfter + hs.members.answerDelay(member)); target.known {
		hs.send(member, LaneFast, hs.shared.codec.frame(frameProbe, probeOf(h.t.name, h.t.epoch, h.t.parts[:])))
		return
	}
	if p := hs.members.peers[member]; p != nil {
		p.reachability.expect(hs.now)
	}
	hs.transmit(member, frameTableHandoff, tableHandoffFrame{Number: h.number, Table: h.t.name, Epoch: h.t.epoch})
}

// giveUpWaiting reports whether a handoff has taken too long, and raises the alarm for that.
func (hs *tableHandoffs) giveUpWaiting(h *tableHandoff) bool {
	waited := hs.now.Sub(h.since)
	if hs.now.Sub(h.forcedAt) < forcedPeriod {
		return waited >= handoffTimeout+hs.members.answerDelay(clock.SortedActors(h.targets)...)
	}
	isOver := waited >= tableHandoffTimeout
	if isOver {
		h.forcedAt = hs.now
		hs.shared.report(Event{Kind: EventAlarm, Table: h.t.name, Err: errForcedGrant})
	}
	return isOver
}

func (hs *tableHandoffs) onHandoff(from clock.Actor, f tableHandoffFrame) error {
	if !hs.members.peers[from].hello.Ready {
		hs.home.handoff.heartbeats.askHello(from) // or this node would take the grant back at once
		return nil
	}
	if h := hs.byTable[f.Table]; h != nil {
		hs.yield(h, from)
	}
	reply := tableHandoffReplyFrame{Number: f.Number, Table: f.Table, Peers: clock.SortedActors(hs.members.peers)}
	for _, p := range hs.shared.store.replicated(f.Table, f.Epoch) {
		reply.Clocks = append(reply.Clocks, p.clock().AppendBinary(nil)) // waits for a commit in progress
	}
	if t, err := hs.shared.store.table(f.Table); err == nil {
		reply.Peers = hs.inScope(t, reply.Peers) // the asker may not know their sites yet
	}
	hs.transmit(from, frameTableHandoffReply, reply)
	return nil
}

// yield lets another node have the grant. If both keep wanting it, because their views differ, they
// take turns. Their pauses differ, so that they do not interrupt each other's every attempt.
func (hs *tableHandoffs) yield(h *tableHandoff, to clock.Actor) {
	h.revoke()
	pause := resendAfter + hs.members.answerDelay(to)
	if h.notBefore = hs.now.Add(pause / 2); to.Compare(hs.shared.cfg.Actor) < 0 {
		h.notBefore = hs.now.Add(2 * pause)
	}
}

func (hs *tableHandoffs) onReply(from clock.Actor, f tableHandoffReplyFrame) (err error) {
	hs.home.handoff.noteView()
	h := hs.byTable[f.Table]
	if h == nil || h.number != f.Number || h.targets[from] == nil || h.targets[from].known {
		return nil
	}
	if len(f.Clocks) > Partitions || slices.ContainsFunc(f.Peers, clock.Actor.IsZero) {
		return fmt.Errorf("%w: a handoff with %d clocks from the peers %v", errFrame, len(f.Clocks), f.Peers)
	}
	target := &targetClocks{table: h.t.name, epoch: h.t.epoch, known: true, clocks: map[int]clock.Clock{}}
	for i, encoded := range f.Clocks {
		if target.clocks[i], err = hs.retirement.parseClock(encoded); err != nil {
			return err
		}
		target.clocks[i] = hs.shared.clockInScope(h.t, target.clocks[i])
	}
	h.targets[from] = target
	h.include(hs.inScope(h.t, f.Peers))
	hs.advance(h)
	return nil
}
