package mergecheck_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
)

func TestEqualComparesMeaning(t *testing.T) {
	t.Parallel()
	deep := func(s string) string { return strings.Repeat("[", 100) + s + strings.Repeat("]", 100) }
	long := "[" + strings.Repeat("0,", 1<<17)
	for pair, want := range map[[2]string]bool{
		{`{"a":10.0,"b":"\u00e9"}`, ` { "b" : "é", "a" : 1e1 } `}: true,

		{`9007199254740992`, `9007199254740993`}: false,
		{`{"a":1,"b":2}`, `{"a":2,"b":1}`}:       false,
		{`{"a":null}`, `{}`}:                     false,
		{`[1,2]`, `[2,1]`}:                       false,
		{`["1"]`, `[1]`}:                         false,
		{`[[]]`, `[{}]`}:                         false,
		{`a b`, `a  b`}:                          false,
		{deep("1"), deep("2")}:                   false,
		{long + "1]", long + "2]"}:               false,
	} {
		require.Equal(t, want, mergecheck.Equal([]byte(pair[0]), []byte(pair[1])), "%.40s", pair)
	}
}

func TestUndoDiscards(t *testing.T) {
	t.Parallel()
	// The values are edited, shown, undone and redone.
	for values, want := range map[string][]string{
		`0.3 0.7 0.5 0.7000000000000001`:              nil,
		`0 1700000000000 1700000000001 1700000000001`: {""},
		`{} {"a/b":1} {} {}`:                          {"/a~1b"},
		`{"a":1} {} {"a":1} {"a":1}`:                  {"/a"},
		`[1,2] [1,2,3] [1,3] [1,3,2]`:                 nil,
		`[1,3,4] [1,2,3,4] [1,2,3] [1,3,4]`:           nil,
		`[2] [] [20] [2]`:                             {""},
		`[2] [2,5] [20] [2]`:                          {""},
		`[1,2] [2,1] [1] [1,2]`:                       {""},
		`[1,2,0] [2,1,9] [7,8,9] [1,2,9]`:             {"/0", "/1"},
	} {
		v := bytes.Fields([]byte(values))
		require.Equal(t, want, mergecheck.Undo{Edited: v[0], Shown: v[1], Undone: v[2], Redone: v[3]}.Discarded(), values)
	}
}

func TestReformattingDropsNoField(t *testing.T) {
	t.Parallel()
	value := []byte(`{"a":1,"tags":[2,1]}`)
	require.True(t, mergecheck.IsReformatted(value, []byte(`{"tags":[1,2],"a":1,"amount":1}`)))
	require.False(t, mergecheck.IsReformatted(value, []byte(`{"tags":[1,2],"amount":1}`)))
}

func TestAddedTwiceFindsWhatAnUndoAndAnotherEditHaveBothPutBack(t *testing.T) {
	for _, c := range []struct{ base, undo, other, merged, want string }{
		{`{}`, `{"a":5}`, `{"a":6}`, `{"a":11}`, "/l/a"},
		{`{}`, `{"a":5}`, `{"a":6}`, `{"a":5}`, "/l/a"},
		{`{}`, `{"a":5,"b":1}`, `{"a":6}`, `{"a":6,"b":1}`, ""},
		{`{"a":4}`, `{"a":5}`, `{"a":6}`, `{"a":7}`, ""},
		{`[]`, `[{"id":1,"n":5}]`, `[{"id":1,"n":6}]`, `[{"id":1,"n":11}]`, "/l/0"},
		{`[]`, `[{"sku":1,"n":5}]`, `[{"sku":1,"n":6}]`, `[{"sku":1,"n":11}]`, "/l"},
		{`[]`, `[{"sku":1}]`, `[{"sku":2}]`, `[{"sku":1},{"sku":2}]`, ""},
		{`[{"sku":1,"n":4}]`, `[{"sku":1,"n":5}]`, `[{"sku":1,"n":5}]`, `[{"sku":1,"n":6}]`, ""},
		{`[]`, `["a","b"]`, `["a"]`, `["a","b"]`, ""},
	} {
		in := func(value string) []byte { return []byte(`{"l":` + value + `}`) }
		place, found := mergecheck.ConcurrentUndo{Base: in(c.base), Undo: in(c.undo), Other: in(c.other), Merged: in(c.merged)}.AddedTwice()
		require.Equal(t, c.want, place, c)
		require.Equal(t, c.want != "", found, c)
	}
}
