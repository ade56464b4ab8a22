package archive_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// The catalogue of a data directory encodes the options in the same way.
func TestSchemaStaysReadable(t *testing.T) {
	t.Parallel()
	name, records := filepath.Join("testdata", "v1.5-schema.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 14, Cluster: "kvnode", Node: "a", Lineage: &archive.Lineage{Origins: []uint64{7}}}},
		{Table: &archive.Table{Name: "boards", Options: kv.TableOptions{Type: kv.OrderedSet, Handler: "json-merge", Schema: `{"required":["title"]}`}}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)
}
