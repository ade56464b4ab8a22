package catalogue_test

import (
	"os"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

func TestStoredRecordOfAncestorsIsReadAndMerged(t *testing.T) {
	t.Parallel()
	stored, err := os.ReadFile("testdata/ancestors.cbor")
	require.NoError(t, err)
	c := record.NewCodec()
	versions := []replica.Version{{Value: stored}, {Value: c.Encode(catalogue.Ancestors{Origins: []uint64{3, 7}, Time: 1, AcceptedAt: 9})}}
	require.Equal(t, catalogue.Ancestors{Origins: []uint64{0, 3, 7}, Time: 1767323045006, AcceptedAt: 9, Tables: []uint64{11}}, catalogue.AncestorsOf(c, versions))
}

func TestAncestorsAreBoundedAndKeepTheLatestBackup(t *testing.T) {
	t.Parallel()
	var a catalogue.Ancestors
	for origin := range uint64(2 * catalogue.MaxAncestors) {
		a = a.WithOrigins(origin, origin)
		require.Contains(t, a.Origins, origin)
		require.Len(t, a.Origins, min(int(origin)+1, catalogue.MaxAncestors))
	}
}

func TestRestoredTablesAreBoundedAndKeepTheLatest(t *testing.T) {
	t.Parallel()
	names := make([]string, 2*catalogue.MaxRestoredTables)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	a := catalogue.Ancestors{}.WithTables(names...).WithTables("stock")
	require.Len(t, a.Tables, catalogue.MaxRestoredTables)
	require.True(t, a.HasTable("stock"))
	require.False(t, a.HasTable("prices"))
}
