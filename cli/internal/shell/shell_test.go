package shell_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

func TestADurationInTheLogHasAUnit(t *testing.T) {
	t.Parallel()
	for isJSON, want := range map[bool]string{true: `"after_seconds":1.5,"voters":3`, false: "after=1.5s voters=3"} {
		var log strings.Builder
		sh := &shell.Shell{JSON: isJSON}
		queued, flush := sh.QueueStderr(&log)
		sh.Stderr = queued
		sh.NodeLogger(slog.LevelInfo).Info("recovered", "after", 1500*time.Millisecond, "voters", 3)
		flush()
		require.Contains(t, log.String(), want)
	}
}
