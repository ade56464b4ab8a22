package value

// Counters.
//
// A counter is the sum of its lines. Each line is changed by only one incarnation of a node, so of two
// versions of a line the later one includes the other. The number that a SET has written is a line
// too, which is the same at every node that starts to count from it.
//
// A DEL with RemoveSeen records in each line how much it had, and up to which change. Of two such
// records the later one includes the other, so two sites that drain the same increments remove them once.
//
// Every restart adds an incarnation, so the oldest lines are eventually folded into one. A node keeps
// using its line only while that is among the newest activeLines. A line is folded once keptLines newer
// ones have begun before the horizon, and its own last change is that old too. Every member has all of
// those, so its writer has abandoned it, and every concurrent DEL has seen the whole line.
// The difference between the two numbers is a margin for a member that was
// forgotten and returns. During a network split the horizon stands still, and each restart adds a line.

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"sort"
	"strconv"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/resp"
)

const maxLines, keptLines, activeLines = 32, 24, 8

// The origins of the lines that belong to no node. A folded line includes all that began up to
// its own time.
const setOrigin, foldedOrigin = 0, 1

// writerID identifies an unbroken series of changes of one key by one incarnation. It includes the
// time of the first, so a node that has lost the key to expiry does not continue its earlier series.
type writerID struct {
	origin uint64
	first  clock.Timestamp
}

func (id writerID) compare(other writerID) int {
	return cmp.Or(cmp.Compare(id.first, other.first), cmp.Compare(id.origin, other.origin))
}

// writer is such a series, up to its change at the time last.
type writer struct {
	writerID

	last clock.Timestamp
}

func newWriter(by Author) writer { return writer{writerID{by.Origin, by.Stamp}, by.Stamp} }

// line is what one writer has added to one generation. A counter's lines are sorted by writerID.
type line struct {
	writer

	created clock.Timestamp
	// The line's amount is sum plus decimal. It does not include what has been removed.
	sum     int64
	decimal decimal
	removed removal
}

// removal is the total of a line's changes up to a time. Like that total, it may have wrapped around.
type removal struct {
	upTo    clock.Timestamp
	amount  int64
	decimal decimal
}

func setLine(stamp clock.Timestamp, n int64) line {
	return line{writer: newWriter(Author{Origin: setOrigin, Stamp: stamp}), created: stamp, sum: n}
}

func (l line) isSet() bool     { return l.origin == setOrigin }
func (l line) isRemoved() bool { return l.removed.upTo != 0 && l.removed.upTo >= l.last }

func (l *line) removeAll() {
	l.remove(removal{l.last, l.removed.amount + l.sum, l.removed.decimal.plus(l.decimal)})
}

// remove applies a removal, unless the line has a later one.
func (l *line) remove(r removal) {
	if r.upTo > l.removed.upTo {
		l.decimal = l.decimal.plus(l.removed.decimal).minus(r.decimal)
		l.sum, l.removed = l.sum+l.removed.amount-r.amount, r
	}
}

// Number returns the value of a counter or string that is an integer.
func (v *Value) Number() (n int64, ok bool) {
	if v.Kind == Counter && !v.hasDecimals() {
		return sumOf(v.lines), true
	}
	return resp.ParseInt(v.Text())
}

// Add increments a key that has a Number or does not exist. If the sum does not fit into 64 bits, it
// changes nothing.
func (v *Value) Add(by Author, amount int64) (sum int64, fits bool) {
	before, _ := v.Number()
	if sum, fits = add(before, amount); !fits {
		return 0, false
	}
	if v.stampIfNew(by.Stamp); !v.Exists() {
		v.beginGeneration(by, Counter)
	}
	if by != (Author{}) {
		v.Kind, v.lines, v.text = Counter, v.asLines(), nil
		v.addToLine(by, amount)
		v.foldOldLines(by.Horizon)
		exact, fits := exactSum(v.lines)
		if v.hasDecimals() {
			exact, fits = v.Number()
		}
		if fits && exact == sum {
			return sum, true
		}
	}
	// Either nothing will be merged, or a line has overflowed.
	*v = Value{Kind: String, text: strconv.AppendInt(nil, sum, 10), Expires: v.Expires}
	return sum, true
}

func (v *Value) asLines() []line {
	if v.Kind == Counter {
		return v.lines
	}
	n, isInteger := v.Number()
	if !isInteger && v.isFloatString() {
		return []line{decimalSetLine(v.Created, decimalOf(v.Float()))}
	}
	return []line{setLine(v.Created, n)}
}

// addToLine continues the author's line even if another generation has begun beside it, or each merge
// with a site that drains the counter would add a line.
func (v *Value) addToLine(by Author, amount int64) *line {
	for i := len(v.lines) - 1; i >= max(len(v.lines)-activeLines, 0); i-- {
		l := &v.lines[i]
		if l.origin != by.Origin || l.created != v.Created && by.Deletion == LeaveTombstone {
			continue
		}
		if l.isRemoved() {
			// The removal may be of this very batch, and must not cover this change.
			l.created, l.removed.upTo = v.generation(), min(l.removed.upTo, by.Stamp-1)
		}
		l.last, l.sum = by.Stamp, l.sum+amount
		return l
	}
	v.lines = append(v.lines, line{writer: newWriter(by), created: v.generation(), sum: amount})
	return &v.lines[len(v.lines)-1]
}

func (v *Value) foldOldLines(horizon clock.Timestamp) {
	if len(v.lines) <= maxLines {
		return
	}
	numOld := sort.Search(len(v.lines), func(i int) bool { return v.lines[i].first >= horizon })
	numFolded := 0
	for numFolded < numOld-keptLines && v.lines[numFolded].last < horizon { // or a concurrent DEL may lack a change
		numFolded++
	}
	if numFolded < 2 {
		return
	}
	folded := line{writer: newWriter(Author{Origin: foldedOrigin, Stamp: v.lines[numFolded-1].first})}
	h, isRemoved := v.history.orEmpty(), true
	for ; len(v.lines) > 0 && v.lines[0].first <= folded.first; v.lines = v.lines[1:] {
		l := v.lines[0]
		folded.created, folded.sum, isRemoved = max(folded.created, l.created), folded.sum+l.sum, isRemoved && l.isRemoved()
		folded.decimal = folded.decimal.plus(l.decimal)
		if l.first == l.created && l.origin > foldedOrigin {
			h.begun = append(h.begun, originTime{l.origin, l.first})
		}
	}
	if isRemoved {
		folded.removeAll()
	}
	if v.lines = append([]line{folded}, v.lines...); h.endedAll != 0 {
		v.history = &h // a generation that a DEL has spared must not lose its origin
	}
}

// mergeLines returns the latest version of each line that the merged value has not overridden.
func mergeLines(siblings []Value, merged *Value) (lines []line) {
	deleted := merged.history.orEmpty().deleted
	for _, s := range siblings {
		for _, l := range s.asLines() {
			if !merged.overrides(&s, l.created) && (!l.isSet() || l.first >= deleted) {
				lines = append(lines, l)
			}
		}
	}
	slices.SortFunc(lines, func(a, b line) int {
		return cmp.Or(a.compare(b.writerID), cmp.Compare(b.last, a.last), cmp.Compare(b.removed.upTo, a.removed.upTo),
			cmp.Compare(b.sum, a.sum), cmp.Compare(b.removed.amount, a.removed.amount),
			b.decimal.compare(a.decimal), b.removed.decimal.compare(a.removed.decimal))
	})
	latest := lines[:0]
	for _, l := range lines {
		if n := len(latest); n > 0 && latest[n-1].writerID == l.writerID {
			latest[n-1].remove(l.removed)
		} else {
			latest = append(latest, l)
		}
	}
	return applyLatestFold(latest, siblings)
}

// applyLatestFold drops the lines that the latest fold includes. A DEL that was concurrent with the fold
// has seen all of them.
func applyLatestFold(lines []line, siblings []Value) []line {
	var fold writerID
	for _, l := range lines {
		if l.origin == foldedOrigin {
			fold = l.writerID
		}
	}
	if fold.origin != foldedOrigin {
		return lines
	}
	lines = slices.DeleteFunc(lines, func(l line) bool { return l.first <= fold.first && l.writerID != fold })
	if slices.ContainsFunc(siblings, func(s Value) bool { return s.hasRemovedAllUpTo(fold.first) }) {
		lines[0].removeAll()
	}
	return lines
}

func (v *Value) hasRemovedAllUpTo(first clock.Timestamp) bool {
	return len(v.lines) > 0 && v.lines[0].first <= first &&
		!slices.ContainsFunc(v.lines, func(l line) bool { return l.first <= first && !l.isRemoved() })
}

func add(a, b int64) (sum int64, fits bool) { return a + b, (a+b > a) == (b > 0) }

func sumOf(lines []line) int64 {
	sum, _ := exactSum(lines)
	return sum
}

// exactSum returns the nearest 64-bit integer if the sum does not fit, as can happen after a merge.
func exactSum(lines []line) (sum int64, fits bool) {
	var low, carry uint64
	var high int64
	for _, l := range lines {
		low, carry = bits.Add64(low, uint64(l.sum), 0)
		high += l.sum>>63 + int64(carry)
	}
	switch {
	case high == int64(low)>>63:
		return int64(low), true
	case high < 0:
		return math.MinInt64, false
	}
	return math.MaxInt64, false
}
