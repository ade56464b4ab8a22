package jsonscan_test

import (
	"encoding/json"
	"slices"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
	"github.com/kvnode/kvnode/internal/dev/test/jsonpairs"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func FuzzScansAgreeWithTheStandardLibrary(f *testing.F) {
	jsonpairs.Fuzz(f, testsize.Pick(5000, 500_000), func(tb testing.TB, p jsonpairs.Pair) {
		tb.Helper()
		summary, isValid := jsonscan.Scan(p.Value, jsonscan.MaxDepth)
		compared := jsonscan.Compare(p.Base, p.Value, jsonscan.MaxDepth)
		require.Equal(tb, json.Valid(p.Value), isValid, "%q", p)
		require.Equal(tb, isValid, compared.IsValid, "%q", p)
		require.Equal(tb, isValid && json.Valid(p.Base), compared.AreBothValid, "%q", p)
		if isValid {
			require.Equal(tb, !utf8.Valid(p.Value), summary.HasInvalidUTF8, "%q", p)
			require.Equal(tb, summary, compared.Summary, "%q", p)
		}
	})
}

func TestEveryByteIsCheckedAtEveryPlaceOfAWord(t *testing.T) {
	t.Parallel()
	for c := range 256 {
		for at := 1; at < 19; at++ {
			text := []byte(`"nnnnnnnnnnnnnnnnnnn"`)
			text[at] = byte(c)
			require.Equal(t, json.Valid(text), jsonscan.Valid(text), "%q", text)
		}
	}
}

func TestCompareFindsTheInnermostValuesThatDiffer(t *testing.T) {
	t.Parallel()
	base, value := `{"n":12,"cards":[{},{"title":"tea"}],"tags":{"a":1}}`, `{"n":123,"cards":[{},{"title":"teas"}],"tags":{"a":1,"b":2}}`
	var found []string
	var list func(place string, d jsonscan.Difference)
	list = func(place string, d jsonscan.Difference) {
		if d.Children == nil {
			found = append(found, place+" "+string(d.Base)+" "+string(d.Value))
		}
		for _, child := range d.Children {
			list(place+"/"+child.Name, child)
		}
	}
	list("", jsonscan.Compare([]byte(base), []byte(value), jsonscan.MaxDepth).Difference)
	require.Equal(t, []string{`/n 12 123`, `/cards/1/title "tea" "teas"`, `/tags {"a":1} {"a":1,"b":2}`}, found)
}

func BenchmarkValid(b *testing.B) {
	jsonpairs.Benchmark(b, func(p jsonpairs.Pair) { jsonscan.Valid(p.Value) })
}

func BenchmarkCompare(b *testing.B) {
	jsonpairs.Benchmark(b, func(p jsonpairs.Pair) { jsonscan.Compare(p.Base, p.Value, jsonscan.MaxDepth) })
}

func FuzzPartsAgreeWithTheStandardLibrary(f *testing.F) {
	jsonpairs.Fuzz(f, testsize.Pick(5000, 500_000), func(tb testing.TB, p jsonpairs.Pair) {
		tb.Helper()
		var elements []json.RawMessage
		members := map[string]json.RawMessage{}
		isValid := jsonscan.EachChild(p.Value, func(quoted, value []byte) bool {
			if quoted == nil {
				elements = append(elements, value)
			} else {
				require.Len(tb, quoted, jsonscan.EndOfString(append(slices.Clip(quoted), `,"`...), 0))
				members[unquote(quoted)] = value
			}
			return true
		})
		require.Equal(tb, json.Valid(p.Value), isValid, "%q", p)
		require.Equal(tb, isValid, jsonscan.Find(p.Value, nil, nil) != nil, "%q", p)
		var wantElements []json.RawMessage
		if json.Unmarshal(p.Value, &wantElements) == nil && len(wantElements) > 0 {
			require.Equal(tb, wantElements, elements, "%q", p)
		}
		var wantMembers map[string]json.RawMessage
		if json.Unmarshal(p.Value, &wantMembers) == nil && wantMembers != nil {
			require.Equal(tb, wantMembers, members, "%q", p)
		}
		for name, want := range wantMembers {
			found := jsonscan.Find(p.Value, []string{name}, func(quoted []byte, name string) bool { return unquote(quoted) == name })
			require.Equal(tb, string(want), string(found), "%q", p)
		}
	})
}

func unquote(quoted []byte) (name string) {
	_ = json.Unmarshal(quoted, &name) // an invalid name stays empty, and fails the comparison
	return name
}
