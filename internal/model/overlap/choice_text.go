package overlap

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"
)

// chooseLines is choose for a place that is a line, counted from 0.
func (m *merge) chooseLines(line, doc int, current []byte) (_ []byte, ok bool) {
	docs := m.documents()
	if slices.ContainsFunc(docs, isBinary) {
		// The lines of two binary files would make one that nobody wrote.
		if !slices.ContainsFunc(docs[firstSide:], func(side []byte) bool { return bytes.Equal(side, m.Value) }) {
			return nil, false
		}
		return m.chooseWhole(doc, current)
	}
	if m.texts == nil {
		m.texts = newTexts(docs, m.describer)
	}
	now := newTexts([][]byte{m.Value, current}, m.describer)
	if !m.texts.hasPlace(line) || now.docs == nil || mixesLineEnds(docs) {
		return nil, false
	}
	r := region{texts: m.texts}
	r.before, r.after = m.texts.sharedAround(line)
	chosen, ok := r.withChangesOf(doc)
	first, end, isFound := r.findIn(now)
	if !ok || !isFound || slices.Equal(chosen, now.lines(toIndex, first, end)) {
		return nil, false
	}
	all := slices.Concat(now.lines(toIndex, 0, first), chosen, now.lines(toIndex, end, len(now.starts[toIndex])-1))
	out := []byte(strings.Join(all, "\n"))
	if len(all) > 0 && (len(current) == 0 || bytes.HasSuffix(current, []byte("\n"))) {
		out = append(out, '\n')
	} else {
		out = bytes.TrimSuffix(out, []byte("\r"))
	}
	return out, true
}

func isBinary(doc []byte) bool { return !utf8.Valid(doc) || bytes.IndexByte(doc, 0) >= 0 }

// mixesLineEnds reports whether a side has converted the line ends. It then seems to have changed every line.
func mixesLineEnds(docs [][]byte) bool {
	hasCRLF := func(doc []byte) bool { return bytes.Contains(doc, []byte("\r\n")) }
	hasOnlyLF := func(doc []byte) bool { return bytes.Contains(doc, []byte("\n")) && !hasCRLF(doc) }
	return slices.ContainsFunc(docs, hasCRLF) && slices.ContainsFunc(docs, hasOnlyLF)
}

// lines returns a range of a document's lines, without their line feeds.
func (t *texts) lines(doc, first, end int) (lines []string) {
	for i := first; i < end; i++ {
		lines = append(lines, strings.TrimSuffix(string(t.docs[doc][t.starts[doc][i]:t.starts[doc][i+1]]), "\n"))
	}
	return lines
}

// region is what the documents of a merge have between two lines of the result that they share.
type region struct {
	texts         *texts
	before, after int
}

func (r region) of(doc int) []string {
	if len(r.texts.docs[doc]) == 0 {
		return nil
	}
	first, end := r.texts.between(doc, r.before, r.after)
	return r.texts.lines(doc, first, end)
}

// withChangesOf returns the result's lines with the changes of one side.
//
// A region also has the changes next to an overlap. If a,b became a,B1 and A,B2, the first side's choice is A,B1,
// because it has left a alone. That can be told only if the lines correspond one for one.
func (r region) withChangesOf(doc int) (_ []string, ok bool) {
	base, side, result := r.of(baseIndex), r.of(doc), r.of(resultIndex)
	inBase := make(map[string]bool, len(base))
	for _, line := range base {
		inBase[line] = true
	}
	if !slices.ContainsFunc(side, func(line string) bool { return inBase[line] }) {
		return side, true
	}
	if len(side) != len(base) || len(result) != len(base) {
		return nil, false
	}
	for i, line := range side {
		switch {
		case line == base[i]:
			side[i] = result[i]
		case inBase[line]:
			return nil, false
		}
	}
	return side, true
}

// findIn returns the range of the region in the current text, which now compares with the result. It reports false
// unless that has the result's lines, or those of an earlier choice.
func (r region) findIn(now *texts) (first, end int, ok bool) {
	matches := now.matches[toIndex]
	isKept := func(line int) bool { return line < 0 || line == len(matches) || matches[line] != unmatched }
	if isKept(r.before) && isKept(r.after) {
		first, end = now.between(toIndex, r.before, r.after)
		if r.isKnown(now.lines(toIndex, first, end)) {
			return first, end, true
		}
	}
	// A line next to the region has been changed or added since.
	own := matches[r.before+1 : r.after]
	if len(own) == 0 || slices.Contains(own, unmatched) {
		return 0, 0, false
	}
	first, end = own[0], own[len(own)-1]+1
	return first, end, end-first == len(own)
}

func (r region) isKnown(lines []string) bool {
	for doc := firstSide; doc < len(r.texts.docs); doc++ {
		if chosen, ok := r.withChangesOf(doc); ok && slices.Equal(lines, chosen) {
			return true
		}
	}
	return slices.Equal(lines, r.of(resultIndex))
}
