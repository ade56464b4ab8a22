package documenttest_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

const noteRule = `{"/note":"prose"}`

// A typedByte is a byte of a string with its ID.
type typedByte struct {
	value   byte
	author  string
	counter int
}

// A note is a string as a page that writes runs knows it.
type note []typedByte

// hashOfRun is the hash in testdata/FORMATS.md. It continues from one part to the next.
func hashOfRun(parts ...string) string {
	hash := uint32(0x811c9dc5)
	for _, part := range parts {
		for rest := []byte(part); len(rest) > 0; {
			word, size := uint32(rest[0]), 1
			if len(rest) >= 4 {
				word, size = binary.LittleEndian.Uint32(rest), 4
			}
			hash = (hash ^ word) * 0x9e3779b1
			hash ^= hash >> 15
			rest = rest[size:]
		}
	}
	return fmt.Sprintf("%08x", hash)
}

// anonymous returns a string that has no runs.
func anonymous(text string) note { return note{}.spliceAs("~"+hashOfRun(text), 0, 0, 0, text) }

func (n note) spliceAs(author string, counter, from, to int, text string) note {
	added := make(note, len(text))
	for i := range added {
		added[i] = typedByte{text[i], author, counter + i}
	}
	return slices.Concat(n[:from], added, n[to:])
}

// edit replaces the first occurrence of old, which follows a prefix.
func (n note) edit(author int, prefix, old, text string) note {
	name, counter := fmt.Sprintf("%08x", author), 0
	for _, b := range n {
		if b.author == name {
			counter = max(counter, b.counter+1)
		}
	}
	from := strings.Index(n.text(), prefix+old) + len(prefix)
	return n.spliceAs(name, counter, from, from+len(old), text)
}

func (n note) text() string {
	text := make([]byte, len(n))
	for i, b := range n {
		text[i] = b.value
	}
	return string(text)
}

func (n note) runs() string {
	var runs []string
	for len(n) > 0 {
		length := 1
		for length < len(n) && n[length].author == n[0].author && n[length].counter == n[0].counter+length {
			length++
		}
		runs = append(runs, fmt.Sprintf("%s.%d.%d.%s", n[0].author, n[0].counter, length, hashOfRun(n[:length].text())))
		n = n[length:]
	}
	return strings.Join(runs, " ")
}

func (n note) document() string { return n.withText(n.text()) }

// withText returns the document after a program that knows no runs has changed the string.
func (n note) withText(text string) string {
	if len(n) == 0 {
		return withoutRuns(text)
	}
	return `{"note":` + plain(text) + `,"note~":"` + n.runs() + `"}`
}

func withoutRuns(text string) string { return `{"note":` + plain(text) + `}` }

func noteIn(t require.TestingT, v plugins.Verdict) string {
	var members map[string]any
	require.NoError(t, json.Unmarshal(v.Value, &members))
	text, _ := members["note"].(string)
	return text
}

func TestRunsDecideWhereTypingGoes(t *testing.T) {
	m := load(t, examples.JSONMerge())
	const anna, ben, carl = 1, 2, 3
	empty, old := note{}, anonymous("See you Monday.")
	started, monday := empty.edit(ben, "", "", "Bu"), empty.edit(carl, "", "", "See you Monday.")
	typo := started.edit(ben, "Bu", "", "x")
	for name, c := range map[string]struct {
		base, one, other, want string
		overlaps               int
	}{
		"an empty note":     {`{}`, empty.edit(anna, "", "", "Buy").document(), empty.edit(ben, "", "", "Call").document(), "BuyCall", 0},
		"the same letter":   {`{"note":""}`, empty.edit(anna, "", "", "t").document(), empty.edit(ben, "", "", "t").document(), "tt", 0},
		"two line breaks":   {withoutRuns(old.text()), old.edit(anna, "day.", "", "\n").document(), old.edit(ben, "day.", "", "\n").document(), "See you Monday.\n\n", 0},
		"a continuation":    {started.document(), started.edit(anna, "Bu", "", "Call").document(), started.edit(ben, "Bu", "", "y").document(), "BuyCall", 0},
		"a corrected typo":  {typo.document(), typo.edit(anna, "Bux", "", "Call").document(), typo.spliceAs("00000002", 3, 2, 3, "y").document(), "BuyCall", 0},
		"after a new word":  {monday.document(), monday.edit(anna, "Monday", "", " at 5").document(), monday.edit(ben, "", "Monday", "Friday").document(), "See you Friday at 5.", 0},
		"before a new word": {withoutRuns(old.text()), old.edit(ben, "you ", "", "on ").document(), old.edit(anna, "", "Monday", "Friday").document(), "See you on Friday.", 0},
		"two new words":     {monday.document(), monday.edit(anna, "", "Monday", "soon").document(), monday.edit(ben, "", "Monday", "Friday").document(), "See you soonFriday.", 1},
		"in a removed text": {monday.document(), monday.edit(anna, "you ", "", "é ").document(), withoutRuns(""), "é ", 1},
		"the same removal":  {monday.document(), monday.edit(anna, "", " you", "").document(), monday.edit(ben, "", " you", "").document(), "See Monday.", 0},

		"a program's change":  {monday.document(), monday.withText("Meet you Monday."), monday.edit(ben, "Monday", "", " at 5").document(), "Meet you Monday at 5.", 0},
		"a program's word":    {monday.document(), monday.withText("See you Tuesday."), monday.edit(ben, "", " Monday", "").document(), "See youTuesday.", 0},
		"a program's line":    {monday.document(), monday.withText("See you Monday.\nBye"), monday.edit(ben, "day.", "", " OK?").document(), "See you Monday. OK?\nBye", 0},
		"dropped runs":        {started.document(), withoutRuns("Bu"), started.edit(ben, "Bu", "", "y").document(), "Buy", 0},
		"a removal after it":  {monday.document(), withoutRuns("See you Monday. Bye"), monday.edit(ben, "", " you", "").document(), "See Monday. Bye", 0},
		"two programs":        {monday.document(), monday.withText("See you on Monday."), monday.withText("See you on Monday. Bye"), "See you on Monday. Bye", 0},
		"a program and both":  {monday.document(), monday.withText("See you on Monday."), monday.edit(anna, "", "", "Hi! ").withText("Hi! See you on Monday."), "Hi! See you on Monday.", 0},
		"an old page's merge": {started.withText("Bu Call"), started.withText("Bu all!"), started.edit(anna, "Bu", "", " Call").edit(ben, "Bu", "", "y").document(), "Buy all!", 0},
		"IDs for other texts": {`{"note":"."}`, empty.edit(anna, "", "", "a.").document(), empty.edit(anna, "", "", ".b").document(), "a.b", 0},
		"a split character":   {`{"note":"."}`, anonymous(".").edit(anna, "", "", "é").document(), anonymous(".").spliceAs("00000001", 1, 1, 1, "é").document(), "é.é", 0},
	} {
		t.Run(name, func(t *testing.T) {
			for _, sides := range [][]string{{c.one, c.other}, {c.other, c.one}} {
				got := merge(t, m, withConfig(conflict(c.base, sides...), noteRule))
				require.Equal(t, c.want, noteIn(t, got))
				require.Len(t, got.Overlaps, c.overlaps)
			}
		})
	}
}

// The sample has a base, two edits of it by pages, and their merge.
func TestTheStoredSampleOfRunsIsMergedByThem(t *testing.T) {
	sample, err := os.ReadFile("../../../../clients/javascript/test/testdata/runs.jsonl")
	require.NoError(t, err)
	documents := strings.Split(string(sample), "\n")
	got := merge(t, load(t, examples.JSONMerge()), withConfig(conflict(documents[0], documents[1], documents[2]), noteRule))
	require.Equal(t, documents[3], string(got.Value))
	require.JSONEq(t, `{"note":"To do: Buy milk 🥛Call the café"}`, string(textruns.Parse(noteRule).Strip(got.Value)))
}

func TestOnlyRunsBesideProseAreRuns(t *testing.T) {
	m := load(t, examples.JSONMerge())
	one, other := note{}.edit(1, "", "", "a").document(), note{}.edit(2, "", "", "b").document()
	tooMany := strings.TrimSpace(strings.Repeat("00000001.0.1.00000000 ", 1025))
	for name, c := range map[string]struct{ config, other string }{
		"another rule":   {`{"/note":"text"}`, other},
		"a hidden rule":  {`{"/*":"prose","/note":"lines","/note~0":"manual"}`, other},
		"another string": {noteRule, `{"note":"b","note~":"secret"}`},
		"a number":       {noteRule, `{"note":"b","note~":7}`},
		"too many":       {noteRule, `{"note":"b","note~":"` + tooMany + `"}`},
	} {
		v, err := m.Resolve(t.Context(), withConfig(conflict(`{}`, one, c.other), c.config))
		require.NoError(t, err)
		require.Contains(t, strings.Join(v.Overlaps, " ")+v.Message, "/note~0", name)
	}
	v, err := m.Resolve(t.Context(), withConfig(conflict(`{}`, one, other), `{"/note":["prose","manual"]}`))
	require.NoError(t, err)
	require.Contains(t, v.Message, `overlap at "/note"`)
}

func TestRunsGoWithTheirString(t *testing.T) {
	m := load(t, examples.JSONMerge())
	base := note{}.edit(1, "", "", "a")
	typed := base.edit(1, "a", "", "b")
	for _, other := range []string{`{}`, `{"note":null}`} {
		got := merge(t, m, withConfig(conflict(base.document(), typed.document(), other), `{"/note":["prose","delete-wins"]}`))
		require.JSONEq(t, other, string(got.Value))
		require.Equal(t, []string{"/note"}, got.Overlaps)
	}
	card := func(n note) string { return `{"id":1,` + n.document()[1:] }
	got := merge(t, m, withConfig(conflict(`{"todo":[`+card(base)+`],"done":[]}`, `{"todo":[`+card(typed)+`],"done":[]}`,
		`{"todo":[],"done":[`+card(base.edit(2, "a", "", "c"))+`]}`), `{"/*/*/note":"prose"}`))
	require.JSONEq(t, `{"todo":[],"done":[`+card(typed.edit(2, "ab", "", "c"))+`]}`, string(got.Value))
}

func TestOwnRulesDoNotSeeRuns(t *testing.T) {
	base := note{}.edit(1, "", "", "a")
	older, newer := base.edit(1, "a", "", "b"), base.edit(2, "", "", "c")
	in := conflict(base.document(), older.document(), newer.document())
	around := load(t, rulesplugin.Module(`{"":"own","/note":"prose"}`))
	const sides = `[{"note":"ab"},{"note":"ca"},{"note":"a"}] 0 []`
	require.Equal(t, sides, outcomeOf(t, around, withConfig(in, "sides"))) //nolint:testifylint // an outcome only begins with JSON
	merged := older.edit(2, "", "", "c").document() + " 0 []"
	require.Equal(t, merged, outcomeOf(t, around, in))

	inList := func(n note) string { return "[" + n.document() + "]" }
	wrapping := load(t, rulesplugin.Module(`{"":"own","/*/note":"prose","/*/*/note":"prose"}`))
	got := outcomeOf(t, wrapping, withConfig(conflict(inList(base), inList(older), inList(newer)), "wrap"))
	require.Equal(t, "["+inList(older.edit(2, "", "", "c"))+"] 0 []", got, "a string that the rule keeps has its runs")

	beside := load(t, rulesplugin.Module(`{"/*":"own","/note":"prose"}`))
	require.Equal(t, merged, outcomeOf(t, beside, withConfig(in, "trap")))
	same := conflict(base.document(), older.document(), older.document())
	require.Equal(t, older.document()+" 0 []", outcomeOf(t, beside, withConfig(same, "trap")))
}

func TestRunsHaveNoStamps(t *testing.T) {
	m, typed := load(t, examples.JSONMerge()), note{}.edit(1, "", "", "a")
	changes := func(base, value string) any {
		listed, err := m.ListChanges(t.Context(), plugins.Edit{Base: []byte(base), Value: []byte(value), Config: []byte(noteRule)})
		require.NoError(t, err)
		return listed.List
	}
	longer := typed.edit(1, "a", "", "b")
	require.Equal(t, changes(withoutRuns("a"), withoutRuns("ab")), changes(typed.document(), longer.document()))
	require.Equal(t, changes(`{}`, withoutRuns("a")), changes(`{}`, typed.document()))
	require.Equal(t, changes(withoutRuns("a"), `{}`), changes(typed.document(), `{}`))
	require.NotEmpty(t, changes(typed.document(), `{"note":"a","note~":"secret"}`))
}

// A byte order mark before the base makes the shortcut decline, and so does another order of the members.
func TestRandomTypingIsMergedExactlyInAnyLayout(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		counter := 0
		edit := func(n note, author int) note {
			for range e.IntN(5) {
				from, text := e.IntN(len(n)+1), "ab \n\"a"[e.IntN(7):]
				n = n.spliceAs(fmt.Sprintf("%08x", author), counter, from, min(from+e.IntN(3), len(n)), text)
				counter += len(text)
			}
			return n
		}
		base := edit(edit(anonymous("a b\nab"), 1), 2)
		older, newer := edit(base, 1), edit(base, 2)
		got := merge(t, m, withConfig(conflict(base.document(), older.document(), newer.document()), noteRule))
		kept := slices.DeleteFunc(slices.Concat(older, newer), func(b typedByte) bool { return slices.Contains(base, b) })
		kept = append(kept, slices.DeleteFunc(slices.Clone(base), func(b typedByte) bool {
			return !slices.Contains(older, b) || !slices.Contains(newer, b)
		})...)
		require.ElementsMatch(t, []byte(kept.text()), []byte(noteIn(t, got)))

		full := merge(t, m, withConfig(conflict("\uFEFF"+base.document(), older.document(), newer.document()), noteRule))
		require.Equal(t, string(full.Value), string(got.Value))
		require.Equal(t, full.Overlaps, got.Overlaps)
		if len(base) > 0 {
			reversed := `{"note~":"` + base.runs() + `",` + withoutRuns(base.text())[1:]
			require.JSONEq(t, string(got.Value), string(merge(t, m, withConfig(conflict(reversed, older.document(), newer.document()), noteRule)).Value))
		}
	})
}

func BenchmarkTypingInANote(b *testing.B) {
	m := load(b, examples.JSONMerge())
	for _, lines := range []int{125, 2500} {
		var text strings.Builder
		for i := range lines {
			fmt.Fprintf(&text, "Item %d was discussed, and is agreed.\n", i)
		}
		base := anonymous(text.String())
		for i := range 30 {
			base = base.edit(i, fmt.Sprintf("Item %d ", 4*i), "", "typed")
		}
		older, newer := base.edit(1, "Item 4 typed", "", "a"), base.edit(2, "Item 8 typed", "", "b")
		for name, in := range map[string]plugins.Input{
			"runs":  conflict(base.document(), older.document(), newer.document()),
			"plain": conflict(withoutRuns(base.text()), withoutRuns(older.text()), withoutRuns(newer.text())),
		} {
			b.Run(fmt.Sprintf("%d lines/%s", lines, name), func(b *testing.B) {
				for b.Loop() {
					b.ReportMetric(float64(merge(b, m, withConfig(in, noteRule)).Fuel), "fuel")
				}
			})
		}
	}
}
