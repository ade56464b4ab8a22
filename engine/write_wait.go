package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// ackTracker tracks the writers that wait for acknowledgements, indexed by partition.
type ackTracker struct {
	*env

	members   *membership
	boot      *boot
	persister *persister

	waiters map[*partition][]*waiter
	// round counts the calls of checkWaiters, so that each call checks a waiter only once.
	round uint64
	// applied records, for lazily synced partitions, what members have in memory but perhaps not on
	// disk.
	applied map[*partition]*inMemory
}

// inMemory holds the dots of one partition that each member has applied in memory. It is kept
// briefly even without waiters, since a report can arrive before the writer registers.
type inMemory struct {
	by     map[clock.Actor]*clock.Clock
	isIdle bool // no report has arrived since the last tick
}

func newAckTracker() ackTracker {
	return ackTracker{waiters: map[*partition][]*waiter{}, applied: map[*partition]*inMemory{}}
}

// waiter is a write that waits until enough members have its dots.
type waiter struct {
	dots  []waitDot
	level kv.AckLevel
	// table is set if the home nodes of the keys must have the dots too; see isAtHome.
	table *table
	// onDisk is set for a table on disk, where only members that persist it count.
	onDisk bool
	// batch is the number of a batch after which this node's disk has the dots, or 0 if that is not known.
	batch uint64
	// isPerSite is set if only the members of this node's site count; see site_levels.go.
	isPerSite bool
	// lazySync means that it is enough for those members to have the dots in memory.
	lazySync bool
	// isStaged is set if the dots are in a staged table, for which no acks come once it has been discarded.
	isStaged bool
	// isRemoval is set if the writes only delete keys.
	isRemoval bool
	// timeout bounds the wait. If followsProgress is set, it counts from the last progress of a member that lacks the dots;
	// see member_progress.go. began and deadline are set when the wait begins.
	timeout         time.Duration
	followsProgress bool
	began, deadline time.Time
	// numLacking is how many dots the members lacked in all at the time counted, or 0 before the first count.
	numLacking int
	counted    time.Time
	// done is called once, from the step, with the number of members that have all dots, including
	// this one.
	done func(acked int, err error)
	over bool
	// checked is the last round in which the waiter was checked.
	checked uint64
	// first backs dots for a single write, which saves an allocation.
	first [1]waitDot
}

type waitDot struct {
	p   *partition
	dot clock.Dot
	key string
}

// newWaiter returns a waiter for writes that were applied locally.
func newWaiter(t *table, ws []replica.Write, done []replica.Written, level kv.AckLevel, timeout time.Duration) *waiter {
	if !t.isReplicated() {
		level = kv.AckLocal
	}
	w := &waiter{level: level, onDisk: t.options.Storage == kv.OnDisk, isPerSite: t.isPerSite(), lazySync: t.parts[0].isLazySync(), timeout: timeout}
	w.dots, w.isRemoval = w.first[:0], !slices.ContainsFunc(ws, func(w replica.Write) bool { return !isRemoval(w) })
	if level == kv.AckOne || level == kv.AckQuorum || level == kv.AckRemote {
		w.table = t
	}
	for i, d := range done {
		key := ws[i].Key
		if !d.Dot.Actor.IsZero() {
			w.dots = append(w.dots, waitDot{p: t.partition(key), dot: d.Dot, key: key})
		}
		for _, dot := range d.Others {
			w.dots = append(w.dots, waitDot{p: t.partition(key), dot: dot, key: key})
		}
	}
	return w
}

// await registers a waiter, unless it is satisfied already.
func (tr *ackTracker) await(w *waiter) {
	w.began, w.counted, w.deadline = tr.now, tr.now, tr.now.Add(w.timeout)
	if w.onDisk && !slices.ContainsFunc(w.dots, func(d waitDot) bool { return !d.p.isPersistent() || d.p.isPartial.Load() }) {
		w.batch = tr.persister.nextBatch()
	}
	slices.SortStableFunc(w.dots, func(a, b waitDot) int { return catalogue.ComparePartitions(a.p.id, b.p.id) })
	if tr.checkWaiter(w) {
		return
	}
	for _, d := range w.dots {
		if ws := tr.waiters[d.p]; len(ws) == 0 || ws[len(ws)-1] != w {
			tr.waiters[d.p] = append(ws, w)
		}
	}
}

// checkWaiter completes the waiter if it is satisfied or has timed out, and reports whether it is
// done.
func (tr *ackTracker) checkWaiter(w *waiter) bool {
	if w.over {
		return true
	}
	if w.followsProgress && tr.now.Sub(w.counted) >= slowLinkInterval {
		tr.extend(w)
	}
	acked, enough := tr.countAcks(w)
	switch {
	case enough && tr.isAtHome(w):
		tr.end(w, acked, nil)
	case w.isStaged && w.dots[0].p.isClosed.Load():
		tr.end(w, acked, errStagingDiscarded)
	case !tr.now.Before(w.deadline) || tr.stopped: // a stopped node receives no more acks
		tr.end(w, acked, kv.ErrNotAcknowledged)
	}
	return w.over
}

// extend moves the deadline of a waiter if a member that it needs has made progress.
func (tr *ackTracker) extend(w *waiter) {
	last, numLacking := w.began, 0
	for _, p := range tr.members.sorted {
		if !tr.counts(p, w) {
			continue
		}
		n := tr.numLacked(p.actor, w)
		at := p.progress.last(tr.now)
		if isAboutToBeDropped := !p.progress.expected.IsZero() && tr.isUnheard(p); isAboutToBeDropped {
			at = tr.now // it has announced a large payload and may have crashed; the write then succeeds without it
		}
		if n > 0 && at.After(last) {
			last = at
		}
		numLacking += n
	}
	if numLacking < w.numLacking {
		last = tr.now
	}
	w.numLacking, w.counted = numLacking, tr.now
	if last.Sub(w.began) < maxProgressWait && last.Add(w.timeout).After(w.deadline) {
		w.deadline = last.Add(w.timeout)
	}
}

func (tr *ackTracker) numLacked(member clock.Actor, w *waiter) (n int) {
	for _, d := range w.dots {
		if tr.lacks(member, w, d) {
			n++
		}
	}
	return n
}

// counts reports whether a peer's ack can count for a waiter.
func (tr *ackTracker) counts(p *peer, w *waiter) bool {
	isOutsideScope := w.isPerSite && w.level != kv.AckRemote && !tr.isInSite(p)
	return (p.hello.HasDisk || !w.onDisk) && !isOutsideScope
}

// end completes a waiter. If the write must be durable, the writer is answered only once it is on
// the local disk.
func (tr *ackTracker) end(w *waiter, acked int, err error) {
	if w.lazySync && !tr.shared.isDiskBehind() || !slices.ContainsFunc(w.dots, func(d waitDot) bool { return d.p.isPersistent() }) {
		w.end(acked, cmp.Or(err, tr.checkCatalogueSaved(w)))
		return
	}
	w.over = true
	batch := cmp.Or(w.batch, tr.persister.nextBatch())
	tr.persister.whenSaved(batch, func(failed error) { w.done(acked, cmp.Or(err, errUnsaved(failed), tr.checkCatalogueSaved(w))) })
}

// errUnsaved converts the error of a failed disk batch into the writer's error. It returns nil for
// nil.
func errUnsaved(failed error) error {
	if failed == nil {
		return nil
	}
	return fmt.Errorf("%w: this node could not write it to its disk: %w", kv.ErrNotAcknowledged, failed)
}

// isAtHome reports whether the home node of each key has the write. Without this, a home could
// accept a condition that an acknowledged write has invalidated. A home that has fallen behind (see
// window.behind) is exempt. It is sent no mutations, so it notices a gap in the sequence numbers,
// and then reads each key from the other members before it decides.
func (tr *ackTracker) isAtHome(w *waiter) bool {
	if w.table == nil || !w.table.isReplicated() {
		return true
	}
	return !slices.ContainsFunc(w.dots, func(d waitDot) bool {
		home := tr.members.homeOf(w.table, d.key)
		return home != tr.shared.cfg.Actor && !tr.members.peers[home].window.behind && tr.lacks(home, w, d)
	})
}

func (w *waiter) end(acked int, err error) {
	w.over = true
	w.done(acked, err)
}

// countAcks counts the members that have the dots, including this one, and reports whether that
// meets the level. For a table on disk only members that persist it count.
func (tr *ackTracker) countAcks(w *waiter) (acked int, enough bool) {
	if !w.onDisk || tr.shared.store.hasDisk() {
		acked = tr.weight(tr.shared.cfg.Actor, w)
	}
	all := true
	for _, p := range tr.members.sorted {
		switch {
		case !tr.counts(p, w):
		case tr.knows(p.actor, w):
			acked += tr.weight(p.actor, w)
		case tr.boot.awaits(p) && !p.isCopying && !w.isExcused(p):
			all = false
		}
	}
	switch w.level {
	case kv.AckAll:
		return acked, all && acked > 0
	case kv.AckQuorum:
		return acked, tr.hasQuorum(w)
	case kv.AckRemote:
		return acked, tr.hasQuorum(w) && tr.isInTwoSites(w)
	case kv.AckOne:
		return acked, acked >= 2
	case kv.AckLocal:
	}
	return acked, acked > 0
}

// hasQuorum reports whether a majority of the eligible known members has the dots. That includes
// this node, and members that have disconnected since they acknowledged.
func (tr *ackTracker) hasQuorum(w *waiter) bool {
	v := tr.shared.published.Load().within(w.isPerSite)
	known, n := v.known, tr.weight(tr.shared.cfg.Actor, w)
	if w.onDisk {
		if known = v.membersWithDisks(); !tr.shared.store.hasDisk() {
			n = 0
		}
	}
	for _, m := range known {
		if m.Actor != tr.shared.cfg.Actor && tr.knows(m.Actor, w) {
			n += tr.weight(m.Actor, w)
		}
	}
	return n >= quorum(len(known))
}

// quorum returns the majority of the known members. A node that is not registered yet counts as a
// cluster of one.
func quorum(known int) int { return max(known, 1)/2 + 1 }

// knows reports whether a member is known to have all of a waiter's dots.
func (tr *ackTracker) knows(member clock.Actor, w *waiter) bool {
	return !slices.ContainsFunc(w.dots, func(d waitDot) bool { return tr.lacks(member, w, d) })
}

// overdueAfter is how long an ack may take before it is presumed lost.
const overdueAfter = time.Second

// isOverdue reports whether a writer to p has waited overdueAfter for an ack from member.
func (tr *ackTracker) isOverdue(member clock.Actor, p *partition) bool {
	return slices.ContainsFunc(tr.waiters[p], func(w *waiter) bool {
		return !w.over && tr.now.Sub(w.began) >= overdueAfter && !tr.knows(member, w)
	})
}

func (tr *ackTracker) lacks(member clock.Actor, w *waiter, d waitDot) bool {
	return !d.p.knows(member, d.dot) && (!w.lazySync || !tr.hasApplied(member, d)) && !tr.hasRetiredWith(d) || tr.shared.store.mayBeStagedAt(member, d.p.id)
}

// hasRetiredWith reports whether the dot's actor has been retired, and all members had the dot then. No
// clock names it any more, but the retry of a write may wait for it.
func (tr *ackTracker) hasRetiredWith(d waitDot) bool {
	if !tr.shared.store.isRetired(d.dot.Actor) {
		return false
	}
	rec, known := tr.shared.store.retirement(d.dot.Actor)
	return known && rec.Of(d.p.id).Has(d.dot.Counter)
}

func (tr *ackTracker) hasApplied(member clock.Actor, d waitDot) bool {
	has := tr.applied[d.p]
	return has != nil && has.by[member] != nil && has.by[member].Has(d.dot)
}

// noteApplied records that a member has the dots in memory.
func (tr *ackTracker) noteApplied(member clock.Actor, p *partition, dots []clock.Dot) {
	has := tr.applied[p]
	if has == nil {
		has = &inMemory{by: map[clock.Actor]*clock.Clock{}}
		tr.applied[p] = has
	}
	if has.isIdle = false; has.by[member] == nil {
		has.by[member] = &clock.Clock{}
	}
	for _, d := range dots {
		has.by[member].Add(d)
	}
}

// checkWaiters rechecks the waiters of partitions for which a member's acknowledged state has
// advanced.
func (tr *ackTracker) checkWaiters(touched []*partition) {
	tr.round++
	for _, p := range touched {
		tr.checkPartitionWaiters(p)
	}
}

func (tr *ackTracker) checkPartitionWaiters(p *partition) {
	left := slices.DeleteFunc(tr.waiters[p], func(w *waiter) bool {
		seen := w.checked == tr.round
		w.checked = tr.round
		return w.over || !seen && tr.checkWaiter(w)
	})
	if len(left) == 0 {
		delete(tr.waiters, p)
		return
	}
	tr.waiters[p] = left
}

// checkAllWaiters rechecks every waiter, after a tick or a membership change.
func (tr *ackTracker) checkAllWaiters() {
	for p, has := range tr.applied {
		if has.isIdle && len(tr.waiters[p]) == 0 {
			delete(tr.applied, p)
		}
		has.isIdle = true
	}
	tr.checkWaiters(sortedPartitions(tr.waiters))
}

// weight is 1 if a member's ack counts for a waiter, and 0 if the member has yet to write the table
// to its disk.
func (tr *ackTracker) weight(member clock.Actor, w *waiter) int {
	if w.onDisk && slices.ContainsFunc(w.dots, func(d waitDot) bool { return !tr.members.hasCompletedStorageChange(member, d.p) }) {
		return 0
	}
	return 1
}

// checkCatalogueSaved returns an error if a change of the catalogue has reached no disk, because
// the disks failed after checkCatalogueDisks had admitted it.
func (tr *ackTracker) checkCatalogueSaved(w *waiter) error {
	if len(w.dots) == 0 || w.dots[0].p != tr.shared.store.catalogue || tr.shared.store.hasDisk() {
		return nil
	}
	hasFailed := tr.persister.disk != nil
	for _, p := range tr.members.sorted {
		if p.hello.HasDisk && tr.knows(p.actor, w) {
			return nil
		}
		hasFailed = hasFailed || p.hello.DiskState&diskFailed != 0
	}
	if !hasFailed {
		return nil
	}
	return fmt.Errorf("%w: no disk has it, so a restart may undo it: see 'kvnode cluster health'", kv.ErrNotAcknowledged)
}

// abandon fails all writers that are still waiting for acknowledgements.
func (tr *ackTracker) abandon() {
	for _, p := range sortedPartitions(tr.waiters) {
		for _, w := range tr.waiters[p] {
			if !w.over {
				w.end(1, fmt.Errorf("%w: %w", kv.ErrNotAcknowledged, kv.ErrClosed))
			}
		}
	}
}

// Blocking and resuming the writers that wait for acknowledgements.
//
// One ack usually answers many writers, and most of them write again at once. If the first to do so
// woke the event loop, they would be spread over several small frames, and a frame costs as much as
// about ten writes. So while answered writers have yet to run, a new write does not wake the loop:
// the last of them does. This waits only for goroutines that are already runnable, never for the
// network or a timer, and any step that runs meanwhile sends the write anyway.

// blockedWriter is a goroutine that waits for the outcome of a waiter.
type blockedWriter struct {
	engine *Engine
	// answered is closed once acked and err are set.
	answered chan struct{}
	acked    int
	err      error
	// isHalfDone is set by the first of the two calls of finish.
	isHalfDone atomic.Bool
}

// awaitWaiter hands w to the step, and blocks until it is complete.
func (e *Engine) awaitWaiter(ctx context.Context, w *waiter) (int, error) {
	b := &blockedWriter{engine: e, answered: make(chan struct{})}
	w.done = b.answer
	e.writers.Add(1)
	defer e.writers.Add(-1)
	defer b.finish()
	e.enqueue(await{w})
	if e.resuming.Load() == 0 {
		e.wakeLoop()
	}
	select {
	case <-b.answered:
		return b.acked, b.err
	case <-ctx.Done():
		return 1, fmt.Errorf("%w: %w", kv.ErrNotAcknowledged, e.interruption(ctx))
	case <-e.ctx.Done():
		return 1, fmt.Errorf("%w: %w", kv.ErrNotAcknowledged, kv.ErrClosed)
	}
}

// answer resumes the writer. The step calls it at most once.
func (b *blockedWriter) answer(acked int, err error) {
	b.acked, b.err = acked, err
	b.engine.resuming.Add(1)
	b.finish()
	close(b.answered)
}

// finish is called twice, in either order: by the step when it answers, and by the writer when it
// stops waiting. After the second call, the writer no longer counts as resuming.
func (b *blockedWriter) finish() {
	e := b.engine
	if b.isHalfDone.Swap(true) && e.resuming.Add(-1) == 0 && len(e.inputs) > 0 {
		e.wakeLoop()
	}
}

// checkLevel refuses writes that cannot be acknowledged at their level, before anything is applied.
func (sh *sharedState) checkLevel(t *table, ws []replica.Write, level kv.AckLevel) error {
	if err := sh.checkSpace(t, ws, level); err != nil {
		return err
	}
	return sh.reachable(t, level)
}

// reachable fails if the acknowledgement level cannot be met with the connected members. It is
// called before anything is applied.
func (sh *sharedState) reachable(t *table, level kv.AckLevel) error {
	if err := sh.checkHasSecondMember(t, level); err != nil {
		return err
	}
	v := sh.published.Load().withoutLeaving()
	if level == kv.AckRemote || t.isPerSite() {
		return sh.reachableBySite(v, t, level)
	}
	return v.reachable(t, level)
}

// reachable is sharedState.reachable for the members of this view, and any level but kv.AckRemote.
func (v *clusterView) reachable(t *table, level kv.AckLevel) error {
	switch {
	case t.options.Storage == kv.OnDisk:
		return v.reachableOnDisk(t, level)
	case !t.isReplicated():
		return nil
	}
	switch level {
	case kv.AckOne:
		if !slices.ContainsFunc(v.peers, func(p peerView) bool { return p.awaited }) {
			return fmt.Errorf("%w: ack level one needs another node, and none is connected: start one, or use --ack local", kv.ErrNoQuorum)
		}
	case kv.AckQuorum:
		if have, need := v.knownConnected(), quorum(len(v.known)); have < need {
			return v.errTooFew("members", v.known, have)
		}
	case kv.AckLocal, kv.AckAll, kv.AckRemote:
	}
	return nil
}
