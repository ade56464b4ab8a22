package engine

import (
	"container/heap"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv/backend"
)

// A partition's keys are read some at a time under its lock: few at first, for who wants few.
const (
	firstKeys = 2
	mostKeys  = 256
)

// keys yields, in a selection's order, the keys that it may have: others may be among them, also some
// at which readers see nothing. No lock is held while it yields.
func (t *table) keys(s backend.Selection) iter.Seq[string] {
	switch {
	case t.options.Type != OrderedSet && s.Order == backend.AnyOrder:
		return t.placedKeys(s.Last)
	case t.parts[0].isOrdered():
		return t.mergedKeys(s.Range.After(s.Last, s.Order), s.Order)
	}
	return t.sortedKeys(s.Range.After(s.Last, s.Order), s.Order)
}

// allKeys yields all keys; those of an ordered table in order.
func (t *table) allKeys() iter.Seq[string] { return t.keys(backend.Selection{Order: backend.AnyOrder}) }

// placedKeys yields the keys behind one in the order in which repair walks them.
func (t *table) placedKeys(last string) iter.Seq[string] {
	return func(yield func(string) bool) {
		parts := t.parts[:]
		if last != "" {
			parts = parts[t.partition(last).id.Index:]
		}
		for _, p := range parts {
			for c := (cursor{p: p, last: last, walk: (*replica.Replica).Behind}); c.more(); {
				if !yield(c.take()) {
					return
				}
			}
			last = ""
		}
	}
}

// mergedKeys merges the keys of partitions that have them in order.
func (t *table) mergedKeys(within backend.Range, o backend.Order) iter.Seq[string] {
	walk := func(r *replica.Replica, last string) iter.Seq[string] {
		left := within.After(last, o)
		return r.Between(left.From, left.To, o == backend.Descending)
	}
	return func(yield func(string) bool) {
		var cursors []*cursor
		for _, p := range t.parts {
			if c := (&cursor{p: p, walk: walk}); c.more() {
				cursors = append(cursors, c)
			}
		}
		for len(cursors) > 0 {
			c := slices.MinFunc(cursors, func(a, b *cursor) int { return o.Compare(a.page[0], b.page[0]) })
			if !yield(c.take()) {
				return
			}
			if !c.more() {
				cursors = slices.DeleteFunc(cursors, func(d *cursor) bool { return d == c })
			}
		}
	}
}

// sortedKeys looks at all keys, and sorts no more of them than are taken.
func (t *table) sortedKeys(within backend.Range, o backend.Order) iter.Seq[string] {
	return func(yield func(string) bool) {
		left := &keyHeap{order: o}
		for _, p := range t.parts {
			left.keys = append(left.keys, slices.DeleteFunc(p.allKeys(), func(key string) bool { return !within.Has(key) })...)
		}
		for heap.Init(left); left.Len() > 0 && yield(left.keys[0]); {
			heap.Pop(left)
		}
	}
}

// keyHeap implements heap.Interface.
type keyHeap struct {
	keys  []string
	order backend.Order
}

func (h *keyHeap) Len() int           { return len(h.keys) }
func (h *keyHeap) Less(i, j int) bool { return h.order.Compare(h.keys[i], h.keys[j]) < 0 }
func (h *keyHeap) Swap(i, j int)      { h.keys[i], h.keys[j] = h.keys[j], h.keys[i] }
func (h *keyHeap) Push(key any)       { h.keys = append(h.keys, key.(string)) }

func (h *keyHeap) Pop() (key any) {
	h.keys, key = h.keys[:h.Len()-1], h.keys[h.Len()-1]
	return key
}

// cursor walks the keys of one partition, page by page.
type cursor struct {
	p *partition
	// walk yields the keys behind one; all behind the empty one.
	walk func(r *replica.Replica, last string) iter.Seq[string]
	last string
	page []string
	size int
}

// more fills an empty page and says whether there is a key.
func (c *cursor) more() bool {
	if len(c.page) > 0 {
		return true
	}
	c.size = min(max(firstKeys, 4*c.size), mostKeys)
	c.page = make([]string, 0, c.size)
	c.p.view(func(r *replica.Replica) {
		c.walk(r, c.last)(func(key string) bool {
			c.page = append(c.page, key)
			return len(c.page) < c.size
		})
	})
	return len(c.page) > 0
}

func (c *cursor) take() string {
	c.last, c.page = c.page[0], c.page[1:]
	return c.last
}
