package engine_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestExplainSaysWhoHasAndWhoLacksEachVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWithoutSuspicion(t, "a", "b", "c")
		put(t, c.Node("a"), "carts", "k", "old")
		old := []string{get(t, c.Node("a"), "k").Siblings[0].Dot}
		c.Net().Cut([]string{"a"}, []string{"b", "c"})
		put(t, c.Node("a"), "carts", "k", "new", kv.WithAck(kv.AckLocal))
		newer := []string{get(t, c.Node("a"), "k").Siblings[0].Dot}

		x, err := c.Node("a").Explain(t.Context(), "carts", "k")
		require.NoError(t, err)
		require.False(t, x.Members[1].Answered)
		require.Equal(t, newer, x.Members[1].Lacks)

		synctest.Wait()
		c.Net().Heal()
		x, err = c.Node("b").Explain(t.Context(), "carts", "k")
		require.NoError(t, err)
		require.Equal(t, "old", string(x.Entry.Value))
		for i, want := range [][3][]string{{newer, {}, {}}, {old, newer, old}, {old, newer, old}} {
			m := x.Members[i]
			require.True(t, m.Answered, m.Name)
			require.Equal(t, want, [3][]string{m.Has, m.Lacks, m.Outdated}, m.Name)
		}
	})
}
