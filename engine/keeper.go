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

// What a node has told others, or its clients, it must not forget with its memory: a member that hears that a value is here may drop the last other copy. So
// whatever leaves a step waits until all that the node knew in that step is on disc. Mutations alone go at once: whoever gets one has it. While one batch is written
// the next one gathers, so that one sync serves everybody who waits, and many changes of a key are one write.

// Save asks for a batch to be written and synced, all of it or nothing; the outcome comes back as Saved. One is under way at a time.
type Save struct {
	Number  uint64
	Changes []DiskChange

	disc    Disk
	install bool // it is a Spare, which has everything then
}

// Write does what the effect asks for.
func (s Save) Write() error {
	err := s.disc.Write(s.Changes)
	if err == nil && s.install {
		err = s.disc.(Spare).Install()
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

func (Save) effect()          {}
func (e Saved) apply(c *Core) { c.keeper.onSaved(e) }

// keeper has written what is to outlive the process.
type keeper struct {
	*ground

	members *membership
	boot    *boot
	closing *closing
	cases   *cases

	disc   Disk
	number uint64 // of the last batch
	saving bool   // it is under way
	closes bool   // what is left is written by settle
	// since is when the first change came that is not in a batch yet; zero when there is none.
	since time.Time
	node  []byte // the node's record as it was written last
	// waits is what leaves after the batch under way, later what leaves after the next one.
	waits, later departure
	free         []Effect     // what may leave with this step
	rest         []DiskChange // of a volume that is left
	anew         bool         // which volumes there are is not on disc
	// filling is how far the disc is that gets everything; nil when none does.
	filling *filling
}

// departure is what leaves a node once it cannot forget any more what it tells.
type departure struct {
	effects []Effect
	answers []func(failed error)
}

// afterwards runs do once all that is known now is on disc.
func (k *keeper) afterwards(do func(failed error)) {
	if k.space.hasDisc() {
		k.later.answers = append(k.later.answers, do)
		return
	}
	do(nil)
}

// hold takes what a step wants done and returns what may be done at once, with the next batch if there is something to write.
func (k *keeper) hold() (out []Effect) {
	out, k.free = k.free, nil
	if k.endWithoutDisc() {
		wanted := k.out
		k.out = nil
		return append(out, k.sift(wanted)...)
	}
	for {
		wanted := k.out
		k.out = nil
		if !k.space.hasDisc() {
			if wanted = append(wanted, k.fill()...); len(out) == 0 {
				return wanted
			}
			return append(out, wanted...)
		}
		out = append(out, k.sift(wanted)...)
		if k.saving || k.closes || !k.isDue() {
			return out
		}
		if changes := append(k.nextPiece(), k.gather()...); len(changes) > 0 {
			k.since = time.Time{}
			k.number++
			k.saving, k.waits, k.later = true, k.later, departure{}
			return append(out, Save{Number: k.number, Changes: changes, disc: k.disc})
		}
		out = append(out, k.leave(&k.later, nil)...) // whoever is answered may want more
	}
}

// isDue says whether a batch has to begin: somebody waits for it, a partition is partial, or the changes have waited for as long as their tables allow.
func (k *keeper) isDue() bool {
	patience, some := k.space.shelf.Load().waits()
	if len(k.later.answers) > 0 || slices.ContainsFunc(k.later.effects, func(e Effect) bool { return !e.(Transmit).patient }) {
		return true
	}
	if k.space.shelf.Load().next() != nil {
		return true
	}
	if some && k.since.IsZero() {
		k.since = k.now
	}
	return some && k.now.Sub(k.since) >= patience
}

// sift keeps the frames that have to wait, and returns the other effects.
func (k *keeper) sift(wanted []Effect) (out []Effect) {
	for _, e := range wanted {
		if f, is := e.(Transmit); is && !f.early && !isEarly(f.Payload) {
			k.later.effects = append(k.later.effects, e)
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

// leave answers those who have waited, and returns what else has.
func (k *keeper) leave(d *departure, failed error) []Effect {
	was := *d
	*d = departure{}
	for _, do := range was.answers {
		do(failed)
	}
	return was.effects
}

// onSaved lets go what has waited for the batch.
func (k *keeper) onSaved(e Saved) {
	if !k.saving || e.Number != k.number {
		return
	}
	k.saving = false
	if k.filling != nil {
		k.onFilled(e.Err)
		return
	}
	if e.Err == nil {
		k.free = append(k.free, k.leave(&k.waits, nil)...)
		k.announceDiskState()
		return
	}
	k.space.shelf.Load().failed.Store(true)
	k.report(Event{Kind: EventAlarm, Err: fmt.Errorf("what changes from now on is in memory alone: %w", e.Err)})
	if k.endWithoutDisc() { // who has waited is answered, and what else has must not be told
		k.leave(&k.waits, e.Err)
		k.leave(&k.later, e.Err)
		return
	}
	// The frames that have waited are dropped: their receivers would take them to mean that this disk has the data.
	k.leave(&k.waits, nil)
	k.leave(&k.later, nil)
	k.members.publish()
	k.nextHello = k.now
}

// endWithoutDisc ends this incarnation if its disc has failed and others may count on it, for a table that is to be there. Nothing leaves it any more but a farewell.
func (k *keeper) endWithoutDisc() bool {
	shelf := k.space.shelf.Load()
	if shelf == nil || !shelf.failed.Load() || !k.space.hasTablesOnDisc() {
		return false
	}
	k.closing.reincarnate("the disc has failed")
	return true
}

// settle writes what is left when the node closes in order. Nothing follows a batch that has failed, by its number: there would be a gap on disc. The next incarnation
// writes everything anew then.
func (k *keeper) settle(failed uint64) error {
	switch hasFailed := k.saving && k.number == failed; {
	case k.filling != nil:
		k.endFilling(k.saving && !hasFailed && k.filling.isLast)
	case hasFailed:
		k.space.shelf.Load().failed.Store(true)
	}
	if !k.space.hasDisc() {
		return nil
	}
	changes := k.gather()
	if len(changes) == 0 {
		return nil
	}
	err := k.disc.Write(changes)
	if err != nil {
		k.space.shelf.Load().failed.Store(true)
	}
	return err
}

// gather takes all that has changed, of one moment.
func (k *keeper) gather() (out []DiskChange) {
	k.space.mu.RLock() // where a table is kept changes in one batch with the record that says so
	parts := k.space.shelf.Load().take()
	changeAll(parts, func() {
		for _, p := range parts {
			out = append(out, p.keepLocked()...)
		}
	})
	for _, id := range k.space.shelf.Load().clear(k.isOverLocked) {
		prefix := partitionKey(id)
		out = append(out, DiskChange{Key: prefix, Until: after(prefix)})
	}
	k.space.mu.RUnlock()
	if node := k.codec.Encode(k.record()); !bytes.Equal(node, k.node) {
		k.node = node
		out = append(out, DiskChange{Key: nodeKey(), Value: node})
	}
	return k.placed(out)
}

// isOverLocked says whether a partition on disc can go: its table was dropped since, or is in memory now. A node that is not ready may not know of its table yet.
func (k *keeper) isOverLocked(id catalogue.PartitionID) bool {
	fact, known := k.space.facts.Tables[id.Table]
	return k.boot.ready && known && (fact.Epoch > id.Epoch || fact.Epoch == id.Epoch && fact.Live && !fact.IsKept())
}

// record is what the node knows besides its partitions.
func (k *keeper) record() nodeRecord {
	r := nodeRecord{
		Format: diskFormat, Cluster: k.cfg.Cluster, Actor: k.cfg.Actor, Former: k.members.former, Loner: k.boot.loner,
		Retired: clock.SortedActors(k.closing.retired), Fenced: clock.SortedActors(k.closing.fenced),
	}
	for _, key := range slices.Sorted(maps.Keys(k.cases.seen)) {
		r.Seen = append(r.Seen, seenQuarantine{Key: []byte(key), At: k.cases.seen[key].UnixMilli()})
	}
	k.space.mu.RLock()
	defer k.space.mu.RUnlock()
	for _, a := range clock.SortedActors(k.space.facts.Told) {
		r.Told = append(r.Told, k.space.facts.Told[a])
	}
	return r
}
