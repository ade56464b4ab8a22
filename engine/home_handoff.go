package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

const (
	// handoffTimeout bounds how long a home waits for its peers' versions of a key.
	handoffTimeout = time.Second
	// maxHandoffKeys bounds the keys that a home remembers having read from its peers, and
	// handoffRetention is for how long.
	maxHandoffKeys   = 1 << 16
	handoffRetention = time.Minute
)

// handoffReads transfers keys to their new home. Before a home first decides a key after a
// membership change, it reads that key from all peers, one of which was the previous home. A peer
// answers only once it knows of the new home. So its answer includes everything that it has decided
// about the key, and it decides nothing afterwards. If the table's scope is the site, only the peers
// and the changes in this node's site matter.
type handoffReads struct {
	piggyback

	home       *home
	heartbeats *heartbeats

	// cluster and site are the current rounds of the tables with each scope. lastRound numbers both.
	cluster, site handoffRound
	lastRound     uint64
	// open holds the reads in progress, by number.
	open map[uint64]*handoffRead
	last uint64
	// left lists the peers that have said bye while this node was new.
	left []clock.Actor
}

// handoffRound is a period in which the choice of homes has not changed.
type handoffRound struct {
	// number is 0 before the first round. view is the value of homesView.
	number, view uint64
	// known holds the hashes of the keys that have been read in this round.
	known map[uint64]struct{}
	until time.Time
}

// handoffRead is one read, for the keys of one request.
type handoffRead struct {
	request            *request
	frame              handoffFrame
	pending            []clock.Actor
	resendAt, deadline time.Time
	// received holds the keys that each member has sent so far.
	received map[clock.Actor]map[string]bool
}

// frameFor returns the read without the keys that member has already sent.
func (q *handoffRead) frameFor(member clock.Actor) handoffFrame {
	f, received := q.frame, q.received[member]
	if len(received) == 0 {
		return f
	}
	f.Keys, f.Has = nil, nil
	for i, key := range q.frame.Keys {
		if !received[string(key)] {
			f.Keys, f.Has = append(f.Keys, key), append(f.Has, q.frame.Has[i])
		}
	}
	return f
}

// noteReceived records the keys of an answer, and reports whether any of them is new.
func (q *handoffRead) noteReceived(from clock.Actor, objects []mutationGroup) (isNew bool) {
	if q.received[from] == nil {
		q.received[from] = map[string]bool{}
	}
	for _, g := range objects {
		delta, _ := replica.ParseDelta(g.Delta) // it has been parsed and joined already
		for _, o := range delta.Objects {
			isNew = isNew || !q.received[from][o.Key]
			q.received[from][o.Key] = true
		}
	}
	return isNew
}

// isCurrent reports whether this node has the peers' versions of a request's keys.
func (hr *handoffReads) isCurrent(t *table, r *request, isHome bool) bool {
	round := hr.noteViewIn(t.isPerSite())
	if !t.isReplicated() || hr.members.boot.standalone || isHome && hr.isSelfStale() {
		return true
	}
	if r.handoffRound == round.number {
		if isHome {
			hr.remember(t, r)
		}
		return true
	}
	return isHome && !hr.wasPaused() && !slices.ContainsFunc(r.ws, func(w replica.Write) bool {
		_, known := round.known[handoffKey(t, w.Key)]
		return !known
	})
}

func (hr *handoffReads) roundOf(isPerSite bool) *handoffRound {
	if isPerSite {
		return &hr.site
	}
	return &hr.cluster
}

// noteView is noteViewIn for the scopes that are in use.
func (hr *handoffReads) noteView() {
	if hr.noteViewIn(false); hr.site.number != 0 {
		hr.noteViewIn(true)
	}
}

// noteViewIn returns the round of a scope. It starts a new one if the choice of homes may have changed.
func (hr *handoffReads) noteViewIn(isPerSite bool) *handoffRound {
	round := hr.roundOf(isPerSite)
	if view := hr.members.homesView(isPerSite); view != round.view || round.number == 0 {
		round.view = view
		hr.newRoundIn(isPerSite)
	}
	return round
}

// wasPaused reports whether this process has just been paused for so long that the others may have
// chosen another home meanwhile.
func (hr *handoffReads) wasPaused() bool {
	return hr.now.Sub(hr.lastTick) >= hr.shared.cfg.SuspectAfter/2
}

// newRound discards all completed reads, and makes those in progress stale.
func (hr *handoffReads) newRound() {
	hr.newRoundIn(false)
	if hr.site.number != 0 { // a first round would make noteView watch a scope that no table has
		hr.newRoundIn(true)
	}
}

// newRoundIn is newRound for the tables of one scope.
func (hr *handoffReads) newRoundIn(isPerSite bool) {
	hr.lastRound++
	round := hr.roundOf(isPerSite)
	round.number, round.known = hr.lastRound, nil
	hr.home.tables.revokeIn(isPerSite)
}

// invalidate makes each key be read again, because mutations of a peer may have been lost on their way
// here.
func (hr *handoffReads) invalidate(from *peer) {
	if hr.invalidateIn(false); hr.isInSite(from) {
		hr.invalidateIn(true)
	}
}

func (hr *handoffReads) invalidateIn(isPerSite bool) {
	hr.roundOf(isPerSite).known = nil
	hr.home.tables.noteLostFrames(isPerSite)
}

func (hr *handoffReads) remember(t *table, r *request) {
	round := hr.roundOf(t.isPerSite())
	if round.known == nil || len(round.known) >= maxHandoffKeys {
		round.known, round.until = map[uint64]struct{}{}, hr.now.Add(handoffRetention)
	}
	for _, w := range r.ws {
		round.known[handoffKey(t, w.Key)] = struct{}{}
	}
}

// handoffKey hashes a key together with its table's storage, on which its home also depends.
func handoffKey(t *table, key string) uint64 {
	return xxh3.HashStringSeed(string(t.options.Storage), tokenBinding(t, key))
}

// begin starts to read the keys of a request. The request is due again when all peers have
// answered.
func (hr *handoffReads) begin(t *table, r *request) {
	hr.last++
	r.handoffRound = hr.roundOf(t.isPerSite()).number
	q := &handoffRead{request: r, frame: handoffFrame{Number: hr.last, Table: t.name, Epoch: t.epoch}}
	q.received = map[clock.Actor]map[string]bool{}
	for _, w := range r.ws {
		has := replica.VersionTagOf(t.partition(w.Key).versions(w.Key))
		q.frame.Keys, q.frame.Has = append(q.frame.Keys, []byte(w.Key)), append(q.frame.Has, []byte(has))
	}
	if t.isReplicated() && !hr.members.boot.standalone {
		q.pending = hr.inScope(t, clock.SortedActors(hr.members.liveActors()))
	}
	q.deadline = hr.now.Add(handoffTimeout + hr.members.answerDelay(q.pending...))
	hr.open[hr.last] = q
	hr.advance(q)
}

// isAwaited reports whether an answer can be expected from a. A node that has just started also
// waits for members that it has not met yet.
func (hr *handoffReads) isAwaited(a clock.Actor) bool {
	if p := hr.members.peers[a]; p != nil {
		return !p.isStandalone() && !p.reachability.isUnresponsive
	}
	return a != hr.shared.cfg.Actor && hr.isNew() && !slices.Contains(hr.left, a)
}

// isNew reports whether this node has started so recently that it may not have met all running members.
func (hr *handoffReads) isNew() bool { return hr.now.Sub(hr.started) < hr.shared.cfg.SuspectAfter }

// noteBye keeps a new node from waiting for a peer that has left, as if it had yet to meet it.
func (hr *handoffReads) noteBye(from clock.Actor) {
	if hr.isNew() {
		hr.left = append(hr.left, from)
	}
}

// advance completes a read, or resends it to the members that have not answered.
func (hr *handoffReads) advance(q *handoffRead) {
	q.pending = slices.DeleteFunc(q.pending, func(a clock.Actor) bool { return !hr.isAwaited(a) })
	switch {
	case len(q.pending) == 0 || !hr.now.Before(q.deadline):
		delete(hr.open, q.frame.Number)
		hr.home.due = append(hr.home.due, q.request)
	case !hr.now.Before(q.resendAt):
		for _, a := range q.pending {
			q.resendAt = hr.now.Add(resendAfter + hr.members.answerDelay(q.pending...) + hr.transmit(a, frameHandoff, q.frameFor(a)))
		}
	}
}

func (hr *handoffReads) tick() {
	hr.checkReachability()
	if hr.wasPaused() {
		hr.newRound()
	}
	for _, round := range [...]*handoffRound{&hr.cluster, &hr.site} {
		if hr.now.After(round.until) {
			round.known = nil
		}
	}
	for _, q := range inOrder(hr.open) {
		hr.advance(q)
	}
}

// onHandoff answers a home's read, once this node sees that home as ready.
func (hr *handoffReads) onHandoff(from clock.Actor, f handoffFrame) error {
	if len(f.Keys) != len(f.Has) {
		return fmt.Errorf("%w: %d keys with %d names of versions", errFrame, len(f.Keys), len(f.Has))
	}
	if !hr.members.peers[from].hello.Ready {
		hr.heartbeats.askHello(from)
		return nil
	}
	if f.Table == leaveQuestion && !hr.home.mayLeave(hr.members.peers[from]) {
		return nil
	}
	var keys []string
	if t, err := hr.shared.store.tableAt(f.Table, f.Epoch); err == nil {
		for i, b := range f.Keys {
			key := string(b)
			delete(hr.roundOf(t.isPerSite()).known, handoffKey(t, key)) // another node is now deciding this key
			if replica.VersionTagOf(t.partition(key).versions(key)) != replica.VersionTag(f.Has[i]) {
				keys = append(keys, key)
			}
		}
	}
	hr.transmit(from, frameHandoffReply, handoffReplyFrame{Number: f.Number, Retirements: hr.retirement.digest, Objects: hr.pack(f.Table, f.Epoch, keys, from)})
	return nil
}

// onHandoffReply merges an answer. An answer is silently truncated at maxHomeBytes, so the member
// is asked again for the remaining keys until it has sent them all or sends none.
func (hr *handoffReads) onHandoffReply(from clock.Actor, f handoffReplyFrame) error {
	if stop := hr.home.stop; stop != nil {
		stop.noteReply(from, f.Number)
	}
	q := hr.open[f.Number]
	if q == nil {
		return nil
	}
	if joined, err := hr.join(from, f.Retirements, f.Objects); !joined {
		return err
	}
	switch isNew := q.noteReceived(from, f.Objects); {
	case len(f.Objects) == 0 || len(q.frameFor(from).Keys) == 0:
		q.pending = slices.DeleteFunc(q.pending, func(a clock.Actor) bool { return a == from })
	case isNew:
		q.resendAt, q.deadline = hr.now, hr.now.Add(handoffTimeout+hr.members.answerDelay(q.pending...))
	}
	hr.advance(q)
	return nil
}

// reachability tracks whether a peer that this node hears also hears this node. An unresponsive
// peer is not chosen as a home. Otherwise a link that fails in one direction would block writes for
// as long as it stays broken.
type reachability struct {
	// since is when the oldest unanswered frame was sent to it, or zero if there is none.
	since, asked   time.Time
	isUnresponsive bool
}

// expect notes that the peer was sent a frame that it must answer.
func (h *reachability) expect(now time.Time) {
	if h.since.IsZero() {
		h.since, h.asked = now, now
	}
}

// note resets the state if a frame from the peer is an answer.
func (h *reachability) note(kind frameKind) {
	if kind == frameAck || kind == frameApplied || kind == frameAnswer || kind == frameHandoffReply || kind == frameBatchAnswer || kind == frameTableHandoffReply {
		*h = reachability{}
	}
}

// checkReachability pings, with an empty handoff read, the peers whose answer is overdue, and marks
// those that stay silent as unresponsive.
func (hr *handoffReads) checkReachability() {
	for _, p := range hr.members.sorted {
		h := &p.reachability
		switch {
		case h.since.IsZero():
		case p.isStandalone() || !hr.members.boot.ready || hr.stopped || hr.wasPaused():
			*h = reachability{}
		case hr.now.Sub(h.asked) >= resendAfter+hr.members.answerDelay(p.actor):
			h.asked, h.isUnresponsive = hr.now, hr.now.Sub(h.since) > hr.answerTimeout(p, h.since)
			hr.transmit(p.actor, frameHandoff, handoffFrame{})
		}
	}
}
