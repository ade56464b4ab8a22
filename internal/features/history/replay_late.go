package history

// A replay merges edits in the order of their acceptance, but the newer change of a field must win. A device sets a price on
// Monday, the office sets another on Tuesday, and the device delivers on Wednesday. Tuesday's price must stay.
//
// The history does not store field stamps, so those of the newer edits are computed again. Without stamps, a late edit can
// only lose at all its overlaps or at none.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

const (
	// maxSearched bounds the search for newer edits, which would make the replay of a long delivery quadratic.
	maxSearched = 4096
	// maxStamped bounds the newer edits whose stamps one merge gets.
	maxStamped = 128
)

// The values of Stamps.EditSide.
const (
	olderSide = 1
	newerSide = 2
)

// Stamper is a table's handler that uses field stamps.
type Stamper interface {
	// StampsOf returns the stamps of an edit's changes.
	StampsOf(e *Edit) (fieldstamp.List, error)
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

// stampsFor returns the stamps of an edit, and of the newer ones against which it may lose. It returns "" if there is no such edit.
func (r *replay) stampsFor(e *Edit) (fieldstamp.List, error) {
	newer := r.newerAtSamePlaces(e)
	if len(newer) == 0 || !r.value.Exists {
		return "", nil
	}
	own, err := r.stamper.StampsOf(e)
	if err != nil {
		return "", err
	}
	var all fieldstamp.Union
	all.AddVersion(own, 0)
	for _, h := range newer {
		stamps, err := r.loadStamps(h)
		if err != nil {
			return "", err
		}
		all.AddVersion(stamps, 0)
	}
	return all.List().ForEdit(e.Read, e.Time), nil
}

func (r *replay) loadStamps(h *Head) (fieldstamp.List, error) {
	changes := r.changesOf(h)
	if changes.stamps == nil {
		e, err := r.load(r.indexOf[h.ID])
		if err != nil {
			return "", err
		}
		stamps, err := r.stamper.StampsOf(e)
		if err != nil {
			return "", err
		}
		changes.stamps = &stamps
	}
	return *changes.stamps, nil
}

// newerAtSamePlaces returns the newer edits whose stamps may be at one of an edit's places. Of those that have changed exactly
// the same places, as in typing, it returns the newest.
func (r *replay) newerAtSamePlaces(e *Edit) (found []*Head) {
	if r.stamper == nil || e.Kind != Changed {
		return nil
	}
	newer := r.newerBefore(e, r.hasStampsThatCount)
	slices.SortStableFunc(newer, func(a, b *Head) int { return cmp.Compare(b.Time, a.Time) })
	isSeen := map[string]bool{}
	touchesEdit := func(place string) bool { return !areAllPlaces(e.Places) || touchesAny(place, e.Places) }
	for _, h := range newer {
		if changes := r.changesOf(h); areAllPlaces(changes.places) {
			isRepeated := isSeen[changes.joinedPlaces]
			isSeen[changes.joinedPlaces] = true
			if isRepeated || !slices.ContainsFunc(changes.places, touchesEdit) {
				continue
			}
		}
		if found = append(found, h); len(found) == maxStamped {
			break
		}
	}
	return found
}

// hasStampsThatCount includes the dropped undos, since an undo of Tuesday's price also wins against Monday's.
func (r *replay) hasStampsThatCount(h *Head) bool {
	hasStamps := h.Kind == Changed && !h.LacksBase
	return hasStamps && (r.stays(h) || h.IsUndo && slices.Contains(r.inEffect, h))
}

// areAllPlaces reports whether an entry's places are complete. A value that is not JSON has none.
func areAllPlaces(places []string) bool { return len(places) > 0 && len(places) < maxPlaces }

// isOlderAt reports whether an edit has lost at all its overlaps, although it was accepted later.
func (r *replay) isOlderAt(overlaps []string, e *Edit) bool {
	if len(overlaps) == 0 {
		return false
	}
	unexplained := slices.Clone(overlaps)
	for _, h := range r.newerBefore(e, r.stays) {
		unexplained = slices.DeleteFunc(unexplained, func(place string) bool { return touchesAny(place, r.changesOf(h).places) })
		if len(unexplained) == 0 {
			return true
		}
	}
	return false
}

// newerBefore returns those of some edits that were made after an edit, and accepted before it.
func (r *replay) newerBefore(e *Edit, isWanted func(*Head) bool) (newer []*Head) {
	at := r.indexOf[e.ID]
	for _, h := range slices.Backward(r.heads[max(at-maxSearched, 0):at]) {
		if h.Accepted <= e.Time {
			break
		}
		if h.Time > e.Time && isWanted(h) {
			newer = append(newer, h)
		}
	}
	return newer
}

func (r *replay) stays(h *Head) bool { return !r.isDropped[h.ID] }

// editChanges is what a replay has read about the changes of one edit.
type editChanges struct {
	places       []string
	joinedPlaces string
	// stamps is nil until they are needed.
	stamps *fieldstamp.List
}

// wholeHead returns a head with its places in the plugin's shape. Those of r.heads lack them.
func (r *replay) wholeHead(h *Head) Head {
	if at, isKept := r.indexOf[h.ID]; isKept && r.shape.Number > 0 {
		if e, err := r.load(at); err == nil {
			return e.Head
		}
	}
	whole, _ := r.k.head(h.ID)
	return whole
}

func (r *replay) changesOf(h *Head) *editChanges {
	if r.changes[h] == nil {
		whole := r.wholeHead(h)
		r.changes[h] = &editChanges{places: whole.Places, joinedPlaces: strings.Join(whole.Places, "\x00")}
	}
	return r.changes[h]
}
