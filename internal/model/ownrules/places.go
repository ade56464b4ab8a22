package ownrules

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// If json-merge has found places for rules, it follows its result with a zero byte, which JSON never contains, and a
// record for each place, in any order. All numbers are little-endian u32:
//
//	start, end     offsets in the result; two places are disjoint, or one is within the other
//	flags          see below
//	overlaps       how many json-merge has reported at this very place
//	rule, pointer, older, newer, base     each a length and its bytes; an empty base is absent
//
// Installed plugins contain the writer of this format, so it can only gain flags that a reader may ignore.
const (
	// flagManual means that the rule manual applies at the place.
	flagManual = 1
	// flagNeedsDecision means that it would have stopped the merge there.
	flagNeedsDecision = 2
	// flagCopy means that the place is within the inputs of a derived field, and repeats one in the document. Only that
	// one reports overlaps.
	flagCopy = 4

	maxPlaces = 16384
)

const errPlaces = MergeError("the plugin's copy of json-merge has listed impossible places: build the plugin again")

// Place is the input of one rule. Its slices are valid only during the call.
type Place struct {
	// Rule is the rule's path, and Pointer the place in the result.
	Rule, Pointer []byte
	// Base is empty if both sides have added the value.
	Older, Newer, Base, Merged []byte
}

// listedPlace is one record. Its Merged is not set.
type listedPlace struct {
	Place

	start, end, flags, numOverlaps int
}

// splitPlaces returns the document and the places of json-merge's output. A place comes before those within it.
func splitPlaces(output []byte) (document []byte, places []listedPlace, err error) {
	document, records, _ := bytes.Cut(output, []byte{0})
	for r := (recordReader{rest: records}); len(r.rest) > 0; {
		p := listedPlace{
			start: r.number(), end: r.number(), flags: r.number(), numOverlaps: r.number(),
			Rule: r.text(), Pointer: r.text(), Older: r.text(), Newer: r.text(), Base: r.text(),
		}
		if r.isCut || p.start >= p.end || p.end > len(document) || len(places) == maxPlaces {
			return nil, nil, errPlaces
		}
		places = append(places, p)
	}
	slices.SortStableFunc(places, func(a, b listedPlace) int { return cmp.Compare(a.start, b.start) })
	return document, places, nil
}

type recordReader struct {
	rest  []byte
	isCut bool
}

func (r *recordReader) number() int {
	word := r.take(4)
	if r.isCut {
		return 0
	}
	return int(binary.LittleEndian.Uint32(word) &^ (1 << 31)) // so that it fits any int
}

func (r *recordReader) text() []byte { return r.take(r.number()) }

func (r *recordReader) take(n int) []byte {
	if n > len(r.rest) {
		r.isCut = true
		return nil
	}
	taken := r.rest[:n:n]
	r.rest = r.rest[n:]
	return taken
}
