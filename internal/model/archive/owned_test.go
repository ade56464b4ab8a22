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

func TestVersionFourStaysReadable(t *testing.T) {
	t.Parallel()
	name, records := filepath.Join("testdata", "v4.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 9, Cluster: "kvnode", Node: "a", HasOwnedTables: true}},
		{Table: &archive.Table{Name: "services", Options: kv.TableOptions{Type: kv.OrderedSet, Ack: kv.AckAll, Owned: "15s"}}},
		{Entry: &archive.Entry{Key: []byte("a/web"), Versions: []archive.Version{{Value: []byte("10.0.0.1:80")}}}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 4.0\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)

	w, err := archive.NewWriter(new(bytes.Buffer), archive.Head{})
	require.NoError(t, err)
	require.ErrorIs(t, w.Write(records[1]), kv.ErrBadBackup, "an earlier version cannot have the table")
	require.NoError(t, w.Close())
}
