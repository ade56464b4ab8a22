package countcheck_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/countcheck"
)

type (
	calls  = []countcheck.Call
	faults = countcheck.Faults
)

// incr is an acknowledged increment. The node's name starts with that of its site.
func incr(node string, number int64) countcheck.Call {
	return countcheck.Call{Node: node, Site: node[:2], Outcome: countcheck.Acknowledged, Number: number}
}

func drainOne(node string) countcheck.Call {
	call := incr(node, 1)
	call.IsDrain = true
	return call
}

func TestWrongTotalsAndRepeatedNumbersAreFoundUnlessAFaultExplainsThem(t *testing.T) {
	t.Parallel()
	var cluster countcheck.Counter
	site, remote := countcheck.Counter{IsPerSite: true}, countcheck.Counter{IsPerSite: true, IsRemote: true}
	drained := countcheck.Counter{IsPerSite: true, IsDrained: true}
	euLost := faults{Losses: 2, LostSite: "eu"}
	twice, drainedTwice := calls{incr("eu1", 1), incr("eu2", 1)}, calls{incr("us1", 1), drainOne("eu1"), drainOne("eu2")}
	for name, is := range map[string]struct {
		counter countcheck.Counter
		calls   calls
		value   int64
		faults  faults
		says    string
	}{
		"lost":                       {site, calls{incr("eu1", 1)}, 0, faults{}, "1 were durable"},
		"counted twice":              {site, calls{incr("eu1", 1)}, 2, euLost, "at most 1"},
		"refused but counted":        {site, calls{{Outcome: countcheck.Refused}}, 1, faults{}, "at most 0"},
		"unknown and counted":        {site, calls{{Outcome: countcheck.Unknown}}, 1, faults{}, ""},
		"lost with its site":         {site, calls{incr("eu1", 1)}, 0, euLost, ""},
		"lost with another site":     {site, calls{incr("us1", 1)}, 0, euLost, "1 were durable"},
		"lost with a distant home":   {cluster, calls{incr("us1", 1)}, 0, euLost, ""},
		"remote and lost":            {remote, calls{incr("eu1", 1)}, 0, euLost, "1 were durable"},
		"a number in two sites":      {site, calls{incr("eu1", 1), incr("us1", 1)}, 2, faults{}, ""},
		"the same with one home":     {cluster, calls{incr("eu1", 1), incr("us1", 1)}, 2, faults{}, "both returned 1"},
		"a number twice in a site":   {site, twice, 2, faults{IsClusterSplit: true, SplitSites: []string{"us"}}, "both returned 1"},
		"the same in a split site":   {site, twice, 2, faults{SplitSites: []string{"eu"}}, ""},
		"drained":                    {drained, calls{incr("us1", 1), incr("us1", 2), drainOne("eu1")}, 1, faults{}, ""},
		"deleted but not drained":    {drained, calls{incr("us1", 1), incr("us1", 2), drainOne("eu1")}, 0, faults{}, "2 were durable"},
		"drained twice":              {drained, drainedTwice, 0, faults{}, "at most 1"},
		"drained twice when split":   {drained, drainedTwice, 0, faults{SplitSites: []string{"eu"}}, ""},
		"drained without any answer": {drained, calls{incr("us1", 1), {IsDrain: true, Outcome: countcheck.Unknown}}, 0, faults{}, ""},
	} {
		var h countcheck.History
		for _, call := range is.calls {
			h.Record(is.counter, call)
		}
		found := strings.Join(h.Checkpoint(is.counter, is.value, is.faults), "\n")
		require.Contains(t, found, is.says, name)
		require.Equal(t, is.says == "", found == "", "%s: %s", name, found)
	}
}

func TestUnknownIncrementMayCountAfterOneCheckpointButNotAfterTwo(t *testing.T) {
	t.Parallel()
	var c countcheck.Counter
	for checkpoints, isWrong := range map[int]bool{1: false, 2: true} {
		var h countcheck.History
		h.Record(c, countcheck.Call{Outcome: countcheck.Unknown})
		for range checkpoints {
			require.Empty(t, h.Checkpoint(c, 0, faults{}))
		}
		require.Equal(t, isWrong, len(h.Checkpoint(c, 1, faults{})) > 0)
	}
}
