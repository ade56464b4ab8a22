package check_test

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// pairs makes a handler of f(x, y, base), where x is the older version. It refuses the calls that a
// three-way table does not make, and those for which f returns false.
func pairs(f func(x, y, base string) (string, bool)) double {
	return func(in plugins.Input) (plugins.Verdict, error) {
		if len(in.Versions) != 2 || in.Base == nil && !in.New {
			return plugins.Verdict{Kind: plugins.Failed, Message: "not a three-way call"}, nil
		}
		base := ""
		if in.Base != nil {
			base = string(in.Base.Value)
		}
		value, ok := f(string(in.Versions[0].Value), string(in.Versions[1].Value), base)
		if !ok {
			return plugins.Verdict{Kind: plugins.Failed, Message: "refused"}, nil
		}
		return plugins.Verdict{Kind: plugins.Set, Value: []byte(value)}, nil
	}
}

func sum(x, y, base string) (string, bool) {
	a, errX := strconv.Atoi(x)
	b, errY := strconv.Atoi(y)
	c, errBase := strconv.Atoi(base)
	return strconv.Itoa(a + b - c), errX == nil && errY == nil && (errBase == nil || base == "")
}

// lineSet keeps the lines that a side has added, and drops those that a side has removed.
func lineSet(x, y, base string) (string, bool) {
	has := func(value, line string) bool { return slices.Contains(strings.Split(value, "\n"), line) }
	all := slices.DeleteFunc(strings.Split(union([]string{x, y}), "\n"), func(line string) bool {
		return has(base, line) && (!has(x, line) || !has(y, line))
	})
	return strings.Join(all, "\n"), true
}

// staleBase is lineSet, but trusts the base only if the two versions were written close together.
func staleBase(in plugins.Input) (plugins.Verdict, error) {
	if in.Base != nil && in.Versions[1].Time-in.Versions[0].Time > 3 {
		in.Base, in.New = nil, true
	}
	return pairs(lineSet)(in)
}

func TestEachThreeWayPropertyFindsItsWrongHandler(t *testing.T) {
	numbers, lines := cases("10", "11", "25"), cases("apple\npear\nplum", "fig\nkiwi", "fig\npear\nlime\nnut")
	for name, c := range map[string]struct {
		handler  double
		fixtures []fixture.Case
		broken   string
	}{
		"a sum":          {pairs(sum), numbers, ""},
		"a set of lines": {pairs(lineSet), lines, ""},
		"a sum that ignores the base": {
			pairs(func(x, y, _ string) (string, bool) { return sum(x, y, "") }), numbers, "unchanged",
		},
		"a union": {
			pairs(func(x, y, _ string) (string, bool) { return lineSet(x, y, "") }), lines, "unchanged disjoint histories",
		},
		"a sum that counts equal versions once": {pairs(func(x, y, base string) (string, bool) {
			if x == y && base != "" {
				return sum(x, base, base)
			}
			return sum(x, y, base)
		}), numbers, "equal histories"},
		"a set that refuses equal changes": {pairs(func(x, y, base string) (string, bool) {
			value, _ := lineSet(x, y, base)
			return value, x != y || x == base || base == ""
		}), lines, "equal"},
		"the newer change wins": {pairs(func(x, y, base string) (string, bool) {
			if y == base {
				return x, true
			}
			return y, true
		}), lines, "disjoint commutativity"},
		"a set that ignores old bases": {staleBase, lines, "histories"},
	} {
		t.Run(name, func(t *testing.T) {
			r := run(t, subject(c.handler), check.Config{Merge: kv.MergeThreeWay, Fixtures: c.fixtures, Runs: 50})
			require.Equal(t, c.broken, broken(r), "%+v", r.Laws)
			for _, name := range []string{"unchanged", "equal", "disjoint", "histories"} {
				l := property(t, r, name)
				if c.broken == "" && name != "disjoint" {
					require.Equal(t, check.Held, l.State, name)
				}
				if l.State == check.Broken {
					results, err := fixture.Run(t.Context(), c.handler, []fixture.Case{*l.Counterexample})
					require.NoError(t, err)
					require.False(t, results[0].Passed, "the counterexample of %s fails as a fixture", name)
				}
			}
		})
	}
}

func TestTheModeIsTheModulesUnlessItIsConfigured(t *testing.T) {
	s, c := subject(pairs(sum)), check.Config{Fixtures: cases("10", "11", "25"), Runs: 20}
	s.Info.ThreeWay = true
	r := run(t, s, c)
	require.Equal(t, kv.MergeThreeWay, r.Merge)
	require.False(t, r.UsesBase)
	for _, name := range []string{"associativity", "idempotence", "absorption", "growth"} {
		require.Equal(t, check.NotApplicable, property(t, r, name).State, name)
		require.Contains(t, property(t, r, name).Note, "does not matter for a three-way handler", name)
	}

	c.Merge = kv.MergeSiblings
	r = run(t, s, c)
	require.Empty(t, r.Merge)
	require.True(t, r.UsesBase)
	require.Contains(t, broken(r), "idempotence")
	require.False(t, run(t, subject(set(union)), c).UsesBase)

	c.Merge = "both"
	_, err := check.Examine(t.Context(), s, c)
	require.ErrorIs(t, err, check.ErrConfig)
}

func TestAThreeWayHandlerMustNotTrapOnAnyCall(t *testing.T) {
	for name, traps := range map[string]func(plugins.Input) bool{
		"equal versions": func(in plugins.Input) bool {
			return len(in.Versions) == 2 && len(in.Versions[0].Value) > 0 && bytes.Equal(in.Versions[0].Value, in.Versions[1].Value)
		},
		"three versions":  func(in plugins.Input) bool { return len(in.Versions) > 2 },
		"an unknown base": func(in plugins.Input) bool { return in.Base == nil && !in.New },
	} {
		r := run(t, subject(trapIf(traps)), check.Config{Merge: kv.MergeThreeWay, Runs: 20})
		require.Equal(t, check.Broken, property(t, r, "traps").State, name)
	}
}

func TestAnUnopposedDeleteMustWinIfTheFixturesHaveDeletes(t *testing.T) {
	newestValue := func(in plugins.Input) (plugins.Verdict, error) {
		if in.Versions[0].Deleted != in.Versions[1].Deleted {
			return plugins.Verdict{Kind: plugins.Pick, Index: slices.IndexFunc(in.Versions, func(v plugins.Version) bool { return !v.Deleted })}, nil
		}
		return pairs(lineSet)(in)
	}
	c := check.Config{Merge: kv.MergeThreeWay, Fixtures: cases("a\nb", "b\nc", "d"), Runs: 20}
	r := run(t, subject(newestValue), c)
	require.False(t, r.Deletes)
	require.Empty(t, broken(r))

	c.Fixtures[1].Versions[1] = plugins.Version{Deleted: true, Time: 2}
	r = run(t, subject(newestValue), c)
	require.True(t, r.Deletes)
	require.Equal(t, "unchanged", broken(r))
}
