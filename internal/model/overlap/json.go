package overlap

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
	"github.com/kvnode/kvnode/internal/model/mergerules"
)

// position is one place in the result of a merge, with the corresponding part of every document.
type position struct {
	describer *Describer
	objects   *objects
	path      []string // in the result
	parts     []part
	// isFinal is set for a document in which the path cannot be followed further. Its part encloses
	// whatever corresponds to the positions below.
	isFinal  []bool
	children map[string]*position
	arrays   *arrays
}

func newRoot(docs [][]byte, d *Describer) *position {
	p := &position{describer: d}
	for _, doc := range docs {
		isJSON := jsonscan.Valid(doc)
		if d.scanned += len(doc); isJSON {
			doc = bytes.TrimSpace(doc)
		}
		p.parts, p.isFinal = append(p.parts, part{value: doc}), append(p.isFinal, !isJSON)
	}
	p.objects = &objects{root: p}
	return p
}

// follow returns the position that a pointer names, or the last one on the way that it can find.
func (p *position) follow(pointer string) *position {
	for _, token := range mergerules.Tokens(pointer) {
		next := p.children[token]
		if next == nil {
			if next = p.child(token); next == nil {
				break
			}
			if p.children == nil {
				p.children = map[string]*position{}
			}
			p.children[token] = next
		}
		p = next
	}
	return p
}

// child returns the position of a member or an element, or nil if the result cannot have it.
func (p *position) child(token string) *position {
	if p.describer.scanned >= maxScannedBytes {
		return nil
	}
	opening, find := p.finder(token)
	if find == nil {
		return nil
	}
	next := &position{describer: p.describer, objects: p.objects, path: append(slices.Clip(p.path), token), parts: slices.Clone(p.parts), isFinal: slices.Clone(p.isFinal)}
	for doc := range p.parts {
		if next.isFinal[doc] = !p.isContainer(doc, opening); !next.isFinal[doc] {
			next.parts[doc], next.isFinal[doc] = find(doc)
			next.parts[doc].isGuess = next.parts[doc].isGuess || p.parts[doc].isGuess
		}
	}
	next.followObject(p.idNames())
	return next
}

// finder returns the first byte of the result's container, and a function that finds the child in a
// document that has such a container here. That is nil if the result cannot have the child.
func (p *position) finder(token string) (opening byte, _ func(doc int) (_ part, isFinal bool)) {
	if p.isContainer(resultIndex, '{') {
		return '{', func(doc int) (part, bool) {
			p.describer.scanned += len(p.parts[doc].value)
			return part{value: member(p.parts[doc].value, token), at: p.parts[doc].at + mergerules.Pointer(token)}, false
		}
	}
	index, err := strconv.Atoi(token)
	if err != nil || !p.isContainer(resultIndex, '[') {
		return 0, nil
	}
	if p.arrays == nil {
		p.arrays = newArrays(p)
	}
	if index < 0 || index >= len(p.arrays.elements[resultIndex]) {
		return 0, nil
	}
	return '[', func(doc int) (part, bool) { return p.arrays.find(doc, index, p.parts[doc].at) }
}

func (p *position) isContainer(doc int, opening byte) bool {
	return !p.isFinal[doc] && p.parts[doc].value != nil && p.parts[doc].value[0] == opening
}

// items calls yield with the elements of an array, or with the names and values of an object in turn.
// The container must be valid JSON.
func items(container []byte, yield func(item []byte) bool) {
	jsonscan.EachChild(container, func(name, value []byte) bool { return (name == nil || yield(name)) && yield(value) })
}

// member returns the value of an object's member, or nil. Of repeated members the last counts.
func member(object []byte, name string) (value []byte) {
	jsonscan.EachChild(object, func(quoted, candidate []byte) bool {
		if string(unquote(quoted)) == name {
			value = candidate
		}
		return true
	})
	return value
}

func unquote(quoted []byte) []byte {
	var s string
	if !bytes.Contains(quoted, []byte(`\`)) || json.Unmarshal(quoted, &s) != nil {
		return quoted[1 : len(quoted)-1]
	}
	return []byte(s)
}
