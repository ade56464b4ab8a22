package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// Rebased writes.
//
// A late write usually becomes a sibling, and any part of its value can then show, for example once the others are
// deleted. Some values must never show: one that contains a discarded edit (push_rebase.go), one that a plugin's check has
// not seen (write_check.go), and one that breaks the schema. So the node lets the handler apply the write's change to
// what the key shows, and stores the result as an edit of that. Each attempt may read another value, but all have one ID,
// so a merge counts only one.
//
// The client still has its own value. The context that it gets back names the stored version, but has the hash of that
// value. Its next write is recognized by the difference, and is rebased too.

// rebase applies the change of one write to what its key shows.
type rebase struct {
	engine *Engine
	t      *table
	read   seenKey
	shown  kv.Entry
	// sentEdit is that of the client's write, or nil.
	sentEdit *merge.Edit

	// job and result are zero if the handler was not needed.
	job    Job
	result view
}

// beginRebase reads a key. With mayWait it asks the members for missing records, and waits while the key is unavailable.
func (e *Engine) beginRebase(ctx context.Context, t *table, key string, mayWait bool) *rebase {
	rb := &rebase{engine: e, t: t}
	if mayWait {
		rb.read, _ = e.readAvailable(ctx, &rb.shown, t, key, e.shared.cfg.AckTimeout) // if ctx ends, the key is still unavailable
	} else {
		rb.read = e.readMerged(ctx, &rb.shown, t, key, false)
	}
	return rb
}

// listChanges returns what a write changes in a base, or nil if it gets no field stamps.
func (rb *rebase) listChanges(ctx context.Context, w *replica.Write, base merge.Value) *merge.Listed {
	edit := merge.Edit{Read: merge.FullRead, Base: base}
	if !w.Delete && rb.t.writesStamps() {
		rb.engine.listChanges(ctx, rb.t, &replica.Write{Key: w.Key, Value: w.Value, Edit: &edit})
	}
	return edit.Listed
}

// merge runs the handler on the shown value and on edited, of which edit says the rest. It keeps the result.
func (rb *rebase) merge(ctx context.Context, edited replica.Version, edit *merge.Edit) error {
	sh, versions := rb.engine.shared, rb.read.versions
	handler, _ := sh.store.handler(rb.t) // a three-way table has one
	if handler.Disabled {
		return fmt.Errorf("%w: %s", kv.ErrNotReady, handler.WhyDisabled())
	}
	present := replica.Version{Value: rb.shown.Value, Deleted: !rb.shown.Exists(), Stamp: rb.timeOfShown(edited, edit)}
	present = present.WithAuthor(sh.metadataOfOtherSide(versions, nil).WithNotes(""))
	first := present.ForMerge()
	siblings := make([]merge.Version, len(versions))
	for i, v := range versions {
		siblings[i] = v.ForMerge()
	}
	hasExpired := len(sh.unexpired(rb.t, versions)) < len(versions)
	isLost := edit.Last == nil && merge.EditsLostValue(rb.sentEdit, siblings)
	if present.Deleted && (hasExpired || isLost) {
		first.Value.Kind = merge.Expired
	}
	rb.job = Job{
		shared: sh, t: rb.t, key: rb.shown.Key, versions: []replica.Version{present, edited}, handler: handler, rules: sh.planRules(rb.t),
		isShadow: true, // these are not the key's siblings, so the result must not be cached
		siblings: siblingsHash(versions) + string(edit.ID[:]),
		isNew:    true,
		rebased:  append([]replica.Version{}, versions...),
	}
	if edit.Base.Kind != merge.Absent {
		rb.job.origin = origin{base: &replica.Ancestor{Value: edit.Base.Bytes}}
	}
	rb.job.previewed = new(merge.PlanOfChange(siblings, first, edited.ForMerge(), edit))
	var err error
	rb.result, err = sh.loader.run(ctx, rb.job)
	return err
}

// timeOfShown returns the time of the newest version that has led to what the key shows.
func (rb *rebase) timeOfShown(edited replica.Version, edit *merge.Edit) (newest clock.Timestamp) {
	switch {
	case len(rb.read.versions) > 0:
	case edit.IsReadLost:
		return edited.Stamp - 1 // a restore has lost the key, and nobody has deleted it
	default:
		return rb.engine.shared.stamp() // a delete stays in force after its tombstone is gone
	}
	for _, v := range rb.shown.Siblings {
		if isLosingDelete := v.Deleted && rb.shown.Exists(); !isLosingDelete {
			newest = max(newest, v.Stamp)
		}
	}
	return newest
}

// overlapsToKeep returns the overlaps of the rebase, and those of the shown value, which only the node has read.
func (rb *rebase) overlapsToKeep() *merge.Overlaps {
	sh := rb.engine.shared
	earlier := sh.overlapsToKeep(rb.t, rb.read.versions, &rb.shown)
	if !rb.result.hasOverlaps() || !rb.t.hasNotes() {
		return earlier
	}
	all := overlaps{slices.Clone(rb.result.overlaps.places), rb.result.overlaps.count}
	if earlier != nil {
		all.addUnread([]merge.Overlaps{*earlier})
	}
	return &merge.Overlaps{Conflict: rb.job.conflict(), Places: all.places, Count: all.count}
}

// journalOverlaps keeps what has lost. It is called after the commit, since a refused write overlaps with nothing.
func (rb *rebase) journalOverlaps() {
	if rb.result.hasOverlaps() {
		rb.engine.shared.keepOverlaps(rb.job, rb.result)
	}
}

// followsRebase reports whether a write names its client's last one, of which another value was stored than the
// client has.
func (t *table) followsRebase(w *replica.Write) bool {
	e := w.Edit
	if e == nil || e.Read != merge.PartialRead || e.ReadHash == 0 || e.Base.Kind == merge.Absent {
		return false
	}
	stored := t.partition(w.Key).ValueOf(w.Key, e.Parents[0])
	if stored == nil && e.IsBaseFetched {
		stored = e.Base.Bytes
	}
	return stored != nil && readinfo.HashOf(stored) != e.ReadHash
}

// followsLostDelete reports whether a write names its client's last one, a delete that a rebase has stored as the value
// against which it has lost.
func (t *table) followsLostDelete(w *replica.Write) bool {
	e := w.Edit
	return e != nil && e.Read == merge.PartialRead && e.Base.Kind == merge.Absent && t.hasValueOf(w.Key, e.Parents)
}

// keepSentValue keeps the value of a write that was rebased into the version d. The client's next write then need not
// send its base.
func (sh *sharedState) keepSentValue(t *table, w *replica.Write, d replica.Written) {
	sh.keepMerged(t, w.Key, sentValueID(d.Dot, readinfo.HashOf(w.Value)), slices.Clone(w.Value), d.Versions)
}

// sentValue returns the value with this hash that keepSentValue has kept for the version d, or nil.
func (sh *sharedState) sentValue(t *table, key string, d clock.Dot, hash uint64) []byte {
	value, _ := sh.store.mergedValues.get(t.partition(key), sentValueID(d, hash))
	return value
}

func sentValueID(d clock.Dot, hash uint64) merge.ID {
	return hash128(fmt.Appendf(nil, "sent %s %d", d, hash))
}
