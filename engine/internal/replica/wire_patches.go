package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/base/format/patch"
)

// A delta of patchesVersion is one of receiptsVersion in which receipts have send times, and values may be patches. The
// length of each value is multiplied by numValueForms, and its form is added.
//
// The first large value of an object is whole, and the others may be patches against it. Such a delta is complete in
// itself, so it may also be stored. In the outbox's deltas the first value may be a patch too, against a version
// that the receivers probably have. One that lacks that version leaves the object out. The same form serves for answers
// about a key's history, and for stored records (persist_records.go).
const patchesVersion = 5

// The forms of a value.
const (
	wholeValue = iota
	patchOfFirst
	patchOfVersion // followed by the dot of that version, and then by the patch
	numValueForms
)

// maxExpandedBytes bounds the results of the patches in one delta. It is the size of the largest frame.
const maxExpandedBytes = 64 << 20

// WithPatches returns the delta as it is encoded for peers, with patches where those are shorter.
func (d Delta) WithPatches() Delta {
	d.allowsPatches = true
	return d
}

// hasPatchCandidates reports whether some value has another from which it could be made.
func (d Delta) hasPatchCandidates() bool {
	for i := range d.Objects {
		if p := &d.Objects[i]; p.source != nil || p.notesSource != nil || p.numLargeValues() > 1 {
			return true
		}
	}
	return false
}

func (p *Packed) numLargeValues() (n int) {
	count := func(value []byte) {
		if len(value) >= patch.MinBytes {
			n++
		}
	}
	for i := range p.Object.Versions {
		v := &p.Object.Versions[i]
		if count(v.Value); p.omitValues {
			continue
		}
		for _, a := range v.Past.list() {
			count(a.Value)
		}
	}
	for i := range p.Records {
		r := &p.Records[i]
		if count(r.Base.Bytes); len(r.Value.Bytes) >= patch.MinBytes && !hasDot(p.Object.Versions, r.Dot) {
			n++
		}
	}
	return n
}

// ValueBytes returns the size of the whole values of the delta's versions and records.
func (d Delta) ValueBytes() (n int) {
	for i := range d.Objects {
		p := &d.Objects[i]
		for j := range p.Object.Versions {
			n += len(p.Object.Versions[j].Value)
		}
		for j := range p.Records {
			if r := &p.Records[j]; !hasDot(p.Object.Versions, r.Dot) {
				n += len(r.Value.Bytes)
			}
			n += len(p.Records[j].Base.Bytes)
		}
	}
	return n
}

// ExpandedBytes returns the size of the values that a parsed delta had as patches.
func (d Delta) ExpandedBytes() int { return d.expandedBytes }

// MissingSources has an element for each object that was left out of a parsed delta: the version that its patch has
// named, or the zero Dot.
func (d Delta) MissingSources() []clock.Dot { return d.missingSources }

// AnswerHasPatches reports whether an encoded answer may be much smaller than its values.
func AnswerHasPatches(b []byte) bool {
	d := decoder{rest: b, buf: &Buffer{}}
	d.answer()
	return len(d.rest) > 0 && d.rest[0] == patchesVersion
}

// PackHistoryAsPatches is PackHistory with patches against a version in theirs. It also returns that version, or nil.
func (r *Replica) PackHistoryAsPatches(key string, theirs clock.Clock) (Delta, *merge.Version) {
	d := r.PackHistory(key, theirs)
	if len(d.Objects) == 0 {
		return d, nil
	}
	p, lacks := &d.Objects[0], func(d clock.Dot) bool { return !theirs.Has(d) }
	p.source, p.notesSource = r.patchSourceOf(p, lacks), r.notesSourceOf(p, lacks)
	return d, p.source
}

// patchSourceOf chooses the version against which an object from the outbox is sent, or returns nil. isNew reports
// whether a write is being sent for the first time. It prefers a version that has reached the peers.
func (r *Replica) patchSourceOf(p *Packed, isNew func(clock.Dot) bool) *merge.Version {
	if !slices.ContainsFunc(p.Object.Versions, func(v Version) bool { return len(v.Value) >= patch.MinBytes }) {
		return nil
	}
	delivered, all := r.sourceCandidates(p, isNew)
	for _, d := range append(delivered, all...) {
		if value, ok := r.ValueOf(p.Key, d); ok && len(value.Bytes) > 0 {
			return &merge.Version{Dot: d, Value: value}
		}
	}
	return nil
}

// sourceCandidates returns the other siblings and the parents of an object's new writes. delivered are those that have
// certainly reached the peers: earlier writes of this node, which took the same way, and those that have left the dot log.
func (r *Replica) sourceCandidates(p *Packed, isNew func(clock.Dot) bool) (delivered, all []clock.Dot) {
	all = dotsOf(p.Object.Versions)
	for i := range p.Records {
		if isNew(p.Records[i].Dot) {
			all = append(all, p.Records[i].Parents...)
		}
	}
	all, unstable := slices.DeleteFunc(all, isNew), r.log.of(p.Key)
	mayBeInFlight := func(d clock.Dot) bool { return d.Actor != r.self && slices.Contains(unstable, d) }
	return slices.DeleteFunc(slices.Clone(all), mayBeInFlight), all
}

// valueSources are the values from which the patches of one object are made.
type valueSources struct {
	// first is the object's first large value, or nil before that.
	first []byte
	// version is nil unless the first value may be a patch.
	version *merge.Version
	// notes is nil unless notes may be patches.
	notes *merge.Version
}

// addActorOfSource is for a stored record that is a patch of a sibling which its writer has never seen. source may be nil.
func (e *encoder) addActorOfSource(source *merge.Version) {
	if source != nil {
		e.index.add(source.Dot.Actor)
	}
}

func (e *encoder) value(b []byte) {
	if !e.hasPatches {
		e.uvarint(uint64(len(b)))
		e.b = append(e.b, b...)
		return
	}
	form, encoded := e.formOf(b)
	e.uvarint(uint64(len(encoded)*numValueForms + form))
	if form == patchOfVersion {
		e.dot(e.sources.version.Dot)
	}
	e.b = append(e.b, encoded...)
}

// formOf returns the shortest form of a value.
func (e *encoder) formOf(b []byte) (form int, encoded []byte) {
	if len(b) < patch.MinBytes {
		return wholeValue, b
	}
	form, source := patchOfFirst, e.sources.first
	if source == nil {
		if e.sources.first = b; e.sources.version == nil {
			return wholeValue, b
		}
		form, source = patchOfVersion, e.sources.version.Value.Bytes
	}
	if e.expandedBytes+len(b) <= maxExpandedBytes {
		encoded = patch.Make(source, b, patch.XXH3)
	}
	if encoded == nil {
		return wholeValue, b
	}
	e.expandedBytes += len(b)
	return form, encoded
}

// Sources finds the versions that the patches of a delta name.
type Sources interface {
	// ValueOf returns the value that a write to the key has stored, or nil.
	ValueOf(key string, d clock.Dot) []byte
}

// objectPatches is the decoder's state for the patches of one object.
type objectPatches struct {
	key   string
	first []byte
	// lacksSource is set if the object has to be left out. Its patches are then skipped.
	lacksSource bool
}

func (d *decoder) value() []byte {
	if !d.hasPatches {
		return d.bytes(d.count(1))
	}
	n := d.uvarint()
	form := n % numValueForms
	var named clock.Dot
	if form == patchOfVersion {
		named = d.dot()
	}
	b := d.bytes(d.fitting(n/numValueForms, 1))
	switch {
	case d.err != nil, d.patches.lacksSource:
		return nil
	case form == patchOfFirst:
		b = d.expand(d.patches.first, b, named)
	case form == patchOfVersion && d.sources == nil:
		d.fail("patch in a delta that must be complete")
	case form == patchOfVersion:
		b = d.expand(d.sources.ValueOf(d.patches.key, named), b, named)
	}
	if d.patches.first == nil && len(b) >= patch.MinBytes {
		d.patches.first = b
	}
	return b
}

// expand applies a patch. In a delta from an outbox, a damaged patch or source counts as a missing source.
func (d *decoder) expand(source, p []byte, named clock.Dot) []byte {
	value, err := patch.Apply(source, p, maxExpandedBytes-d.expandedBytes)
	switch {
	case err == nil:
		d.expandedBytes += len(value)
	case d.sources != nil:
		d.patches.lacksSource, d.missingSources = true, append(d.missingSources, named)
	default:
		d.fail(err.Error())
	}
	return value
}
