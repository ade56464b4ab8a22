package documenttest_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/proptest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// An editor makes and changes documents. Every scalar that it makes is new, so that each can be traced
// through a merge.
type editor struct {
	*rand.Rand

	made int
}

// inputsPerSeed is the number of inputs for each of a property test's 100 seeds.
func inputsPerSeed() int { return testsize.Pick(3, 20) }

// forEditors checks a property on random inputs.
func forEditors(t *testing.T, property func(t *rapid.T, e *editor)) {
	t.Helper()
	proptest.Check(t, func(t *rapid.T) {
		e := &editor{Rand: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))}
		for range inputsPerSeed() {
			property(t, e)
		}
	})
}

func (e *editor) number() int { e.made++; return e.made * []int{1, -1, 1000003}[e.IntN(3)] }

func (e *editor) text() string {
	return fmt.Sprint([]string{"", "é", "\"/\\\n", "🧀"}[e.IntN(4)], e.number())
}

// element makes a value of one of five kinds: a number, a string, an object, one with an ID, or an array.
func (e *editor) element(kind, depth int) any {
	switch {
	case kind == 0 || depth == 0:
		return e.number()
	case kind == 1:
		return e.text()
	case kind == 4:
		of, list := e.IntN(5), []any{}
		for range 1 + e.IntN(5) {
			list = append(list, e.element(of, depth-1))
		}
		return list
	}
	object := map[string]any{"n": e.number()}
	for range e.IntN(4) {
		object[e.name()] = e.element(e.IntN(5), depth-1)
	}
	if kind == 3 {
		object["id"] = e.number()
	}
	return object
}

func (e *editor) name() string { return []string{"a", "b", "c/~", "é"}[e.IntN(4)] }

func kindOf(v any) int {
	switch v := v.(type) {
	case string:
		return 1
	case map[string]any:
		if v["id"] != nil {
			return 3
		}
		return 2
	case []any:
		return 4
	}
	return 0
}

// edited returns a copy in which each part is changed with some probability.
func (e *editor) edited(v any, chance float64) any {
	switch v := v.(type) {
	case []any:
		list := []any{}
		for _, element := range v {
			if e.Float64() < chance {
				list = append(list, e.element(kindOf(element), 1))
			}
			if e.Float64() >= chance {
				list = append(list, e.edited(element, chance))
			}
		}
		return list
	case map[string]any:
		object := map[string]any{}
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if name == "id" {
				object[name] = v[name]
			} else if e.Float64() >= chance/2 {
				object[name] = e.edited(v[name], chance)
			}
		}
		if e.Float64() < chance {
			object[e.name()] = e.element(e.IntN(5), 1)
		}
		return object
	}
	if e.Float64() < chance {
		return e.element(kindOf(v), 1)
	}
	return v
}

func plain(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// encoded writes a value with random white space, escapes, forms of numbers and order of members.
func (e *editor) encoded(v any) string {
	space := func() string { return []string{"", " ", "\r\n\t"}[e.IntN(3)] }
	var parts []string
	switch v := v.(type) {
	case int:
		return fmt.Sprintf([]string{"%d", "%d.00", "%d0e-1", "%dE+0"}[e.IntN(4)], v)
	case string:
		for _, unit := range utf16.Encode([]rune(v)) {
			parts = append(parts, fmt.Sprintf([]string{`\u%04x`, `\u%04X`}[e.IntN(2)], unit))
		}
		return []string{plain(v), `"` + strings.Join(parts, "") + `"`}[e.IntN(2)]
	case []any:
		for _, element := range v {
			parts = append(parts, space()+e.encoded(element)+space())
		}
		return "[" + strings.Join(parts, ",") + space() + "]"
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, space()+e.encoded(name)+space()+":"+space()+e.encoded(v[name]))
		}
	}
	e.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	return "{" + strings.Join(parts, ",") + space() + "}"
}

func meaning(t require.TestingT, text string) any {
	require.True(t, json.Valid([]byte(text)), text)
	v, err := decode(text)
	require.NoError(t, err)
	return v
}

func TestJSONDropsNothingWithoutAnOverlap(t *testing.T) {
	m := load(t, examples.JSONMerge())
	var clean, overlapping int
	forEditors(t, func(t *rapid.T, e *editor) {
		base, chance := e.element(2+e.IntN(3), 3), []float64{0.05, 0.3}[e.IntN(2)]
		b, older, newer := plain(base), plain(e.edited(base, chance)), plain(e.edited(base, chance))
		v := merge(t, m, conflict(b, older, newer))
		meaning(t, string(v.Value))
		lost := dropped(jsonItems(b), jsonItems(older), jsonItems(newer), jsonItems(string(v.Value)), v.Overlaps)
		require.Empty(t, lost, "base %s\nolder %s\nnewer %s\nresult %s %q", b, older, newer, v.Value, v.Overlaps)
		if v.NumOverlaps > 0 {
			overlapping++
		} else if older != b && newer != b {
			clean++
		}
	})
	require.Greater(t, min(clean, overlapping), 10*inputsPerSeed(), "both outcomes must be common")
}

func TestJSONInAnotherEncodingMergesAlike(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		base := e.element(2+e.IntN(3), 3)
		older, newer := e.edited(base, 0.15), e.edited(base, 0.15)
		want := merge(t, m, conflict(plain(base), plain(older), plain(newer)))
		got := merge(t, m, conflict(e.encoded(base), e.encoded(older), e.encoded(newer)))
		require.Equal(t, meaning(t, string(want.Value)), meaning(t, string(got.Value)))
		require.ElementsMatch(t, want.Overlaps, got.Overlaps)

		got = merge(t, m, conflict(plain(base), plain(older), e.encoded(base)))
		require.Equal(t, meaning(t, plain(older)), meaning(t, string(got.Value)))
		require.Zero(t, got.NumOverlaps)
	})
}

// Each of up to six sides edits its own records, and its own field of all the others.
func TestJSONKeepsEveryChangeThatOneSideMadeAlone(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		type record = map[string]any
		sides, key := 2+e.IntN(5), []string{"id", "_id"}[e.IntN(2)]
		var base, want []any
		lists := make([][]any, sides)
		for range 1 + e.IntN(12) {
			original, owner, action := record{key: e.number(), "title": e.text()}, e.IntN(sides), e.IntN(4)
			merged := maps.Clone(original)
			for side := range lists {
				own := maps.Clone(original)
				if action != 0 && e.IntN(2) == 0 {
					field, value := fmt.Sprint("by", side), e.element(e.IntN(5), 2)
					own[field], merged[field] = value, value
				}
				if action != 0 || side != owner {
					lists[side] = append(lists[side], own)
				}
			}
			if base = append(base, original); action != 0 {
				want = append(want, merged)
			}
			for side := 0; action == 1 && side < sides; side += 1 + e.IntN(2) {
				added := record{key: e.number()}
				lists[side], want = append(lists[side], added), append(want, added)
			}
		}
		var versions []string
		for _, list := range lists {
			versions = append(versions, e.encoded(append([]any{}, list...)))
		}
		v := merge(t, m, conflict(plain(base), versions...))
		require.Equal(t, meaning(t, plain(append([]any{}, want...))), meaning(t, string(v.Value)))
		require.Zero(t, v.NumOverlaps)
	})
}

func TestSumCountsEverySide(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		cents := func(n int) string { return fmt.Sprintf(`{"a":[{"id":1,"n":%de-2}]}`, n) }
		base := e.IntN(2000) - 1000
		total, versions := base, []string{}
		for range 2 + e.IntN(8) {
			change := (e.IntN(7) - 3) * []int{1, 100}[e.IntN(2)]
			total, versions = total+change, append(versions, cents(base+change))
		}
		in := conflict(cents(base), versions...)
		in.Config = []byte(`{"/a/*/n":"sum"}`)
		v := merge(t, m, in)
		require.Equal(t, meaning(t, cents(total)), meaning(t, string(v.Value)))
		require.Zero(t, v.NumOverlaps)
	})
}

func TestJSONIsAcceptedExactlyIfGoAcceptsIt(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		text := []byte(e.encoded(e.element(e.IntN(5), 2)))
		const bytes = "\"\\{}[],:.-+e0u \n\x00tn"
		at := e.IntN(len(text))
		text = slices.Replace(text, at, at+e.IntN(2), []byte(bytes[e.IntN(len(bytes)):])[:e.IntN(2)]...)
		v, err := m.Resolve(t.Context(), conflict("0", "0", string(text)))
		require.NoError(t, err)
		require.Equal(t, json.Valid(text), v.Kind == plugins.Set, "%q: %s", text, v)
	})
}

func TestConfigurationsAreChecked(t *testing.T) {
	jsonMerge, textMerge := load(t, examples.JSONMerge()), load(t, examples.TextMerge())
	for config, want := range map[string]string{
		`{}`: "",
		`{"":"manual", "/a~1b/*":"id:sku", "/":"set"}`: "",
		`{"/a":"sum"`:        "the configuration is not JSON, at byte 11",
		`["sum"]`:            "must be an object",
		`{"a":"sum"}`:        `the path "a" is not a JSON Pointer`,
		`{"/a~":"sum"}`:      `the path "/a~" is not a JSON Pointer`,
		`{"/a":"Sum"}`:       `there is no rule "Sum"`,
		`{"/a":"id:"}`:       `there is no rule "id:"`,
		`{"/a":{"b":"sum"}}`: `there is no rule {"b":"sum"}`,
		`{"/a":["prose","manual","delete-wins"], "/b":["list"], "/c":"lines"}`: "",
		`{"/a":["sum","max"]}`:         `the rules of the path "/a" exclude each other`,
		`{"/a":[]}`:                    `there is no rule []`,
		`{"/a":"sum","/\u0061":"max"}`: `the path "/a" has two rules`,
	} {
		if err := jsonMerge.CheckConfig(t.Context(), []byte(config)); want == "" {
			require.NoError(t, err, config)
		} else {
			require.ErrorContains(t, err, want, config)
		}
	}
	for _, config := range []string{" { }\n", `{"":"lines"}`, `{"": ["manual", "prose", "delete-wins"]}`} {
		require.NoError(t, textMerge.CheckConfig(t.Context(), []byte(config)), config)
	}
	for _, config := range []string{`{"":"sum"}`, `{"":["text","prose"]}`, `{"":[]}`, `{"":"manual"}}`, `{"/a":"manual"}`, `{"":"manual"`, " "} {
		require.ErrorContains(t, textMerge.CheckConfig(t.Context(), []byte(config)), "only for the whole text", config)
	}
}
