package check_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// onlySmall wraps a double so that it refuses large values, which keeps a check quick.
func onlySmall(d double) double {
	return func(in plugins.Input) (plugins.Verdict, error) {
		if in.Size() > 1<<10 {
			return plugins.Verdict{Kind: plugins.Failed}, nil
		}
		return d(in)
	}
}

func TestEveryCallOfACheckHasTheConfiguration(t *testing.T) {
	shared := cases("a\nb", "b\nc", "c\nd")
	shared[0].Config, shared[1].Config = "rules", "rules"
	for _, c := range []check.Config{
		{HandlerConfig: "rules", Merge: kv.MergeSiblings},
		{Fixtures: shared, Merge: kv.MergeSiblings},
		{Fixtures: shared, Merge: kv.MergeThreeWay},
	} {
		seen := map[string]bool{}
		c.Runs = 5
		run(t, subject(func(in plugins.Input) (plugins.Verdict, error) {
			seen[string(in.Config)] = true
			return onlySmall(set(union))(in)
		}), c)
		require.Equal(t, []string{"rules"}, slices.Collect(maps.Keys(seen)))
	}
}

func TestSeveralConfigurationsAreTriedOnlyForRequiredProperties(t *testing.T) {
	given := cases("a\nb", "b\nc", "c\nd")
	given[1].Config = "newest"
	r := run(t, subject(onlySmall(func(in plugins.Input) (plugins.Verdict, error) {
		if len(in.Config) == 0 {
			return set(union)(in)
		}
		if in.Versions[0].Deleted {
			return plugins.Verdict{}, &plugins.Trap{Reason: "unreachable"}
		}
		return plugins.Verdict{Kind: plugins.Pick, Index: len(in.Versions) - 1}, nil
	})), check.Config{Fixtures: given, Runs: 30})
	require.Equal(t, "deletes", broken(r))
	require.Equal(t, "newest", property(t, r, "deletes").Counterexample.Config)
}

func TestACheckNeedsAConfigurationThatTheModuleAccepts(t *testing.T) {
	_, err := check.Run(t.Context(), plugintest.Module(t, "configured"), check.Config{HandlerConfig: "!bad"})
	require.ErrorIs(t, err, plugins.ErrHandlerConfig)
}

func TestOverlapsMustBeDeterministic(t *testing.T) {
	calls := 0
	r := run(t, subject(onlySmall(func(in plugins.Input) (plugins.Verdict, error) {
		calls++
		v, err := set(union)(in)
		v.NumOverlaps = calls
		return v, err
	})), check.Config{Runs: 1})
	require.Contains(t, property(t, r, "determinism").Problem, "the overlaps differ")
}
