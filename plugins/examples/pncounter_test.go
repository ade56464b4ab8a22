package examples_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

func TestPNCounterDecidesAsPackageCounter(t *testing.T) {
	seeds := testsize.Pick(4_000, 20_000)
	m, merged := load(t, examples.PNCounter()), 0
	for seed := range uint64(seeds) {
		in := counters{rand.New(rand.NewPCG(seed, 0))}.conflict()
		want := mergeCounters(in)
		require.Equal(t, want.String(), resolve(t, m, in), "seed %d", seed)
		if want.Kind == plugins.Set {
			merged++
		}
	}
	require.Greater(t, merged, seeds/2)
	require.Less(t, merged, seeds)
}

// mergeCounters is the verdict of package counter.
func mergeCounters(in plugins.Input) plugins.Verdict {
	var all []counter.Counter
	for _, v := range in.Versions {
		if v.Deleted {
			continue
		}
		c, err := counter.Parse(v.Value, v.Time)
		if err != nil {
			return plugins.Verdict{Kind: plugins.Failed, Message: "a line is not a name and two numbers"}
		}
		all = append(all, c)
	}
	return plugins.Verdict{Kind: plugins.Set, Value: counter.Merge(all).Bytes()}
}

// counters makes conflicts of few stamps and numbers, so that generations, folds and lines often tie.
type counters struct{ *rand.Rand }

func (g counters) conflict() (in plugins.Input) {
	var time uint64
	for i := range 2 + g.Uint64N(3) {
		time = max(time, g.stamp())
		v := plugins.Version{Time: time, Origin: i, Deleted: g.IntN(10) == 0}
		if !v.Deleted {
			v.Value = g.value()
		}
		if len(v.Value) > 0 && g.IntN(8) == 0 {
			const damage = "@. \n\r\v+-_/09:`afgAF\x00\xff"
			v.Value[g.IntN(len(v.Value))] = damage[g.IntN(len(damage))]
		}
		in.Versions = append(in.Versions, v)
	}
	return in
}

func (g counters) value() (out []byte) {
	if g.IntN(8) == 0 {
		digits := g.oneOf("0", "7", "0012", "9223372036854775807", "9223372036854775808", "9223372036854775809", "")
		return []byte(g.oneOf("", " ", "\n\t") + g.oneOf("", "+", "-") + digits + g.oneOf("", "\r\n"))
	}
	kinds := 1 + g.IntN(4)
	for range g.IntN(6) {
		names := []string{
			fmt.Sprintf("@%016x.%016x", g.stamp(), g.IntN(2)), fmt.Sprintf("@old.%016x", g.stamp()),
			g.oneOf("ada", "ada\x00", "@set.000", "7", "@", "@set.1", "@old.00000000000000001"), fmt.Sprintf("@set.%016x", g.stamp()),
		}
		out = fmt.Appendf(out, "%s %s %d%s", names[g.IntN(kinds)], g.oneOf("0", "01", "18446744073709551615"), g.IntN(2), g.oneOf("\n", "\n\n"))
	}
	return out[:max(0, len(out)-g.IntN(2))]
}

func (g counters) stamp() uint64 {
	return []uint64{0, 1, 10, 0xfedcba9876543210, math.MaxUint64}[g.IntN(5)]
}

func (g counters) oneOf(texts ...string) string { return texts[g.IntN(len(texts))] }
