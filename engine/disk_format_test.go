package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// formatOf reads the number by which a release decides whether it can open a disk.
func formatOf(t *testing.T, d *enginetest.Disk) int {
	t.Helper()
	var node struct {
		Format int `cbor:"1,keyasint"`
	}
	require.NoError(t, d.Scan([]byte("n"), []byte("o"), func(_, value []byte) bool {
		require.NoError(t, cbor.Unmarshal(value, &node))
		return false
	}))
	return node.Format
}

func TestDiskKeepsTheFirstFormatUntilItHasAMergeMode(t *testing.T) {
	for _, mode := range []kv.MergeMode{"", kv.MergeThreeWay, kv.MergeSiblings} {
		synctest.Test(t, func(t *testing.T) {
			c, diskA, diskB := onTwoDisks(t)
			a := c.Node("a")
			create(t, a, "carts", "union")
			fork(t, a, "k", "x", "y")
			require.Equal(t, []int{1, 1}, []int{formatOf(t, diskA), formatOf(t, diskB)})

			_, err := a.ActivateAs(t.Context(), "carts", "carts", mode)
			require.NoError(t, err)
			if mode == "" {
				require.Equal(t, 1, formatOf(t, diskA))
				_, err = a.InstallPlugin(t.Context(), "unused", []byte("sum"), kv.Limits{})
				require.NoError(t, err)
			}
			require.Equal(t, []int{2, 2}, []int{formatOf(t, diskA), formatOf(t, diskB)}, "it is raised before the change is acknowledged")

			c.Crash("a")
			require.NoError(t, c.Start("a", diskA.Use).AwaitReady(t.Context()))
			c.Pass(time.Second)
			require.Equal(t, 2, formatOf(t, diskA))
		})
	}
}

func TestDiskGetsTheFifthFormatWithItsFirstLastRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := clusterWithDocumentHandler(t), &enginetest.Disk{}
		a := c.Start("a", disk.Use)
		require.NoError(t, a.AwaitReady(t.Context()))
		installDocumentHandler(t, c)
		options := kv.TableOptions{Handler: "documents", Storage: kv.OnDisk, Deletes: kv.VisibleDeletes, Removals: kv.RemovalsLose}
		_, err := a.CreateTable(t.Context(), "carts", options)
		require.NoError(t, err)
		put(t, a, "carts", "k", `{"n":1}`)
		old := get(t, a, "k")
		put(t, a, "carts", "k", `{"n":2}`)
		require.Less(t, formatOf(t, disk), 5)

		_, err = a.Delete(t.Context(), "carts", []string{"k"}, kv.WithContext(old.Context))
		require.NoError(t, err)
		require.Equal(t, 5, formatOf(t, disk))
	})
}
