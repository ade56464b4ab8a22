package lock

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
)

// steadyLock is a lock that is never lost.
type steadyLock struct{ kv.Lock }

func (steadyLock) Err() error { return nil }

func (steadyLock) Context() context.Context { return context.Background() }

func (steadyLock) Expires() time.Time { return time.Now().Add(kv.DefaultLockTTL) }

func TestCommandIsNotStartedAfterAnInterrupt(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^$")
	var exit *shell.ExitError
	require.ErrorAs(t, supervise(ctx, cmd, steadyLock{}, kv.DefaultLockTTL), &exit)
	require.Equal(t, shell.ExitNotAcquired, exit.Code)
	require.Nil(t, cmd.Process)
}
