package jsonedit_test

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/jsonedit"
)

type line struct {
	Name string `json:"name"`
	N    int    `json:"n"`
}

type part struct {
	N   int `json:"n"`
	SKU int `json:"sku" kvnode:"id"`
}

type sortedSet []string

func (s sortedSet) MarshalJSON() ([]byte, error) {
	return json.Marshal(slices.Sorted(slices.Values(s)))
}

type order struct {
	line

	Note   string          `json:"note,omitempty"`
	Price  float64         `json:"price"`
	Main   line            `json:"main"`
	Gift   *line           `json:"gift,omitempty"`
	Spare  line            `json:"spare,omitzero"`
	Lines  []line          `json:"lines"`
	Parts  []part          `json:"parts"`
	ByName map[string]line `json:"by"`
	Pair   [2]int          `json:"pair"`
	Tags   sortedSet       `json:"tags"`
	Any    []any           `json:"any"`
}

func TestOnlyWhatTheFunctionChangesIsChanged(t *testing.T) {
	t.Parallel()
	const lines = `{"lines":[{"name":"a","n":1,"x":1},{"name":"b","n":2,"x":2}]}`
	for name, c := range map[string]struct {
		stored string
		change func(*order)
		want   string
	}{
		"nothing": {` { "x": 1 } `, func(*order) {}, ` { "x": 1 } `},
		"order and numbers": {
			`{"z":1e999,"price":9007199254740993.10,"n":1,"a":"\u0041"}`, func(o *order) { o.N++ },
			`{"z":1e999,"price":9007199254740993.10,"n":2,"a":"\u0041"}`,
		},
		"number in any":    {`{"any":[9007199254740993]}`, func(o *order) { o.Any = append(o.Any, o.Any[0]) }, `{"any":[9007199254740993,9007199254740993]}`},
		"set to zero":      {`{"n":1,"name":null}`, func(o *order) { o.N = 0 }, `{"n":0,"name":null}`},
		"omitempty":        {`{"NOTE":"a","gift":{"x":1},"x":1}`, func(o *order) { o.Note, o.Gift = "", nil }, `{"x":1}`},
		"stored empty":     {`{"note":""}`, func(o *order) { o.N = 1 }, `{"note":"","n":1}`},
		"case":             {`{"Note":"","n":1,"N":2}`, func(o *order) { o.Note, o.N = "<", 3 }, `{"Note":"<","n":3,"N":3}`},
		"nested":           {`{"Main":{"x":1}}`, func(o *order) { o.Main.N = 1 }, `{"Main":{"x":1,"n":1}}`},
		"new structs":      {`null`, func(o *order) { o.Main.N, o.Gift = 1, &line{N: 2} }, `{"main":{"n":1},"gift":{"n":2}}`},
		"omitzero, filled": {`{"spare":{"x":1}}`, func(o *order) { o.Spare.N = 1 }, `{"spare":{"x":1,"n":1}}`},
		"omitzero, kept":   {`{"spare":{"x":1,"n":1}}`, func(o *order) { o.Spare.N = 0 }, `{"spare":{"x":1,"n":0}}`},
		"omitzero, gone":   {`{"spare":{"n":1}}`, func(o *order) { o.Spare.N = 0 }, `{}`},
		"map": {
			`{"by":{"b":{"x":1},"a":{"x":2}}}`, func(o *order) { o.ByName = map[string]line{"b": {N: 1}, "A": {N: 2}} },
			`{"by":{"b":{"x":1,"n":1},"A":{"n":2}}}`,
		},
		"renamed element":  {lines, func(o *order) { o.Lines[0].Name = "c" }, strings.Replace(lines, `"a"`, `"c"`, 1)},
		"replaced element": {lines, func(o *order) { o.Lines[0] = line{"c", 0} }, `{"lines":[{"name":"c","n":0},{"name":"b","n":2,"x":2}]}`},
		"equal quantity":   {lines, func(o *order) { o.Lines = append(o.Lines[1:], line{"c", 1}) }, `{"lines":[{"name":"b","n":2,"x":2},{"name":"c","n":1}]}`},
		"equal elements":   {`{"lines":[{"x":1},{"x":2}]}`, func(o *order) { o.Lines[0].N = 1 }, `{"lines":[{"x":1,"n":1},{"x":2}]}`},
		"IDs": {
			`{"parts":[{"n":1,"sku":1,"x":1},{"n":2,"sku":2,"x":2}]}`, func(o *order) { o.Parts = []part{{2, 3}, {1, 2}} },
			`{"parts":[{"n":2,"sku":3},{"n":1,"sku":2,"x":2}]}`,
		},
		"longer array": {`{"pair":[1,2,3]}`, func(o *order) { o.Pair[0] = 5 }, `{"pair":[5,2,3]}`},
		"own encoding": {`{"tags":["b","a"]}`, func(o *order) { o.Tags = o.Tags[:1] }, `{"tags":["b"]}`},
	} {
		got, err := jsonedit.Apply([]byte(c.stored), func(o *order) error {
			c.change(o)
			return nil
		})
		require.NoError(t, err, name)
		require.Equal(t, c.want, string(got), name)
	}
}

func TestUnknownMembersFollowTheirElements(t *testing.T) {
	t.Parallel()
	type newer struct {
		line

		Owner string
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var all []newer
		for i := range 6 {
			name := fmt.Sprint("item ", i)
			all = append(all, newer{line{name, random.IntN(3)}, name})
		}
		stored, err := json.Marshal(all)
		require.NoError(t, err)
		all = append(all[random.IntN(3):], newer{line: line{"new", 9}})
		random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		text, err := jsonedit.Apply(stored, func(lines *[]line) error {
			*lines = nil
			for i := range all {
				all[i].N += random.IntN(2)
				*lines = append(*lines, all[i].line)
			}
			return nil
		})
		require.NoError(t, err)
		var got []newer
		require.NoError(t, json.Unmarshal(text, &got))
		require.Equal(t, all, got)
	}
}

// renamed writes another member than it reads.
type renamed struct{ Old int }

func (r renamed) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]int{"new": r.Old}) }

func TestErrors(t *testing.T) {
	t.Parallel()
	fail := func(*order) error { return io.EOF }
	for _, stored := range []string{``, `{} {}`, `{"n":"one"}`} {
		_, err := jsonedit.Apply([]byte(stored), fail)
		require.ErrorContains(t, err, "decode the value", stored)
	}
	_, err := jsonedit.Apply(nil, fail)
	require.Equal(t, io.EOF, err)
	_, err = jsonedit.Apply([]byte(`{"old":1}`), func(r *renamed) error {
		r.Old++
		return nil
	})
	require.ErrorContains(t, err, "another shape")
}
