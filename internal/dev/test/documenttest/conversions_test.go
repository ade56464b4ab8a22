package documenttest_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

func quoted(text string) string {
	encoded, _ := json.Marshal(text) //nolint:errchkjson // a string always has an encoding
	return string(encoded)
}

// withBothHandlers returns a function that merges three texts with both handlers, which must agree.
func withBothHandlers(t *testing.T) func(rule, base, older, newer string) plugins.Verdict {
	t.Helper()
	textMerge, jsonMerge := load(t, examples.TextMerge()), load(t, examples.JSONMerge())
	return func(rule, base, older, newer string) plugins.Verdict {
		config := fmt.Sprintf(`{"":%q}`, rule)
		got := merge(t, textMerge, withConfig(conflict(base, older, newer), config))
		inJSON := merge(t, jsonMerge, withConfig(conflict(quoted(base), quoted(older), quoted(newer)), config))
		require.Equal(t, string(got.Value), meaning(t, string(inJSON.Value)), "%s: %q, %q, %q", rule, base, older, newer)
		return got
	}
}

func TestAConversionLeavesTypedTextWhereItWasTyped(t *testing.T) {
	mergeTexts := withBothHandlers(t)
	replace := func(pattern, by string) func(string) string {
		return func(text string) string { return regexp.MustCompile(pattern).ReplaceAllString(text, by) }
	}
	strip := replace(`(?m)[ \t]+(\r?)$`, "$1")
	for name, c := range map[string]struct {
		base    string
		convert func(string) string
	}{
		"CRLF to LF":            {"milk\r\neggs\r\ntea", replace("\r\n", "\n")},
		"LF to CRLF":            {"milk\neggs\ntea", replace("\n", "\r\n")},
		"mixed line ends":       {"milk\r\neggs\ntea", replace("\r\n", "\n")},
		"trailing blanks":       {"milk  \neggs\t\ntea ", strip},
		"blanks before CRLF":    {"milk \r\neggs \r\ntea \r\n", strip},
		"tabs to four spaces":   {"\tmilk\n\t\teggs\n\ttea\n", replace("\t", "    ")},
		"tabs to two spaces":    {"\tmilk\n\t\teggs\n\ttea\n", replace("\t", "  ")},
		"tabs within lines":     {"1\tmilk\n2\teggs\n3\ttea\n", replace("\t", "    ")},
		"tab stops":             {"1\tmilk\n2\teggs\n3\ttea\n", replace("\t", "       ")},
		"spaces to tabs":        {"    milk\n        eggs\n    tea\n", replace("    ", "\t")},
		"a last end added":      {"milk\ntea\neggs", replace(`\z`, "\n")},
		"a last end removed":    {"milk\ntea\neggs\n", replace(`\n\z`, "")},
		"a mark added":          {"milk\neggs\ntea", replace(`\A`, "\ufeff")},
		"a mark removed":        {"\ufeffmilk\neggs\ntea", replace("\ufeff", "")},
		"all of that, together": {"\ufeff\tmilk \r\n\teggs \r\n\ttea ", strings.NewReplacer("\ufeff", "", "\t", "  ", " \r\n", "\n", "tea ", "tea\n").Replace},
	} {
		for _, typed := range [][2]string{{"$0 2l", "$0 x6"}, {"fresh $0", "six $0"}} {
			typeMilk, typeEggs := replace("milk", typed[0]), replace("eggs", typed[1])
			want := c.convert(typeMilk(typeEggs(c.base)))
			for _, rule := range []string{"lines", "text", "prose"} {
				where := fmt.Sprintf("%s, %s, %q", name, rule, typed)
				milk, eggs := typeMilk(c.base), typeEggs(c.base)
				for _, sides := range [][2]string{{c.convert(milk), c.convert(eggs)}, {c.convert(eggs), c.convert(milk)}} {
					got := mergeTexts(rule, c.base, sides[0], sides[1])
					require.Equal(t, want, string(got.Value), where)
					require.Empty(t, got.Overlaps, where)
				}
				// The line that was typed without the tool keeps its trailing blanks.
				for _, sides := range [][2]string{{c.convert(milk), eggs}, {eggs, c.convert(milk)}, {milk, c.convert(eggs)}} {
					got := mergeTexts(rule, c.base, sides[0], sides[1])
					require.Equal(t, strip(want), strip(string(got.Value)), "%s: %q", where, sides)
					mayBeEnter := name == "a last end added" && rule == "prose" // at the place where the other side types
					require.True(t, len(got.Overlaps) == 0 || mayBeEnter, "%s: %q", where, sides)
				}
			}
		}
	}
}

func TestProseTellsTypingFromConversions(t *testing.T) {
	mergeTexts := withBothHandlers(t)
	for name, c := range map[string]struct{ base, older, newer, want string }{
		"a line after a removed last end":   {"milk\neggs\n", "milk 2l\neggs", "milk\neggs\ntea\n", "milk 2l\neggs\ntea"},
		"a line before an added last end":   {"milk", "fresh milk\n", "milk\ntea\n", "fresh milk\ntea\n"},
		"a word after a stripped blank":     {"milk \neggs ", "milk\neggs x6", "milk 2l\neggs", "milk 2l\neggs x6"},
		"both convert the only CRLF":        {"milk\r\neggs", "milk 2l\neggs", "milk\neggs x6", "milk 2l\neggs x6"},
		"both convert two tabs":             {"\tmilk\n\teggs", "  milk 2l\n  eggs", "  milk\n  eggs x6", "  milk 2l\n  eggs x6"},
		"the removal of the only CRLF":      {"a\nb\r\nc", "a\nc\nd", "e\r\na\nb\r\nc", "e\r\na\nc\nd"},
		"a join at the only CRLF":           {"a\r\nb\nc", "ab\nc\nd", "e\r\na\r\nb\nc", "e\r\nab\nc\nd"},
		"a space that has just been typed":  {"milk \ntea \neggs", "milk\ntea\neggs", "milk \ntea \neggs ", "milk\ntea\neggs "},
		"a word after the only blank":       {"buy \ntea", "buy milk\ntea", "buy \ntea ", "buy milk\ntea "},
		"both add only a last end":          {"milk", "milk\n", "milk\n", "milk\n"},
		"one presses Enter, and one types":  {"milk", "milk\n", "milk 2l\n", "milk 2l\n\n"},
		"the removal of the only tab's row": {"a\tb\nc\n", "c\n", "a\tb\nc\nd\te\n", "c\nd\te\n"},
	} {
		require.Equal(t, c.want, string(mergeTexts("prose", c.base, c.older, c.newer).Value), name)
	}
}

func TestRemovingTheOnlyTabLeavesTheOtherSidesTabs(t *testing.T) {
	mergeTexts := withBothHandlers(t)
	for _, rule := range []string{"lines", "text", "prose"} {
		got := mergeTexts(rule, "a\t\nb\n", "a\nb\n", "a\t\nb\nc\td\n")
		require.Equal(t, "a\nb\nc\td\n", string(got.Value), rule)
	}
}

// pressKeys types up to four keys at the end of a line. A '\b' is Backspace.
func pressKeys(random *rand.Rand, text, keys string) string {
	lines := strings.Split(text, "\n")
	before := strings.Join(lines[:1+random.IntN(len(lines))], "\n")
	after := text[len(before):]
	for range 1 + random.IntN(4) {
		if key := keys[random.IntN(len(keys))]; key == '\b' {
			before = before[:max(len(before)-1, 0)]
		} else {
			before += string(key)
		}
	}
	return before + after
}

// Release 0.3.0 knew no conversions of prose. It counted a line break twice if both sides had typed it, so only one does.
func TestTypingIsNotTakenForAConversion(t *testing.T) {
	released, err := os.ReadFile("../../../../testdata/handlers/text-merge-0.3.0.wasm")
	require.NoError(t, err)
	withoutConversions, mergeTexts := load(t, released), withBothHandlers(t)
	random := rand.New(rand.NewPCG(1, 1))
	for _, base := range []string{"milk", "milk\n", "buy \ntea", "milk\nbuy ", "milk\t\ntea\n", "\tmilk\n\t", "milk\n \n"} {
		for range 60 {
			older, newer := pressKeys(random, base, "  \t\n\n\b\b\bxy"), pressKeys(random, base, "  \t\b\b\bxy")
			if random.IntN(2) == 0 {
				older, newer = newer, older
			}
			want := merge(t, withoutConversions, withConfig(conflict(base, older, newer), `{"":"prose"}`))
			got := mergeTexts("prose", base, older, newer)
			require.Equal(t, string(want.Value), string(got.Value), "%q, %q, %q", base, older, newer)
			require.Equal(t, want.Overlaps, got.Overlaps, "%q, %q, %q", base, older, newer)
		}
	}
}

func TestAConversionAtTheHundredthLevelFitsOnTheStack(t *testing.T) {
	m := load(t, examples.JSONMerge())
	nested := func(text string) string {
		return strings.Repeat(`{"a":`, 100) + quoted(text) + strings.Repeat("}", 100)
	}
	for _, rule := range []string{"lines", "text", "prose"} {
		in := conflict(nested("\tmilk\r\n\teggs"), nested("  milk 2l\n  eggs"), nested("  milk\n  eggs x6"))
		got := merge(t, m, withConfig(in, fmt.Sprintf(`{%q:%q}`, strings.Repeat("/a", 100), rule)))
		require.Equal(t, nested("  milk 2l\n  eggs x6"), string(got.Value), rule)
	}
}
