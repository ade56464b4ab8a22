package backend

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// SelectsAll reports whether a query selects every entry of a table, in whatever order and form.
func SelectsAll(q kv.Query) bool {
	q.KeysOnly, q.AnyOrder, q.Reverse = false, false, false
	return q == kv.Query{}
}

// ErrCountOfPage refuses a count with a page cursor.
var ErrCountOfPage = fmt.Errorf("%w: a count has no pages; narrow it by from or to", kv.ErrBadToken)

// Order is the order in which a query visits keys. It is the first byte in the body of a page
// cursor.
type Order byte

// The orders.
const (
	Ascending Order = iota
	Descending
	AnyOrder
)

// Compare compares two keys by their bytes, in reverse for Descending.
func (o Order) Compare(a, b string) int {
	if o == Descending {
		a, b = b, a
	}
	return strings.Compare(a, b)
}

func orderOf(q kv.Query) Order {
	switch {
	case q.Reverse:
		return Descending
	case q.AnyOrder && q.Index.IsZero():
		return AnyOrder
	}
	return Ascending
}

// Range is the half-open interval [From, To) of keys. An empty To means no upper bound.
type Range struct{ From, To string }

// Has reports whether the range contains the key.
func (r Range) Has(key string) bool { return key >= r.From && (r.To == "" || key < r.To) }

// After returns the part of the range that comes after a key in the given order. The empty key
// returns the whole range.
func (r Range) After(key string, o Order) Range {
	switch {
	case key == "":
		return r
	case o == Descending:
		return r.intersect(Range{To: key})
	}
	return r.intersect(Range{From: key + "\x00"})
}

func (r Range) intersect(other Range) Range {
	if r.To == "" || other.To != "" && other.To < r.To {
		r.To = other.To
	}
	return Range{From: max(r.From, other.From), To: r.To}
}

// prefixRange returns the range of the keys that have a prefix.
func prefixRange(prefix string) Range {
	for end := []byte(prefix); len(end) > 0; end = end[:len(end)-1] {
		if end[len(end)-1]++; end[len(end)-1] != 0 {
			return Range{From: prefix, To: string(end)}
		}
	}
	return Range{From: prefix}
}

// Selection is a compiled kv.Query.
type Selection struct {
	Matcher

	// Range contains all selected keys, and possibly others.
	Range Range
	Order Order
	// Last is the last key of the previous page, or its position in the query's index. It is empty
	// for the first page.
	Last string
	// Limit is the maximum number of entries. It is never 0.
	Limit int
}

// Select compiles a query of a table. Errors: kv.ErrBadPattern, kv.ErrBadToken.
func Select(table string, q kv.Query) (Selection, error) {
	m, err := Compile(q.Pattern)
	switch {
	case err != nil:
		return Selection{}, err
	case q.Content != "":
		return Selection{}, fmt.Errorf("%w: only a table with --copies has content hashes: select by a pattern for values", kv.ErrUnsupported)
	case q.Limit < 0:
		return Selection{}, fmt.Errorf("%w: the limit is %d: give a positive one, or 0 for all", kv.ErrBadPattern, q.Limit)
	case !q.Index.IsZero() && q.From+q.To != "":
		return Selection{}, fmt.Errorf("%w: a read of an index has no range of keys: give the bounds as values of its field", kv.ErrBadPattern)
	case q.To != "" && q.From > q.To:
		return Selection{}, fmt.Errorf("%w: from %.64q comes after to %.64q: from is the lesser key, also in reverse", kv.ErrBadPattern, q.From, q.To)
	case q.Limit == 0:
		q.Limit = math.MaxInt
	}
	s := Selection{Matcher: m, Order: orderOf(q), Limit: q.Limit}
	s.Range = Range{From: q.From, To: q.To}.intersect(prefixRange(q.Prefix)).intersect(prefixRange(m.Prefix()))
	s.Last, err = lastKey(table, q)
	return s, err
}

func lastKey(table string, q kv.Query) (string, error) {
	if q.After == "" {
		return "", nil
	}
	b, err := PageToken.Unwrap(table, q.After)
	if err != nil {
		return "", err
	}
	last, ok := strings.CutPrefix(string(b), cursorHead(q))
	if !ok {
		return "", fmt.Errorf("%w: its page was read in another order; use the same order and index as for that page", kv.ErrBadToken)
	}
	return last, nil
}

// indexFlag is added to the order in the cursor of an index read.
const indexFlag = 0x10

// cursorHead returns the start of the body of a query's page cursors.
func cursorHead(q kv.Query) string {
	if q.Index.IsZero() {
		return string(rune(orderOf(q)))
	}
	return string(rune(orderOf(q)+indexFlag)) + q.Index.Field + "\x00"
}

// Cursor returns the cursor of the page that follows a key, or a position in the query's index.
func Cursor(table string, q kv.Query, last string) string {
	return PageToken.Wrap(table, []byte(cursorHead(q)+last))
}

// Scanner is the part of kv.Scanner that EachOfPage needs.
type Scanner interface {
	Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error]
}

// EachOfPage passes each entry of one page to the callback, and returns the cursor of the next page
// if there is one.
func EachOfPage(ctx context.Context, s Scanner, table string, q kv.Query, take func(kv.Entry) error) (next string, err error) {
	limit, taken, last := q.Limit, 0, ""
	if limit > 0 && limit < math.MaxInt {
		q.Limit++ // to see whether anything follows
	}
	for e, err := range s.Scan(ctx, table, q) {
		if err != nil {
			return "", err
		}
		if taken > 0 && taken == limit {
			return Cursor(table, q, last), nil
		}
		if err := take(e); err != nil {
			return "", err
		}
		taken, last = taken+1, cmp.Or(e.IndexPosition, e.Key)
	}
	return "", nil
}
