package history

// A replay computes the whole value, in the order of acceptance. It may therefore differ from the key's value for other
// reasons than an undo. So corrections and redos use one only if two undos share an edit, and may change only the places of
// the edits that they are about.

import (
	"slices"
	"strings"
)

// takenBy returns the edits that an undo has taken back, whether or not it is still in effect.
func (r *replay) takenBy(undo *Head) (taken []*Head) {
	s, isBulk := undo.span(r.k.key)
	if !isBulk {
		if i, found := r.indexOf[undo.ID.undone()]; found {
			return []*Head{r.heads[i]}
		}
		return nil
	}
	for _, h := range r.heads {
		if s.has(h) && h.ID != undo.ID {
			taken = append(taken, h)
		}
	}
	return taken
}

// withTaken returns some edits, what they have taken back, what that has taken back, and so on.
func (r *replay) withTaken(edits ...*Head) map[ID]*Head {
	all := map[ID]*Head{}
	for i := 0; i < len(edits); i++ {
		if h := edits[i]; all[h.ID] == nil {
			all[h.ID] = h
			edits = append(edits, r.takenBy(h)...)
		}
	}
	return all
}

// sharesEdit reports whether another undo has taken back an edit that would come or go with a redo.
func (r *replay) sharesEdit(undo *Head) bool {
	own := r.withTaken(undo)
	isOwn := func(h *Head) bool { return own[h.ID] != nil }
	return slices.ContainsFunc(r.heads, func(h *Head) bool { return !isOwn(h) && slices.ContainsFunc(r.takenBy(h), isOwn) })
}

// sharedEdits returns the edits that a dropped undo and an earlier one have both taken back. Those need not be in effect:
// if two nodes each redo one of them, both leave the edit out.
func (r *replay) sharedEdits() (shared []*Head) {
	isTaken := map[ID]bool{}
	for _, undo := range r.heads {
		for _, h := range r.takenBy(undo) {
			if isTaken[h.ID] && r.isDropped[undo.ID] {
				shared = append(shared, h)
			}
			isTaken[h.ID] = true
		}
	}
	return shared
}

// placesBeyond returns those of some places that none of the edits can have changed.
func (r *replay) placesBeyond(changed []string, edits map[ID]*Head) []string {
	beyond := slices.Clone(changed)
	for _, edit := range edits {
		h := r.wholeHead(edit)
		if mayOmitPlaces := h.Kind != Changed || h.LacksBase || len(h.Places) == maxPlaces; mayOmitPlaces {
			return nil
		}
		beyond = slices.DeleteFunc(beyond, func(place string) bool { return touchesAny(place, h.Places) })
	}
	return beyond
}

// touchesAny reports whether a place is at, above or below one of some others. All indexes count as equal, because the
// elements of an array may have moved between two edits.
func touchesAny(place string, others []string) bool {
	isIndex := func(name string) bool { return name != "" && strings.Trim(name, "0123456789") == "" }
	isSame := func(a, b string) bool { return a == b || isIndex(a) && isIndex(b) }
	return slices.ContainsFunc(others, func(other string) bool {
		for rest := place; ; {
			a, belowA, aContinues := strings.Cut(rest, "/")
			b, belowB, bContinues := strings.Cut(other, "/")
			if !isSame(a, b) || !aContinues || !bContinues {
				return isSame(a, b)
			}
			rest, other = belowA, belowB
		}
	})
}
