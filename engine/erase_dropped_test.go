package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
)

func TestMarksOfDroppedTablesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := c.Node("a")
		require.NoError(t, eraseKeys(t, a, "0"))
		eraseAndDrop := func(table string, numKeys int) {
			create(t, a, table, "")
			keys := make([]string, numKeys)
			for i := range keys {
				keys[i] = strconv.Itoa(i)
			}
			require.NoError(t, a.Erase(t.Context(), table, keys, func() error { return nil }))
			require.NoError(t, a.DropTable(t.Context(), table))
			c.Converge()
		}
		requireMarked := func(want ...string) {
			t.Helper()
			var marked []string
			for _, table := range []string{"carts", "large", "old", "small", "unmarked"} {
				if c.Node("b").IsErased([]string{table}, "0") {
					marked = append(marked, table)
				}
			}
			require.Equal(t, want, marked)
		}
		eraseAndDrop("old", 1)
		eraseAndDrop("large", 21_000) // a little more than the limit
		requireMarked("carts", "large", "old")
		eraseAndDrop("unmarked", 0)
		requireMarked("carts", "large", "old")
		eraseAndDrop("small", 1)
		requireMarked("carts", "old", "small")
		require.Len(t, engine.Erasures(c.Node("b").Engine), 3)
	})
}
