package lost_test

import (
	"os"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/lost"
)

func TestTheNewestUploadWinsAndADeleteAfterItsRecoveryStays(t *testing.T) {
	t.Parallel()
	sample, err := os.ReadFile("testdata/recovered.cbor")
	require.NoError(t, err)
	var list lost.RecoveredFiles
	require.NoError(t, cbor.Unmarshal(sample, &list))
	require.Equal(t, lost.RecoveredFiles{{Key: 7, EditedAt: 10, RecoveredAt: 20}}, list)
	for name, c := range map[string]struct {
		key                  uint64
		editedAt, uploadedAt int64
		want                 lost.Verdict
	}{
		"new":                           {1, 10, 0, lost.Lost},
		"replaces that of the backup":   {1, 10, 5, lost.Lost},
		"replaced since the restore":    {1, 10, 30, lost.Present},
		"recovered":                     {7, 10, 20, lost.Present},
		"newer than the recovered file": {7, 15, 20, lost.Lost},
		"replaced since the recovery":   {7, 15, 30, lost.Present},
		"deleted since the recovery":    {7, 15, 0, lost.Gone},
		"uploaded since the recovery":   {7, 25, 0, lost.Lost},
	} {
		require.Equal(t, c.want, lost.CompareFile(&lost.Entry{EditedAt: c.editedAt}, c.uploadedAt, list.Last(c.key)).Verdict, name)
	}
}

func TestOnlyOldRecoveriesMakeRoom(t *testing.T) {
	t.Parallel()
	var list lost.RecoveredFiles
	for i := range uint64(1000) {
		list, _ = list.With(lost.RecoveredFile{Key: i / 2, EditedAt: 1, RecoveredAt: 2})
	}
	require.Len(t, list.Union(list), 64)
	require.Equal(t, uint64(63), list[63].Key)
	list, isAdded := list.With(lost.RecoveredFile{Key: 99, EditedAt: 1, RecoveredAt: (31 * 24 * time.Hour).Milliseconds()})
	require.True(t, isAdded)
	require.Len(t, list, 1)
}
