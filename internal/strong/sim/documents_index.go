package sim

// What an index should contain. This is computed with encoding/json, and shares no code with the
// real indexes. Numbers must be exact as a float64, and strings short.

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// indexHit is a key with those of its values that have one scalar in the indexed field.
type indexHit struct {
	scalar any
	key    string
	values [][]byte
}

// String implements fmt.Stringer.
func (h indexHit) String() string { return fmt.Sprintf("%#v: %s %s", h.scalar, h.key, h.values) }

func (h indexHit) matches(e kv.Entry) bool {
	return h.key == e.Key && slices.EqualFunc(h.values, valuesOf(e), bytes.Equal)
}

// indexOf returns what a read of a whole index should yield, in order.
func indexOf(entries []kv.Entry, field string) (hits []indexHit) {
	for _, e := range entries {
		for _, value := range valuesOf(e) {
			scalar, ok := scalarAt(value, field)
			if !ok {
				continue
			}
			i, isThere := slices.BinarySearchFunc(hits, indexHit{scalar: scalar, key: e.Key}, compareHits)
			if !isThere {
				hits = slices.Insert(hits, i, indexHit{scalar: scalar, key: e.Key})
			}
			hits[i].values = append(hits[i].values, value)
		}
	}
	return hits
}

// hasDuplicate reports whether two keys share a scalar other than null.
func hasDuplicate(hits []indexHit) bool {
	for i := 1; i < len(hits); i++ {
		if hits[i].scalar != nil && hits[i].scalar == hits[i-1].scalar {
			return true
		}
	}
	return false
}

func scalarAt(value []byte, field string) (found any, ok bool) {
	if json.Unmarshal(value, &found) != nil {
		return nil, false
	}
	for name := range strings.SplitSeq(field, ".") {
		object, _ := found.(map[string]any)
		if found, ok = object[name]; !ok {
			return nil, false
		}
	}
	switch found.(type) {
	case map[string]any, []any:
		return nil, false
	}
	return found, true
}

func compareHits(a, b indexHit) int {
	return cmp.Or(compareScalars(a.scalar, b.scalar), cmp.Compare(a.key, b.key))
}

func compareScalars(a, b any) int {
	numberA, _ := a.(float64)
	numberB, _ := b.(float64)
	textA, _ := a.(string)
	textB, _ := b.(string)
	return cmp.Or(cmp.Compare(rankOf(a), rankOf(b)), cmp.Compare(numberA, numberB), cmp.Compare(textA, textB))
}

// rankOf orders null, false, true, the numbers and the strings.
func rankOf(scalar any) int {
	switch scalar.(type) {
	case float64:
		return 3
	case string:
		return 4
	}
	return slices.Index([]any{nil, false, true}, scalar)
}
