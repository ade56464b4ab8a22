package overlap

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/zeebo/xxh3"
)

// texts holds the documents of a merge as lines. It is empty if one of them has too many.
type texts struct {
	docs [][]byte
	// starts has the offset of each line of each document, followed by the document's length.
	starts [][]int
	// matches has, for each document, the index there of each line of the result.
	matches [][]int
}

func newTexts(docs [][]byte, d *Describer) *texts {
	t := &texts{docs: docs}
	var result []uint64
	for i, doc := range docs {
		if d.scanned += len(doc); bytes.Count(doc, []byte("\n")) > maxItems {
			return &texts{}
		}
		var hashes []uint64
		starts := []int{0}
		for line := range bytes.Lines(doc) {
			hashes = append(hashes, xxh3.Hash(bytes.TrimSuffix(line, []byte("\n"))))
			starts = append(starts, starts[len(starts)-1]+len(line))
		}
		if i == resultIndex {
			result = hashes
		}
		t.starts, t.matches = append(t.starts, starts), append(t.matches, match(result, hashes))
	}
	return t
}

// around returns each document's lines between the two nearest ones that all of them share, before and
// after a line of the result. It returns nil if the result has no such line.
func (t *texts) around(line int) []part {
	if !t.hasPlace(line) {
		return nil
	}
	before, after := t.sharedAround(line)
	parts := make([]part, len(t.docs))
	for i, starts := range t.starts {
		if len(t.docs[i]) == 0 {
			continue
		}
		if first, end := t.between(i, before, after); first < end {
			parts[i] = part{value: t.docs[i][starts[first]:starts[end]], at: strconv.Itoa(first + 1)}
		}
	}
	return parts
}

// hasPlace reports whether the result has a line, or ends just before it.
func (t *texts) hasPlace(line int) bool {
	return t.docs != nil && line >= 0 && line <= len(t.matches[resultIndex])
}

// sharedAround returns the nearest shared lines of the result before and after a line. Without one, that is
// -1 or the number of lines.
func (t *texts) sharedAround(line int) (before, after int) {
	numLines := len(t.matches[resultIndex])
	before, after = line-1, min(line+1, numLines)
	for before >= 0 && !t.isShared(before) {
		before--
	}
	for after < numLines && !t.isShared(after) {
		after++
	}
	return before, after
}

// between returns the range of a document's lines between two lines of the result, which it must have.
func (t *texts) between(doc, before, after int) (first, end int) {
	first, end = 0, len(t.starts[doc])-1
	if before >= 0 {
		first = t.matches[doc][before] + 1
	}
	if after < len(t.matches[doc]) {
		end = t.matches[doc][after]
	}
	return first, end
}

// isShared reports whether all sides have a line of the result, and the base too unless it is empty.
func (t *texts) isShared(line int) bool {
	lacks := func(matches []int) bool { return matches[line] == unmatched }
	return !slices.ContainsFunc(t.matches[firstSide:], lacks) && (len(t.docs[baseIndex]) == 0 || !lacks(t.matches[baseIndex]))
}
