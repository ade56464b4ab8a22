package overlap_test

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/overlap"
	"github.com/kvnode/kvnode/kv"
)

func conflictOf(config string, c kv.MergeCall) kv.Conflict {
	d := overlap.Describer{Config: config}
	d.Add(1, c)
	return kv.Conflict{Plugin: "json-merge", Config: config, Calls: []kv.MergeCall{c}, NumCalls: 1, Value: c.Value, Details: d.Details}
}

func TestAChoiceChangesOnlyItsPlace(t *testing.T) {
	const none = ""
	title := call(`{"t":"a"}`, `{"t":"b"}`, `{"t":"c"}`, `{"t":"c"}`, "/t")
	moves := call(`{"a":[{"id":1}],"b":[{"id":2}],"c":[]}`, `{"a":[],"b":[{"id":2},{"id":1}],"c":[]}`, `{"a":[],"b":[{"id":2}],"c":[{"id":1,"n":1}]}`,
		`{"a":[],"b":[{"id":2}],"c":[{"id":1,"n":1}]}`, "/c/0")
	removal := call(`[{"id":1},{"id":2}]`, `[{"id":1}]`, `[{"id":1},{"id":2,"n":1}]`, `[{"id":1},{"id":2,"n":1}]`, "/1")
	lines := call("a\nb\nc\n", "a\nX\nY\nc\n", "a\nZ\nc\n", "a\nZ\nc\n", "2")
	for name, c := range map[string]struct {
		config  string
		call    kv.MergeCall
		current string    // by default the result
		want    [2]string // for each side
	}{
		"numbers keep their bytes": {
			call:    call(`{"n":0}`, `{"n":9007199254740993.10}`, `{"n":1}`, `{"n":1}`, "/n"),
			current: " { \"big\": 12345678901234567890,\n \"n\" : 1.0, \"e\":\"\\u00e9\" }\n",
			want:    [2]string{" { \"big\": 12345678901234567890,\n \"n\" : 9007199254740993.10, \"e\":\"\\u00e9\" }\n", none},
		},
		"back after a choice":       {call: title, current: `{"t":"b"}`, want: [2]string{none, `{"t":"c"}`}},
		"the place was edited":      {call: title, current: `{"t":"later"}`},
		"the place was removed":     {call: title, current: `{}`},
		"the key was deleted":       {call: title, current: "deleted"},
		"the key is no longer JSON": {call: title, current: `{"t":"c"`},
		"elements with other indexes": {
			config:  `{"":"id:k"}`,
			call:    call(`[{"k":1,"n":0}]`, `[{"k":2,"n":2},{"k":1,"n":1}]`, `[{"k":1,"n":2}]`, `[{"k":2,"n":2},{"k":1,"n":2}]`, "/1/n"),
			current: `[{"k":1,"n":2},{"k":2,"n":2}]`, want: [2]string{`[{"k":1,"n":1},{"k":2,"n":2}]`, none},
		},
		"an element that has moved since": {
			call:    call(`{"a":[{"id":1,"n":0}]}`, `{"a":[{"id":1,"n":1}]}`, `{"a":[{"id":1,"n":2}]}`, `{"a":[{"id":1,"n":2}]}`, "/a/0/n"),
			current: `{"a":[{"id":5,"n":2}],"b":[{"id":1,"n":2}]}`, want: [2]string{`{"a":[{"id":5,"n":2}],"b":[{"id":1,"n":1}]}`, none},
		},
		"a removed member": {
			call: call(`{"a\"":0,"b":0}`, `{"b":0}`, `{"a\"":1,"b":0}`, `{ "a\"" : 1, "b":0}`, `/a"`), want: [2]string{`{ "b":0}`, none},
		},
		"a removed string takes its runs along": {
			call:    call(`{"a":"x"}`, `{}`, `{"a":"y"}`, `{"a":"y"}`, "/a"),
			current: `{"a":"y","a~":"5f0c91d2.0.1.0123abcd"}`, want: [2]string{`{}`, none},
		},
		"a removed element":         {call: removal, want: [2]string{`[{"id":1}]`, none}},
		"back after a removal":      {call: removal, current: `[{"id":1},{"id":3}]`, want: [2]string{none, `[{"id":1},{"id":2,"n":1},{"id":3}]`}},
		"no removal of later edits": {call: removal, current: `[{"id":1},{"id":2,"n":5}]`},
		"an edit that lost against a removal": {
			call: call(`{"a":0}`, `{"a":1e400}`, `{}`, `{}`, "/a"), current: `{"z":1}`, want: [2]string{`{"z":1,"a":1e400}`, none},
		},
		"no old member in a converted document": {
			call: call(`{"a":0}`, `{"a":1}`, `{}`, `{}`, "/a"), current: `{"z":1,"shape":2}`,
		},
		"a move keeps the edits of its object": {
			call: moves, current: `{"a":[],"b":[{"id":2},{"id":3}],"c":[{"id":1,"n":7}]}`,
			want: [2]string{`{"a":[],"b":[{"id":2},{"id":1,"n":7},{"id":3}],"c":[]}`, none},
		},
		"a move to an array that is gone": {call: moves, current: `{"c":[{"id":1}]}`},
		"no move of what has moved since": {call: moves, current: `{"a":[{"id":1,"n":1}],"b":[{"id":2}],"c":[]}`},
		"a move within an array": {
			call: call(`[{"id":1},{"id":2},{"id":3}]`, `[{"id":2},{"id":1},{"id":3}]`, `[{"id":2},{"id":3},{"id":1}]`, `[{"id":2},{"id":3},{"id":4},{"id":1}]`, "/3"),
			want: [2]string{`[{"id":2},{"id":1},{"id":3},{"id":4}]`, none},
		},
		"a move of an object into itself": {
			call: call(`[{"id":1,"c":[]},{"id":2,"c":[]}]`, `[{"id":2,"c":[{"id":1,"c":[]}]}]`, `[{"id":1,"c":[{"id":2,"c":[]}]}]`, `[{"id":1,"c":[{"id":2,"c":[]}]}]`, "/0"),
		},
		"an array that would double an object": {
			call: call(`{"a":[{"id":1},{"id":2}],"b":[]}`, `{"a":[{"id":1,"n":1},{"id":2}],"b":[]}`, `{"a":[],"b":[{"id":2}]}`, `{"a":[],"b":[{"id":2}]}`, "/a"),
		},
		"a removal that would lose an object": {
			call: call(`{"a":[{"id":1}],"b":[]}`, `{"a":[{"id":1}]}`, `{"a":[],"b":[{"id":1}]}`, `{"a":[],"b":[{"id":1}]}`, "/b"),
		},
		"an element by position":   {call: call(`[1,2,3]`, `[1,4,3]`, `[0,1,5,3]`, `[0,1,5,3]`, "/2"), want: [2]string{`[0,1,4,3]`, none}},
		"several elements for one": {call: call(`[1,2,3]`, `[1,4,6,3]`, `[1,5,3]`, `[1,5,3]`, "/1")},
		"an uncertain position":    {call: call(`[1]`, `[2,8]`, `[9,3]`, `[9,3]`, "/1")},
		"a delete that lost":       {call: call(`1`, "deleted", `2`, `2`, ""), want: [2]string{"deleted", none}},
		"a delete that won":        {call: call("a\n", "b\n", "deleted", "deleted", "1"), want: [2]string{"b\n", none}},
		"no delete of later edits": {call: call(`1`, "deleted", `2`, `2`, ""), current: "3"},
		"lines":                    {call: lines, current: "0\na\nZ\nc\nd", want: [2]string{"0\na\nX\nY\nc\nd", none}},
		"lines beside later edits": {call: lines, current: "A\nZ\nnew\nc\n", want: [2]string{"A\nX\nY\nnew\nc\n", none}},
		"lines after a choice":     {call: lines, current: "a\nX\nY\nc\n", want: [2]string{none, "a\nZ\nc\n"}},
		"lines that were edited":   {call: lines, current: "a\nZZ\nc\n"},
		"removed lines":            {call: call("a\nb", "a", "a\nB", "a\nB", "2"), want: [2]string{"a", none}},
		"two insertions":           {call: call("a\n", "a\nx\n", "a\ny\n", "a\nx\ny\n", "2"), want: [2]string{"a\nx\n", "a\ny\n"}},
		"a neighbouring change":    {call: call("a\nb\n", "a\nB1\n", "A\nB2\n", "A\nB2\n", "2"), want: [2]string{"A\nB1\n", none}},
		"an uncertain neighbour":   {call: call("a\nb\n", "a\nB1\n", "A\nA\nB2\n", "A\nA\nB2\n", "3")},
		"converted line ends":      {call: call("a\nb\n", "a\r\nX\r\n", "A\nY\n", "A\r\nY\r\n", "2")},
		"binary files":             {call: call("\x00\na\nb\n", "\x00\nX\nb\n", "\x00\na\nY\n", "\x00\na\nY\n", "1"), want: [2]string{"\x00\nX\nb\n", none}},
	} {
		t.Run(name, func(t *testing.T) {
			conflict, current := conflictOf(c.config, c.call), c.call.Value
			if c.current != "" {
				current = version(c.current).Value
			}
			var got [2]string
			for _, choice := range overlap.Choices(conflict, conflict.Details[0], current) {
				got[choice.Side] = cmp.Or(string(choice.Value), "deleted")
			}
			require.Equal(t, c.want, got)
		})
	}
}

func TestNoChoiceOutdatesADerivedField(t *testing.T) {
	order := func(note, price, total string) string {
		return `{"note":"` + note + `","lines":[{"id":1,"price":` + price + `}],"total":` + total + `}`
	}
	for place, want := range map[string]int{"/note": 1, "/lines/0/price": 0, "": 1} {
		conflict := conflictOf("", call(order("", "1", "1"), order("a", "2", "2"), order("b", "3", "3"), order("b", "3", "3"), place))
		conflict.Rules = `{"/total":["own","from:lines"]}`
		require.Len(t, overlap.Choices(conflict, conflict.Details[0], conflict.Value), want, place)
	}
}

func TestACallThatIsNoLongerListedHasNoChoices(t *testing.T) {
	conflict := conflictOf("", call(`{"t":0}`, `{"t":1}`, `{"t":2}`, `{"t":2}`, "/t"))
	conflict.NumCalls = 2
	require.Empty(t, overlap.Choices(conflict, conflict.Details[0], conflict.Value))
}

func FuzzChoices(f *testing.F) {
	f.Add(`{"a":[{"id":1}]}`, `{"b":[{"id":1}]}`, `{"c":[{"id":1}]}`, `{"b":[],"c":[{"id":1}]}`, `{"b":[],"c":[{"id":1}]}`, "/c/0")
	f.Add(`{"id":1}`, `{"id":1}`, `[{"id":1}]`, `[{"id":1}]`, `{"id":1}`, "/0")
	f.Add(`{"id":1}`, `[]`, `[{"id":1}]`, `[{"id":1}]`, ` {"id":1}`, "/0")
	f.Add("", `{"`, "0", `{"a":{"id":1}}`, `{"a":{"id":1}}`, "/a")
	f.Add(`[{"id":1},{"id":2}]`, `[{"id":2}]`, `[{"id":2},{"id":1}]`, `[{"id":2},{"id":1}]`, `{"a":{"id":1}}`, "/1")
	f.Add(`{"":0}`, `{}`, `{"":1}`, `{"":1}`, `{"":1,"":1}`, "/")
	f.Add("a\nb\n", "", "b", "b\n", "x\nb", "2")
	f.Fuzz(func(t *testing.T, base, older, newer, result, current, place string) {
		conflict := conflictOf("", call(base, older, newer, result, place))
		for _, choice := range overlap.Choices(conflict, kv.Overlap{Place: place, Call: 1}, []byte(current)) {
			if strings.HasPrefix(place, "/") && conflict.Value != nil {
				require.True(t, json.Valid(choice.Value))
			}
		}
	})
}

func TestProseIsAdvisedForLongStringsWithoutARule(t *testing.T) {
	advise := func(config, older, newer string) *overlap.ProseAdvice {
		doc := func(text string) string { return `{"7":[{"id":1,"note":` + text + `},{"id":2,"note":` + text + `}]}` }
		c := conflictOf("", call(doc(`""`), doc(older), doc(newer), doc(newer), "/7/0/note", "/7/1/note"))
		return overlap.AdviseProse(c, c.Details, &kv.Handler{Plugin: "json-merge", Config: config})
	}
	const older, newer = `"The black cat sat. It was warm."`, `"The cat sat. It was very warm."`
	for config, want := range map[string]string{
		"":                            `{"/7/*/note":"prose"}`,
		`{"/z":"sum", "/a":["set"]}`:  `{"/z":"sum","/a":"set","/7/*/note":"prose"}`,
		`{"/7/*/note":"delete-wins"}`: `{"/7/*/note":["prose","delete-wins"]}`,
		`{"/*/*/*":"delete-wins"}`:    `{"/*/*/*":"delete-wins","/7/*/note":["prose","delete-wins"]}`,
	} {
		require.Equal(t, &overlap.ProseAdvice{Paths: []string{"/7/*/note"}, Config: want}, advise(config, older, newer))
	}
	require.NotNil(t, advise("", `"黒い猫が座った。暖かかった。"`, `"猫が座った。"`))
	require.Nil(t, advise(`{"/*/*/note":"text"}`, older, newer))
	require.Nil(t, advise("", `"in review"`, `"done"`))
	require.Nil(t, advise("", `"https://example.com/a/long/address"`, `"https://example.com/another/address"`))
	require.Nil(t, advise("", older, `null`))
}
