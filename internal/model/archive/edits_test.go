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

func withEdits(edits ...archive.Edit) []archive.Record {
	siblings := []archive.Version{{Value: []byte("105"), Stamp: 7}, {Value: []byte("110"), Stamp: 9}}
	return []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 17, Cluster: "kvnode", Node: "a", Lineage: &archive.Lineage{Origins: []uint64{7}}}},
		{Table: &archive.Table{Name: "stock"}},
		{Entry: &archive.Entry{Key: []byte("lamp"), Versions: siblings, Edits: edits}},
	}
}

func TestEditsStayReadable(t *testing.T) {
	t.Parallel()
	name, records := filepath.Join("testdata", "v1.8.kvnode"), withEdits(
		archive.Edit{Sibling: 1, Stamps: []byte("stamps"), Writers: []byte("writers")},
		archive.Edit{Replaced: &archive.Version{Deleted: true, Stamp: 5}, IsExpiry: true, Base: &archive.Version{Deleted: true}},
		archive.Edit{Replaced: &archive.Version{Value: []byte("101"), Stamp: 5}, Base: &archive.Version{Value: []byte("100")}, IsForBase: true},
		archive.Edit{Replaced: &archive.Version{Value: []byte("102"), Stamp: 6}, Base: &archive.Version{Value: []byte("100")}, Read: 4, Role: 2},
		archive.Edit{BaseIsPrevious: true},
	)
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 1.8\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)
}

func TestEditsThatDoNotFitTheirEntryAreRefused(t *testing.T) {
	t.Parallel()
	tombstone := &archive.Version{Deleted: true}
	for name, edits := range map[string][]archive.Edit{
		"no such sibling":       {{Sibling: 2}},
		"a negative index":      {{Sibling: -1}},
		"a sibling twice":       {{Sibling: 1}, {Sibling: 1}},
		"no sibling at the end": {{Sibling: 1}, {Replaced: &archive.Version{Value: []byte("1")}}},
		"no previous edit":      {{BaseIsPrevious: true}},
		"no previous value":     {{Replaced: tombstone}, {BaseIsPrevious: true}},
		"an expiry with value":  {{IsExpiry: true}},
		"a sibling for a base":  {{Sibling: 1}, {IsForBase: true}},
		"a base too large":      {{Base: &archive.Version{Value: make([]byte, kv.MaxValueBytes+1)}}},
	} {
		file, _ := write(t, withEdits(edits...))
		_, err := read(file)
		require.ErrorIs(t, err, kv.ErrBadBackup, name)
	}
}
