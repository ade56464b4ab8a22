// Package ownrules joins a plugin's own rules with json-merge.
//
// A plugin that has one rule for one field should keep all that json-merge does for the others. So such a plugin
// exports a configuration for json-merge in which some paths have the rule "own", and its build links a copy of
// json-merge into it (link.go). The result is one file with one SHA-256. To the engine it is a handler like any other, and
// it merges alike on every node and device, whichever json-merge those have built in.
//
// A merge has two steps:
//
//  1. json-merge merges the documents as always. It also lists the values with the rule "own" that both sides have
//     changed (places.go).
//  2. [Apply] asks the plugin about each of them, inner ones first, and puts its answers into the result.
//
// A derived field needs no further step. If it must be computed, json-merge writes an object with its inputs in place of
// its value, and lists that as a place. The plugin gets the object as the merged value, and its answer replaces it.
//
// A plugin with a shape first upgrades the base and the versions (shape.go).
//
// This package runs no module: package plugins does, and the JavaScript client repeats these steps for browsers.
package ownrules

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Design decisions.
//
// Why does a plugin with rules contain json-merge?
//
// One hash then identifies the whole merge, so caches, rollbacks and devices need to know of only one module. Nodes
// of different releases also cannot disagree about which json-merge to use. The price is about 230 kB, and a new
// build to get a newer one.

// maxOverlapBytes bounds the list of overlaps, as for any handler.
const maxOverlapBytes = 4 << 10

// MergeError says why a merge has no result. It is the same at every node.
type MergeError string

func (e MergeError) Error() string { return string(e) }

// Result is a value with its overlaps, of which not all may be listed.
type Result struct {
	Value       []byte
	Overlaps    []string
	NumOverlaps int
}

// After returns r with the overlaps of an earlier step before its own. It lists as many as a verdict can have.
func (r Result) After(earlier Result) Result {
	r.NumOverlaps += earlier.NumOverlaps
	r.Overlaps = slices.Concat(earlier.Overlaps, r.Overlaps)
	size := 0
	for i, place := range r.Overlaps {
		size += len(place) + 1
		if size > maxOverlapBytes {
			r.Overlaps = slices.Clone(r.Overlaps[:i])
			break
		}
	}
	return r
}

// Rule decides a place. A nil Value takes the offered one. Overlaps are pointers within the value.
type Rule func(Place) (Result, error)

// Describe names the place in a message.
func (p *Place) Describe() string {
	if string(p.Rule) == upgradeRule {
		return "the upgrade of a document"
	}
	if string(p.Rule) == string(p.Pointer) {
		return fmt.Sprintf("the rule for %.200q", p.Rule)
	}
	return fmt.Sprintf("the rule for %.200q, at %.200q", p.Rule, p.Pointer)
}

// Apply completes the output of json-merge. It returns the first error of rule, or a MergeError.
func Apply(offer Result, maxBytes uint64, rule Rule) (Result, error) {
	document, places, err := splitPlaces(offer.Value)
	if err != nil {
		return Result{}, err
	}
	m := merge{document: document, places: places, rule: rule, maxBytes: maxBytes, offer: offer, out: document}
	if len(places) > 0 {
		m.out = make([]byte, 0, len(document))
		if err := m.write(0, len(document)); err != nil {
			return Result{}, err
		}
	}
	m.added.Value = m.out
	return m.added.After(m.offer), m.checkSize()
}

type merge struct {
	document []byte
	places   []listedPlace // those that write has not reached
	rule     Rule
	maxBytes uint64

	out []byte
	// offer has json-merge's overlaps that still apply, and added those of the rules.
	offer, added Result
}

// write appends a part of the document, with the results of the rules in it.
func (m *merge) write(start, end int) error {
	for len(m.places) > 0 && m.places[0].start < end {
		p := m.places[0]
		m.places = m.places[1:]
		if p.end > end {
			return errPlaces
		}
		m.out = append(m.out, m.document[start:p.start]...)
		offered := len(m.out)
		if err := m.write(p.start, p.end); err != nil {
			return err
		}
		if err := m.decide(&p, offered); err != nil {
			return err
		}
		start = p.end
	}
	m.out = append(m.out, m.document[start:end]...)
	return nil
}

// decide calls the rule for the value at the end of the output, which begins at an offset.
func (m *merge) decide(p *listedPlace, offset int) error {
	p.Merged = m.out[offset:]
	answer, err := m.rule(p.Place)
	keepsManualOverlap := answer.Value == nil && p.flags&flagNeedsDecision != 0
	addsManualOverlap := answer.NumOverlaps > 0 && p.flags&flagManual != 0
	switch {
	case err != nil:
		return err
	case keepsManualOverlap, addsManualOverlap:
		return MergeError(fmt.Sprintf(`the changes overlap at "%.200s": choose a version, or write the merged document`, p.Pointer))
	case answer.Value == nil:
		return nil
	case !json.Valid(answer.Value):
		return MergeError(fmt.Sprintf("%s: its result %.60q is not JSON: correct the rule, and activate the new version", p.Describe(), answer.Value))
	}
	m.out = append(m.out[:offset], answer.Value...)
	m.withdrawOverlaps(p)
	if p.flags&flagCopy == 0 {
		m.addOverlaps(p, answer)
	}
	return m.checkSize()
}

func (m *merge) withdrawOverlaps(p *listedPlace) {
	left := min(p.numOverlaps, m.offer.NumOverlaps)
	if left == 0 {
		return
	}
	m.offer.NumOverlaps -= left
	var kept []string
	for _, place := range m.offer.Overlaps {
		if left > 0 && place == string(p.Pointer) {
			left--
			continue
		}
		kept = append(kept, place)
	}
	m.offer.Overlaps = kept
}

func (m *merge) addOverlaps(p *listedPlace, answer Result) {
	m.added.NumOverlaps += min(answer.NumOverlaps, maxOverlapBytes)
	for _, within := range answer.Overlaps[:min(len(answer.Overlaps), maxOverlapBytes-len(m.added.Overlaps))] {
		if !strings.HasPrefix(within, "/") {
			within = "" // whatever is not a pointer stands for the place itself
		}
		m.added.Overlaps = append(m.added.Overlaps, string(p.Pointer)+within)
	}
}

func (m *merge) checkSize() error {
	if uint64(len(m.out)) > m.maxBytes {
		return MergeError(fmt.Sprintf("the handler's value has %d bytes, at most %d are allowed", len(m.out), m.maxBytes))
	}
	return nil
}
