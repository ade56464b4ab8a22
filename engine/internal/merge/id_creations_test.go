package merge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

func TestLogKeepsTheCreationTimeThroughARestart(t *testing.T) {
	for _, created := range []erasure.Time{erasure.LongAgo, 1_767_204_547_373} {
		l, v := newStoredLog(), versionAt(1)
		v.Author = v.Author.WithProvenance(erasure.NewProvenance(created, erasure.Mark{}))
		l.Receive("k", []merge.Record{{Version: v, ID: idOf(1), Base: merge.Value{Kind: merge.Absent}}}, nil, []merge.Version{v})
		l.Remove("k")
		l.store()
		require.NoError(t, l.restart())
		require.Equal(t, created, l.LoggedCreation(idOf(1), v.Dot))
		require.Zero(t, l.LoggedCreation(idOf(1), versionAt(2).Dot), "another attempt")
		require.Zero(t, l.LoggedCreation(idOf(2), v.Dot), "another write")
	}
}
