package mergecheck

import (
	"maps"
	"slices"
	"strconv"
)

// ConcurrentUndo has the values of a merge of an undo with another edit.
type ConcurrentUndo struct{ Base, Undo, Other, Merged []byte }

// AddedTwice returns a place in Other at which both sides have added the same member or element, and the merge has
// not left Other's as it was. A card is put back with 5 votes, and revived with 6, and the handler gives it 11.
// It finds that only in JSON.
func (c ConcurrentUndo) AddedTwice() (place string, found bool) {
	return concurrentAt{parse(c.Base), parse(c.Undo), parse(c.Other), parse(c.Merged)}.addedTwice("")
}

// concurrentAt is a ConcurrentUndo at one place.
type concurrentAt struct{ base, undo, other, merged node }

func (c concurrentAt) addedTwice(place string) (string, bool) {
	switch all := []node{c.base, c.undo, c.other, c.merged}; {
	case c.undo.kind == absent, c.other.kind == absent, c.merged.equals(c.other):
		return "", false
	case c.base.kind == absent:
		return place, true
	case areAll(object, all):
		return c.inMembers(place)
	case areAll(array, all):
		return c.inElements(place)
	}
	return "", false
}

func (c concurrentAt) inMembers(place string) (string, bool) {
	base, undo, other, merged := c.base.byName(), c.undo.byName(), c.other.byName(), c.merged.byName()
	for _, name := range slices.Sorted(maps.Keys(other)) {
		if at, found := (concurrentAt{base[name], undo[name], other[name], merged[name]}).addedTwice(below(place, name)); found {
			return at, true
		}
	}
	return "", false
}

func (c concurrentAt) inElements(place string) (string, bool) {
	base, undo, other, merged := c.base.byID(), c.undo.byID(), c.other.byID(), c.merged.byID()
	hasChangedAddition := false
	for i, element := range c.other.children {
		id := element.id()
		at := concurrentAt{base[id], undo[id], other[id], merged[id]}
		hasChangedAddition = hasChangedAddition || at.base.kind == absent && at.merged.kind == absent
		if hasID := id != element.hash; !hasID {
			continue // an edit of it looks like an addition
		}
		if where, found := at.addedTwice(below(place, strconv.Itoa(i))); found {
			return where, true
		}
	}
	// The handler may identify elements by another member, such as sku. It has then made one element of two additions.
	growth := func(n node) int { return len(n.children) - len(c.base.children) }
	doBothGrow := growth(c.undo) > 0 && growth(c.other) > 0
	if doBothGrow && hasChangedAddition && growth(c.merged) < growth(c.undo)+growth(c.other) {
		return place, true
	}
	return "", false
}
