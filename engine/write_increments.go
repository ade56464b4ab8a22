package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/engine/internal/increments"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/kv"
)

// Increments in a table whose handler cannot add; package increments explains how they merge. The home node gives each one its
// counts, once all members have level 17. Readers merge them, and the next increment stores the result.

// keepsCounts reports whether the increments of a table get counts.
func (s *store) keepsCounts(t *table) bool {
	rec, hasHandler := s.handler(t)
	leavesSumsToNode := !hasHandler || choosesValues(rec.Plugin) && !t.isThreeWay()
	return leavesSumsToNode && !t.hasTypedValues() && t.isReplicated() && s.understands(level17)
}

// choosesValues reports whether a plugin is a built-in one that keeps a side's number, or both, and never adds them.
func choosesValues(plugin string) bool {
	return plugin == lwwHandler || plugin == "max" || plugin == "set-union"
}

// checkHandlerCounts refuses an increment that would get no counts, if the table's built-in handler would keep one side's
// number after a network split. A rule for the whole document, such as sum or max, is the user's choice.
func (s *store) checkHandlerCounts(t *table) error {
	rec, _ := s.handler(t)
	mergesDocuments := rec.Plugin == kinds.TextHandler || rec.Plugin == kinds.DocumentHandler && mergerules.Parse(rec.Config).At(nil) == nil
	losesIncrements := mergesDocuments || choosesValues(rec.Plugin) && t.isThreeWay()
	if !losesIncrements || !t.isReplicated() {
		return nil
	}
	return fmt.Errorf(`%w: the handler %s would lose concurrent increments: count in a table without a handler or with the handler %s, `+
		`or give json-merge the rule {"":"sum"}`, kv.ErrUnsupported, rec.Plugin, counterHandler)
}

// refuseIdempotencyKey refuses a call whose caller would repeat it, and have it count twice.
func refuseIdempotencyKey(ctx context.Context, verb string) error {
	if kv.CallOptionsOf(ctx).IdempotencyKey == "" {
		return nil
	}
	return fmt.Errorf("%w: an eventual table cannot recognize the repetition of %s: leave out the idempotency key, "+
		"or use a table from 'kvnode table create NAME --consistency strong'", kv.ErrUnsupported, verb)
}

// mergeIncrements is increments.Merge for a key's visible versions.
func mergeIncrements(versions []replica.Version) (_ increments.Counts, sum int64, ok bool) {
	lacksCounts := func(v replica.Version) bool { return merge.CountsIn(v.Notes()) == "" }
	if len(versions) == 0 || slices.ContainsFunc(versions, lacksCounts) {
		return increments.Counts{}, 0, false
	}
	counted := make([]increments.Version, len(versions))
	for i, v := range versions {
		counted[i] = increments.Version{Value: v.Value, Counts: merge.CountsIn(v.Notes()), Expires: v.Ends.UnixMilli()}
	}
	return increments.Merge(counted)
}

// areIncrements reports whether siblings differ only by increments. They also add up if the table has got a handler since,
// unless that is three-way.
func (t *table) areIncrements(versions []replica.Version) bool {
	_, _, ok := mergeIncrements(versions)
	return ok && !t.isThreeWay()
}

// sumOfIncrements returns the value of siblings that differ only by increments.
func sumOfIncrements(versions []replica.Version) (value []byte, ok bool) {
	_, sum, ok := mergeIncrements(versions)
	if !ok {
		return nil, false
	}
	return strconv.AppendInt(nil, sum, 10), true
}

// summedVersion returns one version that stands for siblings that differ only by increments, and otherwise all of them.
func summedVersion(versions []replica.Version) []replica.Version {
	sum, ok := sumOfIncrements(versions)
	if !ok {
		return versions
	}
	return []replica.Version{{Value: sum, Stamp: versions[len(versions)-1].Stamp, Ends: replica.ExpiryOf(versions)}}
}

// addCountsLocked gives its counts to a write that adds by to its key. A write that gets none, as when a total
// overflows, is like a put: later increments count from it.
//
// by is 0 for any other update. That keeps the counts if it leaves the number as it is, as a new time to live does.
func (sh *sharedState) addCountsLocked(t *table, w *replica.Write, by int64, now replica.Instant) {
	if _, isNumber := counter.Plain(w.Value); !isNumber {
		return
	}
	rep := t.partition(w.Key).rep
	counts, ok := t.countsOf(t.expiryRule().Unexpired(rep.Get(w.Key), now))
	if !ok || by != 0 && counts.Added.Add(sh.cfg.Actor.Origin(), uint64(sh.stamp()), by) != nil {
		return
	}
	if sum, ok := counts.Sum(); !ok || strconv.FormatInt(sum, 10) != string(w.Value) {
		return
	}
	if followsDelete := len(counts.Removed) > 0 && counts.Resumed == 0; followsDelete {
		counts.Resumed = sh.stamp()
	}
	counts.Added.Fold(func(origin uint64) bool { return sh.hasCounted(rep, origin) })
	attachCounts(w, counts)
}

// attachCounts reports false if the counts are too large.
func attachCounts(w *replica.Write, counts increments.Counts) bool {
	encoded := counts.Bytes()
	if len(encoded) > increments.MaxBytes {
		return false
	}
	w.Author = w.Author.WithNotes(merge.NotesWithCounts(encoded))
	return true
}

// countsOf returns the counts that a write continues if it replaces some versions. It reports false if they are a
// conflict, or not a number.
func (t *table) countsOf(stored []replica.Version) (increments.Counts, bool) {
	if replica.IsAbsent(stored) {
		return countsOfTombstones(stored), true
	}
	versions := collapse(t.visible(replica.Canonical(stored)))
	if counts, _, ok := mergeIncrements(versions); ok || len(versions) > 1 {
		return counts, ok
	}
	put := versions[0]
	if _, isNumber := counter.Plain(put.Value); !isNumber {
		return increments.Counts{}, false
	}
	// A version loses its tag when it is reissued, which may happen on one side only.
	start, err := counter.Parse(put.Value, uint64(put.Stamp)-uint64(replica.TagOf(put.Stamp)))
	return increments.Counts{Added: start}, err == nil
}

// countsOfTombstones returns counts whose sum is 0. They are empty unless the tombstones are those of one counter.
func countsOfTombstones(tombstones []replica.Version) increments.Counts {
	if counts, _, ok := mergeIncrements(withZeros(tombstones)); ok {
		return counts
	}
	return increments.Counts{Added: counter.Counter{}}
}

// deletesCounts reports whether writes may delete a number that another node is incrementing. No partition may be locked.
// The deletes of a renamed table only move its keys, so they subtract nothing from an increment that arrives later.
func (sh *sharedState) deletesCounts(t *table, ws []replica.Write) bool {
	hasDelete := slices.ContainsFunc(ws, func(w replica.Write) bool { return w.Delete })
	return hasDelete && !sh.published.Load().isOnlyMember() && sh.store.keepsCounts(t) && !sh.store.isRenamed(t)
}

// keepDeletedCountsLocked makes the delete of a number leave a tombstone with its counts; see package increments. A table
// with hidden deletes shows that tombstone only beside concurrent increments. Alone, it is reaped once all members have it.
func (sh *sharedState) keepDeletedCountsLocked(t *table, w *replica.Write) {
	if !w.Delete {
		return
	}
	replaced := t.expiryRule().Unexpired(t.partition(w.Key).rep.Get(w.Key), sh.time())
	if w.Context != nil {
		replaced = slices.DeleteFunc(slices.Clone(replaced), func(v replica.Version) bool { return !w.Context.Covers(v.Dot) })
	}
	if replica.IsAbsent(replaced) {
		return
	}
	if counts, ok := t.countsOf(replaced); ok && attachCounts(w, counts.Deleted()) {
		w.Visible = true
	}
}

// deletesAsZeros returns the versions with the number 0 for each tombstone, if they then differ only by increments, of
// which the deletes have not seen all. Otherwise a delete loses as usual, for example to a new time to live.
func (t *table) deletesAsZeros(versions []replica.Version) (_ []replica.Version, ok bool) {
	hasDeletedCounts := func(v replica.Version) bool { return v.Deleted && merge.CountsIn(v.Notes()) != "" }
	if !slices.ContainsFunc(versions, hasDeletedCounts) || t.isThreeWay() {
		return nil, false
	}
	zeroed := withZeros(versions)
	counts, _, ok := mergeIncrements(zeroed)
	return zeroed, ok && !maps.Equal(counts.Added, counts.Removed)
}

// withZeros returns a copy in which each tombstone is the number 0, and expires with the values.
func withZeros(versions []replica.Version) []replica.Version {
	zeroed := slices.Clone(versions)
	for i := range zeroed {
		if v := &zeroed[i]; v.Deleted {
			v.Deleted, v.Value, v.Ends = false, []byte("0"), replica.ExpiryOf(versions)
		}
	}
	return zeroed
}
