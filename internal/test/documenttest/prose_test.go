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
