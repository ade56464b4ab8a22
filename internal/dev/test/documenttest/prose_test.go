package documenttest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/plugins/examples"
)

// sentence makes new words, each with a space or a line end after it.
func (e *editor) sentence(words int) (out []string) {
	for range words {
		e.made++
		out = append(out, fmt.Sprintf("w%dx%s", e.made, []string{" ", " ", " ", " ", ". ", "\n\n"}[e.IntN(6)]))
	}
	return out
}

// typedInto inserts up to three runs of words at any places, and returns them too.
func (e *editor) typedInto(words []string) (text string, runs []string) {
	words = slices.Clone(words)
	for range 1 + e.IntN(3) {
		run := strings.Join(e.sentence(1+e.IntN(4)), "")
		words, runs = slices.Insert(words, e.IntN(len(words)+1), run), append(runs, run)
	}
	return strings.Join(words, ""), runs
}

func sortedBytes(texts ...string) []byte {
	return slices.Sorted(slices.Values([]byte(strings.Join(texts, ""))))
}

func TestProseKeepsEverythingThatWasTypedOnceAndInOnePiece(t *testing.T) {
	textMerge, jsonMerge := load(t, examples.TextMerge()), load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		words := e.sentence(1 + e.IntN(30))
		base := strings.Join(words, "")
		older, byOlder := e.typedInto(words)
		newer, byNewer := e.typedInto(words)
		got := string(merge(t, textMerge, withConfig(conflict(base, older, newer), prose)).Value)
		where := fmt.Sprintf("base   %q\nolder  %q\nnewer  %q\nresult %q", base, older, newer, got)
		require.Equal(t, sortedBytes(slices.Concat(words, byOlder, byNewer)...), sortedBytes(got), where)
		for _, run := range slices.Concat(byOlder, byNewer) {
			require.Contains(t, got, strings.TrimRight(run, ". \n"), where)
		}
		inJSON := merge(t, jsonMerge, withConfig(conflict(e.encoded(base), e.encoded(older), e.encoded(newer)), prose))
		require.Equal(t, got, meaning(t, string(inJSON.Value)))
	})
}

func TestProseMergesAParagraphThatBothSidesHaveSplit(t *testing.T) {
	m := load(t, examples.TextMerge())
	for _, halves := range [][2]string{{"We meet at the station at noon. ", "Be there."}, {"Hello. ", "We meet at the station at noon."}} {
		with := func(typed string) string { return halves[0] + typed + halves[1] + "\n\nRegards\n" }
		for _, c := range []struct{ older, newer, want string }{
			{"Bring tea\n\n", "Call me\n\n", "Bring tea\n\nCall me\n\n"},
			{"Bring tea\n\n", "Bring tea\n\n", "Bring tea\n\n"},
			{"\n\n", "\n\n", "\n\n"},
		} {
			got := merge(t, m, withConfig(conflict(with(""), with(c.older), with(c.newer)), prose))
			require.Equal(t, with(c.want), string(got.Value))
		}
	}
}

func TestProseKeepsEveryNewWordWhateverTheOtherSideRemoves(t *testing.T) {
	m := load(t, examples.TextMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		words := e.sentence(1 + e.IntN(20))
		var versions, typed []string
		for range 2 {
			from := e.IntN(len(words))
			added := e.sentence(e.IntN(4))
			for i := range added {
				added[i] = strings.NewReplacer("w", "new", "x", "er").Replace(added[i])
			}
			versions = append(versions, strings.Join(slices.Replace(slices.Clone(words), from, min(from+e.IntN(6), len(words)), added...), ""))
			typed = append(typed, added...)
		}
		got := string(merge(t, m, withConfig(conflict(strings.Join(words, ""), versions...), prose)).Value)
		for _, word := range typed {
			require.Equal(t, 1, strings.Count(got, strings.TrimRight(word, ". \n")), "%q of base %q\nversions %q\nresult %q", word, strings.Join(words, ""), versions, got)
		}
	})
}

// The characters share many of their bytes and code points, so a merge that splits them makes others.
func TestProseSplitsNoCharacter(t *testing.T) {
	m := load(t, examples.JSONMerge())
	characters := []string{"👨‍👩‍👧", "👨‍👩‍👦", "👍🏻", "👍🏿", "🇩🇪", "🇩🇰", "🇪🇸", "e\u0301", "e\u0300", "1️⃣", "猫", "献", "กี่", "กั", "कि", "की", "\"", "\r\n", " "}
	forEditors(t, func(t *rapid.T, e *editor) {
		some := func(n int) (out []string) {
			for range n {
				out = append(out, characters[e.IntN(len(characters))])
			}
			return out
		}
		base := some(1 + e.IntN(8))
		changed := func() string {
			from := e.IntN(len(base))
			return e.encoded(strings.Join(slices.Replace(slices.Clone(base), from, from+e.IntN(2), some(e.IntN(3))...), ""))
		}
		in := withConfig(conflict(plain(strings.Join(base, "")), changed(), changed()), prose)
		got, _ := meaning(t, string(merge(t, m, in).Value)).(string)
		for rest := got; rest != ""; {
			at := slices.IndexFunc(characters, func(c string) bool { return strings.HasPrefix(rest, c) })
			require.GreaterOrEqual(t, at, 0, "%q of %s and %s", got, in.Versions[0].Value, in.Versions[1].Value)
			rest = rest[len(characters[at]):]
		}
	})
}

func TestTextKeepsEveryWordThatWasInserted(t *testing.T) {
	m := load(t, examples.TextMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		words := e.sentence(1 + e.IntN(30))
		base := strings.Join(words, "")
		older, byOlder := e.typedInto(words)
		newer, byNewer := e.typedInto(words)
		v := merge(t, m, conflict(base, older, newer))
		got := strings.Fields(string(v.Value))
		for word := range strings.FieldsSeq(strings.Join(slices.Concat(words, byOlder, byNewer), "")) {
			require.Contains(t, got, word, "base   %q\nolder  %q\nnewer  %q\nresult %q", base, older, newer, v.Value)
		}
	})
}

func TestProseOrdersInsertionsThatMeetWhicheverIsOlder(t *testing.T) {
	textMerge, jsonMerge := load(t, examples.TextMerge()), load(t, examples.JSONMerge())
	inCard := func(text string) string { return `{"cards":[{"id":1,"notes":` + plain(text) + `}]}` }
	for name, c := range map[string]struct{ base, one, other, want string }{
		"a word before a line":            {"Notes:\nbook ", "Notes:\nbook t", "Notes:\nbook \nsend ", "Notes:\nbook t\nsend "},
		"a space before a line":           {"Notes:\nbook", "Notes:\nbook ", "Notes:\nbook\nsend ", "Notes:\nbook \nsend "},
		"punctuation before a space":      {"Hello", "Hello,", "Hello Bob", "Hello, Bob"},
		"a word before a split":           {"a c", "a b c", "a\n c", "a b\n c"},
		"a line above an empty one":       {"Notes:\n", "Notes:\nsend ", "Notes:\nbook \n", "Notes:\nbook \nsend "},
		"a line below an empty one":       {"Notes:\n", "Notes:\nbook ", "Notes:\n\n", "Notes:\nbook \n"},
		"a line above a new first word":   {"Hi\ncat", "Hi\nThe cat", "Hi\n\ncat", "Hi\n\nThe cat"},
		"the same at the top":             {"cat", "The cat", "Title\ncat", "Title\nThe cat"},
		"a line after a removed one":      {"a\nc\n", "a\nb\nc\n", "c\n", "b\nc\n"},
		"the same gap":                    {"a\nb\n", "a\n\nb\n", "a\n\nb\n", "a\n\nb\n"},
		"the same finished line":          {"a", "a\nmilk", "a\nmilk", "a\nmilk"},
		"a word that ends a new line too": {"read ", "read notes", "read \nsend notes", "read notes\nsend notes"},
		"the same gaps and a word":        {"a\nb\nc\nd\n", "a\n\nb\n\nc\n\nd\n", "a\n\nb\n\nc\n\nd e\n", "a\n\nb\n\nc\n\nd e\n"},
		"one of several gaps":             {"a\nb\nc\n", "a\n\nb\n\nc\n", "a\n\nb\nc\n", "a\n\nb\n\nc\n"},
		"the same splits and a word":      {"a. b. c", "a. \nb. \nc", "a. \nb. \nc d", "a. \nb. \nc d"},
		"the same revision and a word":    {"a\nb\nc\nd\n", "A\nb\n\nc\nd\n", "A\nb\n\nc\nd e\n", "A\nb\n\nc\nd e\n"},
		"the same revision from each":     {"a\nb\nc\n", "A\nb\n\nc\n", "A\nb\n\nc\n", "A\nb\n\nc\n"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, lineEnd := range []string{"\n", "\r\n"} {
				with := strings.NewReplacer("\n", lineEnd).Replace
				for _, v := range [][2]string{{with(c.one), with(c.other)}, {with(c.other), with(c.one)}} {
					got := merge(t, textMerge, withConfig(conflict(with(c.base), v[0], v[1]), prose))
					require.Equal(t, with(c.want), string(got.Value))
					got = merge(t, jsonMerge, withConfig(conflict(inCard(with(c.base)), inCard(v[0]), inCard(v[1])), `{"/cards/*/notes":"prose"}`))
					require.JSONEq(t, inCard(with(c.want)), string(got.Value))
				}
			}
		})
	}
}

func TestProseRepeatsANumberOnlyIfItWasReplaced(t *testing.T) {
	m := load(t, examples.TextMerge())
	for _, c := range []struct{ base, older, newer, want string }{
		{"03", "031", "039", "031 9"},
		{"03", "08 3", "030", "08 30"},
		{"03 80 now", "03 89 0 now", "03 801 now", "03 89 01 now"},
		{"10", "20", "15", "20 15"},
		{"5", "15", "25", "15 25"},
		{"10", "100", "105", "100 105"},
		{"55512", "555123", "555129", "555123 9"},
		{"10", "100", "110", "100 110"},
	} {
		got := merge(t, m, withConfig(conflict("Call "+c.base, "Call "+c.older, "Call "+c.newer), prose))
		require.Equal(t, "Call "+c.want, string(got.Value))
		require.NotEmpty(t, got.Overlaps)
	}
}
