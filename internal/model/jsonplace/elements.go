package jsonplace

import (
	"bytes"
	"cmp"
	"slices"
)

// Elements has the places of all elements with an ID in a document, by that ID.
type Elements map[step][]Place

// ElementsOf reads a document once for each of its levels.
func ElementsOf(document []byte) Elements {
	all := Elements{}
	all.add(nil, document)
	return all
}

func (all Elements) add(at Place, value []byte) {
	if len(at) == maxDepth || bytes.IndexByte(value, '[') < 0 {
		return
	}
	isArray := kindOf(value) == '['
	for i, c := range childrenOf(value) {
		below := step{name: c.name}
		if isArray {
			below = stepOfElement(c.value, i)
		}
		if below.id != "" {
			all[below] = append(all[below], at.with(below))
		}
		all.add(at.with(below), c.value)
	}
}

// RepeatsAnyOf reports whether the ID of some element in a part of the document occurs twice in all of it.
func (all Elements) RepeatsAnyOf(part []byte) bool {
	for id := range ElementsOf(part) {
		if len(all[id]) > 1 {
			return true
		}
	}
	return false
}

// HasAllOf reports whether no element of an earlier document is gone.
func (all Elements) HasAllOf(earlier Elements) bool {
	for id := range earlier {
		if all[id] == nil {
			return false
		}
	}
	return true
}

// WithoutMoved returns a removed value without the elements that a document has at another place. former is the document
// from which it was removed. An ID that occurs twice there is a reference, and stays.
func WithoutMoved(value, document, former []byte) []byte {
	if bytes.IndexByte(value, '[') < 0 {
		return value
	}
	now, then := ElementsOf(document), ElementsOf(former)
	return withoutMoved(0, value, func(id step) bool { return len(now[id]) > 0 && len(then[id]) <= 1 })
}

func withoutMoved(depth int, value []byte, hasMoved func(id step) bool) []byte {
	children := childrenOf(value)
	if len(children) == 0 || depth == maxDepth {
		return value
	}
	var kept []child
	for i, c := range children {
		if id := stepOfElement(c.value, i); kindOf(value) == '[' && !id.isIndex && hasMoved(id) {
			continue
		}
		kept = append(kept, child{c.name, withoutMoved(depth+1, c.value, hasMoved)})
	}
	if slices.EqualFunc(kept, children, func(a, b child) bool { return bytes.Equal(a.value, b.value) }) {
		return value
	}
	return encode(kindOf(value), kept)
}

// maxTakenBack bounds the work of WithMovedOut, which reads the document again for each element.
const maxTakenBack = 64

// WithMovedOut returns a value with the elements that an earlier one has had, and that are elsewhere in a document now.
func WithMovedOut(value, earlier, document []byte) []byte {
	inValue, inDocument := ElementsOf(value), ElementsOf(document)
	var moved [][2]Place
	for id, from := range ElementsOf(earlier) {
		if len(from) == 1 && inValue[id] == nil && len(inDocument[id]) == 1 {
			moved = append(moved, [2]Place{from[0], inDocument[id][0]})
		}
	}
	// An element comes after those within it, whose parent is then still missing.
	slices.SortFunc(moved, func(a, b [2]Place) int {
		return cmp.Or(cmp.Compare(len(b[0]), len(a[0])), cmp.Compare(a[0].Key(), b[0].Key()))
	})
	for _, m := range moved[:min(len(moved), maxTakenBack)] {
		if with, hasParent := m[0].Insert(value, m[1].In(document), earlier); hasParent {
			value = with
		}
	}
	return value
}
