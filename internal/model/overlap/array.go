package overlap

import (
	"bytes"
	"encoding/json"
	"math/big"
	"slices"
	"strconv"

	"github.com/zeebo/xxh3"
)

// maxNumberBytes bounds the numbers that are compared by value.
const maxNumberBytes = 64

// arrays holds the arrays that the documents have at one position, and matches their elements as
// json-merge does: by an identifying member if there is one, and otherwise by position.
type arrays struct {
	elements [][][]byte // by document
	// matches has, for each document, the index there of each element of the result.
	matches [][]int
	isByID  bool
}

// newArrays returns arrays without elements if one of them has too many.
func newArrays(p *position) *arrays {
	a := &arrays{elements: make([][][]byte, len(p.parts))}
	for doc := range p.parts {
		if !p.isContainer(doc, '[') {
			continue
		}
		p.describer.scanned += 4 * len(p.parts[doc].value) // once here, and once for each way to match
		items(p.parts[doc].value, func(element []byte) bool {
			a.elements[doc] = append(a.elements[doc], element)
			return len(a.elements[doc]) <= maxItems
		})
		if len(a.elements[doc]) > maxItems {
			return &arrays{elements: make([][][]byte, len(p.parts))}
		}
	}
	if a.isByID = slices.ContainsFunc(p.idNames(), a.matchByID); !a.isByID {
		a.matchByPosition()
	}
	return a
}

// matchByID reports false, and changes nothing, unless the member identifies the elements in every
// document.
func (a *arrays) matchByID(name string) bool {
	var result []uint64
	matches := make([][]int, len(a.elements))
	for doc, elements := range a.elements {
		ids := idsOf(elements, name)
		index := indexOfUnique(ids)
		if len(index) != len(elements) {
			return false
		}
		if doc == resultIndex {
			result = ids
		}
		for _, id := range result {
			i, ok := index[id]
			if !ok {
				i = unmatched
			}
			matches[doc] = append(matches[doc], i)
		}
	}
	a.matches = matches
	return true
}

// idsOf returns the hash of each element's member, or nil if one lacks it.
func idsOf(elements [][]byte, name string) (ids []uint64) {
	for _, element := range elements {
		if element[0] != '{' {
			return nil
		}
		id := member(element, name)
		if id == nil {
			return nil
		}
		ids = append(ids, hashOf(id))
	}
	return ids
}

func (a *arrays) matchByPosition() {
	var result []uint64
	for doc, elements := range a.elements {
		hashes := make([]uint64, len(elements))
		for i, element := range elements {
			hashes[i] = hashOf(element)
		}
		if doc == resultIndex {
			result = hashes
		}
		a.matches = append(a.matches, match(result, hashes))
	}
}

// hashOf is the same for all encodings of a string or a number, and ignores white space in other values.
func hashOf(value []byte) uint64 {
	switch value[0] {
	case '"':
		return ^xxh3.Hash(unquote(value))
	case '{', '[':
		var compact bytes.Buffer
		_ = json.Compact(&compact, value) // it is valid
		return xxh3.Hash(compact.Bytes())
	}
	if len(value) <= maxNumberBytes && bytes.ContainsAny(value, ".eE") {
		if n, _, err := big.ParseFloat(string(value), 10, 4*maxNumberBytes, big.ToNearestEven); err == nil {
			if n.IsInt() && n.MantExp(nil) <= 4*maxNumberBytes {
				return xxh3.HashString(n.Text('f', 0))
			}
			return xxh3.HashString(n.Text('p', 0))
		}
	}
	return xxh3.Hash(value)
}

// find returns what a document has for an element of the result. at is the pointer of its array. If
// several elements may correspond to that one, isFinal is set, and the part is an array of them.
func (a *arrays) find(doc, index int, at string) (_ part, isFinal bool) {
	matches, elements := a.matches[doc], a.elements[doc]
	one := func(i int) part { return part{value: elements[i], at: at + "/" + strconv.Itoa(i)} }
	switch {
	case matches[index] != unmatched:
		return one(matches[index]), false
	case a.isByID:
		return part{}, false
	}
	from, to := unmatchedAround(matches, index, len(elements))
	switch to.b - from.b {
	case 0:
		return part{}, false
	case to.a - from.a:
		found := one(from.b + index - from.a)
		found.isGuess = to.a-from.a > 1 && !a.haveOneLength()
		return found, false
	}
	return part{value: slices.Concat([]byte("["), bytes.Join(elements[from.b:to.b], []byte(",")), []byte("]")), at: at}, true
}

// haveOneLength reports whether all arrays that have elements have as many as the result's.
func (a *arrays) haveOneLength() bool {
	return !slices.ContainsFunc(a.elements, func(e [][]byte) bool { return len(e) > 0 && len(e) != len(a.elements[resultIndex]) })
}
