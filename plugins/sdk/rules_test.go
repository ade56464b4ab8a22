package sdk_test

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/rules"
	"github.com/kvnode/kvnode/plugins/sdk/writes"
)

type payment struct {
	Paid bool `json:"paid"`
}

type orderLine struct {
	ID    string  `json:"id,omitempty"`
	Qty   int     `json:"qty"`
	Price float64 `json:"price"`
}

type order struct {
	payment

	Deposit *payment    `json:"deposit"`
	Lines   []orderLine `json:"lines"`
	Total   float64     `json:"total"`
	Note    string      `json:"note,omitempty"`
}

func editOrder(merged string, edit func(*order)) (string, error) {
	return rules.Run(func(p *rules.Place[order]) (order, error) {
		o := p.Merged()
		edit(&o)
		return o, nil
	}, rules.Values{Older: `"not an order"`, Newer: "7", Merged: merged})
}

func TestARuleKeepsWhatItHasNotChanged(t *testing.T) {
	const a, b = `{"id":"a","qty":1,"price":19.90,"x":1}`, `{"id":"b","price":9007199254740993,"x":2}`
	const both = `{"lines":[` + a + `,` + b + `]}`
	for _, c := range []struct {
		merged, want string
		edit         func(*order)
	}{
		{`{"x":1e999,"total":1,"TOTAL":5,"lines":[` + a + `]}`, `{"x":1e999,"total":2,"TOTAL":5,"lines":[` + a + `]}`, func(o *order) { o.Total++ }},
		{both, `{"lines":[` + b + `,` + a + `]}`, func(o *order) { slices.Reverse(o.Lines) }},
		{both, `{"lines":[{"id":"b","price":9007199254740993,"x":2,"qty":3}]}`, func(o *order) { o.Lines = o.Lines[1:]; o.Lines[0].Qty = 3 }},
		{both, `{"lines":[{"id":"c","qty":0,"price":0},` + b + `]}`, func(o *order) { o.Lines[0] = orderLine{ID: "c"} }},
		{`{"lines":[{"qty":1,"price":1.0,"x":1}]}`, `{"lines":[{"qty":2,"price":1.0,"x":1}]}`, func(o *order) { o.Lines[0].Qty++ }},
		{`{"note":"a", "total":1}`, `{"total":0}`, func(o *order) { *o = order{} }},
		{`{"note":""}`, `{"note":"","paid":true}`, func(o *order) { o.Paid = true }},
	} {
		got, err := editOrder(c.merged, c.edit)
		require.NoError(t, err)
		require.Equal(t, c.want, got)
	}
}

func TestANewValueGetsTheMergedUnknownMembers(t *testing.T) {
	got, err := rules.Run(func(p *rules.Place[orderLine]) (orderLine, error) {
		return orderLine{Qty: p.Newer().Qty, Price: p.Older().Price}, nil
	}, rules.Values{Older: `{"price":1.50,"x":1}`, Newer: `{"qty":2,"price":3,"y":1}`, Merged: `{"qty":2,"price":3,"x":1,"y":1}`})
	require.NoError(t, err)
	require.Contains(t, got, `"qty":2,"price":1.50,"x":1,"y":1`)
}

func TestARulesMistakesAreErrors(t *testing.T) {
	_, err := editOrder(`{}`, func(o *order) { o.Total = math.NaN() })
	require.ErrorContains(t, err, "NaN")
	_, err = editOrder(`{"deposit":7}`, func(o *order) { o.Deposit.Paid = true })
	require.ErrorContains(t, err, "decode the merged value")
	require.Panics(t, func() { _, _ = editOrder(`{}`, func(o *order) { o.Deposit.Paid = true }) })
}

func TestPathsCallTheRuleOfThePlace(t *testing.T) {
	type place = rules.Place[float64]
	paths := rules.Paths{
		"/offer": rules.List{rules.Sum, rules.Own(func(p *place) (float64, error) { return p.Merged(), nil })},
		"/side":  rules.Own(func(p *place) (float64, error) { return p.Newer(), nil }),
		"/pick":  rules.Own(func(p *place) (float64, error) { p.Overlap(""); return p.PickOlder() }),
	}
	text, err := json.Marshal(paths)
	require.NoError(t, err)
	require.JSONEq(t, `{"/offer":["sum","own"],"/side":"own","/pick":"own"}`, string(text))
	c := sdk.NewConflict("k", "1.0", "2.0")
	require.Contains(t, paths.Resolve(c).String(), "kvnode plugin build")
	for path, want := range map[string]string{"/offer": "keep", "/side": `set "2.0"`, "/pick": `set "1.0"; overlap ""`} {
		v, err := sdk.Run(paths.Resolve, c.WithPlace(path, path, "2.0"))
		require.NoError(t, err)
		require.Equal(t, want, v.String())
	}
}

func TestChangedIsExact(t *testing.T) {
	text, err := os.ReadFile("testdata/changed.json")
	require.NoError(t, err)
	var cases []struct {
		Before, After      *string
		Changed, Unchanged []string
	}
	require.NoError(t, json.Unmarshal(text, &cases))
	value := func(s *string) []byte {
		if s == nil {
			return nil
		}
		return []byte(*s)
	}
	for _, c := range cases {
		w := writes.New(writes.User{}, value(c.Before), value(c.After))
		for _, pointer := range slices.Concat(c.Changed, c.Unchanged) {
			require.Equal(t, slices.Contains(c.Changed, pointer), w.Changed(pointer), "%q from %s to %s", pointer, w.Before, w.After)
		}
	}
}

func TestACheckReadsWhatJSONMergeReads(t *testing.T) {
	after := `{"paid":true,"PAID":false,"deposit":{"paid":true},"deposit":{},"lines":[{"qty":1,"Qty":2}],"line\u017f":[]}`
	w := writes.New(writes.User{Claims: []byte(`{"a/b":3}`)}, nil, []byte(after))
	want := order{Paid: true, Deposit: &payment{}, Lines: []orderLine{{Qty: 1}}}
	require.Equal(t, want, writes.After[order](w, ""))
	require.Equal(t, 1, writes.After[int](w, "/lines/0/qty"))
	require.Nil(t, writes.Before[*bool](w, "/paid"))
	require.Equal(t, 3, writes.Claim[int](w, "a/b"))
}

func TestACheckThatCannotReadRefuses(t *testing.T) {
	w := writes.New(writes.User{}, []byte("text"), []byte(`{"paid":"yes"}`))
	for message, read := range map[string]func() bool{
		`decode "/paid" of the new value`: func() bool { return writes.After[bool](w, "/paid") },
		"the old value must be JSON":      func() bool { return writes.Before[bool](w, "/paid") },
		"not a JSON Pointer":              func() bool { return w.Changed("paid") },
	} {
		require.ErrorContains(t, writes.Run(func(writes.Write) error { read(); return nil }, w), message)
	}
}

func TestACheckReadsOnlyOneWholeValueAsJSON(t *testing.T) {
	for text, isJSON := range map[string]bool{
		" [1] ": true, `"\ud800"`: true, `[{"a":1,"a":2}]`: true, "": false, "[1] 2": false, "[1]]": false, "[1,]": false, strings.Repeat("[", 16<<10): false,
	} {
		err := writes.Run(func(w writes.Write) error { writes.After[any](w, ""); return nil }, writes.Write{After: []byte(text)})
		require.Equal(t, isJSON, err == nil, "%.20q: %v", text, err)
	}
}

func TestADerivedFieldNamesItsInputsByItsType(t *testing.T) {
	type inputs struct {
		Lines    []orderLine `json:"lines"`
		Discount float64
	}
	total := rules.Derived(func(in inputs) (float64, error) { return float64(len(in.Lines)) / in.Discount, nil })
	paths := rules.Paths{"/a": total, "/b": rules.List{rules.DeleteWins, total}}
	config, err := json.Marshal(paths)
	require.NoError(t, err)
	require.JSONEq(t, `{"/a":["own","from:Discount","from:lines"],"/b":["delete-wins","own","from:Discount","from:lines"]}`, string(config))
	of := func(inputs string) sdk.Verdict {
		return paths.Resolve(sdk.NewConflict("k", "null", "null").WithPlace("/b", "/b", inputs))
	}
	require.Equal(t, sdk.Set([]byte("0.5")), of(`{"lines":[{}],"Discount":2}`))
	require.Equal(t, sdk.Fail("the rule returned a value that JSON cannot store: json: unsupported value: NaN"), of(`{}`))
	require.Contains(t, of(`{"lines":7}`).String(), "decode the inputs")
	require.Panics(t, func() { rules.Derived(func([]orderLine) (int, error) { return 0, nil }) })
}
