// Package mergecheck finds out from a handler's results what it has discarded.
//
// Undo, the rebase of a device's write and the recovery of a lost entry each call a table's handler, and store its
// result. They cannot rely on overlaps: a handler need not report any, and may ignore the base, or choose a side by its
// time. So they call it again with related inputs, and compare the results with the functions here.
//
// JSON is compared by its meaning and place by place, since a handler may write it in another form. Any other value is
// one place, and is compared by its bytes. Places are JSON Pointers, and "" is the whole value.
package mergecheck

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// maxPlaces ends a search for discarded changes.
const maxPlaces = 16

// Equal reports whether two values have the same meaning.
func Equal(a, b []byte) bool { return bytes.Equal(a, b) || parse(a).equals(parse(b)) }

// EqualInAnyOrder is like Equal, but ignores the order of the elements of arrays.
func EqualInAnyOrder(a, b []byte) bool { return parse(a).unordered == parse(b).unordered }

// IsReformatted reports whether a handler that was given no change has left out nothing but white space and quotes.
// It may have sorted fields, or added defaults. One that drops comments or unknown fields has not just reformatted.
func IsReformatted(value, rewritten []byte) bool {
	if document := parse(value); document.kind != opaque {
		return parse(rewritten).contains(document)
	}
	// In an unknown format, only the bytes can be counted.
	var missing [256]int
	for _, b := range value {
		missing[b]++
	}
	for _, b := range rewritten {
		missing[b]--
	}
	for _, b := range []byte(" \t\r\n\"'") {
		missing[b] = 0
	}
	return slices.Max(missing[:]) == 0
}

// Undo has the values of an attempt to take an edit back.
type Undo struct {
	// Edited is what the edit has saved, and Shown what other edits have made of that.
	Edited, Shown []byte
	// Undone is Shown without the edit, and Redone is Undone with the edit applied again.
	Undone, Redone []byte
}

// Discarded returns the first places at which the undo loses the change of another edit. A change is kept if the undo
// leaves its place alone, or if the redo brings it back, as with a sum or a merged text.
func (u Undo) Discarded() []string {
	return undoAt{parse(u.Edited), parse(u.Shown), parse(u.Undone), parse(u.Redone)}.discarded("")
}

// undoAt is an Undo at one place.
type undoAt struct{ edited, shown, undone, redone node }

func (u undoAt) discarded(place string) (places []string) {
	all := []node{u.edited, u.shown, u.undone, u.redone}
	switch {
	case u.shown.equals(u.edited), u.shown.equals(u.undone), u.shown.equals(u.redone):
		return nil
	case areAll(number, all) && u.differsByRounding(), areAll(array, all) && u.differsByInsertionOrder():
		return nil
	case areAll(array, all) && !areArraysOfOneLength(all) && u.keepsEachElement():
		return nil
	case !areAll(object, all) && !areArraysOfOneLength(all):
		return []string{place}
	}
	edited, shown, undone, redone := u.edited.byName(), u.shown.byName(), u.undone.byName(), u.redone.byName()
	for _, name := range namesIn(edited, shown) {
		child := undoAt{edited[name], shown[name], undone[name], redone[name]}
		if places = append(places, child.discarded(below(place, name))...); len(places) >= maxPlaces {
			return places[:maxPlaces]
		}
	}
	return places
}

// keepsEachElement compares arrays by the IDs of their elements. One edit changes two fields of a card, and a later one
// changes the first back and adds a card. The undo resets only the second field, although the redo changes both.
func (u undoAt) keepsEachElement() bool {
	edited, shown, undone, redone := u.edited.byID(), u.shown.byID(), u.undone.byID(), u.redone.byID()
	for id, element := range shown {
		if len(undoAt{edited[id], element, undone[id], redone[id]}.discarded("")) > 0 {
			return false
		}
	}
	for id := range edited {
		comesBack := undone[id].kind != absent || redone[id].kind != absent
		if shown[id].kind == absent && comesBack {
			return false
		}
	}
	return slices.Equal(u.shown.idsIn(undone), u.undone.idsIn(shown)) && slices.Equal(u.shown.idsIn(edited), u.edited.idsIn(shown))
}

// differsByRounding recognizes a sum of floating-point numbers, whose error is tiny beside both changes.
func (u undoAt) differsByRounding() bool {
	const tolerance = 1e-6
	distance := func(n node) float64 { return math.Abs(n.number - u.shown.number) }
	return distance(u.redone) < tolerance*min(distance(u.edited), distance(u.undone))
}

// differsByInsertionOrder recognizes a redo that only puts elements elsewhere. Eggs are added to a list, and then tea.
// Once the eggs are removed, nothing says on which side of the tea they were.
func (u undoAt) differsByInsertionOrder() bool {
	hasSameElements := u.shown.unordered == u.redone.unordered && len(u.shown.sharedWith(u.redone)) == len(u.shown.children)
	if !hasSameElements {
		return false
	}
	keepsOrderOfEdited := slices.Equal(u.shown.sharedWith(u.edited), u.redone.sharedWith(u.edited))
	keepsLaterMoves := u.shown.hasOrderOf(u.undone) && !u.redone.hasOrderOf(u.edited)
	return keepsOrderOfEdited || keepsLaterMoves
}

// Rebase has the values of a merge that should apply only the change from Base to Edited, to Present.
type Rebase struct {
	Base, Edited, Present, Merged []byte
	// Overlaps are the places that the handler has reported. They are not checked.
	Overlaps []string
}

// TakesFromBase reports whether the merge has also brought a part of the base that the edit had left alone, as happens
// if an object or array wins whole. It finds that only in JSON.
func (r Rebase) TakesFromBase() bool {
	return rebaseAt{parse(r.Base), parse(r.Edited), parse(r.Present), parse(r.Merged)}.takesFromBase("", r.Overlaps)
}

// HasPlaces reports whether TakesFromBase can look into the values.
func (r Rebase) HasPlaces() bool {
	return !slices.ContainsFunc([][]byte{r.Base, r.Edited, r.Merged}, func(v []byte) bool { return parse(v).kind == opaque })
}

// rebaseAt is a Rebase at one place.
type rebaseAt struct{ base, edited, present, merged node }

func (r rebaseAt) takesFromBase(place string, overlaps []string) bool {
	written := []node{r.base, r.edited, r.merged}
	switch {
	case r.merged.equals(r.present), r.base.equals(r.present), slices.Contains(overlaps, place):
		return false
	case r.edited.equals(r.base) && r.merged.equals(r.base):
		return true
	case areAll(array, written):
		return r.takesElements(place, overlaps)
	case !areAll(object, written):
		return false
	}
	base, edited, present, merged := r.base.byName(), r.edited.byName(), r.present.byName(), r.merged.byName()
	return slices.ContainsFunc(namesIn(base, present), func(name string) bool {
		return rebaseAt{base[name], edited[name], present[name], merged[name]}.takesFromBase(below(place, name), overlaps)
	})
}

func (r rebaseAt) takesElements(place string, overlaps []string) bool {
	base, edited, present, merged := r.base.byID(), r.edited.byID(), r.present.byID(), r.merged.byID()
	for i, element := range r.merged.children {
		id := element.id()
		if (rebaseAt{base[id], edited[id], present[id], merged[id]}).takesFromBase(below(place, strconv.Itoa(i)), overlaps) {
			return true
		}
	}
	// The base lacks an element that the key has, and the edit has won whole.
	hasOverlap := slices.ContainsFunc(overlaps, func(o string) bool { return strings.HasPrefix(o, place+"/") })
	return !hasOverlap && r.merged.equals(r.edited) && slices.ContainsFunc(r.present.children, func(element node) bool {
		return base[element.id()].kind == absent && merged[element.id()].kind == absent
	})
}

func namesIn(a, b map[string]node) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	return slices.Compact(names)
}

// below shortens a long place, which would otherwise be copied for each of its children.
func below(place, name string) string {
	const maxBytes = 1024
	place += "/" + strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1")
	return place[:min(len(place), maxBytes)]
}
