package jsonscan

// Comparing a value with its base.
//
// A valid text stays valid if one of its JSON values is replaced by another. So while the value is scanned, the base
// is only compared with it, which is many times faster. When the scan leaves the innermost JSON value that has the next
// difference, the base is scanned at that place, and the comparison resumes behind both. If the difference is in a
// name, or a member was added, that JSON value is the whole object. At worst it is the whole text.

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/base/format/patch"
)

const (
	// Differences are looked for in maxComparedDepth levels. Each level may scan its part of the base again.
	maxComparedDepth = 8
	// After maxReplacements, the base is scanned whole. That bounds the memory of a Difference.
	maxReplacements = 64
	// nowhere is the offset of the next difference if there is none.
	nowhere = math.MaxInt
)

// Comparison is the result of Compare.
type Comparison struct {
	// Summary describes the value.
	Summary Summary
	IsValid bool
	// AreBothValid says that the base is valid too. Only then is Difference set.
	AreBothValid bool
	Difference   Difference
}

// Difference is a JSON value of the base, and the one that has taken its place. Both are parts of the compared texts,
// without space around them. They are equal only if the whole texts are.
type Difference struct {
	Base, Value []byte
	// Name is that of a member, or the index of an element.
	Name string
	// Children is set only if the two are objects or arrays, and differ in nothing but the values of these children.
	// No later member has the name of one of them. NumChildren then counts all children.
	Children    []Difference
	NumChildren int
}

// Compare is Scan for a value and its base.
func Compare(base, value []byte, maxDepth int) Comparison {
	base, value = trimSpace(base), trimSpace(value)
	c := comparer{edited: scanner{text: value, maxDepth: maxDepth}, base: scanner{text: base, maxDepth: maxDepth}}
	c.sharedSuffix = patch.CommonSuffix(base, value)
	c.align(0, 0)
	isValid := c.value(0, 0) == len(value)
	result := Comparison{Summary: c.edited.summary, IsValid: isValid, AreBothValid: isValid && c.differsAt == nowhere}
	switch {
	case !result.AreBothValid:
	case len(c.found) == 0:
		result.Difference = Difference{Base: base, Value: value}
	default:
		result.Difference = c.found[0]
	}
	return result
}

// comparer scans the edited text. Its methods take and return offsets in that, like those of a scanner.
type comparer struct {
	edited, base scanner
	// sharedSuffix is the number of equal bytes at the ends of the texts.
	sharedSuffix int
	// Up to the offset differsAt, the base is the edited text with some JSON values replaced. After the last of
	// those, adding shift to an offset gives the one in the base.
	differsAt, shift int
	// found is a stack with the differing children of the containers that are being scanned.
	found           []Difference
	numReplacements int
}

// align resumes the comparison at an offset in each text.
func (c *comparer) align(inBase, inEdited int) {
	base, edited := c.base.text[inBase:], c.edited.text[inEdited:]
	c.shift = inBase - inEdited
	if len(base) == len(edited) && len(base) <= c.sharedSuffix {
		c.differsAt = nowhere
		return
	}
	c.differsAt = inEdited + patch.CommonPrefix(base, edited)
}

// value scans a JSON value, and pushes a Difference if the base has another valid one in its place.
func (c *comparer) value(start, depth int) (end int) {
	mayHaveDifference := start != invalid && start <= c.differsAt && c.differsAt != nowhere
	if !mayHaveDifference {
		return c.edited.value(start, depth)
	}
	baseStart, numOuter := start+c.shift, len(c.found)
	var inner children
	if first := c.edited.byteAt(start); (first == '{' || first == '[') && depth < maxComparedDepth {
		end, inner = c.container(start, depth)
	} else {
		end = c.edited.value(start, depth)
	}
	// The number 12 ends where the base's 123 differs.
	mayContinueInBase := end == c.differsAt && isDigit(c.edited.byteAt(end-1))
	switch {
	case end == invalid:
	case c.differsAt < end, mayContinueInBase:
		c.found = c.found[:numOuter]
		c.replace(baseStart, start, end, depth)
	case len(c.found) > numOuter:
		d := Difference{Base: c.base.text[baseStart : end+c.shift], Value: c.edited.text[start:end]}
		if !inner.mayRepeatName {
			d.Children, d.NumChildren = slices.Clone(c.found[numOuter:]), inner.count
		}
		c.found = append(c.found[:numOuter], d)
	}
	return end
}

// children describes those of a container.
type children struct {
	count int
	// mayRepeatName says that a member which differs may be overridden by a later one, as in {"a":1,"\u0061":2}.
	mayRepeatName bool
}

func (c *comparer) container(start, depth int) (end int, inner children) {
	closing, numOuter := closingOf(c.edited.text[start]), len(c.found)
	at, hasChild := c.edited.open(start, depth, closing)
	for ; hasChild; inner.count++ {
		var name []byte
		if closing == '}' {
			nameEnd := c.edited.name(at)
			if nameEnd == invalid {
				return invalid, inner
			}
			name, at = c.edited.text[at+1:nameEnd-1], c.edited.colon(nameEnd)
		}
		numEarlier := len(c.found)
		at, hasChild = c.edited.separator(c.value(at, depth+1), closing)
		if closing == '}' && len(c.found) > numOuter {
			inner.mayRepeatName = inner.mayRepeatName || mayRepeat(name, c.found[numOuter:numEarlier])
		}
		if len(c.found) > numEarlier {
			c.found[numEarlier].Name = nameOf(name, inner.count)
		}
	}
	return at, inner
}

func mayRepeat(name []byte, earlier []Difference) bool {
	hasEscape := bytes.IndexByte(name, '\\') >= 0
	return hasEscape || slices.ContainsFunc(earlier, func(d Difference) bool { return d.Name == string(name) })
}

// nameOf returns the name of a member, or the index of an element, whose name is nil.
func nameOf(name []byte, index int) string {
	if name == nil {
		return strconv.Itoa(index)
	}
	return string(name)
}

// replace scans what the base has in the place of a JSON value. If that fails, differsAt stays, and so the enclosing
// container is tried next.
func (c *comparer) replace(baseStart, start, end, depth int) {
	if c.numReplacements >= maxReplacements && depth > 0 {
		return
	}
	c.numReplacements++
	baseEnd := invalid
	if c.isLastDifferenceInString(start, end) {
		baseEnd = c.endOfEditedString(start, end)
	}
	if baseEnd == invalid {
		baseEnd = c.base.value(baseStart, depth)
	}
	if baseEnd == invalid {
		return
	}
	if d := (Difference{Base: c.base.text[baseStart:baseEnd], Value: c.edited.text[start:end]}); !bytes.Equal(d.Base, d.Value) {
		c.found = append(c.found, d)
		c.align(baseEnd, end)
	}
}

// isLastDifferenceInString reports whether a JSON value is a string, and all remaining differences are between its quotes.
func (c *comparer) isLastDifferenceInString(start, end int) bool {
	suffixStart := len(c.edited.text) - c.sharedSuffix
	return c.edited.text[start] == '"' && start < c.differsAt && suffixStart < end
}

// endOfEditedString returns the end of such a string in the base. It scans only the characters that differ, since a
// document may be one long string. It returns invalid if that does not suffice.
func (c *comparer) endOfEditedString(start, end int) int {
	text := c.edited.text
	suffixShift := len(c.base.text) - len(text)
	// When "aa" becomes "aaa", the shared suffix overlaps the shared prefix, in the base or in both texts.
	from, to := c.differsAt, max(len(text)-c.sharedSuffix, c.differsAt, c.differsAt+c.shift-suffixShift)
	if to >= end {
		return invalid
	}
	for from > start+1 && mayBeInEscape(text, from) {
		from--
	}
	for to < end-1 && mayBeInEscape(text, to) {
		to++
	}
	from, to = from+c.shift, to+suffixShift
	if part := (scanner{text: c.base.text[:to]}); part.characters(from) != to {
		return invalid
	}
	return end + suffixShift
}

func mayBeInEscape(text []byte, at int) bool {
	return bytes.IndexByte(text[max(0, at-maxEscapeBytes+1):at], '\\') >= 0
}
