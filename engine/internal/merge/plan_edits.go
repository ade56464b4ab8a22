package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Edits returns the versions that the plan merges, in its order: the first, and those that it applies.
// Of a run it has only the last. It leaves out the earliest once it has expanded DefaultKeyBytes of patches.
func (p Plan) Edits() []Version {
	edits := append(slices.Grow([]Version(nil), 1+len(p.steps)), p.first)
	for _, s := range p.steps {
		edits = append(edits, s.edit)
	}
	room := int64(DefaultKeyBytes)
	for i, e := range slices.Backward(edits) {
		if e.Value.patched != nil {
			room -= e.Value.size()
		}
		if room < 0 {
			return edits[i+1:]
		}
		edits[i] = e.whole()
	}
	return edits
}

// First returns the version with which the plan begins.
func (p Plan) First() clock.Dot { return p.first.Dot }

// AppliesCreation reports whether the plan adds a creation of the key that is chosen, given the version with which it begins.
func (p Plan) AppliesCreation(isChosen func(first, creation clock.Dot) bool) bool {
	return slices.ContainsFunc(p.steps, func(s step) bool {
		isCreation := s.base.Value.Kind == Absent && s.edit.Value.Kind == Present
		return isCreation && isChosen(p.first.Dot, s.edit.Dot)
	})
}
