package sim

import (
	"math"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/strong/shard"
)

func TestCheckOfTransactionsFindsTheKnownAnomalies(t *testing.T) {
	t.Parallel()
	x, y := key("x"), key("y")
	for name, is := range map[string]struct {
		second run
		says   string
	}{
		"serial":          {run{began: 2, ended: 9, version: 2, reads: []sight{{x, 1, 0}}, writes: []shard.Key{y}}, ""},
		"concurrent read": {run{began: 2, ended: 9, reads: []sight{{key: x}}}, ""},
		"stale read":      {run{began: 6, ended: 9, reads: []sight{{key: x}}}, "cycle"},
		"lost update":     {run{began: 2, ended: 9, version: 2, reads: []sight{{key: x}}, writes: []shard.Key{x}}, "cycle"},
		"write skew":      {run{began: 2, ended: 9, version: 2, reads: []sight{{key: x}}, writes: []shard.Key{y}}, "cycle"},
		"applied twice":   {run{reads: []sight{{x, 2, 0}}}, "versions 1 and 2"},
		"aborted read":    {run{reads: []sight{{y, 2, 1}}}, "did not commit"},
		"shared version":  {run{began: 2, ended: 9, version: 1, writes: []shard.Key{y}}, "two transactions"},
	} {
		err := checkRuns([]*run{{began: 1, ended: 5, version: 1, reads: []sight{{key: x}, {key: y}}, writes: []shard.Key{x}}, &is.second})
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
		var ops []porcupine.Operation
		for i, a := range all {
			op := porcupine.Operation{Input: a, Call: int64(2 * i), Return: int64(2*i + 1)}
			if a.isUnknown {
				op.Return = math.MaxInt64
			}
			ops = append(ops, op)
		}
		return isLinearizable(ops)
	}
	unknown, sees, misses := access{writes: true, value: "v", isUnknown: true}, access{value: "v"}, access{}
	refused := access{writes: true, isConditional: true, isRefused: true, value: "w"}
	require.True(t, allows(unknown, misses, sees))
	require.True(t, allows(unknown, refused))
	require.False(t, allows(unknown, sees, misses))
	require.False(t, allows(refused, unknown))
	require.False(t, allows(access{writes: true, value: "v"}, misses))
	require.False(t, allows(sees))
}
