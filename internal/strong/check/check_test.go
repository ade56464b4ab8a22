package check_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/check"
)

type (
	run         = check.Run[string]
	observation = check.Observation[string]
	access      = check.Access
	change      = check.Change[string]
)

func TestCheckOfTransactionsFindsTheKnownAnomalies(t *testing.T) {
	t.Parallel()
	x, y := "x", "y"
	for name, is := range map[string]struct {
		second run
		says   string
	}{
		"serial":          {run{Began: 2, Ended: 9, Version: 2, Reads: []observation{{Key: x, Version: 1, Author: 0}}, Writes: []string{y}}, ""},
		"concurrent read": {run{Began: 2, Ended: 9, Reads: []observation{{Key: x}}}, ""},
		"stale read":      {run{Began: 6, Ended: 9, Reads: []observation{{Key: x}}}, "cycle"},
		"lost update":     {run{Began: 2, Ended: 9, Version: 2, Reads: []observation{{Key: x}}, Writes: []string{x}}, "cycle"},
		"write skew":      {run{Began: 2, Ended: 9, Version: 2, Reads: []observation{{Key: x}}, Writes: []string{y}}, "cycle"},
		"applied twice":   {run{Reads: []observation{{Key: x, Version: 2, Author: 0}}}, "versions 1 and 2"},
		"aborted read":    {run{Reads: []observation{{Key: y, Version: 2, Author: 1}}}, "did not commit"},
		"shared version":  {run{Began: 2, Ended: 9, Version: 1, Writes: []string{y}}, "two transactions"},
	} {
		err := check.Serializable([]*run{{Began: 1, Ended: 5, Version: 1, Reads: []observation{{Key: x}, {Key: y}}, Writes: []string{x}}, &is.second})
		if is.says == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, is.says, name)
		}
	}
}

func TestCheckOfKeysAllowsWhatAnUnknownOutcomeExplainsAndNoMore(t *testing.T) {
	t.Parallel()
	allows := func(all ...access) bool {
		for i := range all {
			all[i].Began, all[i].Ended = int64(2*i), int64(2*i+1)
		}
		return check.IsLinearizable(all)
	}
	unknown, sees, misses := access{Writes: true, Value: "v", IsUnknown: true}, access{Value: "v"}, access{}
	refused := access{Writes: true, IsConditional: true, IsRefused: true, Value: "w"}
	require.True(t, allows(unknown, misses, sees))
	require.True(t, allows(unknown, refused))
	require.False(t, allows(unknown, sees, misses))
	require.False(t, allows(refused, unknown))
	require.False(t, allows(access{Writes: true, Value: "v"}, misses))
	require.False(t, allows(sees))
}

func TestFeedTakesEachChangeOnceAndInOrder(t *testing.T) {
	t.Parallel()
	first := change{Key: "b", Version: 5, Value: "v"}
	for name, is := range map[string]struct {
		second change
		at     uint64
		says   string
	}{
		"next key":      {second: change{Key: "c", Version: 5, Value: "v"}},
		"delete":        {second: change{Key: "b", Version: 6, Value: "v", IsGone: true}},
		"told twice":    {second: first, says: "after version 5"},
		"earlier key":   {second: change{Key: "a", Version: 5}, says: "after version 5"},
		"older version": {second: change{Key: "c", Version: 4}, says: "after version 5"},
		"had already":   {second: change{Key: "c", Version: 6}, at: 6, says: "a watcher at 6"},
		"applied twice": {second: change{Key: "b", Version: 6, Value: "v"}, says: "applied again"},
	} {
		var feed check.Feed[string]
		require.NoError(t, feed.Take(first, 0))
		if err := feed.Take(is.second, is.at); is.says == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, is.says, name)
		}
	}
}

func TestConditionObservesAWriteOfUnknownOutcome(t *testing.T) {
	t.Parallel()
	unknown := check.Access{Began: 1, Writes: true, Value: "a", IsUnknown: true}
	swap := check.Access{Began: 2, Ended: 3, Writes: true, Value: "b", IsConditional: true, Expects: "a"}
	require.True(t, check.IsLinearizable([]check.Access{unknown, swap}))
	unknown.Began = 4
	require.False(t, check.IsLinearizable([]check.Access{unknown, swap}))
}

func TestExpectedWriteOfUnknownOutcomeExcusesNoFault(t *testing.T) {
	t.Parallel()
	unknown := check.Access{Began: 1, Writes: true, Value: "a", IsUnknown: true}
	swap := check.Access{Began: 2, Ended: 3, Writes: true, Value: "b", IsConditional: true, Expects: "a"}
	for fault, last := range map[string]check.Access{
		"two swaps of one value succeed":       {Writes: true, Value: "c", IsConditional: true, Expects: "a"},
		"a value that nobody wrote is swapped": {Writes: true, Value: "c", IsConditional: true, Expects: "x"},
		"a true condition is refused":          {Writes: true, Value: "c", IsConditional: true, Expects: "b", IsRefused: true},
		"the write is applied again":           {Value: "a"},
		"both writes are lost":                 {},
	} {
		last.Began, last.Ended = 4, 5
		require.False(t, check.IsLinearizable([]check.Access{unknown, swap, last}), fault)
	}
}
