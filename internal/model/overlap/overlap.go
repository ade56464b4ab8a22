// Package overlap finds what each side of a merge had at the places where its handler chose between
// changes.
//
// A handler names a place in the result of its call: a JSON Pointer, or the number of a line. The sides
// and the base may have the same thing elsewhere, because elements and lines were added, removed or
// moved. So a pointer is followed through all documents at once, matching the elements of each array on
// the way (json.go), and a line is widened to the nearest lines that all texts share (text.go). Both use
// the diff in match.go. In the same way, places.go follows the places of several calls to the final result.
// An object with an ID is found wherever a version has moved it (objects.go).
//
// contest.go says which side has won at a place, and names that by IDs (path.go). choice.go builds on this to give a key's current value what one side had at a place, and prose.go to name
// the rule that would have merged a string.
//
// The results are for people, and no merge depends on them. Work and output are bounded; the journal has
// the whole values in any case.
package overlap

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

// The bounds of one Describer.
const (
	maxOverlaps     = 256
	maxExcerptBytes = 16 << 10
	maxTotalBytes   = 1 << 20
	maxScannedBytes = 256 << 20
)

// Describer describes the overlaps of one merge. The zero Describer is for a handler without a
// configuration.
type Describer struct {
	// Config is the handler's configuration. It is used if it has the form of json-merge's rules.
	Config string
	// Details grows with each call of Add, up to the bounds. It shares no memory with the calls.
	Details []kv.Overlap

	scanned int
	rules   *mergerules.Rules // Config, once it is needed
	prose   *textruns.Rules   // likewise

	idCounts map[countedArray]map[identity]int
}

// Add describes the overlaps of consecutive calls, of which the first has the given number.
func (d *Describer) Add(number int, calls ...kv.MergeCall) {
	merges := make([]*merge, len(calls))
	for i := range calls {
		merges[i] = &merge{MergeCall: &calls[i], describer: d}
		if i > 0 {
			merges[i].previous = merges[i-1]
		}
		for _, place := range calls[i].Overlaps {
			if d.isFull() {
				return
			}
			if o, ok := merges[i].describe(place); ok {
				o.Call = number + i
				d.Details = append(d.Details, o)
			}
		}
	}
}

func (d *Describer) isFull() bool {
	return len(d.Details) >= maxOverlaps || d.Size() >= maxTotalBytes || d.scanned >= maxScannedBytes
}

// Size returns the size of the values in Details.
func (d *Describer) Size() (size int) {
	for _, o := range d.Details {
		size += len(o.Result.Value) + len(o.Base.Value)
		for _, side := range o.Sides {
			size += len(side.Value)
		}
	}
	return size
}

// part is what one document has at a place.
type part struct {
	// value is nil if there is nothing.
	value []byte
	at    string
	// isGuess is set if an element on the way was matched only by its position among several changed ones.
	isGuess bool
}

// The indexes of a merge's documents. The other sides follow the first.
const (
	resultIndex = iota
	baseIndex
	firstSide
)

// merge is one call of a handler, with what has been found out about its documents.
type merge struct {
	*kv.MergeCall

	describer *Describer
	previous  *merge
	root      *position
	texts     *texts
}

// documents returns the result, the base and the sides. Those that have no value are nil.
func (m *merge) documents() [][]byte {
	docs := [][]byte{m.Value, nil}
	if m.Base != nil {
		docs[baseIndex] = m.Base.Value
	}
	for _, v := range m.Versions {
		docs = append(docs, v.Value)
	}
	return docs
}

// locate returns the part of each document at a place, or nil if that is not a place in the result.
func (m *merge) locate(place string) []part {
	if m.Value == nil {
		if m.Verdict != string(kv.VerdictDelete) {
			return nil
		}
		place = "" // a delete has won over edits of the whole value
	}
	if place == "" || strings.HasPrefix(place, "/") {
		if m.root == nil {
			m.root = newRoot(m.documents(), m.describer)
		}
		return m.root.follow(place).parts
	}
	line, err := strconv.Atoi(place)
	if err != nil {
		return nil
	}
	if m.texts == nil {
		m.texts = newTexts(m.documents(), m.describer)
	}
	return m.texts.around(line - 1)
}

func (m *merge) describe(place string) (_ kv.Overlap, ok bool) {
	parts := m.locate(place)
	if parts == nil {
		return kv.Overlap{}, false
	}
	o := kv.Overlap{Place: place, Result: m.describer.excerpt(parts[resultIndex]), Base: m.describer.excerpt(parts[baseIndex])}
	for i, p := range parts[firstSide:] {
		side := m.describer.excerpt(p)
		value := side.Value
		side.Version, side.Merged = m.writerOf(i, p)
		side.Value = value
		o.Sides = append(o.Sides, side)
	}
	return o, true
}

// writerOf returns the version that gave a side its part. If the side is the result of earlier calls,
// it looks for the part among their sides. If it is not found there, isMerged is set, and the version is
// that of the newest edit, without an author.
func (m *merge) writerOf(side int, p part) (_ kv.Version, isMerged bool) {
	v := m.Versions[side]
	if m.Merged != side+1 {
		return v, false
	}
	if m.previous != nil && p.value != nil && m.describer.scanned < maxScannedBytes {
		parts := m.previous.locate(p.at)
		for i := len(parts) - 1; i >= firstSide; i-- {
			if bytes.Equal(parts[i].value, p.value) && !bytes.Equal(parts[baseIndex].value, p.value) {
				return m.previous.writerOf(i-firstSide, parts[i])
			}
		}
	}
	v.Author = nil
	return v, true
}

// dataOf returns the value of a part without the runs of typed text.
func (d *Describer) dataOf(p part) []byte {
	if !textruns.MayHave(p.value) {
		return p.value
	}
	if d.prose == nil {
		d.prose = new(textruns.Parse(d.Config))
	}
	d.scanned += len(p.value)
	return d.prose.At(p.at).Strip(p.value)
}

func (d *Describer) excerpt(p part) kv.Excerpt {
	if p.value == nil {
		return kv.Excerpt{Absent: true}
	}
	p.value = d.dataOf(p)
	end := min(len(p.value), maxExcerptBytes)
	for end < len(p.value) && end > maxExcerptBytes-utf8.UTFMax && !utf8.RuneStart(p.value[end]) {
		end--
	}
	return kv.Excerpt{Value: bytes.Clone(p.value[:end]), At: p.at, Cut: end < len(p.value)}
}
