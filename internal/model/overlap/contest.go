package overlap

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/kv"
)

// Contest is an overlap as it concerns the people who have made the changes. Its values lack the runs of typed text,
// and may share memory with the calls.
type Contest struct {
	Pointer string
	Place   Path
	// Name identifies the place in the key, also after an element on the way has been moved.
	Name string
	// HasRepeatedID says that the last ID of Place, or one in a removed value, is also that of another element.
	HasRepeatedID bool
	// IsText says that the values are not JSON.
	IsText bool
	Base   []byte
	// Sides has one for each version of the call.
	Sides []Side
	// Winner is the index of the side that the result has. If IsMerged is set there is none, and it is the newest.
	Winner   int
	IsMerged bool
}

// Side is what one version has at the place of a Contest.
type Side struct {
	// Value is nil if the side has removed it.
	Value []byte
	// HasChanged is false for a side that has the base's value at its old place.
	HasChanged bool
	// MovedTo is nil unless the sides have moved an element to different places.
	MovedTo Path
	// Version has brought the value into the merge. It is nil if several have.
	Version *kv.Version
	// Edits are small documents that differ as the base and the side do at the place. From what a handler lists for them,
	// the caller can find the field stamps of the change.
	Edits []Edit
	// Addition is set if another side has removed the value, and adds that. Whoever has put it back unseen loses too.
	Addition *Edit

	path Path
}

// Edit is a document before and after a change.
type Edit struct{ Before, After []byte }

// Contests returns those of the last of some consecutive calls. It leaves out prose, of which nothing is dropped.
func (d *Describer) Contests(calls []kv.MergeCall) (all []Contest) {
	var m *merge
	for i := range calls {
		m = &merge{MergeCall: &calls[i], describer: d, previous: m}
	}
	isIncomplete := m.NumOverlaps > len(m.Overlaps)
	for i, place := range m.Overlaps {
		if d.scanned >= maxScannedBytes {
			isIncomplete = true
		} else if !slices.Contains(m.Overlaps[:i], place) {
			all = append(all, m.contestsAt(place)...)
		}
	}
	if isIncomplete && !slices.Contains(m.Overlaps, "") { // the whole value stands for the other places
		all = append(all, m.contestsAt("")...)
	}
	return all
}

func (m *merge) contestsAt(place string) []Contest {
	parts := m.locate(place)
	if parts == nil {
		return nil
	}
	if isLine := m.Value != nil && place != "" && place[0] != '/'; isLine {
		return m.contestOfLines(place, parts)
	}
	if m.Value == nil {
		place = ""
	}
	if m.hasText() {
		return []Contest{m.contestOfTexts(place, m.wholeParts())}
	}
	at := m.root.follow(place)
	isString := func(p part) bool { return p.value != nil && p.value[0] == '"' }
	if m.isProse(at.path) && isString(parts[firstSide]) && isString(parts[len(parts)-1]) {
		return nil
	}
	var all []Contest
	for _, removed := range m.removedElements(at) {
		all = append(all, m.contestOf(place, removed))
	}
	if all == nil {
		all = append(all, m.contestOf(place, parts))
	}
	return all
}

func (m *merge) isProse(tokens []string) bool {
	return slices.Contains(m.describer.rulesAt(tokens), "prose")
}

// hasText reports whether a document of a merge that has a root is not JSON.
func (m *merge) hasText() bool {
	for doc, isFinal := range m.root.isFinal {
		if isFinal && len(m.root.parts[doc].value) > 0 {
			return true
		}
	}
	return false
}

func (m *merge) wholeParts() (parts []part) {
	for _, doc := range m.documents() {
		parts = append(parts, part{value: m.describer.dataOf(part{value: doc})})
	}
	return parts
}

func (m *merge) contestOfLines(place string, parts []part) []Contest {
	if m.isProse(nil) {
		return nil
	}
	c := m.contestOfTexts(place, parts)
	line, _ := strconv.Atoi(place) // it has been located
	c.Place = Path{{IsIndex: true, Index: line}}
	c.Name = fmt.Sprint(parts[baseIndex].at, " ", xxh3.Hash(c.Base))
	return []Contest{c}
}

func (m *merge) contestOfTexts(place string, parts []part) Contest {
	c := Contest{Pointer: place, IsText: true, Base: parts[baseIndex].value}
	for i, p := range parts[firstSide:] {
		c.Sides = append(c.Sides, Side{Value: p.value, HasChanged: !bytes.Equal(p.value, c.Base), Version: m.soleWriterOf(i, p)})
	}
	c.chooseWinner(parts[resultIndex].value, bytes.Equal)
	return c
}

func (m *merge) soleWriterOf(side int, p part) *kv.Version {
	if v, isMerged := m.writerOf(side, p); !isMerged {
		return &v
	}
	return nil
}

// removedElements returns the parts of the elements of an array that one side has removed, although another has edited
// or moved them. json-merge reports those at their array, since the result has no index for them.
func (m *merge) removedElements(array *position) (removed [][]part) {
	if !array.isContainer(resultIndex, '[') {
		return nil
	}
	isListed := map[identity]bool{}
	for doc := baseIndex; doc < len(array.parts); doc++ {
		if !array.isContainer(doc, '[') {
			continue
		}
		items(array.parts[doc].value, func(element []byte) bool {
			if id, ok := identityOf(element, array.idNames()...); ok && !isListed[id] {
				isListed[id] = true
				if parts := m.contestedRemoval(array, id); parts != nil {
					removed = append(removed, parts)
				}
			}
			return m.describer.scanned < maxScannedBytes
		})
	}
	return removed
}

// contestedRemoval returns each document's part for an element, or nil unless its removal has won against a change.
func (m *merge) contestedRemoval(array *position, id identity) []part {
	values := array.elementsWith(id)
	base := values[baseIndex]
	isRemoved := values[resultIndex] == nil && base != nil && slices.ContainsFunc(values[firstSide:], func(v []byte) bool { return v == nil })
	if !isRemoved {
		return nil
	}
	parts := make([]part, len(values))
	for doc, value := range values {
		if value != nil {
			parts[doc] = part{value: value, at: m.describer.pointerTo(m.root.parts[doc].value, value)}
		}
	}
	hasChanged := func(doc int) bool {
		return !isSame(values[doc], base) || !m.pathIn(doc, parts).isAt(m.pathIn(baseIndex, parts))
	}
	for doc := firstSide; doc < len(values); doc++ {
		if values[doc] != nil && hasChanged(doc) {
			return parts
		}
	}
	return nil
}

// elementsWith returns each document's object with an ID. One whose ID is repeated counts only within this array.
func (p *position) elementsWith(id identity) [][]byte {
	values := make([][]byte, len(p.parts))
	if indexes := p.objects.uniqueIn(id); indexes != nil {
		for doc, x := range indexes {
			values[doc] = x[id.id].value
		}
		return values
	}
	for doc := range p.parts {
		if !p.isContainer(doc, '[') {
			continue
		}
		p.describer.scanned += len(p.parts[doc].value)
		items(p.parts[doc].value, func(element []byte) bool {
			if id.identifies(element) {
				values[doc] = element
			}
			return values[doc] == nil
		})
	}
	return values
}

// uniqueIn returns the indexes of all documents, or nil if one has an ID twice.
func (o *objects) uniqueIn(id identity) []index {
	indexes := o.byMember(id.name)
	if slices.ContainsFunc(indexes, func(x index) bool { return x[id.id].count > 1 }) {
		return nil
	}
	return indexes
}

func (m *merge) pathIn(doc int, parts []part) Path {
	return m.describer.pathOf(m.root.parts[doc].value, parts[doc].at)
}

func (m *merge) contestOf(place string, parts []part) Contest {
	result, base := m.describer.dataOf(parts[resultIndex]), m.describer.dataOf(parts[baseIndex])
	c := Contest{Pointer: place, Base: base, Place: m.placeOf(place, parts)}
	c.Name, c.HasRepeatedID = m.nameOf(c.Place)
	if slices.ContainsFunc(c.Place, func(s Step) bool { return s.IsIndex }) {
		// After a removal before it, another element has this index, and its overlap must not count as reported.
		c.Name = fmt.Sprint(c.Name, parts[baseIndex].at, " ", xxh3.Hash(base))
	}
	if isRemoved := result == nil && base != nil; isRemoved && !c.HasRepeatedID && bytes.ContainsRune(base, '[') {
		document := m.root.parts[baseIndex].value
		m.describer.scanned += len(document)
		c.HasRepeatedID = jsonplace.ElementsOf(document).RepeatsAnyOf(base)
	}
	from := c.Place
	if base != nil {
		from = m.pathIn(baseIndex, parts)
	}
	for i, p := range parts[firstSide:] {
		side := Side{Value: m.describer.dataOf(p), Version: m.soleWriterOf(i, p), path: from}
		if p.value != nil {
			side.path = m.pathIn(firstSide+i, parts)
		}
		c.Sides = append(c.Sides, side)
	}
	if !c.chooseMove(from, result) {
		c.chooseWinner(result, isSame)
		c.describeEdits(from)
	}
	return c
}

// placeOf returns the path in the result, or that in the base if an element has been removed.
func (m *merge) placeOf(place string, parts []part) Path {
	if isRemovedElement := parts[resultIndex].at == "" && parts[baseIndex].at != ""; isRemovedElement {
		return m.pathIn(baseIndex, parts)
	}
	return m.describer.pathOf(m.root.parts[resultIndex].value, mergerules.Pointer(m.root.follow(place).path...))
}

// nameOf leaves out the steps before the last element whose ID is unique. A card's due date is then one place, in
// whichever column a node finds the card.
func (m *merge) nameOf(path Path) (name string, hasRepeatedID bool) {
	for i, s := range slices.Backward(path) {
		if s.ID != nil && m.root.objects.uniqueIn(identity{s.Name, hashOf(s.ID)}) != nil {
			return string(path[i:].JSON()), hasRepeatedID
		}
		hasRepeatedID = hasRepeatedID || s.ID != nil
	}
	return strings.TrimPrefix(string(path.JSON()), "[]"), hasRepeatedID
}

func (p Path) endsWithID() bool { return len(p) > 0 && p[len(p)-1].ID != nil }

// chooseMove completes a contest of sides that have moved an element to different places, and reports whether it is one.
func (c *Contest) chooseMove(from Path, result []byte) bool {
	isRemoved := result == nil || slices.ContainsFunc(c.Sides, func(s Side) bool { return s.Value == nil })
	isElsewhere := func(s Side) bool { return !s.path.isAt(c.Place) }
	winner := slices.IndexFunc(c.Sides, func(s Side) bool { return !isElsewhere(s) })
	isElement := c.Place.endsWithID() || from.endsWithID()
	if isRemoved || !isElement || winner < 0 || !slices.ContainsFunc(c.Sides, isElsewhere) {
		return false
	}
	c.Winner = winner
	for i := range c.Sides {
		s := &c.Sides[i]
		s.HasChanged = true
		s.MovedTo = s.path
		origin := from
		if s.path.isAt(from) { // it has moved the element away and back
			origin = c.Sides[(i+1)%len(c.Sides)].path
		}
		s.Edits = []Edit{origin.moveTo(s.path, c.Base)}
	}
	return true
}

// chooseWinner prefers the newest of the sides that have the result's value.
func (c *Contest) chooseWinner(result []byte, areEqual func(a, b []byte) bool) {
	var equal, present []int
	for i, s := range c.Sides {
		if areEqual(s.Value, result) && (s.Value == nil) == (result == nil) {
			equal = append(equal, i)
		}
		if s.Value != nil {
			present = append(present, i)
		}
	}
	switch {
	case len(equal) > 0:
		c.Winner = equal[len(equal)-1]
	case len(present) == 1 && !c.IsText: // an edit has won against a removal, and was merged with the last value
		c.Winner = present[0]
	default:
		c.Winner = len(c.Sides) - 1
		c.IsMerged = true
	}
}

// describeEdits needs the winner. from is the path in the base.
func (c *Contest) describeEdits(from Path) {
	for i := range c.Sides {
		s, before := &c.Sides[i], c.Base
		hasMoved := !s.path.isAt(from) && from.endsWithID()
		s.HasChanged = hasMoved || !isSame(s.Value, before)
		if !s.HasChanged { // it may have changed the value, and changed it back
			before = c.Sides[(i+1)%len(c.Sides)].Value
		}
		s.Edits = []Edit{{s.path.document(before), s.path.document(s.Value)}}
		switch {
		case s.Value == nil:
			s.Edits = append(s.Edits, from.removalsAround()...)
		case !s.HasChanged && from.endsWithID(): // it may have moved the element within its array
			array := from[:len(from)-1]
			s.Edits = append(s.Edits, Edit{array.document([]byte("[0]")), array.document([]byte("[1]"))})
		}
		if hasMoved {
			s.MovedTo = s.path
			s.Edits = append(s.Edits, from.moveTo(s.path, c.Base))
		} else if !s.path.isAt(from) { // it may have edited a text before moving its card to where another rule applies
			s.Edits = append(s.Edits, Edit{from.document(before), from.document(s.Value)})
		}
		if hasLostToRemoval := c.Sides[c.Winner].Value == nil && s.Value != nil && c.Base != nil; hasLostToRemoval {
			s.Addition = &Edit{s.path.document(nil), s.path.document(s.Value)}
			s.Edits = append(s.Edits, s.movesInto(c.Base)...)
		}
	}
}

// movesInto returns an edit for the elements that are new in the side's value, as if they had been moved there.
func (s *Side) movesInto(base []byte) []Edit {
	var added [][]byte
	for _, change := range jsonplace.Changes(base, s.Value) {
		if change.Before == nil && change.After[0] == '{' {
			added = append(added, change.After)
		}
	}
	if added == nil || len(s.path) == 0 {
		return nil
	}
	origin := Path{{Name: "\x00"}}
	return []Edit{{
		Before: joined(s.path.document(base), origin.document(enclose('[', bytes.Join(added, []byte(",")), ']'))),
		After:  joined(s.path.document(s.Value), origin.document([]byte("[]"))),
	}}
}
