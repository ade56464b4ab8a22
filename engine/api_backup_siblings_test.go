package engine_test

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestSiblingsBeyondTheLimitsCanBeRestoredAndImported(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	for _, test := range []struct {
		siblings, size int
		options        kv.TableOptions
	}{
		{4, 6_000_000, kv.TableOptions{}},
		{400, 8, kv.TableOptions{Order: kv.HomeOrder}},
		{400, 8, kv.TableOptions{Type: kv.Redis}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := openWithoutSuspicion(t, "a", "b")
			a, ctx := c.Node("a"), t.Context()
			createWith(t, a, "split", kv.TableOptions{})
			put(t, a, "split", "k", "base")
			read := kv.WithContext(token(t, a, "split", "k"))
			c.Net().Cut([]string{"a"}, []string{"b"})
			for i := range test.siblings {
				value := fmt.Sprintf("%08d%s", i, bytes.Repeat([]byte("x"), test.size-8))
				put(t, c.Node(c.Names()[i%2]), "split", "k", value, read, kv.WithAck(kv.AckLocal))
			}
			c.Converge()
			requireAll := func(n *enginetest.Node, table string) kv.Entry {
				e, err := n.Get(ctx, table, "k")
				require.NoError(t, err)
				require.Len(t, e.Siblings, test.siblings, table)
				return e
			}
			exported := requireAll(a, "split")
			createWith(t, a, "imported", test.options)
			_, err := c.Node("b").Put(ctx, "imported", []kv.KV{{Key: "k", Siblings: exported.Siblings, Base: exported.Base}})
			require.NoError(t, err)

			other := enginetest.NewCluster(t, 2)
			other.StartAll("x", "y")
			backup := backUp(t, a, kv.BackupTables("imported"))
			restore(t, other.Node("x"), backup)
			require.Equal(t, 1, restore(t, other.Node("x"), backup, kv.RestoreAs(kv.RestoreMerge)).Tables[0].Equal)
			other.Pass(time.Second)
			requireAll(other.Node("y"), "imported")
		})
	}
}
