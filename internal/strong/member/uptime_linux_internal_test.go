package member

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUptimeOfOneBootCanBeCompared(t *testing.T) {
	t.Parallel()
	first, second := machineUptime(), machineUptime()
	require.NotEmpty(t, first.Boot)
	require.Equal(t, first.Boot, second.Boot)
	require.Positive(t, first.Elapsed)
	require.GreaterOrEqual(t, second.Elapsed, first.Elapsed)
}
