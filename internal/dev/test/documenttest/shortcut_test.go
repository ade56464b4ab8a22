package documenttest_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

func (e *editor) oneOf(choices ...string) string { return choices[e.IntN(len(choices))] }

// note makes a JSON string of a few lines, many of them alike.
func (e *editor) note() string {
	var text strings.Builder
	for range 1 + e.IntN(12) {
		text.WriteString(e.oneOf("", "", "milk", "milk", "buy ", `\tcall Bob at 10`, `caf\u00e9 \ud83e\uddc0 \"x\"`, "한국어 text", fmt.Sprint("line number ", e.number())))
		text.WriteString(e.oneOf(`\n`, `\n`, `\n`, `\n`, `\n`, `\u000a`, `\r\n`, " "))
	}
	return `"` + text.String() + `"`
}

// rawValue makes a value as a client might write it. Some IDs and names repeat.
func (e *editor) rawValue(depth int) string {
	var children []string
	switch kind := e.IntN(9); {
	case depth == 0 || kind < 2:
		return e.oneOf("0", "10", "1e1", "-2.5", "true", "null", `"a"`, `"\u0061"`, `"some words"`, "[]", "{}", `["a","b"]`, "[1,2,3]", "[[1] ]")
	case kind < 3:
		return e.note()
	case kind < 6:
		return e.rawObject(depth, e.oneOf("", "", "", "id"))
	}
	id := e.oneOf("id", "id", "id", "_id", "k", "")
	for range 1 + e.IntN(5) {
		children = append(children, e.rawObject(depth-1, id))
	}
	return "[" + strings.Join(children, e.oneOf(",", ", ", ",\n  ")) + e.oneOf("]", "\n]")
}

func (e *editor) rawObject(depth int, id string) string {
	var members []string
	if id != "" {
		members = append(members, fmt.Sprintf(`%q:%d`, id, e.IntN(60)))
	}
	for _, name := range []string{"a", "b", "n", "t", "a", `\u0069d`} {
		switch isRepeat := len(members) > 0 && (name == "a" || len(name) > 1); {
		case e.IntN(3) == 0 || isRepeat && e.IntN(25) > 0:
			// The object lacks this member.
		case name == "t":
			members = append(members, `"t":`+e.note())
		case name == "n":
			members = append(members, fmt.Sprint(`"n":`, e.IntN(3)))
		default:
			members = append(members, `"`+name+e.oneOf(`":`, `":`, `" : `)+e.rawValue(max(depth-1, 0)))
		}
	}
	return e.oneOf("{", "{", "{ ") + strings.Join(members, e.oneOf(",", ", ")) + e.oneOf("}", "}", " }")
}

// A rawEdit replaces one match of a pattern. In its replacement, # stands for a small number, and @ for a value.
type rawEdit struct {
	pattern *regexp.Regexp
	by      []string
}

func rawEdits() (all []rawEdit) {
	add := func(weight int, pattern string, by ...string) {
		all = append(all, slices.Repeat([]rawEdit{{regexp.MustCompile(pattern), by}}, weight)...)
	}
	add(8, `"n":\d`, `"n":#`, `"n":#`, `$0.0`, `"n":@`)
	add(8, `\\n|milk|buy `, `$0#`, `x$0`, ` more$0`, `$0\n`, `$0\nmilk`, `$0 `, ``)
	add(2, `[^"\\]+\\n`, ``, `$0$0`)
	add(2, `\{ ?"`, `{"x#":@,"`, `{ "x#":@, "`, `{"a":@,"`, `{"id":#,"`)
	add(3, `[^{ ] ?\}`, `${0}§,"x#":@}`, `${0}§, "k":# }`)
	add(2, `\}\n?\]`, `},{"id":7#}]`, `}, {"id":#,"_id":#,"n":#} ]`, `},{"k":7#}]`, `},@]`)
	add(2, `"a"[,\]}]|"some words"|true|null|\[1,2`, `$0`, `@`, `"\u0061",`, `[3,1,2`)
	add(1, `"(_?id|k)":\d+`, `"$1":#`, `"$1":"#"`)
	add(1, `(\{[^{}]*\})(,\s*)(\{[^{}]*\})`, `$3$2$1`, `$1`, `$3`)
	add(1, `(\{"id"[^{}]*\}),(.*?\[)\{`, `$2$1,{`) // to another array
	add(1, `"[abn]":\d+, ?`, ``, `$0$0`)
	add(2, `[,:{}\[\]]`, ` $0`, `$0 `)
	add(1, `(?s).`, ``, `"`, `\`, `,`, "\n", `0$0`, `}`, "\xed\xa0\x80")
	return all
}

func (e *editor) rawEdited(text string, edits []rawEdit, times int) string {
	for range times {
		edit := edits[e.IntN(len(edits))]
		matches := edit.pattern.FindAllStringSubmatchIndex(text, -1)
		if len(matches) == 0 {
			continue
		}
		match := matches[e.IntN(len(matches))]
		by := string(edit.pattern.ExpandString(nil, e.oneOf(edit.by...), text, match))
		by = strings.NewReplacer("}§", "", "#", strconv.Itoa(e.IntN(5)), "@", e.rawValue(e.IntN(2))).Replace(by)
		text = text[:match[0]] + by + text[match[1]:]
	}
	return text
}

func (e *editor) rules(names ...string) string {
	rules := map[string]string{}
	for _, prefix := range []string{"", "/*", "/*/*", "/*/*/*"} {
		if e.IntN(4) > 0 {
			rules[prefix+"/t"] = e.oneOf("prose", "prose", "prose", "prose", "text", "lines")
		}
		if e.IntN(2) > 0 {
			rules[prefix+"/n"] = e.oneOf("sum", "sum", "max", "min", "newest")
		}
		if e.IntN(3) == 0 {
			rules[prefix+e.oneOf("", "/a", "/b", "/*", "/1")] = e.oneOf(names...)
		}
	}
	return plain(rules)
}

// withoutShortcut puts a byte order mark before the base. That changes no result, but the shortcut declines it.
func withoutShortcut(in plugins.Input) plugins.Input {
	in.Base = &plugins.Version{Value: append([]byte("\ufeff"), in.Base.Value...)}
	return in
}

func TestTheShortcutGivesTheResultsOfTheFullMerge(t *testing.T) {
	const ownRules = `{"/*/t":"prose","/t":["prose","own"],"/a":"own","/b/*/n":"own","/n":"sum"}`
	jsonMerge, withOwnRules := load(t, examples.JSONMerge()), load(t, rulesplugin.Module(ownRules))
	e, edits := &editor{Rand: rand.New(rand.NewPCG(1, 1))}, rawEdits()
	// Parsing this takes much more fuel than skipping it, which shows whether the shortcut was taken.
	padding := `"padding":[` + strings.Repeat(`{"some":"words","number":12345},`, 40) + `0],`
	numCases, taken := testsize.Pick(1500, 60_000), map[string]int{}
	for range numCases {
		base := e.rawEdited(`{"t":`+e.note()+`,"a":`+e.rawValue(3)+`,"n":1,"b":`+e.rawValue(3)+e.oneOf("}", "}\n"), edits, e.IntN(4)/3)
		shared := e.rawEdited(base, edits, e.IntN(10)/9)
		older, newer := e.rawEdited(shared, edits, 1+e.IntN(3)), e.rawEdited(shared, edits, 1+e.IntN(2))
		for _, text := range []*string{&base, &older, &newer} {
			*text = strings.Replace(*text, "{", "{"+padding, 1)
		}
		config := e.rules("manual", "manual", "newest", "set", "list", "id:k", "id:k", "id:id", "delete-wins", "sum", "prose")
		m, kind, in := jsonMerge, e.oneOf("plain", "plain", "stamps", "own rules"), withConfig(conflict(base, older, newer), config)
		switch kind {
		case "own rules":
			m, in = withOwnRules, withConfig(in, "wrap")
		case "stamps":
			in = e.stamped(t, m, in, e.rawEdited(newer, edits, 1))
		}
		short, err := m.Resolve(t.Context(), in)
		require.NoError(t, err)
		full, err := m.Resolve(t.Context(), withoutShortcut(in))
		require.NoError(t, err)
		where := fmt.Sprintf("%s, %s\nbase  %s\nolder %s\nnewer %s", kind, config, base, older, newer)
		require.Equal(t, describeVerdict(full), describeVerdict(short), strings.ReplaceAll(where, padding, ""))
		if short.Fuel+40_000 < full.Fuel {
			taken[kind]++
			taken["overlaps"] += min(short.NumOverlaps, 1)
		}
	}
	t.Log("shortcuts in", numCases, "cases:", taken)
	for kind, least := range map[string]int{"plain": numCases / 10, "stamps": numCases / 30, "own rules": numCases / 30, "overlaps": numCases / 300} {
		require.Greater(t, taken[kind], least, kind)
	}
}

func TestTheShortcutHasTheLimitOnLevelsOfTheFullMerge(t *testing.T) {
	m := load(t, examples.JSONMerge())
	nested := func(n int, inner string) string { return strings.Repeat(`{"a":`, n) + inner + strings.Repeat("}", n) }
	for _, shared := range []int{1, 24, 25} {
		for levels, kind := range map[int]plugins.Kind{100: plugins.Set, 101: plugins.Failed} {
			in := conflict(nested(shared, "0"), nested(levels, `"some words"`), nested(levels, `"other words"`))
			in.Config = fmt.Appendf(nil, `{%q:"text"}`, strings.Repeat("/a", levels))
			require.Equal(t, outcomeOf(t, m, withoutShortcut(in)), outcomeOf(t, m, in))
			v, err := m.Resolve(t.Context(), in)
			require.NoError(t, err)
			require.Equal(t, kind, v.Kind)
		}
	}
}

func describeVerdict(v plugins.Verdict) string {
	return fmt.Sprintf("%v %s %s %d %q", v.Kind, v.Message, v.Value, v.NumOverlaps, v.Overlaps)
}

// stamped gives an input the stamps of both sides' edits, and of a later change back. It leaves one that is not JSON.
func (e *editor) stamped(t *testing.T, m *plugins.Module, in plugins.Input, detour string) plugins.Input {
	t.Helper()
	base, older, newer := string(in.Base.Value), string(in.Versions[0].Value), string(in.Versions[1].Value)
	saves := []save{{base, older, 1}, {base, newer, 2}, {e.oneOf(older, detour), newer, 3}}
	key := newStampedKey(t, m, string(in.Config))
	for _, s := range saves {
		if _, err := m.ListChanges(t.Context(), editOf(key.config, s.base, s.value)); err != nil {
			return in
		}
		key.accept(s, s.time)
	}
	if e.IntN(2) == 0 {
		return key.input(save{base, newer, 3}, saves[0])
	}
	return key.input(save{base, older, 4}, saves[1])
}

// smallEdits returns documents of about size bytes, in which the older side has made several edits, and the newer one.
func smallEdits(size, numOlder int) map[string]plugins.Input {
	const rules = `{"/body":"prose"}`
	r := rand.New(rand.NewPCG(1, 1))
	encoded := func(bytes int) string {
		data := make([]byte, bytes*3/4)
		for i := range data {
			data[i] = byte(r.Uint32())
		}
		return base64.StdEncoding.EncodeToString(data)
	}
	member := func(bytes int) string { return fmt.Sprintf(`"%016x":"%s"`, r.Uint64(), encoded(bytes)) }
	var records, lines []string
	for len(records) < size/len(record(100, 0)) {
		records = append(records, record(len(records), 0))
	}
	for len(lines) < size/70 {
		lines = append(lines, fmt.Sprintf("Line %d of the minutes says what the team has decided about this", len(lines)))
	}
	edited := func(all []string, separator string, edit func(string) string, first, count int) string {
		all = slices.Clone(all)
		for k := range count {
			i := (first + k*len(all)/count) % len(all)
			all[i] = edit(all[i])
		}
		return strings.Join(all, separator)
	}
	list := func(first, count int) string {
		edit := func(s string) string { return strings.Replace(s, `"score":0`, `"score":17`, 1) }
		return `{"title":"Customers","items":[` + edited(records, ",", edit, first, count) + `]}`
	}
	note := func(first, count int, typed string) string {
		return `{"title":"Minutes","body":"` + edited(lines, `\n`, func(s string) string { return s + typed }, first, count) + `"}`
	}
	members := []string{member(size - 25*60)}
	for range 25 {
		members = append(members, member(40))
	}
	field := func(added int) string {
		all := slices.Clone(members)
		for range added {
			all = append(all, member(40))
		}
		return `{"title":"Minutes","doc":{` + strings.Join(all, ",") + `}}`
	}
	third := len(lines) / 3
	return map[string]plugins.Input{
		"records":  withConfig(conflict(list(0, 0), list(len(records)/3, numOlder), list(2*len(records)/3+1, 1)), rules),
		"prose":    withConfig(conflict(note(0, 0, ""), note(third, numOlder, " a"), note(2*third+1, 1, " b")), rules),
		"one line": withConfig(conflict(note(0, 0, ""), note(third, numOlder, " a"), note(third, 1, " b")), rules),
		"Yjs":      withConfig(conflict(field(0), field(numOlder), field(1)), rules),
	}
}

// releasedJSONMerge returns the module of release 0.3.0.
func releasedJSONMerge(tb testing.TB) *plugins.Module {
	tb.Helper()
	module, err := os.ReadFile("../../../../testdata/handlers/json-merge-0.3.0.wasm")
	require.NoError(tb, err)
	return load(tb, module)
}

func TestSmallEditsOf100kBNeedAFractionOfTheFuelOfRelease030(t *testing.T) {
	m, released := load(t, examples.JSONMerge()), releasedJSONMerge(t)
	for numOlder, least := range map[int]map[string]float64{
		1:  {"records": 8, "prose": 8, "one line": 8, "Yjs": 8},
		30: {"records": 4, "prose": 6.5, "one line": 6.5, "Yjs": 6.5},
	} {
		for name, in := range smallEdits(100_000, numOlder) {
			before, after := merge(t, released, in), merge(t, m, in)
			require.Equal(t, describeVerdict(before), describeVerdict(after), name)
			ratio := float64(before.Fuel) / float64(after.Fuel)
			t.Logf("%s, %d and 1 edits: %d units of fuel instead of %d, %.1f times less", name, numOlder, after.Fuel, before.Fuel, ratio)
			require.GreaterOrEqual(t, ratio, least[name], name)
		}
	}
}

// BenchmarkSmallEdits merges and lists small edits, with today's module and with that of 0.3.0.
func BenchmarkSmallEdits(b *testing.B) {
	modules := map[string]*plugins.Module{"today": load(b, examples.JSONMerge()), "0.3.0": releasedJSONMerge(b)}
	for _, size := range []int{5000, 100_000} {
		inputs := smallEdits(size, 1)
		for _, name := range slices.Sorted(maps.Keys(inputs)) {
			in := inputs[name]
			edit := editOf(string(in.Config), string(in.Base.Value), string(in.Versions[1].Value))
			for _, release := range slices.Sorted(maps.Keys(modules)) {
				b.Run(fmt.Sprintf("%dkB/%s/merge/%s", size/1000, name, release), func(b *testing.B) {
					reportFuel(b, func(context.Context) uint64 { return merge(b, modules[release], in).Fuel })
				})
				b.Run(fmt.Sprintf("%dkB/%s/list/%s", size/1000, name, release), func(b *testing.B) {
					reportFuel(b, func(ctx context.Context) uint64 {
						changes, err := modules[release].ListChanges(ctx, edit)
						require.NoError(b, err)
						return changes.Fuel
					})
				})
			}
		}
	}
}

func reportFuel(b *testing.B, call func(context.Context) uint64) {
	b.Helper()
	var fuel uint64
	began := processorTime(b)
	for b.Loop() {
		fuel = call(b.Context())
	}
	b.ReportMetric(float64(fuel), "fuel/op")
	b.ReportMetric(float64((processorTime(b)-began).Microseconds())/float64(b.N), "processor-µs/op")
}
