package engine

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/engine/internal/increments"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/internal/format/mergerules"
	"github.com/kvnode/kvnode/internal/kinds"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/counter"
)

// Increments in a table without a handler; package increments explains how they merge. The home node gives each one its
// counts, once all members have level 17. Readers merge them, and the next increment stores the result.

// keepsCounts reports whether the increments of a table get counts.
func (s *store) keepsCounts(t *table) bool {
	_, hasHandler := s.handler(t)
	return !hasHandler && !t.hasTypedValues() && t.isReplicated() && s.understands(level17)
}

// checkHandlerCounts refuses an increment if the table's built-in handler merges documents, and so would keep one side's
// number after a network split. A rule for the whole document, such as sum or max, is the user's choice.
func (s *store) checkHandlerCounts(t *table) error {
	rec, _ := s.handler(t)
	mergesDocuments := rec.Plugin == kinds.TextHandler || rec.Plugin == kinds.DocumentHandler && mergerules.Parse(rec.Config).At(nil) == nil
	if !mergesDocuments || !t.isReplicated() {
		return nil
	}
	return fmt.Errorf(`%w: the handler %s would lose concurrent increments: count in a table without a handler or with the handler %s, `+
		`or give json-merge the rule {"":"sum"}`, kv.ErrUnsupported, rec.Plugin, counterHandler)
}

// mergeIncrements is increments.Merge for a key's visible versions.
func mergeIncrements(versions []replica.Version) (_ counter.Counter, sum int64, ok bool) {
	lacksCounts := func(v replica.Version) bool { return merge.CountsIn(v.Notes()) == "" }
	if len(versions) == 0 || slices.ContainsFunc(versions, lacksCounts) {
		return nil, 0, false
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
	versions := collapse(t.visible(replica.Canonical(t.expiryRule().Unexpired(rep.Get(w.Key), now))))
	counts, _, hasCounts := mergeIncrements(versions)
	switch {
	case hasCounts:
	case len(versions) == 0:
		counts = counter.Counter{}
	case len(versions) == 1:
		put := versions[0]
		// A version loses its tag when it is reissued, which may happen on one side only.
		counts, _ = counter.Parse(put.Value, uint64(put.Stamp)-uint64(replica.TagOf(put.Stamp)))
	default: // the policy has chosen one of the siblings
	}
	if counts == nil || by != 0 && counts.Add(sh.cfg.Actor.Origin(), uint64(sh.stamp()), by) != nil {
		return
	}
	if sum, err := counts.Number(); err != nil || strconv.FormatInt(sum, 10) != string(w.Value) {
		return
	}
	counts.Fold(func(origin uint64) bool { return sh.hasCounted(rep, origin) })
	if encoded := counts.Bytes(); len(encoded) <= increments.MaxBytes {
		w.Author = w.Author.WithNotes(merge.NotesWithCounts(encoded))
	}
}
