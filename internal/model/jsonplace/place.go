// Package jsonplace reads, replaces and compares the parts of JSON documents by paths that name elements by their IDs, such
// as ["cards",{"id":"c7"},"due"]. Unlike a JSON Pointer, such a path still means the same card after others have been added
// or removed.
//
// All documents must be valid JSON, and nil stands for a value that is absent. Strings and numbers keep their bytes.
package jsonplace

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
)

// maxDepth bounds a place, and how far a walk descends. Each level reads its part of the document again.
const maxDepth = 32

var errBadPlace = errors.New(`a place is a list of up to 32 names, indexes and IDs, such as ["cards",{"id":"c7"}]`)

// Place is a path from the root. An empty one is the whole document.
type Place []step

// step selects a member by its name, an element by the value id of its member name, or an element by its index.
type step struct {
	name    string
	id      string
	index   int
	isIndex bool
	// isRepeated says that another element has had the same ID, so the step cannot be followed.
	isRepeated bool
}

func (s step) isMember() bool { return s.id == "" && !s.isIndex }

// Parse decodes a place.
func Parse(text []byte) (Place, error) {
	var tokens []json.RawMessage
	if json.Unmarshal(text, &tokens) != nil || tokens == nil || len(tokens) > maxDepth {
		return nil, errBadPlace
	}
	place := make(Place, len(tokens))
	for i, token := range tokens {
		s := &place[i]
		switch members := childrenOf(token); {
		case token[0] == '"':
			_ = json.Unmarshal(token, &s.name) // it is a valid string
		case token[0] == '{' && len(members) == 1:
			s.name, s.id = members[0].name, string(members[0].value)
		case token[0] != 'n' && json.Unmarshal(token, &s.index) == nil && s.index >= 0:
			s.isIndex = true
		default:
			return nil, errBadPlace
		}
	}
	return place, nil
}

// EndsWithIndex reports whether the place is an element without an ID. Once that is removed, its successor is there.
func (p Place) EndsWithIndex() bool { return len(p) > 0 && p[len(p)-1].isIndex }

// IsWithinIndex reports whether the place is inside an element without an ID.
func (p Place) IsWithinIndex() bool {
	return len(p) > 0 && slices.ContainsFunc(p[:len(p)-1], func(s step) bool { return s.isIndex })
}

// lastID returns the position of the last step that has an ID, or -1.
func (p Place) lastID() int {
	for i, s := range slices.Backward(p) {
		if s.id != "" {
			return i
		}
	}
	return -1
}

// WithRepeatedID returns the place for a document in which its last ID occurs twice. If user 1 is removed, post 1 must not
// be taken for him.
func (p Place) WithRepeatedID() Place {
	p = slices.Clone(p)
	if i := p.lastID(); i >= 0 {
		p[i].isRepeated = true
	}
	return p
}

// Name is like Key, but stays the same when an element on the way is moved.
func (p Place) Name() string {
	if i := p.lastID(); i >= 0 && !p[i].isRepeated {
		return p[i:].Key()
	}
	return p.Key()
}

// Siblings returns the values in the container that the place is in.
func (p Place) Siblings(document []byte) (values [][]byte) {
	for _, c := range childrenOf(p[:len(p)-1].In(document)) {
		values = append(values, c.value)
	}
	return values
}

func (p Place) endsWithID() bool { return len(p) > 0 && p[len(p)-1].id != "" }

func (p Place) with(s step) Place { return append(slices.Clip(p), s) }

// child is a member, or an element without a name.
type child struct {
	name  string
	value []byte
}

// kindOf returns the first byte of a value, or 0.
func kindOf(value []byte) byte {
	if value = bytes.TrimSpace(value); len(value) > 0 {
		return value[0]
	}
	return 0
}

func childrenOf(value []byte) (all []child) {
	switch kindOf(value) {
	case '{':
		for name, member := range strictjson.Members(value) {
			all = append(all, child{string(name), bytes.TrimSpace(member)})
		}
	case '[':
		for element := range strictjson.Elements(value) {
			all = append(all, child{value: bytes.TrimSpace(element)})
		}
	}
	return all
}

func memberOf(object []byte, name string) (found []byte) {
	if kindOf(object) != '{' {
		return nil
	}
	for other, value := range strictjson.Members(object) {
		if string(other) == name {
			found = bytes.TrimSpace(value)
		}
	}
	return found
}

func (s step) matches(element []byte) bool {
	id := memberOf(element, s.name)
	return id != nil && mergecheck.Equal(id, []byte(s.id))
}

// suits reports whether a value is the kind of container that the step leads into.
func (s step) suits(container []byte) bool {
	if s.isMember() {
		return kindOf(container) == '{'
	}
	return kindOf(container) == '['
}

// find returns the index of a child, or -1.
func (s step) find(children []child) int {
	switch {
	case s.isMember():
		return slices.IndexFunc(children, func(c child) bool { return c.name == s.name })
	case !s.isIndex:
		return slices.IndexFunc(children, func(c child) bool { return s.matches(c.value) })
	case s.index < len(children):
		return s.index
	}
	return -1
}

// In returns the value at exactly this place.
func (p Place) In(document []byte) []byte {
	for _, s := range p {
		children := childrenOf(document)
		i := s.find(children)
		if i < 0 || !s.suits(document) {
			return nil
		}
		document = children[i].value
	}
	return document
}

// Follow returns the place that a value has in a document, and the value. If the element that it is, or is in, has been moved,
// that is another place. As in json-merge, only an element whose ID is unique can be followed.
func (p Place) Follow(document []byte) (Place, []byte) {
	if value := p.In(document); value != nil {
		return p, value
	}
	i := p.lastID()
	if i < 0 || p[i].isRepeated {
		return p, nil
	}
	if found := p[i].search(nil, document); len(found) == 1 {
		moved := append(found[0], p[i+1:]...)
		return moved, moved.In(document)
	}
	return p, nil
}

// search returns the places of all elements with the step's ID.
func (s step) search(at Place, value []byte) (found []Place) {
	if len(at) == maxDepth {
		return nil
	}
	isArray := kindOf(value) == '['
	for i, c := range childrenOf(value) {
		if kind := kindOf(c.value); kind != '{' && kind != '[' {
			continue
		}
		below := step{name: c.name}
		if isArray {
			below = stepOfElement(c.value, i)
		}
		if isArray && s.matches(c.value) {
			below = s
			found = append(found, at.with(s))
		}
		found = append(found, s.search(at.with(below), c.value)...)
	}
	return found
}

func stepOfElement(element []byte, index int) step {
	for _, name := range []string{"id", "_id"} {
		if id := memberOf(element, name); id != nil {
			return step{name: name, id: string(id)}
		}
	}
	return step{index: index, isIndex: true}
}
