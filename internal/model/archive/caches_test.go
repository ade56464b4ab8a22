package archive_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

func TestCachesStayReadable(t *testing.T) {
	t.Parallel()
	name := filepath.Join("testdata", "v1.4-caches.kvnode")
	records := []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 13, Cluster: "kvnode", Node: "a", HasCaches: true}},
		{Table: &archive.Table{Name: "pages", Options: kv.TableOptions{Evict: kv.EvictLRU}}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 1.4\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)
}
