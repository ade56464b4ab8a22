package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// RestoredEdit is an edit of the plan that merges the siblings of a Fork; see merge.SavedEdit.
type RestoredEdit struct {
	merge.SavedEdit

	// Sibling is the index of its version in Fork.Siblings, if it is one.
	Sibling int
}

// restoreWithEdits replaces the versions of a key that has no value with the siblings of w.Fork, and records their edits.
func (r *Replica) restoreWithEdits(w Write, old entry) Written {
	ancestry := r.ancestryOfRestored(w) // for a table that is not three-way
	done, next := Written{New: true, Previous: old.Versions}, Object{Context: old.Context}
	newDot := func() clock.Dot {
		done.Dot = r.newDot(w.Key)
		r.outbox.add(old.at, done.Dot, false)
		return done.Dot
	}
	addSibling := func(v Version, author *merge.Metadata) Version {
		past := ancestry
		if past != nil && past != r.rootAncestry {
			past = new(*ancestry) // each sibling has stamps of its own
		}
		past = past.withMetadata(author.WithProvenance(w.Provenance))
		v = Version{Dot: newDot(), Stamp: r.untagged(v.Stamp), Value: v.Value, Deleted: v.Deleted, Ends: v.Ends, Past: past}
		next.Versions = withVersion(next.Versions, v)
		return v
	}
	for i, v := range w.Fork.Siblings {
		isSkipped := !slices.ContainsFunc(w.Fork.Edits, func(e RestoredEdit) bool { return e.IsSibling && e.Sibling == i })
		if isSkipped {
			addSibling(v, nil)
		}
	}
	past := r.appendFilled(nil, old.Context)
	edits := make([]merge.SavedEdit, len(w.Fork.Edits))
	for i, e := range w.Fork.Edits {
		edits[i] = e.SavedEdit
		switch {
		case e.IsSibling:
			edits[i].Version = addSibling(w.Fork.Siblings[e.Sibling], e.Author).ForMerge()
		case i == len(edits)-1: // a tombstone that readers do not see
			edits[i].Version = addSibling(Version{Stamp: e.Stamp, Deleted: true}, e.Author).ForMerge()
			edits[i].IsSibling = true
		default:
			edits[i].Dot, edits[i].Author = newDot(), e.Author.WithProvenance(w.Provenance)
		}
		edits[i].Value.Kind = e.Value.Kind // only its record tells an expiry from a delete
	}
	r.swap(old, next)
	r.threeWay.edits.Restore(w.Key, edits, appendEditVersions(nil, next.Versions), past)
	done.Versions = next.Versions
	return done
}
