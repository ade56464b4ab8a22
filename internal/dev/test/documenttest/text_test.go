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

// lines makes new lines. With repeats, half of them are one of two common ones.
func (e *editor) lines(n int, withRepeats bool) (lines []string) {
	for range n {
		if withRepeats && e.IntN(2) == 0 {
			lines = append(lines, []string{"\n", "}\n"}[e.IntN(2)])
		} else {
			lines = append(lines, fmt.Sprintf("line\xff%d\n", e.number()))
		}
	}
	return lines
}

// rewritten replaces up to three ranges by new lines.
func (e *editor) rewritten(lines []string, withRepeats bool) []string {
	lines = slices.Clone(lines)
	for range 1 + e.IntN(3) {
		from := e.IntN(len(lines) + 1)
		lines = slices.Replace(lines, from, min(from+e.IntN(3), len(lines)), e.lines(e.IntN(3), withRepeats)...)
	}
	return lines
}

func TestTextDropsNothingWithoutAnOverlap(t *testing.T) {
	m := load(t, examples.TextMerge())
	clean := 0
	forEditors(t, func(t *rapid.T, e *editor) {
		withRepeats := e.IntN(2) == 0
		lines := e.lines(e.IntN(30), withRepeats)
		base, older, newer := strings.Join(lines, ""), strings.Join(e.rewritten(lines, withRepeats), ""), strings.Join(e.rewritten(lines, withRepeats), "")
		rule := []string{"lines", "text"}[e.IntN(2)]
		v := merge(t, m, withConfig(conflict(base, older, newer), `{"":"`+rule+`"}`))
		lost := dropped(lineItems(base), lineItems(older), lineItems(newer), lineItems(string(v.Value)), nil)
		// Counts cannot tell which of several equal lines a side has changed.
		lost = slices.DeleteFunc(lost, func(it item) bool { return !strings.HasPrefix(it.value, "line") })
		if v.NumOverlaps == 0 {
			clean++
			require.Empty(t, lost, "base %q\nolder %q\nnewer %q\nresult %q", base, older, newer, v.Value)
		}
		for it := range lineItems(newer) {
			isWordKept := rule == "text" && slices.Contains(strings.Fields(string(v.Value)), it.value)
			require.False(t, lineItems(base)[it] == 0 && slices.Contains(lost, it) && !isWordKept, "the newest side never loses a line that it wrote")
		}
	})
	require.Greater(t, clean, 25*inputsPerSeed())
}

// Each side has its own sections, which begin with lines that nobody changes.
func TestTextKeepsEveryChangeThatOneSideMadeAlone(t *testing.T) {
	m := load(t, examples.TextMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		var base, want string
		versions := make([]string, 2+e.IntN(5))
		for range 1 + e.IntN(10) {
			heading, lines, owner := strings.Join(e.lines(3, false), ""), e.lines(e.IntN(6), true), e.IntN(len(versions))
			before, after := heading+strings.Join(lines, ""), heading+strings.Join(e.rewritten(lines, true), "")
			base, want = base+before, want+after
			for side := range versions {
				versions[side] += map[bool]string{false: before, true: after}[side == owner]
			}
		}
		v := merge(t, m, conflict(base, versions...))
		require.Equal(t, want, string(v.Value), "base %q\nversions %q", base, versions)
		require.Zero(t, v.NumOverlaps)
	})
}

func TestTextWithOtherLineEndsMergesAlike(t *testing.T) {
	m := load(t, examples.TextMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		lines := e.lines(1+e.IntN(12), false)
		base, older, newer := strings.Join(lines, ""), strings.Join(e.rewritten(lines, false), ""), strings.Join(e.rewritten(lines, false), "")
		want := merge(t, m, conflict(base, older, newer))
		got := merge(t, m, conflict(base, strings.TrimSuffix(older, "\n"), strings.ReplaceAll(newer, "\n", "\r\n")))
		require.Equal(t, strings.TrimSuffix(string(want.Value), "\n"), strings.TrimSuffix(strings.ReplaceAll(string(got.Value), "\r\n", "\n"), "\n"))
		require.Equal(t, want.Overlaps, got.Overlaps)
	})
}

func TestTextsInDifferentEncodingsAreNotMixed(t *testing.T) {
	const utf16 = "\xff\xfea\x00\n\x00"
	v := merge(t, load(t, examples.TextMerge()), conflict("a\n", "a\nb\n", utf16))
	require.Equal(t, utf16, string(v.Value))
	require.Equal(t, []string{"1"}, v.Overlaps)
}

// No line is unique here, so matching unique lines alone would find nothing between the two changes.
func TestTextOfRepeatedLinesIsMerged(t *testing.T) {
	part := strings.Repeat("a\nb\nb\nc\n", 5000)
	v := merge(t, load(t, examples.TextMerge()), conflict(part+part, "x\n"+part+part+"y\n", part+"z\n"+part))
	require.Equal(t, "x\n"+part+"z\n"+part+"y\n", string(v.Value))
	require.Zero(t, v.NumOverlaps)
}

// One side moves a paragraph, and the other edits several. In the result, each is there once, at its new place.
func TestAnEditFollowsAMovedParagraph(t *testing.T) {
	m := load(t, examples.TextMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		line := func() string { return fmt.Sprintf("%d is a line of %d", e.number(), e.number()) }
		var base, edited []string
		for range 2 + e.IntN(5) {
			a, b, c := line(), line(), line()
			versions := [][2]string{
				{a, a},
				{a + "\n" + b, a + "\n" + b},
				{a, a + " and more"},
				{a + " " + b, a + "\n" + b},
				{a + "\n" + b, a + "\n" + b + " and more"},
				{a + "\n" + b, a + "\n" + c + "\n" + b},
				{a + "\n" + b + "\n" + c, a + "\n" + c},
			}[e.IntN(7)]
			base = append(base, versions[0])
			edited = append(edited, versions[1])
		}
		from, to, ending := e.IntN(len(base)), e.IntN(len(base)), []string{"", "\n"}[e.IntN(2)]
		join := func(paragraphs []string) string { return strings.Join(paragraphs, "\n\n") + ending }
		moved := func(p []string) string { return join(slices.Insert(slices.Concat(p[:from], p[from+1:]), to, p[from])) }
		for _, sides := range [][]string{{moved(base), join(edited)}, {join(edited), moved(base)}} {
			v := merge(t, m, conflict(join(base), sides...))
			require.Equal(t, moved(edited), string(v.Value), "base %q\nsides %q", join(base), sides)
			require.Zero(t, v.NumOverlaps)
		}
	})
}
