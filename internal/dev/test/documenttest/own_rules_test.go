package documenttest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// ownEverywhere gives the rule own to all values of the upper levels.
const ownEverywhere = `"":"own","/*":"own","/*/*":"own","/*/*/*":"own","/*/*/*/*":"own","/*/*/*/*/*":"own"`

func outcomeOf(t require.TestingT, m *plugins.Module, in plugins.Input) string {
	v, err := m.Resolve(context.Background(), in)
	if err != nil {
		require.ErrorAs(t, err, new(*plugins.Trap))
		return err.Error()
	}
	if v.Kind == plugins.Failed {
		return v.Message
	}
	return fmt.Sprintf("%s %d %q", v.Value, v.NumOverlaps, v.Overlaps)
}

func TestOwnRulesDecideWhatBothSidesHaveChanged(t *testing.T) {
	const rules = `{"/n":"own","/o":"own","/o/n":"own","/l/*/n":"own","/s":["sum","own"],"/m":"manual","/m/n":"own",` +
		`"/w":"newest","/w/n":"own","/p/*":"own","/p/t":"prose","/done":"own"}`
	m := load(t, rulesplugin.Module(rules))
	for _, c := range []struct{ name, mode, base, older, newer, want string }{
		{"the input", "sides", `{"n":1.0}`, `{"n":2.50}`, `{"n":"3"}`, `{"n":[2.50,"3",1.0]} 0 []`},
		{"no base", "sides", `{}`, `{"n":2}`, `{"n":3}`, `{"n":[2,3,null]} 0 []`},
		{"one side", "trap", `{"n":1}`, `{"n":2}`, `{"n":1,"x":1}`, `{"n":2,"x":1} 0 []`},
		{"a removal", "trap", `{"n":1}`, `{"n":2}`, `{}`, `{"n":2} 1 ["/n"]`},
		{"equal changes", "sum", `{"n":10}`, `{"n":11}`, ` { "n" : 11 } `, ` { "n" : 12 }  0 []`},
		{"equal changes by position", "sum", `{"l":[{"n":1}]}`, `{"l":[{"n":2}]}`, `{"l":[{"n":2}]}`, `{"l":[{"n":3}]} 0 []`},
		{
			"the place in the result", "names", `{"l":[{"id":1,"n":0}]}`, `{"l":[{"id":2},{"id":1,"n":1}]}`, `{"l":[{"id":1,"n":2}]}`,
			`{"l":[{"id":2},{"id":1,"n":"/l/*/n /l/1/n"}]} 0 []`,
		},
		{"inner first", "wrap", `{}`, `{"o":{"n":1,"x":1}}`, `{"o":{"n":2,"x":2}}`, `{"o":[{"n":[2],"x":2}]} 1 ["/o/x"]`},
		{"after a built-in rule", "wrap", `{"s":1}`, `{"s":2}`, `{"s":3}`, `{"s":[4]} 0 []`},
		{"a more specific built-in rule", "trap", `{"p":{"t":"b"}}`, `{"p":{"t":"a b"}}`, `{"p":{"t":"b c"}}`, `{"p":{"t":"a b c"}} 0 []`},
		{"within newest", "trap", `{}`, `{"w":{"n":1}}`, `{"w":{"n":1}}`, `{"w":{"n":1}} 0 []`},
		{"the offer keeps its overlap", "", `{}`, `{"n":1}`, `{"n":2}`, `{"n":2} 1 ["/n"]`},
		{"a pick drops it", "newer", `{}`, `{"n":1}`, `{"n":2}`, `{"n":2} 0 []`},
		{"a rule reports one", "overlap", `{}`, `{"n":1}`, `{"n":2}`, `{"n":1} 1 ["/n"]`},
		{"a decision satisfies manual", "older", `{}`, `{"m":{"n":1}}`, `{"m":{"n":2}}`, `{"m":{"n":1}} 0 []`},
		{"the offer does not", "", `{}`, `{"m":{"n":1}}`, `{"m":{"n":2}}`, `the changes overlap at "/m/n"`},
		{"nor does an overlap", "overlap", `{}`, `{"m":{"n":1}}`, `{"m":{"n":1}}`, `the changes overlap at "/m/n"`},
		{
			"an edit arrives with a move", "wrap", `{"l":[{"id":1,"x":1}],"done":[]}`, `{"l":[],"done":[{"id":1,"x":1}]}`,
			`{"l":[{"id":1,"x":2}],"done":[]}`, `{"l":[],"done":[[{"id":1,"x":2}]]} 0 []`,
		},
		{"no call sees another's memory", "count", `{}`, `{"n":5,"s":5}`, `{"n":6,"s":6}`, `{"n":1,"s":1} 0 []`},
		{"an error", "fail", `{}`, `{"p":{"a":1}}`, `{"p":{"a":2}}`, `the rule for "/p/*", at "/p/a": cannot decide`},
		{"not JSON", "garbage", `{}`, `{"n":1}`, `{"n":2}`, `the rule for "/n": its result "2,1" is not JSON`},
		{"a delete", "delete", `{}`, `{"n":1}`, `{"n":2}`, `the rule for "/n": a rule cannot delete`},
		{"a trap", "trap", `{}`, `{"n":1}`, `{"n":2}`, `, in the rule for "/n"`},
	} {
		require.Contains(t, outcomeOf(t, m, withConfig(conflict(c.base, c.older, c.newer), c.mode)), c.want, c.name)
	}
	require.Equal(t, `{"n":7} 0 []`, outcomeOf(t, m, withConfig(conflict(`{"n":1}`, `{"n":2}`, `{"n":3}`, `{"n":4}`), "sum")))
}

func TestOwnRulesGetTheSidesInTheOrderOfTheStamps(t *testing.T) {
	m := load(t, rulesplugin.Module(`{"/p":"own","/a":"own"}`))
	for _, c := range []struct{ name, base, monday, tuesday, wednesday, want string }{
		{"a field", `{"p":0}`, `{"p":1}`, `{"p":2}`, `{"p":1,"x":1}`, `{"p":[1,2,0],"x":1} 0 []`},
		{
			"an object", `{"a":{"p":0}}`, `{"a":{"p":1}}`, `{"a":{"p":2}}`, `{"a":{"p":1},"x":1}`,
			`{"a":[{"p":1},{"p":2},{"p":0}],"x":1} 1 ["/a/p"]`,
		},
		{"changed back", `{"x":0,"p":0}`, `{"x":1,"p":1}`, `{"x":222,"p":22}`, `{"x":0,"p":0}`, `{"x":0,"p":[22,0,0]} 1 ["/x"]`},
		{
			"changed back within", `{"a":{"p":0}}`, `{"a":{"p":1}}`, `{"a":{"p":22}}`, `{"a":{"p":0}}`,
			`{"a":[{"p":22},{"p":0},{"p":0}]} 1 ["/a/p"]`,
		},
	} {
		k := newStampedKey(t, m, "sides")
		device, office := save{c.base, c.tuesday, 2}, save{c.monday, c.wednesday, 3}
		for _, s := range []save{{c.base, c.monday, 1}, device, office} {
			k.accept(s, s.time)
		}
		require.Equal(t, c.want, outcomeOf(t, m, k.input(office, device)), c.name)
	}
}

func TestOwnRulesShareTheLimitsOfTheirMerge(t *testing.T) {
	m := load(t, rulesplugin.Module(`{"/*":"own"}`))
	withPlaces := func(n int, mode string) string {
		members := make([]string, n)
		for i := range members {
			members[i] = fmt.Sprintf(`"%d":1`, i)
		}
		document := "{" + strings.Join(members, ",") + "}"
		return outcomeOf(t, m, withConfig(conflict(`{}`, document, document), mode))
	}
	require.Equal(t, `{"0":1,"1":1} 0 []`, withPlaces(2, "slow"))
	require.Contains(t, withPlaces(100, "slow"), "out of fuel: the rules of one merge")
	require.Contains(t, withPlaces(16384, "sum"), `"16383":2} 0 []`)
	require.Contains(t, withPlaces(16385, "sum"), "more than 16,384 values")
}

// requireSameAsJSONMerge also checks that each listed place is the value to which its pointer leads. It returns their number.
func requireSameAsJSONMerge(t require.TestingT, jsonMerge, offered *plugins.Module, in plugins.Input) (numPlaces int) {
	want, err := jsonMerge.Resolve(context.Background(), in)
	require.NoError(t, err)
	places := map[string]any{}
	got, err := offered.Resolve(ownrules.Trace(context.Background(), func(p ownrules.Place, _ ownrules.Result) {
		require.NotContains(t, places, string(p.Pointer))
		places[string(p.Pointer)] = meaning(t, string(p.Merged))
	}), withConfig(in, ""))
	require.NoError(t, err)
	got.Fuel = want.Fuel
	require.Equal(t, want, got, "%s\n%s\n%s", in.Base.Value, in.Versions[0].Value, in.Versions[1].Value)
	if len(places) > 0 {
		all := map[string]any{}
		addValues(all, "", places[""])
		require.Subset(t, all, places)
	}
	return len(places)
}

func addValues(all map[string]any, pointer string, v any) {
	all[pointer] = v
	switch v := v.(type) {
	case map[string]any:
		for name, member := range v {
			addValues(all, pointer+mergerules.Pointer(name), member)
		}
	case []any:
		for i, element := range v {
			addValues(all, fmt.Sprint(pointer, "/", i), element)
		}
	}
}

func TestOwnRulesThatTakeTheOfferChangeNothing(t *testing.T) {
	const builtIn = `"/a":"newest","/é/*/n":"sum","/b":"prose","/*/b":"delete-wins"`
	jsonMerge, offered := load(t, examples.JSONMerge()), load(t, rulesplugin.Module("{"+builtIn+","+ownEverywhere+"}"))
	numPlaces := 0
	forEditors(t, func(t *rapid.T, e *editor) {
		base := e.element(2+e.IntN(3), 3)
		shared := e.edited(base, 0.1)
		board := e.tree(2)
		dragged := e.dragged(t, board, 2)
		for _, texts := range [][4]string{
			{plain(base), plain(e.edited(base, 0.5)), e.encoded(e.edited(shared, 0.2)), e.encoded(e.edited(shared, 0.1))},
			{board, dragged, e.dragged(t, board, 2), e.dragged(t, board, 2)},
			{board, board, e.dragged(t, dragged, 2), e.dragged(t, dragged, 2)},
		} {
			// The office's second edit changes back most of its first.
			first, device, office := save{texts[0], texts[1], 1}, save{texts[0], texts[2], 2}, save{texts[1], texts[3], 3}
			k, own := newStampedKey(t, jsonMerge, "{"+builtIn+"}"), newStampedKey(t, offered, "")
			numPlaces += requireSameAsJSONMerge(t, jsonMerge, offered, k.input(office, device))
			for _, s := range []save{first, device, office} {
				k.accept(s, s.time)
				own.accept(s, s.time)
			}
			require.Equal(t, k.stamps, own.stamps)
			requireSameAsJSONMerge(t, jsonMerge, offered, k.input(office, device))
		}
	})
	require.Greater(t, numPlaces, 500*inputsPerSeed())
}

// The built-in rule sum also needs every value that both sides have changed, and finds them in another way.
func TestAnOwnRuleCanCountLikeSum(t *testing.T) {
	jsonMerge, own := load(t, examples.JSONMerge()), load(t, rulesplugin.Module(`{"/*/*/n":"own"}`))
	const base = `{"a":[{"id":1,"n":1},{"id":2,"n":1}],"b":[{"id":3,"n":1},{"id":4,"n":1}],"c":[{"id":5,"n":1}]}`
	forEditors(t, func(t *rapid.T, e *editor) {
		edited := func(text string) string {
			b, columns := readKanban(t, text), []string{"a", "b", "c"}
			from, to := columns[e.IntN(3)], columns[e.IntN(3)]
			if len(b[from]) > 0 {
				card := b[from][0]
				card["n"] += float64(e.IntN(2))
				if e.IntN(2) == 0 {
					b[from] = b[from][1:]
					b[to] = append(b[to], card)
				}
			}
			return plain(b)
		}
		shared := edited(edited(base))
		in := conflict(base, edited(shared), edited(shared))
		want := merge(t, jsonMerge, withConfig(in, `{"/*/*/n":"sum"}`))
		require.Equal(t, string(want.Value), string(merge(t, own, withConfig(in, "sum")).Value), "%s\n%s", in.Versions[0].Value, in.Versions[1].Value)
	})
}

func TestWrongRulesAreRefusedEarly(t *testing.T) {
	require.ErrorContains(t, load(t, examples.JSONMerge()).CheckConfig(t.Context(), []byte(`{"/n":"own"}`)), "plugin new")
	h, err := plugins.NewHost(plugins.Config{CacheDir: cacheDir})
	require.NoError(t, err)
	defer func() { require.NoError(t, h.Close(t.Context())) }()
	for want, module := range map[string][]byte{
		`there is no rule "summ"`: rulesplugin.Module(`{"/n":"summ"}`),
		"is not a JSON Pointer":   rulesplugin.Module(`{"n":"own"}`),
		"kvnode plugin build":     rulesplugin.Unlinked(`{"/n":"own"}`),
		"has rules itself":        ownrules.Link(rulesplugin.Unlinked(`{}`), rulesplugin.Module(`{}`)),
	} {
		_, err := h.Check(t.Context(), module, plugins.Limits{})
		require.ErrorIs(t, err, plugins.ErrModule)
		require.ErrorContains(t, err, want)
	}
}
