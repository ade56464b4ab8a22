package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// Preview is the conflict that a write would leave.
type Preview struct {
	// Kept are the versions that the write does not replace, and Versions those together with its own, in canonical order.
	Kept, Versions []Version
	// Plan is nil unless the table is three-way.
	Plan *merge.Plan
	// UsesSentBase says that the write's base is not this replica's copy of a version, but what the client has sent.
	UsesSentBase bool
}

// Preview returns the conflict that a write would leave, without applying it. It returns false if there would be
// none, if Write would fail or change nothing, and if records are missing. It needs the same lock as Write.
func (r *Replica) Preview(w Write) (_ Preview, ok bool) {
	old, _ := r.objects.get(w.Key)
	if r.recordsEdit(&w) {
		return r.previewEdit(&w, &old)
	}
	kept, err := r.check(&w, &old)
	if err != nil || len(kept) == 0 {
		return Preview{}, false
	}
	v := r.previewVersion(&w, old.Versions)
	v.Past = r.ancestryOf(&w, &old, kept)
	return Preview{Kept: slices.Clone(kept), Versions: Canonical(withVersion(kept, v))}, true
}

func (r *Replica) previewEdit(w *Write, old *entry) (_ Preview, ok bool) {
	var s editScratch
	old.at.key = w.Key
	d, kept, err := r.draft(w, old, &s)
	isApplied := err == nil && d.Repeats.IsZero()
	if !isApplied || !needsHandler(w, &d, old.Versions, kept) {
		return Preview{}, false
	}
	v := r.previewVersion(w, old.Versions)
	v.EditTime = r.editTimeOf(w, &s.key, &d, old.Versions, v.Stamp)
	v = v.withOnlyMetadata(v.metadata().WithNotes(r.notesOf(w, &s.key, &d, v)))
	if d.NeedsTombstone {
		if s.key.HasExpired || merge.EditsLostValue(w.Edit, s.key.Versions) { // no handler sees that tombstone
			return Preview{}, false
		}
		kept = []Version{{Dot: v.Dot, Stamp: v.Stamp - 1, Deleted: true}}
		v.Dot.Counter++
	}
	after := Canonical(withVersion(kept, v))
	plan, err := r.threeWay.edits.PlanAfter(&s.key, w.Edit, &d, v.ForMerge(), appendEditVersions(nil, after))
	return Preview{Kept: slices.Clone(kept), Versions: after, Plan: &plan, UsesSentBase: d.UsesSentBase(w.Edit)}, err == nil
}

// previewVersion returns the version that a write would become, without using up its dot or timestamp.
func (r *Replica) previewVersion(w *Write, old []Version) Version {
	v := Version{Dot: clock.Dot{Actor: r.self, Counter: r.clock.Base(r.self) + 1}, Stamp: w.Now, Value: w.Value, Deleted: w.Delete}
	for i := range old {
		v.Stamp = max(v.Stamp, old[i].Stamp+1)
	}
	return v
}
