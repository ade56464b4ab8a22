package systemtest_test

import (
	"io"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func TestNodeServesAndClosesWhileItsLoggerBlocks(t *testing.T) {
	t.Parallel()
	unread, log := io.Pipe()
	defer func() { require.NoError(t, unread.Close()) }()
	cfg := local("a")
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	n := open(t, cfg)
	_, err := n.CreateTable(testContext(t), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	require.NoError(t, n.DropTable(testContext(t), "t"))
	require.NoError(t, n.Close(testContext(t)))
}
