package backend

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/proptest"
	"github.com/kvnode/kvnode/kv"
)

// quote makes a pattern that matches exactly this text.
func quote(text string) string {
	var b strings.Builder
	for i := range len(text) {
		if strings.IndexByte(`*?[]\`, text[i]) >= 0 {
			b.WriteByte('\\')
		}
		b.WriteByte(text[i])
	}
	return b.String()
}

func TestQuotedTextMatchesItselfOnly(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		text := string(rapid.SliceOf(rapid.Byte()).Draw(t, "text"))
		other := string(rapid.SliceOf(rapid.Byte()).Draw(t, "other"))
		g, err := parseGlob(quote(text))
		require.NoError(t, err)
		require.True(t, g.match(text))
		require.Equal(t, text == other, g.match(other))
		require.Equal(t, text, g.prefix())
	})
}

func TestStarMatchesAnyTextBetween(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		parts := rapid.SliceOfN(rapid.StringMatching(`[ab*]{0,3}`), 1, 5).Draw(t, "parts")
		fill := rapid.SliceOfN(rapid.StringMatching(`[abc]{0,4}`), len(parts), len(parts)).Draw(t, "fill")
		var pattern, text strings.Builder
		for i, part := range parts {
			pattern.WriteString(quote(part) + "*")
			text.WriteString(part + fill[i])
		}
		g, err := parseGlob(pattern.String())
		require.NoError(t, err)
		require.True(t, g.match(text.String()), "%q %q", &pattern, &text)
	})
}

func FuzzGlobIsRefusedOrMatchesTextThatHasItsPrefix(f *testing.F) {
	f.Add("user/*", "user/1")
	f.Add("[^a-z]?", "1x")
	f.Add(`\`, "")
	f.Add("[]", "]")
	f.Add("[\xff-\xfe]", "\xff")
	f.Add("*a*a*a*a*a*a*a*a*b", strings.Repeat("a", 100))
	f.Fuzz(func(t *testing.T, pattern, text string) {
		g, err := parseGlob(pattern)
		if err != nil {
			require.ErrorIs(t, err, kv.ErrBadPattern)
			return
		}
		if g.match(text) {
			require.True(t, strings.HasPrefix(text, g.prefix()))
		}
	})
}

func FuzzValuePatternIsRefusedOrMatchesItself(f *testing.F) {
	f.Add(`{"a":[1,"_"]}`, `{"a":[1,{}]}`)
	f.Add(`[1e400]`, `[1e400]`)
	f.Add(`{"a":1e999999999}`, `{"a":1e999999998}`)
	f.Add(`{"a":-0}`, `{"a":0.0}`)
	f.Add(strings.Repeat("[", 10_001), strings.Repeat("[", 10_001))
	f.Fuzz(func(t *testing.T, pattern, value string) {
		m, err := Compile(kv.Pattern{Value: pattern})
		if err != nil {
			require.ErrorIs(t, err, kv.ErrBadPattern)
			return
		}
		if json.Valid([]byte(pattern)) && pattern[0] == '{' {
			require.True(t, m.value([]byte(pattern)))
		}
		if m.value([]byte(value)) && strings.HasPrefix(pattern, "{") {
			require.Equal(t, byte('{'), bytes.TrimLeft([]byte(value), " \t\r\n")[0])
		}
	})
}

func TestQuotedPrefixMatchesExactlyTheKeysThatBeginWithIt(t *testing.T) {
	pieces := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "*", "é", "€", "\xc3", "\xa9", "\xe2\x82", "\xff"}), 0, 4)
	proptest.Check(t, func(t *rapid.T) {
		key := strings.Join(pieces.Draw(t, "key"), "")
		other := strings.Join(pieces.Draw(t, "other"), "")
		cut := rapid.IntRange(0, len(key)).Draw(t, "cut")
		begins, err := parseGlob(quote(key[:cut]) + "*")
		require.NoError(t, err)
		require.True(t, begins.match(key))
		require.Equal(t, strings.HasPrefix(other, key[:cut]), begins.match(other))
		ends, err := parseGlob("*" + quote(key[cut:]))
		require.NoError(t, err)
		require.True(t, ends.match(key))
		require.Equal(t, strings.HasSuffix(other, key[cut:]), ends.match(other))
	})
}

func TestPatternThatIsNotTextMatchesBytes(t *testing.T) {
	for _, c := range []struct {
		pattern, key string
		want         bool
	}{
		{"?", "é", true},
		{"??", "é", false},
		{"\xff??", "\xffé", true},
		{"id[\xc0-\xcf]*", "idé", true},
		{"id[^\xc3]*", "idé", false},
	} {
		m, err := Compile(kv.Pattern{Key: c.pattern, Value: c.pattern})
		require.NoError(t, err)
		require.Equal(t, c.want, m.MatchKey(c.key), "%q", c.pattern)
		require.Equal(t, c.want, m.MatchValue([]byte(c.key)), "%q", c.pattern)
	}
}

func TestJSONPatternThatIsNotTextIsRefused(t *testing.T) {
	_, err := Compile(kv.Pattern{JSONKey: "[\"a\xff\"]"}) // it would also select ["a\xfe"]
	require.ErrorIs(t, err, kv.ErrBadPattern)
}
