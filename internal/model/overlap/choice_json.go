package overlap

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/model/textruns"
)

// reach is follow for a pointer that must be followed to its end, and lead to one certain part of a document.
// That part may be nothing. Otherwise it returns nil.
func (p *position) reach(pointer string, doc int) *position {
	end := p.follow(pointer)
	isUncertain := len(end.path) < len(mergerules.Tokens(pointer)) || end.isFinal[doc] || end.parts[doc].isGuess
	if isUncertain {
		return nil
	}
	return end
}

// parentOf splits a pointer that is not empty before its last token.
func parentOf(pointer string) (parent, token string) {
	path := mergerules.Tokens(pointer)
	return mergerules.Pointer(path[:len(path)-1]...), path[len(path)-1]
}

// chooseJSON is choose for a place that is a pointer.
func (m *merge) chooseJSON(place string, doc int, current []byte) (_ []byte, ok bool) {
	if m.locate(place) == nil {
		return nil, false
	}
	merged := m.root.reach(place, doc)
	now := newRoot([][]byte{m.Value, current}, m.describer).reach(place, toIndex)
	if merged == nil || now == nil || now.isWhole(toIndex) {
		return nil, false
	}
	parent, _ := parentOf(place)
	e := splicer{describer: m.describer, side: m.documents()[doc], want: merged.parts[doc]}
	have := now.parts[toIndex]
	id, hasID := identityOf(have.value, m.root.follow(parent).idNames()...)
	var out []byte
	switch {
	case hasID && merged.hasMovedSince(current, have):
		return nil, false
	case hasID && id.identifies(e.want.value):
		// The sides disagree about where the object is. Its members have been merged, and stay as they are.
		out = e.move(current, have)
	case isEquivalent(have.value, e.want.value) || !merged.hasPart(have.value):
		return nil, false
	case e.want.value == nil:
		out = remove(current, have.value)
	case have.value == nil:
		out = e.insert(current, e.want.value)
	default:
		out = splice(current, offsetIn(current, have.value), len(have.value), e.want.value)
	}
	return textruns.WithoutOrphans(out), json.Valid(out) && e.keepsObjects(current, out)
}

// isWhole reports whether a document's part is all of it. An object that has moved there cannot be taken out.
func (p *position) isWhole(doc int) bool { return p.parts[doc].value != nil && p.parts[doc].at == "" }

// hasMovedSince reports whether the current value has an object in a container in which no side had it.
func (p *position) hasMovedSince(current []byte, object part) bool {
	parent, _ := parentOf(object.at)
	for doc, x := range p.parts {
		if doc == baseIndex || p.isFinal[doc] || x.value == nil {
			continue
		}
		e := splicer{describer: p.describer, side: p.objects.root.parts[doc].value, want: x}
		if container, _ := e.container(current); container != nil && container.parts[toIndex].at == parent {
			return false
		}
	}
	return true
}

// hasPart reports whether the result or a side has this value at the position.
func (p *position) hasPart(value []byte) bool {
	for doc, x := range p.parts {
		if doc != baseIndex && !p.isFinal[doc] && isEquivalent(x.value, value) {
			return true
		}
	}
	return false
}

func isEquivalent(a, b []byte) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return hashOf(textruns.Strip(a)) == hashOf(textruns.Strip(b))
}

// splicer puts values where a side has its part. Its methods return nil if they cannot.
type splicer struct {
	describer *Describer
	side      []byte
	want      part
}

// container returns the position of what encloses the side's part, with the corresponding container of a
// document, and the part's token in it.
func (e splicer) container(doc []byte) (_ *position, token string) {
	if e.want.at == "" {
		return nil, ""
	}
	parent, token := parentOf(e.want.at)
	p := newRoot([][]byte{e.side, doc}, e.describer).reach(parent, toIndex)
	if p == nil || !p.isContainer(toIndex, p.parts[fromIndex].value[0]) {
		return nil, ""
	}
	return p, token
}

// predecessor returns the index in the document's array of the nearest element that the side has before its
// part, or -1. It reports false unless the elements are matched by ID.
func predecessor(array *position, token string) (_ int, ok bool) {
	if array.child(token) == nil || array.arrays == nil || !array.arrays.isByID {
		return 0, false
	}
	own, _ := strconv.Atoi(token)
	for _, i := range slices.Backward(array.arrays.matches[toIndex][:own]) {
		if i != unmatched {
			return i, true
		}
	}
	return -1, true
}

// insert adds a value to a document that has nothing at the side's place.
func (e splicer) insert(doc, value []byte) []byte {
	p, token := e.container(doc)
	if p == nil {
		return nil
	}
	container := p.parts[toIndex].value
	if container[0] == '{' {
		name, err := json.Marshal(token)
		if err != nil || member(container, token) != nil {
			return nil
		}
		var last []byte
		items(container, func(item []byte) bool { last = item; return true })
		return insertAfter(doc, container, last, slices.Concat(name, []byte(":"), value))
	}
	switch i, ok := predecessor(p, token); {
	case !ok:
		return nil
	case i < 0:
		return insertAfter(doc, container, nil, value)
	default:
		return insertAfter(doc, container, p.arrays.elements[toIndex][i], value)
	}
}

// move moves an element to where the side has it, unless it is there already.
func (e splicer) move(doc []byte, element part) []byte {
	p, token := e.container(doc)
	if p == nil {
		return nil
	}
	before, ok := predecessor(p, token)
	if !ok {
		return nil
	}
	// Elements that the side lacks do not count: after [a,b] became [a,new,b], b still follows a.
	own, _ := strconv.Atoi(token)
	matches := p.arrays.matches[toIndex]
	isBetween := func(i int) bool { return before < i && i < matches[own] }
	isInPlace := matches[own] > before && !slices.ContainsFunc(matches, isBetween)
	isMember := bytes.HasSuffix(bytes.TrimSpace(doc[:offsetIn(doc, element.value)]), []byte(":"))
	if isInPlace || isMember {
		return nil
	}
	return e.insert(remove(doc, element.value), element.value)
}

// keepsObjects reports whether a choice neither doubles an object with an ID, nor loses one that the side still
// has. Either happens if a side's array is chosen after one of its elements has moved to or from another array.
func (e splicer) keepsObjects(current, out []byte) bool {
	const inCurrent, inSide, inOut = 0, 1, 2
	root := newRoot([][]byte{current, e.side, out}, e.describer)
	for _, name := range e.describer.allIDNames() {
		x := root.objects.byMember(name)
		if x == nil {
			return false
		}
		for id, side := range x[inSide] {
			had, has := x[inCurrent][id].count, x[inOut][id].count
			if has > max(had, side.count) || had > 0 && has == 0 {
				return false
			}
		}
	}
	return true
}

// allIDNames returns the members that identify objects anywhere in a document.
func (d *Describer) allIDNames() []string {
	names := []string{"id", "_id"}
	for _, rule := range mergerules.Parse(d.Config) {
		if name, ok := mergerules.IDMember(rule.Names); ok {
			names = append(names, name)
		}
	}
	return names
}

// splice returns a copy of a document in which length bytes at an offset are replaced.
func splice(doc []byte, offset, length int, with ...[]byte) []byte {
	return slices.Concat(doc[:offset], slices.Concat(with...), doc[offset+length:])
}

// insertAfter adds an item to a container of the document, after one of its items, or first if that is nil.
func insertAfter(doc, container, previous, item []byte) []byte {
	comma := []byte(",")
	if previous != nil {
		return splice(doc, offsetIn(doc, previous)+len(previous), 0, comma, item)
	}
	if len(bytes.TrimSpace(container[1:])) == 1 {
		comma = nil
	}
	return splice(doc, offsetIn(doc, container)+1, 0, item, comma)
}

// remove returns a document without an element or the value of a member, its name, and one comma.
func remove(doc, value []byte) []byte {
	const space = " \t\r\n"
	start := offsetIn(doc, value)
	after := doc[start+len(value):]
	before := bytes.TrimRight(doc[:start], space)
	if bytes.HasSuffix(before, []byte(":")) {
		start = startOfString(doc, bytes.LastIndexByte(before, '"'))
		before = bytes.TrimRight(doc[:start], space)
	}
	if rest, ok := bytes.CutPrefix(bytes.TrimLeft(after, space), []byte(",")); ok {
		return slices.Concat(doc[:start], bytes.TrimLeft(rest, space))
	}
	return slices.Concat(bytes.TrimSuffix(before, []byte(",")), after)
}

// startOfString returns the index of the quote that opens the string that ends at end. Every quote within a
// string follows a backslash, and an opening one never does.
func startOfString(b []byte, end int) int {
	i := end - 1
	for b[i] != '"' || b[i-1] == '\\' {
		i--
	}
	return i
}
