package sharddelay_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/sharddelay"
)

func TestParseChangesOnlyTheNamedDelays(t *testing.T) {
	t.Parallel()
	want := sharddelay.Default()
	want.Cooldown, want.Long = time.Second, 5*time.Second
	got, err := sharddelay.Parse("cooldown=1s,long=5s")
	require.NoError(t, err)
	require.Equal(t, want, got)
	for _, list := range []string{"", "long", "long=0s", "long=5", "longer=5s"} {
		_, err := sharddelay.Parse(list)
		require.Error(t, err, list)
	}
}
