package archive_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/archive"
)

func TestWatermarkStaysReadable(t *testing.T) {
	t.Parallel()
	watermark := archive.Receipt{User: "shop", Device: [16]byte{1}, Number: 7, Watermark: 7, Time: 1_790_000_000_000}
	name, records := filepath.Join("testdata", "v1.5-watermark.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 16, Cluster: "kvnode", Node: "a", Lineage: &archive.Lineage{Origins: []uint64{7}}}},
		{Table: &archive.Table{Name: "stock", Options: kv.TableOptions{Type: kv.OrderedSet, Handler: "json-merge"}}},
		{AbsentKey: &archive.Entry{Key: []byte("\x00watermark01"), Receipts: []archive.Receipt{watermark}}},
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
