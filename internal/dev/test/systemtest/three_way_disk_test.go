package systemtest_test

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeThreeWay = flag.String("write-three-way", "", "write a data directory with an open three-way conflict there, for testdata/three-way/2")

// The handler people takes the side that has changed the base, and keeps both if it has no base.
func TestThreeWayConflictOnDiskIsMergedFromItsRecords(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), t.TempDir()
	if *writeThreeWay != "" {
		n := open(t, asSample(onDisk(t, "a", *writeThreeWay)))
		must(n.InstallPlugin(ctx, "notes", must(os.ReadFile(inRepo("plugins/examples/people/people.wasm"))), kv.Limits{}))
		must(n.CreateTable(ctx, "notes", kv.TableOptions{}))
		must(n.Put(ctx, "notes", []kv.KV{{Key: "k", Value: []byte("first")}}))
		for _, round := range [][]string{{"second", "first"}, {"third", "second", "second"}} {
			read := must(n.Get(ctx, "notes", "k"))
			for _, value := range round {
				must(n.Put(ctx, "notes", []kv.KV{{Key: "k", Value: []byte(value)}}, kv.WithContext(read.Context)))
			}
		}
		closeNode(t, n)
		require.NoError(t, os.RemoveAll(filepath.Join(*writeThreeWay, "cache")))
		require.NoError(t, os.RemoveAll(filepath.Join(*writeThreeWay, "members.json")))
	}
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo("testdata/three-way/2"))))
	n := open(t, asSample(onDisk(t, "a", dir)))
	e := must(n.Get(ctx, "notes", "k"))
	require.Equal(t, kv.Resolved, e.State, e.Reason)
	require.Equal(t, "third", string(e.Value))
	require.Len(t, e.Siblings, 3)
	require.Equal(t, kv.MergeThreeWay, must(n.Table(ctx, "notes")).Active.Merge)
}
