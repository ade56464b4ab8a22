package lineage_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/lineage"
)

func TestOnlyAClusterRestoredFromAnotherReplacesIt(t *testing.T) {
	old := lineage.New([]uint64{1}, nil, 100)
	for name, c := range map[string]struct {
		cluster  lineage.Lineage
		replaces bool
	}{
		"restored onto new machines":            {lineage.New([]uint64{3}, []uint64{1}, 100), true},
		"restored from a restored cluster":      {lineage.New([]uint64{5}, []uint64{3, 1}, 100), true},
		"restored from its own backup":          {lineage.New([]uint64{1}, []uint64{1}, 100), false},
		"restored from a third cluster":         {lineage.New([]uint64{3}, []uint64{7}, 100), false},
		"merged with the old one by a release":  {lineage.New([]uint64{1, 3}, []uint64{1}, 100), false},
		"empty, or of a release that says none": {lineage.Lineage{}, false},
	} {
		require.Equal(t, c.replaces, c.cluster.Replaces(old), name)
		require.False(t, old.Replaces(c.cluster), name)
	}
}

func TestLaterOfTwoClustersRestoredFromAThirdReplacesTheEarlier(t *testing.T) {
	rehearsal, final := lineage.New([]uint64{3}, []uint64{1}, 100), lineage.New([]uint64{5}, []uint64{1}, 200)
	require.True(t, final.Replaces(rehearsal))
	require.False(t, rehearsal.Replaces(final))

	ofFinal := lineage.New([]uint64{7}, []uint64{5, 1}, 150)
	require.True(t, ofFinal.Replaces(final), "whatever the clocks say")
	require.False(t, final.Replaces(ofFinal))

	require.False(t, lineage.New([]uint64{5}, []uint64{0}, 200).Replaces(lineage.New([]uint64{3}, []uint64{0}, 100)), "backups that name no cluster")
}
