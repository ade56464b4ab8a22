package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
	"github.com/kvnode/kvnode/internal/dev/test/jsonpairs"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// referenceMeasure is measure as in release 0.3.0, which reads a text twice.
func referenceMeasure(text []byte) (deepest, numValues int, _ error) {
	start := len(text) - len(bytes.TrimPrefix(text, []byte(byteOrderMark)))
	for i, depth := start, 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = jsonscan.EndOfString(text, i) - 1
		case ',':
			numValues++
		case '[', '{':
			if depth++; depth > maxDepth {
				return 0, 0, fmt.Errorf("has more than %d levels, at byte %d", maxDepth, i)
			}
			numValues, deepest = numValues+1, max(deepest, depth)
		case ']', '}':
			depth--
		}
	}
	if json.Valid(text[start:]) {
		return deepest, numValues, nil
	}
	err := json.Unmarshal(text[start:], new(struct{}))
	syntax, _ := errors.AsType[*json.SyntaxError](err)
	return 0, 0, fmt.Errorf("is not JSON, at byte %d (%w)", start+int(syntax.Offset), err)
}

func FuzzOneScanGivesTheResultsOfSeparateOnes(f *testing.F) {
	s := New(kv.AnyJSON)
	jsonpairs.Fuzz(f, testsize.Pick(2000, 200_000), func(tb testing.TB, p jsonpairs.Pair) {
		tb.Helper()
		depth, numValues, expected := referenceMeasure(p.Value)
		size, err := measure(p.Value)
		require.Equal(tb, fmt.Sprint(depth, numValues, expected), fmt.Sprint(size.Depth, size.NumValues, err), "%.300q", p)
		require.Equal(tb, utf8.Valid(p.Value), scan(p.Value).isUTF8(), "%.300q", p)
		require.Equal(tb, hasLongInteger(p.Value), scan(p.Value).hasLongInteger(), "%.300q", p)

		for _, old := range [][]byte{nil, p.Base, p.Value} {
			shown, o := func() ([]byte, bool) { return old, old != nil }, Options{NeedsUTF8: true}
			expected := s.CheckWith("k", p.Value, shown, o)
			if expected == nil {
				expected = CheckBase("k", p.Base, shown)
			}
			require.Equal(tb, fmt.Sprint(expected), fmt.Sprint(s.CheckEdit("k", p.Value, p.Base, shown, o)), "%.300q", p)
		}
	})
}

func BenchmarkCheckEdit(b *testing.B) {
	s := New(kv.AnyJSON)
	jsonpairs.Benchmark(b, func(p jsonpairs.Pair) {
		require.NoError(b, s.CheckEdit("k", p.Value, p.Base, nil, Options{NeedsUTF8: true}))
	})
}

func BenchmarkReferenceCheckEdit(b *testing.B) {
	jsonpairs.Benchmark(b, func(p jsonpairs.Pair) {
		_, _, ofValue := referenceMeasure(p.Value)
		_, _, ofBase := referenceMeasure(p.Base)
		require.True(b, ofValue == nil && ofBase == nil && utf8.Valid(p.Value) && !hasLongInteger(p.Value))
	})
}
