package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// Read-modify-write with a home in each site.
//
// An update or a Redis batch writes on condition that what it has read is unchanged, and otherwise runs
// again. But the other sites' homes do not wait for it, so on a hot key it would never finish. If a key has
// changed, the home therefore asks the dot log who has changed it. If only other sites have, it drops the
// condition, and writes with the causal context of the read. That replaces what was read, and leaves the
// new versions as siblings, exactly as if they had arrived a moment later.
//
// The current versions would not be enough to decide this: another site may have overwritten a write of
// this one, which the update must not ignore. In doubt the condition stays, which costs one more run. That
// happens if the log has been collected since the read, or the writer has restarted so that its site is
// unknown.

// checkCountable refuses increments of a decimal number that has two homes, since those would not add up.
func (s *store) checkCountable(t *table) error {
	if t.hasTypedValues() || s.isCounter(t) {
		return nil
	}
	if !t.isPerSite() {
		return s.checkHandlerCounts(t)
	}
	return fmt.Errorf("%w: %s has scope site, and the increments of different sites add up only with the handler %s or in a Redis table: "+
		"count in a table from 'kvnode table create NAME --scope site --handler %[3]s'", kv.ErrUnsupported, t.name, counterHandler)
}

// recordRead gives the write of an update the result that it has read, if it has read siblings of a
// three-way table. The key may have others by the time it is written. stored are the versions of the entry.
func (sh *sharedState) recordRead(t *table, w *replica.Write, stored []replica.Version, there kv.Entry) {
	if !t.isThreeWay() || len(stored) < 2 || w.Fork != nil {
		return
	}
	edit := sh.editOfRead(t, seenKey{versions: stored}, &there)
	if w.Edit != nil {
		edit.Attempt = w.Edit.Attempt
	}
	edit.Read, w.Edit = merge.ExactRead, &edit
}

// overlookOtherSitesLocked drops the condition of an update's write if the key has been changed, but
// only by other sites.
func (sh *sharedState) overlookOtherSitesLocked(t *table, w *replica.Write, now replica.Instant) {
	if len(w.If) != 1 || w.If[0].Standing == nil || w.If[0].Context == nil {
		return
	}
	read, rep := w.If[0], t.partition(w.Key).rep
	versions := rep.Get(w.Key)
	hasExpired := len(t.expiryRule().Unexpired(versions, now)) < len(versions)
	if hasExpired || replica.VersionTagOf(versions) == *read.Standing || sh.mustRereadLocked(t, w.Key, read.Context) {
		return
	}
	late := *w
	late.If, late.Context, late.Over, late.Read = nil, read.Context, read.Over, read.Standing
	if w.Edit != nil {
		late.Edit = lateEdit(*w.Edit)
	}
	if rep.Check(late) == nil { // a three-way table may no longer have the value that was read
		*w = late
	}
}

// mustRereadLocked reports whether this site may have changed a key since a read, or any site may have erased it.
func (sh *sharedState) mustRereadLocked(t *table, key string, seen clock.Context) bool {
	const longestUpdate = time.Minute
	wasJustErased := sh.cfg.Now().Sub(stampOf(sh.erased(t, key).Learned).Time()) < longestUpdate
	return wasJustErased || t.partition(key).rep.MayHaveChanged(key, seen, sh.published.Load().isElsewhere)
}

// lateEdit turns an edit of the current versions into that of a client which has read them earlier.
func lateEdit(e merge.Edit) *merge.Edit {
	if e.Read == merge.ExactRead {
		e.Read = merge.FullRead
	}
	e.Writer, e.Waived = merge.Client, e.Waived&^merge.MissingRead
	return &e
}

// overlookLocked reports whether only other sites have changed the key of a batch's read. If so,
// it limits the batch's write of that key to the versions that were read.
func (run *batchRunner) overlookLocked(index int) bool {
	read, seen := run.keyspace.reads[index], run.keyspace.contexts[index]
	if run.engine.shared.mustRereadLocked(run.t, read.key, seen) {
		return false
	}
	i := slices.IndexFunc(run.writes, func(w replica.Write) bool { return w.Key == read.key })
	if i < 0 {
		return true
	}
	w := &run.writes[i]
	w.Context, w.Read, w.Visible = seen, new(replica.VersionTagOf(read.versions)), true
	if w.Edit != nil {
		w.Edit = lateEdit(*w.Edit)
	}
	return read.p.rep.Check(*w) == nil
}
