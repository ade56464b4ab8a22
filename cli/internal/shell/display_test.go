package shell_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

func TestWrittenOmitsAZeroDot(t *testing.T) {
	at := time.Date(2027, 1, 5, 9, 30, 0, 0, time.UTC)
	require.Equal(t, "written 2027-01-05T09:30:00Z, 7f3a0b12:4", shell.Written(kv.Version{Time: at, Dot: "7f3a0b12:4"}))
	require.Equal(t, "written 2027-01-05T09:30:00Z", shell.Written(kv.Version{Time: at, Dot: clock.Dot{}.String()}))
}
