// Package jsonchanges finds the places at which a write changes a JSON document, for a plugin's check_write.
//
// It reads JSON as json-merge does. A byte order mark, white space, the order of members, and the spelling of strings
// and numbers do not count. Of several members with one name, the last counts. A text with more than 100 levels is not JSON.
//
// It builds no tree. It scans the old value, skips the parts of the new one that have the same bytes, and descends only
// into containers whose bytes differ.
package jsonchanges

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/plugins/abi"
)

// maxPointerBytes bounds a listed pointer. Otherwise each change below a huge name would repeat that name.
const maxPointerBytes = 1024

// Found is what a write changes.
type Found struct {
	// Changes and Members are those of an [abi.CheckedWrite].
	Changes, Members []abi.Field
	// Repeated is a name that a new or changed object has twice, or nil.
	Repeated *string
}

// Find compares two values. A nil value is absent, unlike an empty one.
func Find(before, after []byte) Found {
	var c comparison
	c.before.parse(before, &document{})
	c.after.parse(after, &c.before)
	whole := abi.Field{Before: c.before.root, After: c.after.root}
	switch {
	case (before == nil) == (after == nil) && bytes.Equal(before, after):
		// Nothing has changed, whether or not the value is JSON.
	case !c.before.isJSON || !c.after.isJSON:
		c.changes = []abi.Field{whole}
	case c.before.isObject() && c.after.isObject():
		if !c.compareMembers(nil, c.before.members, c.after.members, 0, abi.MaxFields) {
			c.changes = []abi.Field{whole}
		}
	default:
		c.compare(whole, 0, abi.MaxFields)
	}
	if c.after.isJSON {
		for _, change := range c.changes {
			c.noteRepeatWithin(change.After)
		}
	}
	return Found{c.changes, c.topMembers(), c.repeated}
}

// document is one of the two values.
type document struct {
	scanner

	isJSON  bool
	root    abi.Span // the whole text, unless it is JSON
	members []member // of the root
}

func (d *document) parse(text []byte, similar *document) {
	d.text = text
	start := d.space(len(text) - len(bytes.TrimPrefix(text, []byte("\ufeff"))))
	var members []member
	var end int
	if d.peek(start) == '{' {
		members, end = d.object(start, 0, similar.text, similar.members)
	} else {
		end = d.value(start, 0)
	}
	d.isJSON = d.space(end) == len(text)
	if !d.isJSON {
		d.root = span(0, len(text))
		return
	}
	d.root = span(start, end)
	d.members = members
}

func (d *document) isObject() bool { return d.isJSON && d.text[d.root.Offset] == '{' }

func (d *document) nameOf(m member) []byte { return unquote(m.name.In(d.text)) }

// textOf returns a member from its name to the end of its value.
func (d *document) textOf(m member) []byte { return d.text[m.name.Offset : m.value.Offset+m.value.Len] }

// comparison collects changes. Its methods get the limit that the length of the list should keep to, and report
// whether their changes have fitted. If not, the caller replaces them by one change of the container.
type comparison struct {
	before, after document
	changes       []abi.Field
	repeated      *string
	names         [][]byte // a buffer; see repeats.go
}

// compare adds the changes at and below a place. It may exceed the limit by one change, which the caller must check.
func (c *comparison) compare(place abi.Field, depth, limit int) (fits bool) {
	a, b := place.Before.In(c.before.text), place.After.In(c.after.text)
	first := len(c.changes)
	var isDone bool
	switch {
	case bytes.Equal(a, b):
		return true
	case a == nil || b == nil:
		// An added or removed value is one change.
	case a[0] == '{' && b[0] == '{':
		before, _ := c.before.object(int(place.Before.Offset), depth, nil, nil)
		after, _ := c.after.object(int(place.After.Offset), depth, c.before.text, before)
		isDone = c.compareMembers(place.Pointer, before, after, depth, limit)
	case a[0] == '[' && b[0] == '[':
		isDone = c.compareElements(place, depth, limit)
	default:
		isDone = isSameScalar(a, b)
	}
	if isDone {
		return true
	}
	if len(place.Pointer) > maxPointerBytes {
		return false
	}
	place.Pointer = slices.Clone(place.Pointer) // the next sibling reuses the buffer
	c.changes = append(c.changes[:first], place)
	return true
}

func (c *comparison) compareElements(array abi.Field, depth, limit int) (fits bool) {
	limit = max(limit, len(c.changes))
	prefix := childPrefix(array.Pointer)
	inBefore, inAfter := int(array.Before.Offset), int(array.After.Offset)
	for index := int64(0); ; index++ {
		var place abi.Field
		place.Before, inBefore = c.before.element(nil, inBefore, depth+1)
		old := place.Before.In(c.before.text)
		place.After, inAfter = c.after.element(old, inAfter, depth+1)
		if place.Before.Len == 0 && place.After.Len == 0 {
			return true
		}
		if bytes.Equal(old, place.After.In(c.after.text)) {
			continue
		}
		place.Pointer = strconv.AppendInt(prefix, index, 10)
		if !c.compare(place, depth+1, limit) || len(c.changes) > limit {
			return false
		}
	}
}

func (c *comparison) compareMembers(pointer []byte, before, after []member, depth, limit int) (fits bool) {
	c.noteRepeatAmong(after)
	limit = max(limit, len(c.changes))
	prefix := childPrefix(pointer)
	pairs := slices.DeleteFunc(c.pair(c.touchedNames(before, after), before, after), func(p namedPair) bool {
		return bytes.Equal(p.before.In(c.before.text), p.after.In(c.after.text))
	})
	for i, p := range pairs {
		// Each later member keeps room for one change. Otherwise 256 changes in /lines and one of /total would
		// become a change of the whole document.
		reserved := len(pairs) - 1 - i
		if !c.compare(p.field(prefix), depth+1, limit-reserved) || len(c.changes) > limit {
			return false
		}
	}
	return true
}

// childPrefix returns what the pointers of a container's children begin with, in a buffer that they can share.
func childPrefix(pointer []byte) []byte {
	const usualNameBytes = 32
	pointer = pointer[:min(len(pointer), maxPointerBytes)] // a longer one is never listed, so it need not be right
	return append(slices.Grow(pointer, usualNameBytes), '/')
}

// topMembers returns all members of the top-level objects, or nil if they cannot all be listed.
func (c *comparison) topMembers() []abi.Field {
	all := names{}
	for _, d := range []*document{&c.before, &c.after} {
		if d.text != nil && !d.isObject() || len(d.members) > abi.MaxFields {
			return nil
		}
		all.add(d, d.members)
	}
	fields := make([]abi.Field, 0, len(all))
	for _, p := range c.pair(all, c.before.members, c.after.members) {
		field := p.field(append(make([]byte, 0, 1+len(p.name)), '/'))
		if len(field.Pointer) > maxPointerBytes || len(fields) == abi.MaxFields {
			return nil
		}
		fields = append(fields, field)
	}
	return fields
}
