package catalogue_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

func TestStoredRecordOfARestoreIsReadAndTheLatestWins(t *testing.T) {
	t.Parallel()
	stored, err := os.ReadFile("testdata/last_restore.cbor")
	require.NoError(t, err)
	c := record.NewCodec()
	versions := []replica.Version{{Value: stored}, {Value: c.Encode(catalogue.LastRestore{Time: 1})}}
	require.EqualValues(t, 1767323045006, catalogue.LastRestoreOf(c, versions))
}
