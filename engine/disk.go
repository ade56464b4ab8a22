package engine

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/history"
)

// Persistence.
//
// The data is always in memory, and the disk holds a copy for the next process: the catalogue, the
// tables with storage OnDisk, and a node record (disk_format.go). There is no log of operations. A
// partition that changes joins the dirty set (disk_dirty.go), and the persister writes its changed
// keys and its clock.
//
// Two invariants make that safe.
//
//   - The disk always holds a consistent snapshot. One atomic batch takes all dirty partitions,
//     under all their locks. A clock that was ahead of its keys would make the missing keys look
//     deleted.
//   - A node never claims to have something that a crash could make it forget, because a member
//     that hears the claim may drop the last other copy. Whatever leaves a step (acks, hellos,
//     clocks, votes, answers to clients) is held until everything known in that step is on disk.
//     Mutations and the frames of the home protocol are exempt, since they carry data rather than
//     claims, and so are the answers to writers of lazily synced tables.
//
// One batch is written at a time, and the next accumulates meanwhile. This is group commit: one
// sync serves all waiting writers, and repeated changes of a key are written once. The mutations of a
// batch leave in one frame as it begins, so the peers sync while this node does.
//
// At startup Reopen reads the disk as the carried state of an earlier incarnation. The node adopts
// it under a new actor, and catches up like any member that was down.
//
// If a batch fails, the held frames are dropped. A node with tables on disk then restarts as an
// incarnation without a disk, so that nobody mistakes its later acks for durable copies
// (disk_members.go). It can be rebuilt onto a spare disk (disk_rebuild.go). disk_space.go refuses
// writes before a disk is full, and disk_storage.go moves a table between memory and disk.

// Disk is durable storage: a map ordered by the bytes of its keys. After a crash it contains a
// prefix of the batches, including every one that was synced.
//
// A Disk may also have a method Space() (isLow, isExhausted bool), which must not block. New values
// are then refused while space is low, and all writes while it is exhausted. With a method
// Room() (bytes int64, isKnown bool), a restore checks beforehand that its tables fit. With a method
// MaxScans() int, Reopen calls Scan from up to that many goroutines at once. With a method Lookups, as in
// history.Disk, histories read single rows without a scan.
type Disk interface {
	// Write applies a batch atomically, and returns when it is synced. It must not retain the changes.
	Write(changes []DiskChange) error
	// Scan yields the entries in the range [from, until). The slices are valid only during the call
	// of yield. The error says what could not be read.
	Scan(from, until []byte, yield func(key, value []byte) bool) error
}

// Save asks for a batch to be written atomically and synced. The outcome comes back as Saved. Only
// one is in progress at a time.
type Save struct {
	Number  uint64
	Changes []DiskChange

	shared  *sharedState
	disk    Disk
	install bool // the disk is a Spare, and this batch completes it
	old     Disk // the one that a Spare replaces
}

// Write performs the effect.
func (s Save) Write() error {
	err := s.shared.writeBatch(s.disk, s.Changes)
	if err == nil && s.install {
		err = s.shared.install(s.old, s.disk.(Spare))
	}
	return err
}

// DiskChange sets one key on the disk. If Value is nil it deletes the key, and if Until is set it
// deletes the range from Key up to Until.
type DiskChange struct {
	Key, Until, Value []byte

	// mayBecomePatch marks a large object. The next change deletes its patch; see disk_patches.go.
	mayBecomePatch bool
}

// Saved is the outcome of a Save.
type Saved struct {
	Number uint64
	Err    error
}

func (Save) effect() {}

func (e Saved) apply(c *Core) { c.persister.onSaved(e) }

// persister writes changes to disk in batches, and holds back the step's output until they are
// durable.
type persister struct {
	*env

	members    *membership
	boot       *boot
	retirement *retirement
	conflicts  *conflictManager

	disk      Disk
	number    uint64    // of the last batch
	saving    bool      // that batch is in progress
	lastSaved uint64    // the number of the last batch that has succeeded, except in a rebuild
	began     time.Time // when the last batch did
	isClosing bool      // no more batches; flushOnClose writes the rest
	// since is when the oldest change that is not in a batch was made, or zero if there is none.
	since time.Time
	node  []byte // the node record as it was last written
	// current is released when the batch in progress is durable, and next after the following
	// batch.
	current, next  heldOutput
	released       []Effect     // effects that may leave with this step
	leftover       []DiskChange // last changes of the previous volume
	volumesUnsaved bool         // the volumes record must be written
	// changes and arena are the memory of the batch in progress, which the next one reuses.
	changes []DiskChange
	arena   replica.Arena
	// rebuild is the progress of writing everything to a spare disk, or nil.
	rebuild *rebuild
}

// heldOutput is the frames and callbacks that wait for one batch.
type heldOutput struct {
	effects   []Effect
	callbacks []func(failed error)
}

// whenDurable calls do once everything that is known now is on disk, or at once if there is no
// disk.
func (ps *persister) whenDurable(do func(failed error)) {
	if ps.shared.store.hasDisk() {
		ps.next.callbacks = append(ps.next.callbacks, do)
		return
	}
	do(nil)
}

// nextBatch returns the number of a batch after which everything that is known now is on disk.
func (ps *persister) nextBatch() uint64 { return ps.number + 1 }

// whenSaved is whenDurable for what was known when nextBatch returned batch.
func (ps *persister) whenSaved(batch uint64, do func(failed error)) {
	switch {
	case !ps.shared.store.hasDisk(), batch <= ps.lastSaved:
		do(nil)
	case ps.saving && batch <= ps.number:
		ps.current.callbacks = append(ps.current.callbacks, do)
	default:
		ps.whenDurable(do)
	}
}

// maxFrameDelay is the age of a batch up to which mutations wait for its end. If the disk is slower, the next step sends
// them, at the latest with the next tick.
const maxFrameDelay = 5 * time.Millisecond

// delaysMutations reports whether the mutations in the outboxes should wait for the end of the batch in progress. Their
// writers must wait for the next batch anyway, and the peers then get as few frames as there are batches.
func (ps *persister) delaysMutations() bool {
	isAboutToEnd := ps.saving && ps.now.Sub(ps.began) < maxFrameDelay
	isRunning := !ps.stopped && !ps.isClosing && ps.leaving == nil
	return isAboutToEnd && isRunning && ps.shared.store.sendsOnlyEagerlySynced()
}

// gate takes the effects of a step and returns those that may be performed now, followed by the
// next batch if one is due.
func (ps *persister) gate() (out []Effect) {
	out, ps.released = ps.released, nil
	if ps.restartIfDiskFailed() {
		wanted := ps.out
		ps.out = nil
		return append(out, ps.holdFrames(wanted)...)
	}
	for {
		wanted := ps.out
		ps.out = nil
		if !ps.shared.store.hasDisk() {
			if wanted = append(wanted, ps.nextRebuildBatch()...); len(out) == 0 {
				return wanted
			}
			return append(out, wanted...)
		}
		out = append(out, ps.holdFrames(wanted)...)
		if ps.saving || ps.isClosing || !ps.isDue() {
			return out
		}
		if changes := ps.collectBatch(); len(changes) > 0 {
			ps.since, ps.began = time.Time{}, ps.now
			ps.number++
			ps.saving, ps.current, ps.next = true, ps.next, heldOutput{}
			ps.shared.noteSaving(changes)
			return append(out, Save{Number: ps.number, Changes: changes, shared: ps.shared, disk: ps.disk})
		}
		out = append(out, ps.release(&ps.next, nil)...) // nothing to write; the callbacks may produce more effects
	}
}

// collectBatch returns the changes of the next batch, which are valid until it has ended.
func (ps *persister) collectBatch() []DiskChange {
	chunk := ps.shared.store.nextBackfillChunk(volume{number: ps.boot.volumes.Current})
	ps.arena.Reset()
	ps.changes = slices.Insert(ps.collectChanges(ps.changes[:0], &ps.arena), 0, chunk...)
	return ps.changes
}

// releaseBatch frees the memory of a batch that has ended, unless it is small enough to keep.
func (ps *persister) releaseBatch() {
	const maxReusedChanges = 2048
	clear(ps.changes)
	if cap(ps.changes) > maxReusedChanges {
		ps.changes = nil
	}
	ps.shared.noteSaving(nil)
}

// isDue reports whether a batch must start: something waits for it, a backfill is pending, or
// changes have waited as long as their tables allow.
func (ps *persister) isDue() bool {
	delay, some := ps.shared.store.dirtySet.Load().pending()
	if len(ps.next.callbacks) > 0 || slices.ContainsFunc(ps.next.effects, func(e Effect) bool { return !e.(Transmit).lazy }) {
		return true
	}
	if ps.shared.store.dirtySet.Load().nextBackfill() != nil {
		return true
	}
	if some && ps.since.IsZero() {
		ps.since = ps.now
	}
	return some && ps.now.Sub(ps.since) >= delay
}

// holdFrames holds back the frames that must wait for the disk, and returns the other effects.
func (ps *persister) holdFrames(wanted []Effect) (out []Effect) {
	for _, e := range wanted {
		if f, is := e.(Transmit); is && !f.early && !isEarly(f.Payload) {
			ps.next.effects = append(ps.next.effects, e)
		} else {
			out = append(out, e)
		}
	}
	return out
}

// isEarly reports whether a frame may be sent before its sender's state is on disk.
func isEarly(frame []byte) bool {
	kind := frameKind(frame[1])
	return kind == frameMutations || kind == frameBye
}

// release empties d: it runs the callbacks, and returns the frames.
func (ps *persister) release(d *heldOutput, failed error) []Effect {
	was := *d
	*d = heldOutput{}
	for _, do := range was.callbacks {
		do(failed)
	}
	return was.effects
}

// onSaved releases what was waiting for the batch, or handles its failure.
func (ps *persister) onSaved(e Saved) {
	if !ps.saving || e.Number != ps.number {
		return
	}
	ps.saving = false
	ps.releaseBatch()
	if ps.rebuild != nil {
		ps.onRebuildSaved(e.Err)
		return
	}
	if e.Err == nil {
		ps.lastSaved = e.Number
		ps.released = append(ps.released, ps.release(&ps.current, nil)...)
		ps.announceDiskState()
		return
	}
	ps.shared.store.dirtySet.Load().failed.Store(true)
	ps.shared.history.SetDisk(nil)
	ps.shared.report(Event{Kind: EventAlarm, Err: fmt.Errorf("changes from now on are kept only in memory: %w", e.Err)})
	if ps.restartIfDiskFailed() { // waiting clients get the error, and the held frames are dropped
		ps.release(&ps.current, e.Err)
		ps.release(&ps.next, e.Err)
		return
	}
	// The held frames are dropped: their receivers would take them to mean that this disk has the
	// data.
	ps.release(&ps.current, nil)
	ps.release(&ps.next, nil)
	ps.members.publish()
	ps.nextHello = ps.now
}

// restartIfDiskFailed ends this incarnation if its disk has failed and it has tables on disk, since
// other members would keep counting its acks as durable copies. After that it sends nothing but its
// bye.
func (ps *persister) restartIfDiskFailed() bool {
	set := ps.shared.store.dirtySet.Load()
	if set == nil || !set.failed.Load() || !ps.shared.store.hasTablesOnDisk() {
		return false
	}
	ps.retirement.reincarnate("the disk has failed")
	return true
}

// flushOnClose writes the remaining changes at a graceful shutdown. failed is the number of the
// last failed batch. Nothing is written after such a batch, since that would leave a gap on disk;
// the next incarnation rewrites everything instead.
func (ps *persister) flushOnClose(failed uint64) error {
	switch hasFailed := ps.saving && ps.number == failed; {
	case ps.rebuild != nil:
		ps.endRebuild(ps.saving && !hasFailed && ps.rebuild.isLast)
	case hasFailed:
		ps.shared.store.dirtySet.Load().failed.Store(true)
	}
	if !ps.shared.store.hasDisk() {
		return nil
	}
	changes := ps.collectChanges(nil, nil)
	if len(changes) == 0 {
		return nil
	}
	err := ps.shared.writeBatch(ps.disk, changes)
	if err != nil {
		ps.shared.store.dirtySet.Load().failed.Store(true)
	}
	return err
}

// collectChanges takes a consistent snapshot of everything that has changed. It reuses the memory of empty and of the
// arena, which may both be nil.
func (ps *persister) collectChanges(empty []DiskChange, a *replica.Arena) []DiskChange {
	out := ps.shared.store.appendDiskChanges(empty, a, ps.boot.ready)
	if node := ps.shared.codec.Encode(ps.nodeRecord()); !bytes.Equal(node, ps.node) {
		ps.node = node
		out = append(out, DiskChange{Key: nodeKey(), Value: node})
	}
	return ps.inVolume(out)
}

// appendDiskChanges appends the changes of the partitions, and the removal of the obsolete ones.
func (s *store) appendDiskChanges(out []DiskChange, a *replica.Arena, isReady bool) []DiskChange {
	s.mu.RLock() // a table's storage changes in the same batch as its record
	defer s.mu.RUnlock()
	parts := s.dirtySet.Load().take()
	// A member may go back to 0.4.0 until all are upgraded, unless its disk has a later format already.
	hasPatchFormat := s.understands(level17) || s.diskFormat() >= removalsDiskFormat
	updateAll(parts, func() {
		for _, p := range parts {
			if p != s.catalogue && s.isReady() { // a node that its cluster refuses must leave its disk in the old format
				p.rep.StorePatches()
			}
			first := len(out)
			out = p.appendChangesLocked(out, a, hasPatchFormat)
			s.unwrittenEdits.add(p, p.rep.TakeLoggedEdits())
			s.noteFormatLocked(p, out[first:])
		}
	})
	isObsolete := func(id catalogue.PartitionID) bool { return s.isObsoleteLocked(id, isReady) }
	for _, id := range s.dirtySet.Load().takeRemovable(isObsolete) {
		prefix := partitionKey(id)
		out = append(out, DiskChange{Key: prefix, Until: prefixEnd(prefix)})
	}
	return out
}

// isObsoleteLocked reports whether a partition can be removed from disk, because its table was
// dropped, discarded or is now in memory. A node that is not ready may not know its table yet.
func (s *store) isObsoleteLocked(id catalogue.PartitionID, isReady bool) bool {
	if s.isDiscardedLocked(id) {
		return true
	}
	fact, known := s.facts.Tables[id.Table]
	return isReady && known && (fact.Epoch > id.Epoch || fact.Epoch == id.Epoch && fact.Live && !fact.IsKept())
}

// nodeRecord returns the node's persistent state other than its partitions.
func (ps *persister) nodeRecord() nodeRecord {
	r := nodeRecord{
		Format: ps.shared.store.diskFormat(), Cluster: ps.shared.cfg.Cluster, Actor: ps.shared.cfg.Actor, Former: ps.members.former, Standalone: ps.boot.standalone,
		Retired: clock.SortedActors(ps.retirement.retired), Fenced: clock.SortedActors(ps.retirement.fenced), NeedsFirstSync: ps.boot.needsFirstSync,
	}
	for _, key := range slices.Sorted(maps.Keys(ps.conflicts.quarantineSeen)) {
		r.Seen = append(r.Seen, seenQuarantine{Key: []byte(key), At: ps.conflicts.quarantineSeen[key].UnixMilli()})
	}
	r.Reported = ps.shared.store.pendingReports()
	return r
}

// Records is a Disk in memory, for simulations. Its contents outlive the node. Not safe for
// concurrent use.
type Records map[string][]byte

var _ Disk = Records{}

// Write implements Disk.
func (r Records) Write(changes []DiskChange) error {
	for _, c := range changes {
		switch key := string(c.Key); {
		case c.Until != nil:
			maps.DeleteFunc(r, func(k string, _ []byte) bool { return k >= key && k < string(c.Until) })
		case c.Value == nil:
			delete(r, key)
		default:
			r[key] = slices.Clone(c.Value)
		}
	}
	return nil
}

// Scan implements Disk.
func (r Records) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		if key >= string(from) && key < string(until) && !yield([]byte(key), r[key]) {
			break
		}
	}
	return nil
}

// How the entries of histories get into the disk's batches; see history.go. They belong to no volume.

// historyDisk implements history.Disk.
type historyDisk struct{ Disk }

func (d historyDisk) Write(changes []history.Change) error {
	return d.Disk.Write(appendHistoryChanges(nil, changes))
}

func (d historyDisk) Lookups(use func(history.Lookup)) {
	if finder, ok := d.Disk.(interface {
		Lookups(use func(history.Lookup))
	}); ok {
		finder.Lookups(use)
		return
	}
	use(func([]byte) ([]byte, error) { return nil, errors.ErrUnsupported })
}

func appendHistoryChanges(out []DiskChange, changes []history.Change) []DiskChange {
	out = slices.Grow(slices.Clip(out), len(changes))
	for _, c := range changes {
		out = append(out, DiskChange{Key: c.Key, Until: c.Until, Value: c.Value})
	}
	return out
}

// openHistory must follow the decision whether the store has a disk.
func (sh *sharedState) openHistory() *history.Store {
	h := history.NewStore(sh.cfg.Memory, func(err error) { sh.report(Event{Kind: EventError, Err: err}) })
	if sh.store.hasDisk() {
		h.SetDisk(historyDisk{sh.cfg.Disk})
	}
	return h
}

// alignEditLogs turns a table's edit logs on if there is a history, and a disk for it.
func (s *store) alignEditLogs(t *table) {
	for _, p := range t.parts {
		p.update(func(r *replica.Replica) { r.LogEdits(t.keepsHistory() && p.dirtySet.Load() != nil) })
	}
	if t.keepsHistory() && !s.isHistoryInUse.Swap(true) {
		close(s.historyInUse)
	}
}

// writeBatch writes changes together with the entries of the edits that were taken with them.
func (sh *sharedState) writeBatch(d Disk, changes []DiskChange) error {
	changes = withPatches(d, changes)
	queued := sh.store.unwrittenEdits.all()
	if len(queued) == 0 && !sh.history.IsDiscarded() {
		return d.Write(changes)
	}
	defer sh.store.unwrittenEdits.removeFirst(len(queued))
	all, histories := make([]history.Edits, 0, len(queued)), map[*table]*history.Table{}
	for _, logged := range queued {
		t := sh.store.openAt(logged.p.id.Table, logged.p.id.Epoch)
		isOpen := t != nil && t.parts[logged.p.id.Index] == logged.p
		if !isOpen || !t.keepsHistory() {
			continue
		}
		if histories[t] == nil {
			histories[t] = sh.historyOf(t)
		}
		some := history.Edits{Table: histories[t], Edits: make([]history.Edit, 0, len(logged.edits))}
		for i := range logged.edits {
			some.Edits = append(some.Edits, sh.historyEdit(t, &logged.edits[i]))
		}
		all = append(all, some)
	}
	return sh.history.Commit(all, func(entries []history.Change) error { return d.Write(appendHistoryChanges(changes, entries)) })
}

// install replaces the old disk with a spare that has everything from memory. The histories are only on the old one.
func (sh *sharedState) install(old Disk, spare Spare) error {
	if old != nil && sh.store.isHistoryInUse.Load() {
		if err := sh.moveHistories(old, spare); err != nil {
			return err
		}
	}
	return spare.Install()
}

func (sh *sharedState) moveHistories(old Disk, spare Spare) error {
	// The disk of the only member has been full, and has a little room again. The last copy of the histories may use
	// the reserve. If it does not fit, the rebuild fails, and is repeated later.
	isLastCopy := len(sh.store.otherActors(sh.cfg.Name)) == 0
	hasRoom := func() bool {
		d, isKnown := spare.(spaceReporter)
		if !isKnown || isLastCopy {
			return true
		}
		isLow, _ := d.Space()
		return !isLow
	}
	from := &scanRecorder{Disk: old}
	if err := sh.history.Move(historyDisk{from}, historyDisk{spare}, hasRoom); err != nil {
		return err
	}
	isLost := isLastCopy && from.err != nil
	if tracker, ok := spare.(lossTracker); ok && isLost {
		return tracker.NoteLostHistory(from.err)
	}
	return nil
}
