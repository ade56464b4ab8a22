package documenttest_test

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// In the mode wrap, a computed field shows what its function has got. In the mode trap, no function may be called.
func TestDerivedFieldsFollowTheirInputs(t *testing.T) {
	const rules = `{"/u":"from:t","/t":["own","from:a","from:b"],"/l/*/t":"from:a","/l/*/a":"sum","/b/n":"own","/a/*/note":"prose",` +
		`"/o":"own","/o/t":"from:a"}`
	m := load(t, rulesplugin.Module(rules))
	for _, c := range []struct{ name, mode, base, older, newer, want string }{
		{"a note against an input", "trap", `{"a":1,"t":1,"x":0}`, `{"a":2,"t":2,"x":0}`, `{"a":1,"t":1,"x":1}`, `{"a":2,"t":2,"x":1} 0 []`},
		{"the field of the winner", "trap", `{"a":1,"t":1}`, `{"a":2,"t":2}`, `{"a":3,"t":1}`, `{"a":3,"t":1} 1 ["/a"]`},
		{"a field without its inputs", "trap", `{"a":1,"t":1}`, `{"a":2,"t":2}`, `{"a":1,"t":9}`, `{"a":2,"t":2} 0 []`},
		{"a correction", "trap", `{"a":[1],"t":0}`, `{"a":[1],"t":1}`, `{"a":[ 1.0 ],"t":0,"x":1}`, `{"a":[ 1.0 ],"t":1,"x":1} 0 []`},
		{"the same inputs", "trap", `{"a":1,"t":1}`, `{"a":2,"t":2,"x":1}`, `{"a":2,"t":3}`, `{"a":2,"t":3,"x":1} 0 []`},
		{"1 is not 12", "trap", `{"a":0,"t":0}`, `{"a":12,"t":12}`, `{"a":1,"t":0}`, `{"a":1,"t":0} 1 ["/a"]`},
		{
			"only the inputs, and a field derived from a derived one", "wrap", `{"t":0,"a":1,"x":1,"b":1}`, `{"t":0,"a":2.50,"x":1,"b":1}`, `{"t":0,"a":1,"x":1,"b":3}`,
			`{"t":[{"a":2.50,"b":3}],"a":2.50,"x":1,"b":3,"u":[{"t":[{"a":2.50,"b":3}]}]} 0 []`,
		},
		{"removed inputs", "wrap", `{"a":1,"b":1}`, `{"a":1}`, `{ "b":1 }`, `{"t":[{}],"u":[{"t":[{}]}]} 0 []`},
		{
			"in an element", "names", `{"l":[{"id":1,"a":1,"t":1}]}`, `{"l":[{"id":2},{"id":1,"a":2,"t":2}]}`, `{"l":[{"id":1,"a":2,"t":2}]}`,
			`{"l":[{"id":2},{"id":1,"a":3,"t":"/l/*/t /l/1/t"}]} 0 []`,
		},
		{"after the rules within its inputs", "wrap", `{"b":{"n":1},"t":1}`, `{"b":{"n":2},"t":2}`, `{"b":{"n":2},"t":2}`, `{"b":{"n":[2]},"t":[{"b":{"n":[2]}}],`},
		{"whose overlaps count once", "overlap", `{"b":{"n":1}}`, `{"b":{"n":2}}`, `{"b":{"n":3}}`, `3 ["/b/n" "/t" "/u"]`},
		{"before the rule around it", "wrap", `{"o":{"a":[]}}`, `{"o":{"a":[1]}}`, `{"o":{"a":[2]}}`, `{"o":[{"a":[1,2],"t":[{"a":[1,2]}]}]}`},
		{"the inputs never stay", "", `{"a":1,"b":1}`, `{"a":2,"b":1}`, `{"a":1,"b":2}`, `the changes overlap at "/t"`},
		{"an error", "fail", `{"a":1,"b":1}`, `{"a":2,"b":1}`, `{"a":1,"b":2}`, `the rule for "/t": cannot decide`},
	} {
		// With a byte order mark before the base, json-merge takes no shortcut.
		for _, mark := range []string{"", "\ufeff"} {
			require.Contains(t, outcomeOf(t, m, withConfig(conflict(mark+c.base, c.older, c.newer), c.mode)), c.want, c.name)
		}
	}
}

func TestOneVersionGetsTheFieldsWhoseInputsHaveChanged(t *testing.T) {
	m := load(t, rulesplugin.Module(`{"/t":"from:l","/l/*/t":"from:a"}`))
	const base = `{"l":[{"id":1,"a":1,"t":1},{"id":2,"a":2,"t":2}],"t":3,"x":0}`
	for _, c := range []struct{ base, value, want string }{
		{base, strings.Replace(base, `"x":0`, `"x":1`, 1), strings.Replace(base, `"x":0`, `"x":1`, 1)},
		{base, `{"l":[{"id":2,"a":2,"t":2,"x":1}],"t":3}`, `{"l":[{"id":2,"a":2,"t":2,"x":1}],"t":"/t /t"}`},
		{
			base, `{"l":[{"id":3,"a":1,"t":0},{"id":1,"a":1,"t":1},{"id":2,"a":5,"t":2}],"t":3}`,
			`{"l":[{"id":3,"a":1,"t":"/l/*/t /l/0/t"},{"id":1,"a":1,"t":1},{"id":2,"a":5,"t":"/l/*/t /l/2/t"}],"t":"/t /t"}`,
		},
		{"not JSON", `{"l":[{"a":1}]}`, `{"l":[{"a":1,"t":"/l/*/t /l/0/t"}],"t":"/t /t"}`},
		{base, "not JSON", "not JSON"},
	} {
		in := withConfig(conflict(c.base, c.value, ""), "names")
		in.Versions = in.Versions[:1]
		require.Equal(t, c.want+" 0 []", outcomeOf(t, m, in))
	}
}

func TestDerivedFieldsSeeNoRuns(t *testing.T) {
	m := load(t, rulesplugin.Module(`{"/t":["from:a","from:b"],"/a/*":"prose"}`))
	runs := `"note~":"` + anonymous("hi").runs() + `"`
	for _, members := range []string{`"note":"hi",` + runs, runs + `, "note":"hi"`, `"note":"hi",` + runs + `,"x":0`} {
		document := func(b ...any) string { return fmt.Sprintf(`{"a":{%s},"b":{"p":%d,"q":%d}}`, members, b[0], b[1]) }
		merged := merge(t, m, withConfig(conflict(document(0, 0), document(1, 0), document(0, 1)), "wrap")).Value
		require.Equal(t, 1, strings.Count(string(merged), "note~"), "%s", merged)
		require.Equal(t, 2, strings.Count(string(merged), `"note":"hi"`), "%s", merged)
	}
}

// The office has changed the total and changed it back, which must not undo the total of the device's edit.
func TestADerivedFieldIsNotChangedBackWithoutItsInputs(t *testing.T) {
	m := load(t, rulesplugin.Module(`{"/t":["from:a","from:b"]}`))
	const base, monday = `{"a":0,"b":0,"t":0}`, `{"a":1,"b":0,"t":1}`
	k := newStampedKey(t, m, "trap")
	device, office := save{base, `{"a":0,"b":5,"t":5}`, 2}, save{monday, base, 3}
	for _, s := range []save{{base, monday, 1}, device, office} {
		k.accept(s, s.time)
	}
	require.Equal(t, `{"a":0,"b":5,"t":5} 0 []`, outcomeOf(t, m, k.input(office, device)))
}

// Each side stores a checksum of the inputs in each derived field. After any merge, a field must have the checksum of the
// merged inputs, or have been computed from exactly those.
func TestDerivedFieldsAreNeverOutOfDate(t *testing.T) {
	m := load(t, rulesplugin.Module(`{"/t":["from:a","from:b"],"/*/*/t":"from:n","/*/*/n":"sum"}`))
	const start = `{"a":[{"id":1,"n":1},{"id":2,"n":1}],"b":[{"id":3,"n":1},{"id":4,"n":1}],"c":[{"id":5,"n":1}]}`
	checksum := func(inputs map[string]any) any { return float64(crc32.ChecksumIEEE([]byte(plain(inputs)))) }
	// eachField visits inner fields first.
	eachField := func(text string, visit func(object, inputs map[string]any)) string {
		board := meaning(t, text).(map[string]any)
		for _, column := range []string{"a", "b", "c"} {
			for _, card := range board[column].([]any) {
				visit(card.(map[string]any), map[string]any{"n": card.(map[string]any)["n"]})
			}
		}
		visit(board, map[string]any{"a": board["a"], "b": board["b"]})
		return plain(board)
	}
	saved := func(text string) string {
		return eachField(text, func(object, inputs map[string]any) { object["t"] = checksum(inputs) })
	}
	numComputed, numKept := 0, 0
	forEditors(t, func(t *rapid.T, e *editor) {
		edited := func(text string) string {
			b, columns := readKanban(t, text), []string{"a", "b", "c"}
			from, to := columns[e.IntN(3)], columns[e.IntN(3)]
			if len(b[from]) > 0 {
				card := b[from][0]
				card["n"] += float64(e.IntN(3) - 1)
				if e.IntN(3) == 0 {
					b[from] = b[from][1:]
					b[to] = append(b[to], card)
				}
			}
			return plain(b)
		}
		base, monday := saved(start), edited(start)
		first, device := save{base, saved(monday), 1}, save{base, saved(edited(edited(start))), 2}
		office := save{first.value, saved(edited(e.oneOf(start, monday))), 3}
		k := newStampedKey(t, m, "wrap")
		for _, s := range []save{first, device, office} {
			k.accept(s, s.time)
		}
		in := k.input(office, device)
		merged := string(merge(t, m, in).Value)
		eachField(merged, func(object, inputs map[string]any) {
			want := checksum(inputs)
			if _, isComputed := object["t"].([]any); isComputed {
				want = []any{inputs}
				numComputed++
			} else {
				numKept++
			}
			require.Equal(t, plain(want), plain(object["t"]), "%s\n%s\n%s", in.Versions[0].Value, in.Versions[1].Value, merged)
		})
	})
	require.Positive(t, numComputed)
	require.Greater(t, numKept, numComputed)
}

func TestANoteAgainstALineCostsADerivedTotalNothing(t *testing.T) {
	order := func(notes string, qty int) string {
		lines := strings.Repeat(`{"name":"a product of the shop","qty":1,"price":19.9},`, 2000)
		return fmt.Sprintf(`{"notes":%q,"lines":[%s{"qty":%d}],"total":%d}`, notes, lines, qty, qty)
	}
	in := conflict(order("", 1), order("", 2), order("call first", 1))
	alone := merge(t, load(t, examples.JSONMerge()), in)
	derived := merge(t, load(t, rulesplugin.Module(`{"/total":"from:lines"}`)), withConfig(in, "trap"))
	require.Equal(t, string(alone.Value), string(derived.Value))
	require.Less(t, derived.Fuel, alone.Fuel*11/10)
}

func TestWrongDerivedFieldsAreRefusedEarly(t *testing.T) {
	require.ErrorContains(t, load(t, examples.JSONMerge()).CheckConfig(t.Context(), []byte(`{"/t":"from:a"}`)), "plugin new")
	h, err := plugins.NewHost(plugins.Config{CacheDir: cacheDir})
	require.NoError(t, err)
	defer func() { require.NoError(t, h.Close(t.Context())) }()
	for rules, want := range map[string]string{
		`{"":"from:a"}`:                       "has no name",
		`{"/l/*":"from:a"}`:                   "has no name",
		`{"/t":"from:/lines"}`:                "members of the same object",
		`{"/t":"from:t"}`:                     "derived from itself",
		`{"/*/t":"from:u","/l/u":["from:t"]}`: "derived from itself",
	} {
		_, err := h.Check(t.Context(), rulesplugin.Module(rules), plugins.Limits{})
		require.ErrorContains(t, err, want, rules)
	}
}
