package archive_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/archived"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

func TestHistoriesAndNotesStayReadable(t *testing.T) {
	t.Parallel()
	watermark := archive.Receipt{User: "shop", Device: [16]byte{1}, Number: 7, Time: 1_790_000_000_000}
	name, records := filepath.Join("testdata", "v1.7.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 16, Cluster: "kvnode", Node: "a", Lineage: &archive.Lineage{Origins: []uint64{7}}}},
		{Table: &archive.Table{Name: "stock", Options: kv.TableOptions{Type: kv.OrderedSet, Handler: "json-merge"}}},
		{AbsentKey: &archive.Entry{Key: []byte("\x00watermark01"), Receipts: []archive.Receipt{watermark}}},
		{Entry: &archive.Entry{Key: []byte("lamp"), Versions: []archive.Version{{Value: []byte("{}")}}}},
		{},
	}
	records[2].AbsentKey.Notes().Watermarks = []uint64{7}
	*records[3].Entry.Notes() = archived.Notes{Stamps: []byte("stamps"), Created: 5}
	records[4].SetHistory(&archived.History{Key: []byte("lamp"), Created: 5, Accepted: 6, Edits: []byte("edits")})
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
