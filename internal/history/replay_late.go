package history

// A replay merges edits in the order of their acceptance, but the newer change of a field must win. A device sets a price on
// Monday, the office sets another on Tuesday, and the device delivers on Wednesday. Tuesday's price must stay.
//
// The history does not store field stamps, so those of the newer edits are computed again. Without stamps, a late edit can
// only lose at all its overlaps or at none.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/format/fieldstamp"
)

const (
	// maxSearched bounds the search for newer edits, which would make the replay of a long delivery quadratic.
	maxSearched = 4096
	// maxStamped bounds the newer edits whose stamps one merge gets. A version has no more stamps either.
	maxStamped = 128
)

// The values of Stamps.EditSide.
const (
	olderSide = 1
	newerSide = 2
)

// Stamper is a table's handler that uses field stamps.
type Stamper interface {
	// StampsOf returns the stamps of an edit's changes. read is the time of the newest version that its author has seen.
	StampsOf(e *Edit, read clock.Timestamp) (fieldstamp.List, error)
	// Handler returns a handler that passes some stamps to the module.
	Handler(s Stamps) Handler
}

// Stamps are the field stamps for the merge of one edit.
type Stamps struct {
	List     fieldstamp.List
	EditTime clock.Timestamp
	// EditSide is the number of the handler's argument that is the edit, from 1.
	EditSide int
}

func (r *replay) handlerWith(s Stamps) Handler {
	if s.List == "" {
		return r.handler
	}
	return r.stamper.Handler(s)
}

// stampsAgainst returns the stamps of the newer edits against which an edit may lose, or "".
func (r *replay) stampsAgainst(e *Edit) (fieldstamp.List, error) {
	if r.stamper == nil || e.Kind != Changed || !r.value.Exists {
		return "", nil
	}
	var all fieldstamp.Union
	for _, h := range r.newerAtSamePlaces(e) {
		if _, isKnown := r.stampsOf[h.ID]; !isKnown {
			at := r.indexOf[h.ID]
			newer, err := r.load(at)
			if err != nil {
				return "", err
			}
			if r.stampsOf[h.ID], err = r.stamper.StampsOf(newer, r.newestBefore(at)); err != nil {
				return "", err
			}
		}
		all.AddVersion(r.stampsOf[h.ID], 0)
	}
	return all.List(), nil
}

// newerAtSamePlaces returns the newer edits that may have changed one of an edit's places. Of those that have changed exactly
// the same places, as in typing, it returns the newest.
func (r *replay) newerAtSamePlaces(e *Edit) []*Head {
	areAllListed := func(places []string) bool { return len(places) > 0 && len(places) < maxPlaces }
	newer, isTaken := r.newerBefore(e), map[string]bool{}
	slices.SortStableFunc(newer, func(a, b *Head) int { return cmp.Compare(b.Time, a.Time) })
	var found []*Head
	for _, h := range newer {
		if len(found) == maxStamped {
			break
		}
		if h.Kind != Changed || h.LacksBase {
			continue
		}
		if places := r.placesOfEdit(h); areAllListed(places) {
			text := fmt.Sprintf("%q", places)
			isElsewhere := areAllListed(e.Places) && !slices.ContainsFunc(places, func(p string) bool { return touchesAny(p, e.Places) })
			if isTaken[text] || isElsewhere {
				continue
			}
			isTaken[text] = true
		}
		found = append(found, h)
	}
	return found
}

// newestBefore returns the time of the newest edit that was accepted before the one at an index. Its author has usually seen that.
func (r *replay) newestBefore(at int) (newest clock.Timestamp) {
	for _, h := range slices.Backward(r.heads[:at]) {
		if h.Accepted <= newest {
			break
		}
		newest = max(newest, h.Time)
	}
	return newest
}

// isOlderAt reports whether an edit has lost at all its overlaps, although it was accepted later.
func (r *replay) isOlderAt(overlaps []string, e *Edit) bool {
	if len(overlaps) == 0 {
		return false
	}
	unexplained := slices.Clone(overlaps)
	for _, h := range r.newerBefore(e) {
		unexplained = slices.DeleteFunc(unexplained, func(place string) bool { return touchesAny(place, r.placesOfEdit(h)) })
		if len(unexplained) == 0 {
			return true
		}
	}
	return false
}

// newerBefore returns the edits that were made after an edit, and accepted before it. Of the dropped ones, it returns only the
// undos in effect: an undo of Tuesday's price also wins against Monday's.
func (r *replay) newerBefore(e *Edit) (newer []*Head) {
	at := r.indexOf[e.ID]
	for _, h := range slices.Backward(r.heads[max(at-maxSearched, 0):at]) {
		if h.Accepted <= e.Time {
			break
		}
		counts := !r.isDropped[h.ID] || h.IsUndo && slices.Contains(r.inEffect, h)
		if h.Time > e.Time && counts {
			newer = append(newer, h)
		}
	}
	return newer
}

// placesOfEdit reads an edit's places, which r.heads lack.
func (r *replay) placesOfEdit(h *Head) []string {
	places, isKnown := r.placesOf[h.ID]
	if !isKnown {
		whole, _ := r.k.head(h.ID)
		places, r.placesOf[h.ID] = whole.Places, whole.Places
	}
	return places
}
