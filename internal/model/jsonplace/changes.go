package jsonplace

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
)

// Change is a part in which two documents differ.
type Change struct {
	Place Place
	// Pointer is the JSON Pointer of the place after the change, or before a removal.
	Pointer       string
	Before, After []byte
}

// Key returns a text that is the same for equal places.
func (p Place) Key() string { return fmt.Sprintf("%#v", []step(p)) }

// Changes returns the smallest parts in which two documents differ. An array is one part if its elements lack unique IDs, or
// have been reordered.
func Changes(before, after []byte) []Change {
	return Change{Before: bytes.TrimSpace(before), After: bytes.TrimSpace(after)}.split(nil)
}

// Removed returns the places of the objects, arrays and strings that an edit has removed, and not just moved.
func Removed(before, after []byte) []Place {
	return Change{Before: before, After: after}.appendRemoved(nil, ElementsOf(before), ElementsOf(after))
}

// RemovedDespiteEdit returns those places of Removed(base, other) that an edit of the base has changed or moved, and not removed.
func RemovedDespiteEdit(base, other, edited []byte) []Place {
	isEdited := map[string]bool{}
	Change{Before: base, After: edited}.markParts(isEdited)
	for _, place := range Removed(base, edited) {
		delete(isEdited, place.Key())
	}
	return slices.DeleteFunc(Removed(base, other), func(p Place) bool { return !isEdited[p.Key()] })
}

// markParts marks the places at and within which values differ, in both forms that Removed may give them.
func (c Change) markParts(isMarked map[string]bool) {
	parts, _ := c.parts()
	for _, part := range parts {
		if part.Before != nil && (part.After == nil || !mergecheck.Equal(part.Before, part.After)) {
			isMarked[part.Place.Key()] = true
			isMarked[part.Place.WithRepeatedID().Key()] = true
			part.markParts(isMarked)
		}
	}
}

func (c Change) appendRemoved(found []Place, before, after Elements) []Place {
	parts, hasParts := c.parts()
	for _, part := range parts {
		found = part.appendRemoved(found, before, after)
	}
	if hasParts || c.After != nil || strings.IndexByte(`{["`, kindOf(c.Before)) < 0 {
		return found
	}
	switch i := c.Place.lastID(); {
	case i >= 0 && len(before[c.Place[i]]) > 1:
		return append(found, c.Place.WithRepeatedID())
	case c.Place.endsWithID() && len(after[c.Place[i]]) == 1: // it has been moved
		return found
	}
	return append(found, c.Place)
}

func (c Change) split(found []Change) []Change {
	parts, hasParts := c.parts()
	if !hasParts || c.isReordered() {
		if isSame := c.Before != nil && c.After != nil && mergecheck.Equal(c.Before, c.After); isSame {
			return found
		}
		return append(found, c)
	}
	for _, part := range parts {
		found = part.split(found)
	}
	return found
}

// parts returns the children whose bytes differ. It reports false unless both sides are containers of one kind, whose children
// have names or IDs.
func (c Change) parts() (parts []Change, ok bool) {
	before, after := keyedChildrenOf(c.Before), keyedChildrenOf(c.After)
	if before == nil || after == nil || kindOf(c.Before) != kindOf(c.After) || len(c.Place) == maxDepth {
		return nil, false
	}
	add := func(s step, index int) {
		token := strings.NewReplacer("~", "~0", "/", "~1").Replace(s.name)
		if !s.isMember() {
			token = strconv.Itoa(index)
		}
		parts = append(parts, Change{c.Place.with(s), c.Pointer + "/" + token, before.values[s], after.values[s]})
	}
	for i, s := range before.order {
		if after.values[s] == nil {
			add(s, i)
		}
	}
	for i, s := range after.order {
		if !bytes.Equal(before.values[s], after.values[s]) {
			add(s, i)
		}
	}
	return parts, true
}

// isReordered is for a change that has parts.
func (c Change) isReordered() bool {
	if kindOf(c.Before) != '[' {
		return false
	}
	before, after := keyedChildrenOf(c.Before), keyedChildrenOf(c.After)
	return !slices.Equal(before.sharedWith(after), after.sharedWith(before))
}

// keyedChildren are the children of a container by their names or IDs.
type keyedChildren struct {
	order  []step
	values map[step][]byte
}

// keyedChildrenOf returns nil for a scalar, and for an array in which some element has no ID of its own.
func keyedChildrenOf(value []byte) *keyedChildren {
	kind := kindOf(value)
	if kind != '{' && kind != '[' {
		return nil
	}
	all := &keyedChildren{values: map[step][]byte{}}
	for i, c := range childrenOf(value) {
		s := step{name: c.name}
		if kind == '[' {
			s = stepOfElement(c.value, i)
		}
		if s.isIndex || all.values[s] != nil {
			return nil
		}
		all.order = append(all.order, s)
		all.values[s] = c.value
	}
	return all
}

func (k *keyedChildren) sharedWith(other *keyedChildren) []step {
	return slices.DeleteFunc(slices.Clone(k.order), func(s step) bool { return other.values[s] == nil })
}
