package overlap

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/mergerules"
)

// Path names a place by the IDs of the elements on the way. Unlike a pointer, it stays right when others are added.
type Path []Step

// Step is a member, an element with an ID, or else an index.
type Step struct {
	// Name is that of a member, or of the member that has an element's ID.
	Name string
	// ID is the JSON of an element's ID, or nil.
	ID      []byte
	IsIndex bool
	Index   int
	// withRepeatedID is the step that an index stands for if the element has an ID, which another in its array has too.
	withRepeatedID *Step
}

// JSON returns an array such as ["cards",{"id":"c7"},"due"].
func (p Path) JSON() []byte {
	steps := make([][]byte, len(p))
	for i, s := range p {
		switch {
		case s.IsIndex:
			steps[i] = strconv.AppendInt(nil, int64(s.Index), 10)
		case s.ID != nil:
			steps[i] = enclose('{', s.member(s.ID), '}')
		default:
			steps[i] = quote(s.Name)
		}
	}
	return enclose('[', bytes.Join(steps, []byte(",")), ']')
}

func (s Step) member(value []byte) []byte { return slices.Concat(quote(s.Name), []byte(":"), value) }

func (s Step) withID(object []byte) []byte { return joined(enclose('{', s.member(s.ID), '}'), object) }

func quote(text string) []byte {
	quoted, _ := json.Marshal(text) //nolint:errchkjson // a string always has an encoding
	return quoted
}

func enclose(opening byte, inner []byte, closing byte) []byte {
	return slices.Concat([]byte{opening}, inner, []byte{closing})
}

// isAt ignores indexes, which differ as soon as one side has inserted an element.
func (p Path) isAt(other Path) bool {
	return slices.EqualFunc(p, other, func(a, b Step) bool { return a.Name == b.Name && a.IsIndex == b.IsIndex && isSame(a.ID, b.ID) })
}

// isSame compares two JSON values, of which either may be absent.
func isSame(a, b []byte) bool {
	return bytes.Equal(a, b) || a != nil && b != nil && hashOf(a) == hashOf(b)
}

// document returns the smallest document that has a value at the path. The value is nil if there is none.
func (p Path) document(value []byte) []byte {
	for i, s := range slices.Backward(p) {
		isLast := i == len(p)-1
		if s.withRepeatedID != nil {
			s = *s.withRepeatedID
		}
		switch {
		case s.ID != nil && !isLast: // the value is an object that still lacks the ID
			value = enclose('[', s.withID(value), ']')
		case s.ID != nil, s.IsIndex:
			value = enclose('[', value, ']')
		case value == nil:
			value = []byte("{}")
		default:
			value = enclose('{', s.member(value), '}')
		}
	}
	return value
}

// removalsAround returns the edits that remove one of the values around the path.
func (p Path) removalsAround() (edits []Edit) {
	for end := 1; end < len(p); end++ {
		around, value := p[:end], []byte("{}")
		if around.endsWithID() {
			value = p[end-1].withID(value)
		}
		edits = append(edits, Edit{around.document(value), around.document(nil)})
	}
	return edits
}

// moveTo returns the smallest edit that moves a value from the path to another.
func (p Path) moveTo(to Path, value []byte) Edit {
	shared := 0
	for shared < min(len(p), len(to))-1 && p[shared:shared+1].isAt(to[shared:shared+1]) {
		shared++
	}
	both := func(atOrigin, atTarget []byte) []byte {
		inner := joined(p[shared:].document(atOrigin), to[shared:].document(atTarget))
		if p[:shared].endsWithID() {
			inner = p[shared-1].withID(inner)
		}
		return p[:shared].document(inner)
	}
	return Edit{Before: both(value, nil), After: both(nil, value)}
}

// joined returns an object or array with the children of two. If those differ in kind, it returns the first.
func joined(a, b []byte) []byte {
	if len(a) < 2 || len(b) < 2 || a[0] != b[0] {
		return a
	}
	children := slices.DeleteFunc([][]byte{a[1 : len(a)-1], b[1 : len(b)-1]}, func(c []byte) bool { return len(c) == 0 })
	return enclose(a[0], bytes.Join(children, []byte(",")), a[len(a)-1])
}

// pathOf converts a pointer into a valid document. Only its last member may be missing there.
func (d *Describer) pathOf(doc []byte, pointer string) (path Path) {
	tokens := mergerules.Tokens(pointer)
	for i, token := range tokens {
		if doc == nil {
			break
		}
		d.scanned += len(doc)
		if doc[0] != '[' {
			path = append(path, Step{Name: token})
			doc = member(doc, token)
			continue
		}
		index, _ := strconv.Atoi(token) // the pointer was made from this document
		array := doc
		doc = elementAt(array, index)
		step := Step{IsIndex: true, Index: index}
		if id, ok := identityOf(doc, d.idNamesAt(tokens[:i])...); ok {
			step.withRepeatedID = &Step{Name: id.name, ID: member(doc, id.name)}
			if !d.isRepeatedIn(array, id) {
				step = *step.withRepeatedID
			}
		}
		path = append(path, step)
	}
	return path
}

// isRepeatedIn counts the IDs of each array once.
func (d *Describer) isRepeatedIn(array []byte, id identity) bool {
	key := countedArray{&array[0], id.name}
	if d.idCounts[key] == nil {
		counts := map[identity]int{}
		items(array, func(element []byte) bool {
			if other, ok := identityOf(element, id.name); ok {
				counts[other]++
			}
			return true
		})
		d.scanned += len(array)
		if d.idCounts == nil {
			d.idCounts = map[countedArray]map[identity]int{}
		}
		d.idCounts[key] = counts
	}
	return d.idCounts[key][id] > 1
}

// countedArray is the first byte of an array, and the name of its elements' IDs.
type countedArray struct {
	start *byte
	name  string
}

func elementAt(array []byte, index int) (found []byte) {
	items(array, func(element []byte) bool {
		if index == 0 {
			found = element
		}
		index--
		return index >= 0
	})
	return found
}
