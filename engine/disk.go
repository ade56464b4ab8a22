package engine

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
)

// Disk is what outlives the process: keys and values, in the order of the keys' bytes. After a crash it has a beginning of all batches, with every one that was synced.
// If it has a method Space() (isLow, isExhausted bool), which must not block, new values are refused while it is low, and everything while it is exhausted.
type Disk interface {
	// Write makes all changes of a batch, or none, and returns when they are synced.
	Write(changes []DiskChange) error
	// Scan yields what there is from a key up to another. What it yields is valid until the next step of the iteration. The error says what could not be read.
	Scan(from, until []byte, yield func(key, value []byte) bool) error
}

// What a node has told others, or its clients, it must not forget with its memory: a member that hears that a value is here may drop the last other copy. So
// whatever leaves a step waits until all that the node knew in that step is on disc. Mutations alone go at once: whoever gets one has it. While one batch is written
// the next one gathers, so that one sync serves everybody who waits, and many changes of a key are one write.

// Save asks for a batch to be written and synced, all of it or nothing; the outcome comes back as Saved. One is under way at a time.
type Save struct {
	Number  uint64
	Changes []DiskChange

	disk    Disk
	install bool // it is a Spare, which has everything then
}

// Write does what the effect asks for.
func (s Save) Write() error {
	err := s.disk.Write(s.Changes)
	if err == nil && s.install {
		err = s.disk.(Spare).Install()
	}
	return err
}

// DiskChange is a key of the disc that gets a value. Without a Value the key is deleted, and with Until everything from there up to Until.
type DiskChange struct {
	Key, Until, Value []byte
}

// Saved is the outcome of a Save.
type Saved struct {
	Number uint64
	Err    error
}

func (Save) effect() {}

func (e Saved) apply(c *Core) { c.persister.onSaved(e) }

// persister has written what is to outlive the process.
type persister struct {
	*env

	members    *membership
	boot       *boot
	retirement *retirement
	conflicts  *conflictManager

	disk      Disk
	number    uint64 // of the last batch
	saving    bool   // it is under way
	isClosing bool   // what is left is written by settle
	// since is when the first change came that is not in a batch yet; zero when there is none.
	since time.Time
	node  []byte // the node's record as it was written last
	// current is what leaves after the batch under way, later what leaves after the next one.
	current, next  heldOutput
	released       []Effect     // what may leave with this step
	leftover       []DiskChange // of a volume that is left
	volumesUnsaved bool         // which volumes there are is not on disc
	// rebuild is how far the disc is that gets everything; nil when none does.
	rebuild *rebuild
}

// heldOutput is what leaves a node once it cannot forget any more what it tells.
type heldOutput struct {
	effects   []Effect
	callbacks []func(failed error)
}

// whenDurable runs do once all that is known now is on disc.
func (ps *persister) whenDurable(do func(failed error)) {
	if ps.store.hasDisk() {
		ps.next.callbacks = append(ps.next.callbacks, do)
		return
	}
	do(nil)
}

// gate takes what a step wants done and returns what may be done at once, with the next batch if there is something to write.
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
		if !ps.store.hasDisk() {
			if wanted = append(wanted, ps.nextRebuildBatch()...); len(out) == 0 {
				return wanted
			}
			return append(out, wanted...)
		}
		out = append(out, ps.holdFrames(wanted)...)
		if ps.saving || ps.isClosing || !ps.isDue() {
			return out
		}
		if changes := append(ps.nextBackfillChunk(), ps.collectChanges()...); len(changes) > 0 {
			ps.since = time.Time{}
			ps.number++
			ps.saving, ps.current, ps.next = true, ps.next, heldOutput{}
			return append(out, Save{Number: ps.number, Changes: changes, disk: ps.disk})
		}
		out = append(out, ps.release(&ps.next, nil)...) // whoever is answered may want more
	}
}

// isDue says whether a batch has to begin: somebody waits for it, a partition is partial, or the changes have waited for as long as their tables allow.
func (ps *persister) isDue() bool {
	timeout, some := ps.store.dirtySet.Load().pending()
	if len(ps.next.callbacks) > 0 || slices.ContainsFunc(ps.next.effects, func(e Effect) bool { return !e.(Transmit).lazy }) {
		return true
	}
	if ps.store.dirtySet.Load().nextBackfill() != nil {
		return true
	}
	if some && ps.since.IsZero() {
		ps.since = ps.now
	}
	return some && ps.now.Sub(ps.since) >= timeout
}

// holdFrames keeps the frames that have to wait, and returns the other effects.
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

// isEarly says whether a frame may leave before what its sender knew is on disc.
func isEarly(frame []byte) bool {
	kind := frameKind(frame[1])
	return kind == frameMutations || kind == frameBye
}

// release answers those who have waited, and returns what else has.
func (ps *persister) release(d *heldOutput, failed error) []Effect {
	was := *d
	*d = heldOutput{}
	for _, do := range was.callbacks {
		do(failed)
	}
	return was.effects
}

// onSaved lets go what has waited for the batch.
func (ps *persister) onSaved(e Saved) {
	if !ps.saving || e.Number != ps.number {
		return
	}
	ps.saving = false
	if ps.rebuild != nil {
		ps.onRebuildSaved(e.Err)
		return
	}
	if e.Err == nil {
		ps.released = append(ps.released, ps.release(&ps.current, nil)...)
		ps.announceDiskState()
		return
	}
	ps.store.dirtySet.Load().failed.Store(true)
	ps.report(Event{Kind: EventAlarm, Err: fmt.Errorf("what changes from now on is in memory alone: %w", e.Err)})
	if ps.restartIfDiskFailed() { // who has waited is answered, and what else has must not be told
		ps.release(&ps.current, e.Err)
		ps.release(&ps.next, e.Err)
		return
	}
	// The frames that have waited are dropped: their receivers would take them to mean that this disk has the data.
	ps.release(&ps.current, nil)
	ps.release(&ps.next, nil)
	ps.members.publish()
	ps.nextHello = ps.now
}

// restartIfDiskFailed ends this incarnation if its disc has failed and others may count on it, for a table that is to be there. Nothing leaves it any more but a farewell.
func (ps *persister) restartIfDiskFailed() bool {
	set := ps.store.dirtySet.Load()
	if set == nil || !set.failed.Load() || !ps.store.hasTablesOnDisk() {
		return false
	}
	ps.retirement.reincarnate("the disc has failed")
	return true
}

// flushOnClose writes what is left when the node closes in order. Nothing follows a batch that has failed, by its number: there would be a gap on disc. The next incarnation
// writes everything anew then.
func (ps *persister) flushOnClose(failed uint64) error {
	switch hasFailed := ps.saving && ps.number == failed; {
	case ps.rebuild != nil:
		ps.endRebuild(ps.saving && !hasFailed && ps.rebuild.isLast)
	case hasFailed:
		ps.store.dirtySet.Load().failed.Store(true)
	}
	if !ps.store.hasDisk() {
		return nil
	}
	changes := ps.collectChanges()
	if len(changes) == 0 {
		return nil
	}
	err := ps.disk.Write(changes)
	if err != nil {
		ps.store.dirtySet.Load().failed.Store(true)
	}
	return err
}

// collectChanges takes all that has changed, of one moment.
func (ps *persister) collectChanges() (out []DiskChange) {
	ps.store.mu.RLock() // where a table is kept changes in one batch with the record that says so
	parts := ps.store.dirtySet.Load().take()
	updateAll(parts, func() {
		for _, p := range parts {
			out = append(out, p.takeChangesLocked()...)
		}
	})
	for _, id := range ps.store.dirtySet.Load().takeRemovable(ps.isObsoleteLocked) {
		prefix := partitionKey(id)
		out = append(out, DiskChange{Key: prefix, Until: prefixEnd(prefix)})
	}
	ps.store.mu.RUnlock()
	if node := ps.codec.Encode(ps.nodeRecord()); !bytes.Equal(node, ps.node) {
		ps.node = node
		out = append(out, DiskChange{Key: nodeKey(), Value: node})
	}
	return ps.inVolume(out)
}

// isObsoleteLocked says whether a partition on disc can go: its table was dropped since, or is in memory now. A node that is not ready may not know of its table yet.
func (ps *persister) isObsoleteLocked(id catalogue.PartitionID) bool {
	fact, known := ps.store.facts.Tables[id.Table]
	return ps.boot.ready && known && (fact.Epoch > id.Epoch || fact.Epoch == id.Epoch && fact.Live && !fact.IsKept())
}

// nodeRecord is what the node knows besides its partitions.
func (ps *persister) nodeRecord() nodeRecord {
	r := nodeRecord{
		Format: diskFormat, Cluster: ps.cfg.Cluster, Actor: ps.cfg.Actor, Former: ps.members.former, Standalone: ps.boot.standalone,
		Retired: clock.SortedActors(ps.retirement.retired), Fenced: clock.SortedActors(ps.retirement.fenced),
	}
	for _, key := range slices.Sorted(maps.Keys(ps.conflicts.quarantineSeen)) {
		r.Seen = append(r.Seen, seenQuarantine{Key: []byte(key), At: ps.conflicts.quarantineSeen[key].UnixMilli()})
	}
	ps.store.mu.RLock()
	defer ps.store.mu.RUnlock()
	for _, a := range clock.SortedActors(ps.store.facts.Told) {
		r.Reported = append(r.Reported, ps.store.facts.Told[a])
	}
	return r
}

// Records is a disc in memory, for simulations: what was written there outlives a node. It implements Disk. Not safe for concurrent use.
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
