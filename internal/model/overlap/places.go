package overlap

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/model/mergerules"
)

// MaxPlaceBytes bounds the list of places of one conflict, with one byte after each.
const MaxPlaceBytes = 4 << 10

// Places gathers the overlaps of the calls of one merge. A call names places in its own result, so the
// earlier ones are followed to each result that has new ones, and at last to the final one. Two places
// count as one only if they are then known to be the same. The outcome depends only on the input.
type Places struct {
	// Config is as in Describer.
	Config string

	listed  []place
	count   int
	value   []byte // to which listed refers
	scanned int
}

type place struct {
	text string
	// isVague is set once the place could not be followed exactly.
	isVague bool
}

// Add takes the result of a call, which it keeps, and its overlaps. count includes those that are not listed.
func (p *Places) Add(result []byte, places []string, count int) {
	if count == 0 {
		return
	}
	p.moveTo(result)
	earlier, room := p.listed, MaxPlaceBytes
	for _, known := range earlier {
		room -= len(known.text) + 1
	}
	p.count += count
	for _, text := range places {
		if slices.Contains(earlier, place{text: text}) {
			p.count--
		} else if room -= len(text) + 1; room >= 0 {
			p.listed = append(p.listed, place{text: text})
		}
	}
}

// In returns the places in the final result, and the number of all overlaps.
func (p *Places) In(result []byte) (places []string, count int) {
	p.moveTo(result)
	for _, known := range p.listed {
		places = append(places, known.text)
	}
	return places, p.count
}

func (p *Places) moveTo(value []byte) {
	old := p.value
	if p.value = value; len(p.listed) == 0 || bytes.Equal(old, value) {
		return
	}
	m := move{docs: [][]byte{old, value}, describer: &Describer{Config: p.Config, scanned: p.scanned}}
	for i, known := range p.listed {
		text, isExact := m.follow(known.text)
		p.listed[i] = place{text: text, isVague: known.isVague || !isExact}
	}
	p.scanned = m.describer.scanned
}

// The indexes of a move's documents.
const (
	fromIndex = resultIndex
	toIndex   = 1
)

// move follows places from one document to another.
type move struct {
	docs      [][]byte
	describer *Describer
	root      *position
	texts     *texts
}

func (m *move) follow(text string) (_ string, isExact bool) {
	if text == "" || text[0] == '/' {
		return m.followPointer(text)
	}
	line, err := strconv.Atoi(text)
	if err == nil && m.texts == nil && m.describer.scanned < maxScannedBytes {
		m.texts = newTexts(m.docs, m.describer)
		m.describer.scanned += lineCost * (bytes.Count(m.docs[fromIndex], []byte("\n")) + bytes.Count(m.docs[toIndex], []byte("\n")))
	}
	if err != nil || m.texts == nil || m.texts.docs == nil || line < 1 || line > len(m.texts.matches[toIndex])+1 {
		return text, false
	}
	index, isExact := followLine(m.texts.matches[toIndex], line-1, len(m.texts.starts[toIndex])-1)
	return strconv.Itoa(index + 1), isExact
}

// lineCost is the number of scanned bytes that take about as long as matching one line.
const lineCost = 32

// followLine returns where a line is in a text of numLines. Of one that was replaced, that is the beginning
// of what replaced it, unless that has as many lines.
func followLine(matches []int, line, numLines int) (_ int, isExact bool) {
	if line == len(matches) {
		return numLines, true
	}
	if matches[line] != unmatched {
		return matches[line], true
	}
	from, to := unmatchedAround(matches, line, numLines)
	if to.a-from.a == to.b-from.b {
		return from.b + line - from.a, true
	}
	return from.b, false
}

// followPointer returns the pointer of an enclosing value if it cannot find the place itself.
func (m *move) followPointer(pointer string) (_ string, isExact bool) {
	path := mergerules.Tokens(pointer)
	first := slices.IndexFunc(path, isIndex)
	if first < 0 {
		return pointer, true
	}
	if m.root == nil && m.describer.scanned < maxScannedBytes {
		m.root = newRoot(m.docs, m.describer)
	}
	if m.root != nil && slices.Contains(m.root.isFinal, true) { // it is not JSON
		return pointer, false
	}
	raw := strings.Split(pointer, "/")
	for end := len(path); m.root != nil && end > first; end-- {
		p := m.root.follow(strings.Join(raw[:end+1], "/"))
		if at := p.parts[toIndex].at; len(p.path) == end && !p.isFinal[toIndex] && at != "" {
			if slices.ContainsFunc(path[end:], isIndex) {
				return at, false
			}
			return strings.Join(append([]string{at}, raw[end+1:]...), "/"), true
		}
	}
	return strings.Join(raw[:first+1], "/"), false
}

func isIndex(token string) bool {
	_, err := strconv.Atoi(token)
	return err == nil
}
