package systemtest_test

import (
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestShardsListARenamedMemberUnderItsNewName(t *testing.T) {
	t.Parallel()
	p := startShardProcesses(t, shortShardDelays(), "a", "b", "c")
	table := p.table("t", "c")
	table.create(kv.ShardPolicy{Min: 1, Max: 1})
	contents := table.fill(3, "v")
	table.await(func(all []kv.Shard) bool { return len(copiesByNode(all)) == 3 })

	p.stop("c")
	require.NoError(t, os.Rename(filepath.Join(p.dir, "c"), filepath.Join(p.dir, "x")))
	p.start("x")
	table.await(func(all []kv.Shard) bool {
		return maps.Equal(copiesByNode(all), map[string]int{"a": 1, "b": 1, "x": 1})
	})
	retryUntil(t, nil, func() error { return table.client.Forget(t.Context(), "c") })
	table.at(p.running["x"].Client).requireContents(contents)
}
