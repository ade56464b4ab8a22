package systemtest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func TestStartWarnsOfTablesInMemoryThatCameBackEmpty(t *testing.T) {
	t.Parallel()
	cfg := onDisc("a", t.TempDir())
	n := open(t, cfg)
	for name, where := range map[string]kvnode.Storage{"cache": kvnode.InMemory, "orders": kvnode.OnDisk} {
		_, err := n.CreateTable(patient(t), name, kvnode.TableOptions{Storage: where})
		require.NoError(t, err)
	}
	closed(t, n)

	var said func() string
	cfg.Logger, said = captureLog()
	open(t, cfg)
	require.Eventually(t, func() bool { return strings.Contains(said(), "came back empty") }, time.Minute, 10*time.Millisecond)
	require.Regexp(t, `level=WARN msg="tables came back empty.* tables=\[cache\] .*table alter`, said())
}
