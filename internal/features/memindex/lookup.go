package memindex

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
)

// Span is the rows that a lookup visits, and their order.
type Span struct {
	Range backend.Range
	Order backend.Order
}

// SpanOf returns the rows of a query that follow its page cursor. The error wraps kv.ErrBadIndex.
func SpanOf(q kv.IndexQuery, s *backend.Selection) (Span, error) {
	all, err := jsonindex.RangeOf(q)
	return Span{Range: all.After(s.Last, s.Order), Order: s.Order}, err
}

// A cursor reads pages of rows, each under the lock. They start small, so that a short lookup is cheap.
const firstPage, largestPage = 2, 256

// cursor iterates over the rows of one partition.
type cursor struct {
	p    *partition
	left Span
	page []string
	size int
	// isLast is set if no row followed the page.
	isLast bool
}

// isExhausted refills an empty page, and reports whether it is still empty.
func (c *cursor) isExhausted() bool {
	if len(c.page) > 0 || c.isLast {
		return len(c.page) == 0
	}
	c.size = min(max(firstPage, 4*c.size), largestPage)
	c.p.mu.RLock()
	defer c.p.mu.RUnlock()
	c.p.contents.rows.Walk(c.left.Range, c.left.Order, func(name string) bool {
		c.page = append(c.page, name)
		return len(c.page) < c.size
	})
	if c.isLast = len(c.page) < c.size; !c.isLast {
		c.left.Range = c.left.Range.After(c.page[c.size-1], c.left.Order)
	}
	return len(c.page) == 0
}

func (c *cursor) take() (name string) {
	name, c.page = c.page[0], c.page[1:]
	return name
}

// maxCheckedBytes bounds the values and terms that a Checker keeps.
const maxCheckedBytes = 32 << 20

// Checker compares the hits of one lookup with the values of their keys. A key may be hit once for
// each element of its array, so the terms of such a key are kept. Parsing it at each hit would take
// quadratic time.
type Checker struct {
	Definition

	checked map[string]checkedKey
	bytes   int
}

type checkedKey struct {
	value []byte
	terms []jsonindex.Term
}

// Has reports whether a key with this value has the row with the given name.
func (c *Checker) Has(name string, value []byte) bool {
	term, key := jsonindex.CutTerm(name)
	k, isKnown := c.checked[key]
	if !isKnown || !bytes.Equal(k.value, value) {
		k.value = value
		if k.terms, _ = c.terms(value); len(k.terms) > 1 {
			c.keep(key, k)
		}
	}
	_, has := slices.BinarySearch(k.terms, term)
	return has
}

func (c *Checker) keep(key string, k checkedKey) {
	size := keyBytes + len(k.value)
	for _, term := range k.terms {
		size += rowBytes + len(term)
	}
	if c.bytes += size; c.checked == nil || c.bytes > maxCheckedBytes {
		c.checked, c.bytes = map[string]checkedKey{}, size
	}
	c.checked[key] = k
}
