package difference

import (
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/model/overlap"
)

// contextBytes of unchanged text are shown on both sides of a change. Changes that are closer than that are joined.
const contextBytes = 24

// gap is a range of one list or text, with the range of another that has replaced it.
type gap struct{ fromA, toA, fromB, toB int }

// gaps yields the gap before each pair of matching items, and that at the end. A gap may be empty.
func gaps(a, b []string) iter.Seq[gap] {
	return func(yield func(gap) bool) {
		fromA, fromB := 0, 0
		for i, j := range append(overlap.Match(hashes(a), hashes(b)), len(b)) {
			if j < 0 {
				continue
			}
			if !yield(gap{fromA, i, fromB, j}) {
				return
			}
			fromA, fromB = i+1, j+1
		}
	}
}

func hashes(items []string) []uint64 {
	all := make([]uint64, len(items))
	for i, item := range items {
		all[i] = xxh3.HashString(item)
	}
	return all
}

func (c *changes) compareTexts(a, b string, placeOf func(line int) string) {
	line, counted := 1, 0
	for _, g := range changedRanges(a, b) {
		line += strings.Count(b[counted:g.fromB], "\n")
		counted = g.fromB
		c.add(placeOf(line), excerpt(a, g.fromA, g.toA), excerpt(b, g.fromB, g.toB))
	}
}

// changedRanges returns ranges of bytes.
func changedRanges(a, b string) (ranges []gap) {
	whole := gap{0, len(a), 0, len(b)}.trimmed(a, b)
	if max(whole.toA, whole.toB)-whole.fromA > maxComparedBytes {
		return []gap{whole}
	}
	wordsA, startsA := words(a, whole.fromA, whole.toA)
	wordsB, startsB := words(b, whole.fromB, whole.toB)
	for w := range gaps(wordsA, wordsB) {
		g := gap{startsA[w.fromA], startsA[w.toA], startsB[w.fromB], startsB[w.toB]}.trimmed(a, b)
		switch last := len(ranges) - 1; {
		case g.fromA == g.toA && g.fromB == g.toB:
		case last >= 0 && g.fromA-ranges[last].toA < contextBytes:
			ranges[last].toA, ranges[last].toB = g.toA, g.toB
		default:
			ranges = append(ranges, g)
		}
	}
	return ranges
}

// trimmed leaves out the bytes that are equal at both ends.
func (g gap) trimmed(a, b string) gap {
	for g.hasBothSides() && a[g.fromA] == b[g.fromB] {
		g.fromA, g.fromB = g.fromA+1, g.fromB+1
	}
	for g.hasBothSides() && a[g.toA-1] == b[g.toB-1] {
		g.toA, g.toB = g.toA-1, g.toB-1
	}
	return g
}

func (g gap) hasBothSides() bool { return g.fromA < g.toA && g.fromB < g.toB }

// words splits a range of a text. starts also has the end of the last word.
func words(text string, from, to int) (all []string, starts []int) {
	starts = []int{from}
	for i := from; i < to; i++ {
		if i+1 == to || strings.IndexByte(" \n,", text[i]) >= 0 {
			all = append(all, text[starts[len(all)]:i+1])
			starts = append(starts, i+1)
		}
	}
	return all, starts
}

// excerpt shows a range with its context.
func excerpt(text string, from, to int) string {
	from, to = max(from-contextBytes, 0), min(to+contextBytes, len(text))
	for from > 0 && !utf8.RuneStart(text[from]) {
		from--
	}
	for to < len(text) && !utf8.RuneStart(text[to]) {
		to++
	}
	shown := shorten(text[from:to])
	if to < len(text) {
		shown = strings.TrimSuffix(shown, "…") + "…"
	}
	if from > 0 {
		shown = "…" + shown
	}
	return encode(shown)
}
