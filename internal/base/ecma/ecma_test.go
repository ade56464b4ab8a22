package ecma_test

import (
	"regexp"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/ecma"
)

func compile(t *testing.T, text string) ecma.Matcher {
	t.Helper()
	parsed, err := ecma.Parse(text)
	require.NoError(t, err, text)
	matcher, err := parsed.Compile()
	require.NoError(t, err, text)
	return matcher
}

func TestPatternsMatchAsInJavaScript(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ pattern, matching, other string }{
		{`^[\u00C0-\u00FF]$`, "À", "A"},
		{`^\uD83D\uDE00\u{1F600}$`, "😀😀", "😀"},
		{`^\\u00C0$`, `\u00C0`, "À"},
		{`^\s+$`, "\u3000\v\ufeff", "\u0085"},
		{`^[^\s-]\S[\S]$`, "abc", "ab\u00a0"},
		{`^.[.]$`, "😀.", "\r."},
		{`^[^]\cJ[\b]|[]`, "\n\n\b", "a"},
		{`^\p{Script=Greek}\p{Letter}\P{gc=Lu}$`, "αbc", "abc"},
		{`^(?<ahead>a)b$`, "ab", "b"},
		{`^(?!\.)(?!.*\.\.)[a-z.]+$`, "a.b", "a..b"},
		{`^(?=.*\d)(?=.*[A-Z]).{3,}$`, "a1B", "a1b"},
		{`^(?:(?!ab).)*$`, "bba", "bab"},
		{`(?<=\bab)c(?<!^...)`, " abc", "abc"},
		{`a(?=b(?<!cab)$)`, "dab", "cab"},
		{`^(?=(a*)*b)`, "aab", strings.Repeat("a", 10_000)},
		{`^[^]*[.!?]$`, "Hello.", "Hello"},
		{`^[^][a-z][^]$`, "]a\n", "A"},
		{`^(?:[]|[ab])$`, "a", "|"},
		{`^\[[^]+\][0-9]$`, "[a]1", "[a"},
		{`^\p{sc=Latn}\P{Script=Grek}[\p{sc=Cyrl}\p{sc=Olck}]$`, "abᱚ", "aβᱚ"},
		// Only RE2 has these.
		{`^[][][^][]$`, "[a", "[]"},
		{`^[^]([]$`, "a", "("},
		{`(?is)\Aa.\z`, "A\n", "A"},
		{`^[[:alpha:].][^]]\Q.\s\E\12$`, "ab.\\s\n", "a].\\s\n"},
		{`^[\s-x]$`, "-", "a"},
	} {
		matcher := compile(t, c.pattern)
		require.True(t, matcher.MatchString(c.matching), c.pattern)
		require.False(t, matcher.MatchString(c.other), c.pattern)
	}
}

func TestEveryScriptHasItsCharacters(t *testing.T) {
	t.Parallel()
	for name, table := range unicode.Scripts {
		inside, outside := compile(t, `\p{sc=`+name+`}`), compile(t, `[\P{Script=`+name+`}]`)
		var edges []rune
		for _, r := range table.R16 {
			edges = append(edges, rune(r.Lo), rune(r.Hi))
		}
		for _, r := range table.R32 {
			edges = append(edges, rune(r.Lo), rune(r.Hi))
		}
		for _, edge := range edges {
			for r := max(edge-1, 0); r <= edge+1; r++ {
				require.Equal(t, unicode.Is(table, r), inside.MatchString(string(r)), "%s %U", name, r)
				require.NotEqual(t, unicode.Is(table, r), outside.MatchString(string(r)), "%s %U", name, r)
			}
		}
	}
}

func TestErrorsNameWhatIsNotSupported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ pattern, want, corrected string }{
		{`([ab])\1`, "backreferences", `aa|bb`},
		{`(?<x>a)\k<x>`, "backreferences", `aa`},
		{`\p{Emoji}`, `property \p{Emoji}`, `[\u{1F600}-\u{1F64F}]`},
		{`\p{scx=Latn}`, "a script", `\p{sc=Latn}`},
		{`.{1,2000}`, "maxLength", `.+`},
		{`(?=.`, "missing closing )", `(?=.)`},
		{`\u12`, `\u`, `\u0012`},
	} {
		_, err := ecma.Parse(c.pattern)
		require.ErrorContains(t, err, c.want)
		compile(t, c.corrected)
	}
}

func FuzzPatternsOfRE2KeepTheirMeaning(f *testing.F) {
	escapeOrClass := regexp.MustCompile(`(?s)\\.|\[(?:\\.|[^\]\\])*\]`)
	f.Add(`(?i)^[^]\s[:digit:]-]+.\Q(?=\E(?P<n>\S)\b`, "ab(?=c")
	f.Fuzz(func(t *testing.T, pattern, text string) {
		_, _ = ecma.Parse(pattern) // it must not panic
		old, err := regexp.Compile(pattern)
		if err != nil || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
			return
		}
		hasEmptyClass := strings.Contains(pattern, "[]") || strings.Contains(pattern, "[^]")
		if hasEmptyClass && !strings.Contains(escapeOrClass.ReplaceAllString(pattern, ""), "]") {
			return // it may be valid in JavaScript too, and then has that meaning
		}
		require.Equal(t, old.MatchString(text), compile(t, pattern).MatchString(text))
	})
}
