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

func TestLineageAndReceiptsStayReadable(t *testing.T) {
	t.Parallel()
	name := filepath.Join("testdata", "v1.5.kvnode")
	lineage := &archive.Lineage{Origins: []uint64{7}, Ancestors: []uint64{0, 3}, AcceptedAt: 1_780_000_000_000}
	sale := archive.Receipt{User: "shop", Device: [16]byte{1}, Number: 5, ID: [16]byte{2}, Time: 1_785_000_000_000, IsCurrent: true}
	records := []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 14, Cluster: "kvnode", Node: "a", Lineage: lineage}},
		{Table: &archive.Table{Name: "stock"}},
		{Entry: &archive.Entry{Key: []byte("tea"), Versions: []archive.Version{{Value: []byte("7"), Stamp: 1 << 20}}, Receipts: []archive.Receipt{sale}}},
		{AbsentKey: &archive.Entry{Key: []byte("rice"), Receipts: []archive.Receipt{{Device: [16]byte{3}, Number: 1, ID: [16]byte{4}, Time: 1}}}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 1.5\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)
}

func TestAbsentKeyNeedsATableAndHasNoValue(t *testing.T) {
	t.Parallel()
	head, table := archive.Record{Head: &archive.Head{}}, archive.Record{Table: &archive.Table{Name: "stock"}}
	for what, records := range map[string][]archive.Record{
		"no table": {head, {AbsentKey: &archive.Entry{Key: []byte("k")}}},
		"no key":   {head, table, {AbsentKey: &archive.Entry{}}},
		"a value":  {head, table, {AbsentKey: &archive.Entry{Key: []byte("k"), Versions: []archive.Version{{}}}}},
	} {
		file, _ := write(t, records)
		_, err := read(file)
		require.ErrorIs(t, err, kv.ErrBadBackup, what)
	}
}
