package engine

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

const (
	// frameBytes is the size at which a mutation frame is full.
	frameBytes = 256 << 10
	// sentRetention is how long a sent frame is remembered, so that a late ack still counts. The time in the queue of
	// a slow link comes on top.
	sentRetention = 10 * time.Second
)

// outgoing sends local mutations to the peers, tracks their acknowledgements, and applies the
// mutations that peers send. See the overview in write_request.go.
type outgoing struct {
	*env

	members    *membership
	boot       *boot
	retirement *retirement
	repair     *repairs
	ackTracker *ackTracker
	conflicts  *conflictManager
	// catchUps is notified of acknowledgements.
	catchUps *catchUps

	sequence uint64
	sent     map[uint64]*sentFrame
	acks     pendingAcks
	// buffer holds the delta being sent or received, and encoded the groups of the next frame. Both
	// are reused to avoid allocations.
	buffer  replica.Buffer
	encoded []byte
	// parked holds the frames that wait for a version, oldest first; see write_parked.go.
	parked      []parkedFrame
	parkedBytes int
}

type sentFrame struct {
	groups  []sentGroup
	missing []clock.Actor
	at      time.Time
}

type sentGroup struct {
	p    *partition
	dots []clock.Dot
}

func newOutgoing() outgoing {
	return outgoing{sent: map[uint64]*sentFrame{}, acks: newPendingAcks()}
}

// flush sends the mutations in the replicas' outboxes. A frame holds whatever has accumulated
// since the last flush.
func (o *outgoing) flush() {
	for !o.isWindowFull() && !o.stopped {
		toSend := o.shared.store.takeToSend()
		if len(toSend) == 0 {
			return
		}
		o.noteActivity()
		if len(o.members.sorted) == 0 || o.boot.standalone {
			o.shared.store.unprunedBytes.Add(o.shared.store.discard(toSend)) // peers that connect later catch up by repair
			if o.members.home.tables.isInUse() {
				o.sequence++ // a home that still hears this node must notice a gap, and repeat its handoff
			}
			return
		}
		o.flushPartitions(toSend)
	}
}

func (o *outgoing) flushPartitions(toSend []*partition) {
	f, sent := mutationsFrame{Groups: make([]mutationGroup, 0, len(toSend))}, make([]sentGroup, 0, len(toSend))
	size := 0
	for i, p := range toSend {
		if o.isWindowFull() {
			o.shared.store.putBack(toSend[i:])
			break
		}
		group, own, bytes, more := o.drain(p)
		if more {
			o.shared.store.markToSend(p)
		}
		if len(own) == 0 {
			continue
		}
		f.Groups = append(f.Groups, group)
		sent = append(sent, sentGroup{p: p, dots: own})
		if size += bytes; size >= frameBytes {
			o.sendMutations(f, sent, size)
			f, sent, size = mutationsFrame{}, nil, 0
		}
	}
	if len(f.Groups) > 0 {
		o.sendMutations(f, sent, size)
	}
}

// drain takes up to one frame of mutations from a partition's outbox. It returns their dots, their size
// once their patches are expanded, and whether the outbox has more.
func (o *outgoing) drain(p *partition) (g mutationGroup, own []clock.Dot, bytes int, more bool) {
	p.hasOutgoing.Store(false)
	implied := o.shared.store.abbreviationOfGroup(p)
	p.update(func(r *replica.Replica) {
		var delta replica.Delta
		delta, own = r.DrainTo(&o.buffer, frameBytes)
		start := len(o.encoded)
		o.encoded = delta.WithPatches().AppendAbbreviated(o.encoded, implied)
		g, more = mutationGroup{ID: p.id, Delta: o.encoded[start:]}, r.Pending() > 0
		bytes = max(len(g.Delta), delta.ValueBytes())
		sent := p.backlogBytes
		if more {
			sent = min(bytes, p.backlogBytes)
		}
		p.backlogBytes -= sent
		o.shared.store.backlog.release(sent)
	})
	return g, own, bytes, more
}

func (o *outgoing) sendMutations(f mutationsFrame, sent []sentGroup, size int) {
	o.sequence++
	f.Sequence, f.Retirements = o.sequence, o.retirement.digest
	s := &sentFrame{groups: sent, at: o.now}
	s.missing = o.sendToAll(f.Sequence, o.shared.codec.frame(frameMutations, f), size)
	o.encoded = o.encoded[:0]
	o.shared.store.unprunedBytes.Add(int64(size))
	if len(s.missing) > 0 {
		o.sent[f.Sequence] = s
	}
}

func (o *outgoing) onMutations(from clock.Actor, f mutationsFrame) error {
	member, ok := o.members.peers[from]
	if !ok {
		return nil
	}
	if f.Sequence > member.sequence+1 {
		o.noteLostFrames(member)
	}
	member.sequence, member.arriving = max(member.sequence, f.Sequence), time.Time{}
	if len(f.Groups) == 0 { // a fence: the member is in its final sync, or past it
		member.isCopying = false
	}
	o.applyMutations(member, f)
	return nil
}

// noteLostFrames starts a repair at once.
func (o *outgoing) noteLostFrames(member *peer) {
	member.nextSync = o.now
	o.members.home.handoff.invalidate(member)
}

// applyMutations applies a frame group by group, and queues an ack for the groups that were applied.
func (o *outgoing) applyMutations(member *peer, f mutationsFrame) {
	ack, applied := frameAcked{Sequence: f.Sequence}, make([]*partition, len(f.Groups))
	known := o.retirement.knowsRetirementsOf(member.actor, f.Retirements)
	for i, g := range f.Groups {
		if known && len(g.Delta) > 0 {
			applied[i] = o.applyMutationGroup(member, f, i)
		}
		if applied[i] == nil {
			ack.Skipped = append(ack.Skipped, i)
		}
	}
	o.acks.add(member.actor, ack, applied, o.shared.isDiskBehind())
}

// applyMutationGroup returns the partition of the frame's group i, or nil unless it has applied all of it.
func (o *outgoing) applyMutationGroup(member *peer, f mutationsFrame, i int) *partition {
	g := f.Groups[i]
	applied, err := o.applyFitting(g, fromBroadcast)
	if err != nil {
		o.shared.report(Event{Kind: EventError, Table: g.ID.Table, Peer: member.actor.Short(), Err: err})
		return nil
	}
	p := o.shared.store.find(g.ID)
	if p == nil || o.shared.isFrozen(p) {
		return nil
	}
	awaited := applied.awaitedParent
	if len(applied.missingSources) > 0 {
		o.noteLostFrames(member)
		awaited = cmp.Or(awaited, p.awaitedSources(applied.missingSources))
	}
	if awaited != nil {
		o.parkGroup(member, f, i, *awaited)
	}
	if !applied.hasAll {
		return nil
	}
	return p
}

// groupSource says how a group of objects has reached this node.
type groupSource int

const (
	// fromBroadcast is a frame of mutations.
	fromBroadcast groupSource = iota
	// fromRequest is a frame of the home protocol, or another answer with only the newest records of its keys.
	fromRequest
	// fromHistoryFetch is an answer with all the records that this node lacks.
	fromHistoryFetch
)

// appliedGroup is the outcome of applyFitting.
type appliedGroup struct {
	// hasAll is false if any object was left out. The other fields give two of the reasons. The rest are an error, a lack of
	// room, and a clock that could not be expanded.
	hasAll         bool
	missingSources []clock.Dot
	awaitedParent  *awaitedVersions
}

// applyFitting merges the objects of one partition. Anything that cannot be applied now is left out, and recovered later
// by repair.
func (o *outgoing) applyFitting(g mutationGroup, source groupSource) (out appliedGroup, _ error) {
	p := o.shared.store.find(g.ID)
	if p == nil || o.shared.isFrozen(p) {
		return appliedGroup{hasAll: true}, nil
	}
	delta, ok, err := o.shared.store.parseGroup(&o.buffer, p, g.Delta)
	if !ok {
		return out, err
	}
	out.missingSources = delta.MissingSources()
	expandedBytes := delta.ExpandedBytes()
	if expandedBytes > 0 || len(out.missingSources) > 0 {
		o.shared.store.counters.patchedBytes.Add(uint64(expandedBytes))
		o.shared.store.counters.missedPatches.Add(uint64(len(out.missingSources)))
	}
	delta.Objects = slices.DeleteFunc(delta.Objects, func(object replica.Packed) bool { return o.shared.store.hasLostMutation(p, object) })
	delta = delta.Without(o.shared.store.isRetired)
	if source != fromHistoryFetch {
		out.awaitedParent = o.removeEarlyEdits(p, &delta)
	}
	hasRoom := o.repair.keepFitting(p, &delta, len(g.Delta), source != fromBroadcast)
	out.hasAll = hasRoom && out.awaitedParent == nil && len(out.missingSources) == 0
	o.shared.store.unprunedBytes.Add(int64(len(g.Delta) + expandedBytes))
	var changed []string
	p.update(func(r *replica.Replica) {
		before := r.NumConflicts()
		changed, err = r.Receive(delta)
		changed = o.relevantKeys(p, changed, before+r.NumConflicts())
	})
	if err != nil {
		err = o.repair.restartIfOwnActor(err)
		out.hasAll = out.hasAll && err == nil
		return out, err
	}
	o.changed(p, changed)
	return out, nil
}

// relevantKeys filters the changed keys down to those that need further processing. There are none
// if the partition belongs to a table and had no conflicts before or after the change. It also
// removes erased versions, before anybody can read them, and records the keys' use if the table is a cache. The
// partition must be locked.
func (o *outgoing) relevantKeys(p *partition, keys []string, conflicts int) []string {
	if p != o.shared.store.catalogue && o.shared.mayBeErasedLocked(p) {
		t := &table{name: p.id.Table} // the store cannot be asked under this lock, and a replicated table needs only its name
		for _, key := range keys {
			o.shared.removeErasedLocked(t, p, key)
		}
	}
	o.shared.store.caches.noteReceivedLocked(p, keys)
	if conflicts == 0 && p != o.shared.store.catalogue {
		return nil
	}
	return keys
}

// changed reacts to keys that were changed other than by a client: it refreshes the catalogue's
// facts, or looks for conflicts.
func (o *outgoing) changed(p *partition, keys []string) {
	if len(keys) == 0 {
		return
	}
	if p == o.shared.store.catalogue {
		o.shared.report(o.shared.store.refresh(keys)...)
		return
	}
	t, err := o.shared.store.tableAt(p.id.Table, p.id.Epoch)
	if err != nil {
		return
	}
	o.conflicts.noticeConflict(t, keys...)
}

func (o *outgoing) confirmSent(seq uint64, s *sentFrame, by clock.Actor) {
	s.missing = slices.DeleteFunc(s.missing, func(a clock.Actor) bool { return a == by })
	if len(s.missing) == 0 {
		delete(o.sent, seq)
	}
}

// forgetSent stops expecting acks from a member that has disconnected.
func (o *outgoing) forgetSent(member clock.Actor) {
	for seq, s := range o.sent {
		o.confirmSent(seq, s, member)
	}
}

// expireSent forgets frames that were not acknowledged in time. Repair delivers their contents.
func (o *outgoing) expireSent() {
	for seq, s := range o.sent {
		switch age := o.now.Sub(s.at); {
		case age > sentRetention/2 && o.isQueued(seq, s):
			s.at = o.now
		case age > sentRetention:
			delete(o.sent, seq)
		}
	}
	o.expireWindows()
	o.tickParked()
	o.buffer, o.encoded = replica.Buffer{}, nil // release any large values
}

// isQueued reports whether a frame is still on its way to a member that makes progress.
func (o *outgoing) isQueued(sequence uint64, s *sentFrame) bool {
	return slices.ContainsFunc(s.missing, func(a clock.Actor) bool {
		p := o.members.peers[a]
		isInWindow := p != nil && len(p.window.frames) > 0 && p.window.frames[0].sequence <= sequence
		return isInWindow && o.now.Sub(p.progress.last(o.now)) <= sentRetention
	})
}

// pendingAcks collects the acknowledgements that the current step owes to the senders of mutations.
// Once a member acknowledges a mutation, others may drop their last copy of what it replaced, so a
// mutation of a persistent table is acknowledged only when it is on disk. For lazily synced tables
// the sender also gets an immediate frameApplied. That only lets it answer its clients: it drops no
// data because of it.
type pendingAcks struct {
	// The acks are grouped by when they may be sent: volatile ones cover no persistent partition
	// and go at once, durable ones force a disk write and follow it, and lazy ones follow the next
	// disk write without forcing it.
	volatile, durable, lazy map[clock.Actor][]frameAcked
	// applied reports the groups of lazily synced partitions that are now in memory.
	applied map[clock.Actor][]frameAcked
}

func newPendingAcks() pendingAcks {
	return pendingAcks{
		volatile: map[clock.Actor][]frameAcked{}, durable: map[clock.Actor][]frameAcked{}, lazy: map[clock.Actor][]frameAcked{},
		applied: map[clock.Actor][]frameAcked{},
	}
}

// add queues the ack for one mutation frame. applied holds the partition of each of the frame's
// groups, or nil for a group that was skipped. While the disk is behind, nothing is synced lazily.
func (a *pendingAcks) add(to clock.Actor, ack frameAcked, applied []*partition, isDiskBehind bool) {
	durable, lazy := 0, 0
	for _, p := range applied {
		if p != nil && p.isPersistent() {
			if durable++; p.isLazySync() && !isDiskBehind {
				lazy++
			}
		}
	}
	if lazy > 0 {
		a.applied[to] = append(a.applied[to], lazyGroupsOnly(ack.Sequence, applied))
	}
	switch durable {
	case 0:
		a.volatile[to] = append(a.volatile[to], ack)
	case lazy:
		a.lazy[to] = append(a.lazy[to], ack)
	default:
		a.durable[to] = append(a.durable[to], ack)
	}
}

// lazyGroupsOnly returns an ack that covers only the groups of lazily synced partitions.
func lazyGroupsOnly(sequence uint64, applied []*partition) frameAcked {
	ack := frameAcked{Sequence: sequence}
	for i, p := range applied {
		if p == nil || !p.isPersistent() || !p.isLazySync() {
			ack.Skipped = append(ack.Skipped, i)
		}
	}
	return ack
}

func (o *outgoing) sendAcks() {
	send := func(acks map[clock.Actor][]frameAcked, kind frameKind, early, lazy bool) {
		if len(acks) == 0 {
			return
		}
		for _, to := range clock.SortedActors(acks) {
			o.do(Transmit{To: to.String(), Lane: LaneFast, Payload: o.shared.codec.frame(kind, ackFrame{Acks: acks[to]}), early: early, lazy: lazy})
		}
		clear(acks)
	}
	send(o.acks.applied, frameApplied, true, false)
	send(o.acks.volatile, frameAck, true, false)
	send(o.acks.durable, frameAck, false, false)
	send(o.acks.lazy, frameAck, false, true)
}

func (o *outgoing) onAck(from clock.Actor, f ackFrame) error {
	o.confirmed(from, f, func(g sentGroup) { g.p.witnessDots(from, g.dots) })
	for _, a := range f.Acks {
		if s, ok := o.sent[a.Sequence]; ok && len(a.Skipped) == 0 { // a skipped group may be applied later
			o.confirmSent(a.Sequence, s, from)
		}
	}
	o.catchUps.confirmed(from, f)
	return nil
}

// onApplied records that a member has mutations in memory that it has yet to write to disk.
func (o *outgoing) onApplied(from clock.Actor, f ackFrame) error {
	o.confirmed(from, f, func(g sentGroup) { o.ackTracker.noteApplied(from, g.p, g.dots) })
	return nil
}

// confirmed calls note for each group that f acknowledges, advances the sender's window, and
// rechecks the writers that wait for those partitions.
func (o *outgoing) confirmed(from clock.Actor, f ackFrame, note func(sentGroup)) {
	touched := make([]*partition, 0, Partitions)
	var last uint64
	for _, a := range f.Acks {
		last = max(last, a.Sequence)
		s, ok := o.sent[a.Sequence]
		if !ok {
			continue
		}
		for i, g := range s.groups {
			if !slices.Contains(a.Skipped, i) {
				note(g)
				touched = append(touched, g.p)
			}
		}
	}
	if p, ok := o.members.peers[from]; ok {
		p.confirmIn(&p.window, last, o.now)
	}
	o.ackTracker.checkWaiters(touched)
}

const (
	// windowBytes bounds the unacknowledged bytes sent to one peer. While any peer's window is
	// full, mutations stay in the outboxes, where writes to the same key coalesce.
	windowBytes = 8 << 20
	// windowTimeout is how long a full window may stall sending to all peers. After that the slow
	// peer is marked as behind, and skipped.
	windowTimeout = time.Second
	// maxBacklog bounds the bytes of keys and values that wait to be sent. Beyond it writes block,
	// and eventually fail with ErrOverloaded.
	maxBacklog = 64 << 20
)

// window is the flow-control window of one peer: the frames that it has not acknowledged yet.
type window struct {
	frames []windowFrame // in sequence order
	bytes  int
	limit  int       // zero means windowBytes
	full   time.Time // when the window filled up; zero while it has room
	// behind marks a peer that cannot keep up. It gets no more mutations until its window has
	// drained. It notices the gap in the sequence numbers, and catches up by repair at its own
	// pace.
	behind bool
}

type windowFrame struct {
	sequence uint64
	bytes    int
	at       time.Time
}

func (w *window) add(sequence uint64, size int, now time.Time) {
	w.frames = append(w.frames, windowFrame{sequence: sequence, bytes: size, at: now})
	w.bytes += size
	w.noteFull(now)
}

func (w *window) isFull() bool { return w.bytes >= orDefault(w.limit, windowBytes) }

func (w *window) noteFull(now time.Time) {
	if w.isFull() && w.full.IsZero() {
		w.full = now
	}
}

// confirm frees the frames up to and including sequence. The network keeps order, so earlier frames
// have either arrived or are lost.
func (w *window) confirm(sequence uint64) {
	w.free(func(f windowFrame) bool { return f.sequence <= sequence })
}

// expire frees frames that are old enough to count as lost, and reports whether the peer has just
// fallen behind. lastProgress is when the peer has last made any.
func (w *window) expire(now, lastProgress time.Time) (fallsBehind bool) {
	if now.Sub(lastProgress) > sentRetention {
		w.free(func(f windowFrame) bool { return now.Sub(f.at) > sentRetention })
	}
	fallsBehind = !w.behind && !w.full.IsZero() && now.Sub(w.full) > windowTimeout
	w.behind = w.behind || fallsBehind
	return fallsBehind
}

func (w *window) free(gone func(windowFrame) bool) {
	n := 0
	for n < len(w.frames) && gone(w.frames[n]) {
		w.bytes -= w.frames[n].bytes
		n++
	}
	w.frames = w.frames[n:] // avoids moving the remaining frames
	if !w.isFull() {
		w.full = time.Time{}
	}
	if w.bytes == 0 {
		w.behind = false
	}
}

// isWindowFull reports whether sending is stalled by the full window of a peer that is not behind.
func (o *outgoing) isWindowFull() bool {
	return slices.ContainsFunc(o.members.sorted, func(p *peer) bool { return !p.window.behind && p.window.isFull() })
}

// expireWindows detects peers that cannot keep up.
func (o *outgoing) expireWindows() {
	for _, p := range o.members.sorted {
		p.window.limit = o.shared.windowLimit()
		p.window.noteFull(o.now)
		if p.window.expire(o.now, p.progress.last(o.now)) {
			o.reportBehind(p)
		}
		o.maybeSkipOtherSite(p)
	}
}

// maybeSkipOtherSite marks a member of another site as behind as soon as its window is full, if some
// table's scope is the site. All tables share the frames, so its writes would otherwise slow down to
// the speed of the link.
func (o *outgoing) maybeSkipOtherSite(p *peer) {
	if p.window.isFull() && !p.window.behind && !o.isInSite(p) && len(o.shared.store.tablesWhere((*table).isPerSite)) > 0 {
		p.window.behind = true
		o.reportBehind(p)
	}
}

func (o *outgoing) reportBehind(p *peer) {
	o.shared.report(Event{Kind: EventBehind, Peer: p.hello.Name, Attrs: []slog.Attr{slog.Int("unconfirmed_bytes", p.window.bytes)}})
}

// sendToAll sends a mutation frame to all peers that are not behind, and returns them. It
// broadcasts only if that is every member, because the network would otherwise queue the frame for
// slow and unreachable members too.
func (o *outgoing) sendToAll(sequence uint64, frame []byte, size int) []clock.Actor {
	to := make([]clock.Actor, 0, len(o.members.sorted))
	for _, p := range o.members.sorted {
		if !p.window.behind {
			p.window.add(sequence, size, o.now)
			p.window.behind = p.isCopying && p.window.isFull() // a starting node must not stall the others
			o.maybeSkipOtherSite(p)
			p.reachability.expect(o.now)
			to = append(to, p.actor)
		}
	}
	if len(to) == len(o.members.sorted) && !o.shared.published.Load().hasAbsentMembers() {
		o.members.broadcast(frame)
		return to
	}
	for _, member := range to {
		o.send(member, LaneFast, frame)
	}
	return to
}

// backlog counts the bytes that were written locally and have not been sent yet. Safe for
// concurrent use.
type backlog struct {
	mu      sync.Mutex // guards what follows
	bytes   int
	limit   int
	refused uint64
	room    chan struct{} // closed and replaced to wake blocked writers
	awaited bool
}

func newBacklog() *backlog { return &backlog{limit: maxBacklog, room: make(chan struct{})} }

// setLimit takes effect with the next call of reserve or release.
func (b *backlog) setLimit(bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit = bytes
}

// reserve claims size bytes and returns nil. If the backlog is full, it instead returns a channel
// that is closed when the caller should retry.
func (b *backlog) reserve(size int) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes < b.limit {
		b.bytes += size
		return nil
	}
	b.awaited = true
	return b.room
}

// release returns reserved bytes, and wakes blocked writers if there is room now.
func (b *backlog) release(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes -= size
	if b.awaited && b.bytes < b.limit {
		close(b.room)
		b.room, b.awaited = make(chan struct{}), false
	}
}

// refuse counts a write that found the backlog full, and returns its error.
func (b *backlog) refuse() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refused++
	return fmt.Errorf("%w: %d MiB wait to be sent to other nodes; nothing was written", kv.ErrOverloaded, b.bytes>>20)
}

func (b *backlog) counts() (bytes int, refused uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes, b.refused
}

// awaitRoom reserves backlog room for a write. It fails with ErrOverloaded after waiting for
// AckTimeout.
func (e *Engine) awaitRoom(ctx context.Context, size int) error {
	b := e.shared.store.backlog
	again := b.reserve(size)
	if again == nil {
		return nil
	}
	e.wakeLoop()
	timer := time.NewTimer(e.shared.cfg.AckTimeout)
	defer timer.Stop()
	for ; again != nil; again = b.reserve(size) {
		select {
		case <-again:
		case <-timer.C:
			return b.refuse()
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", b.refuse(), ctx.Err())
		case <-e.ctx.Done():
			return kv.ErrClosed
		}
	}
	return nil
}

// countWindows updates the send-window gauges.
func (o *outgoing) countWindows() {
	most, behind := 0, 0
	for _, p := range o.members.sorted {
		most = max(most, p.window.bytes)
		if p.window.behind {
			behind++
		}
	}
	o.shared.store.counters.unconfirmed.Store(int64(most))
	o.shared.store.counters.behind.Store(int64(behind))
}
