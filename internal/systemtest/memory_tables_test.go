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
	cfg := onDisk("a", t.TempDir())
	n := open(t, cfg)
	for name, where := range map[string]kvnode.Storage{"cache": kvnode.InMemory, "orders": kvnode.OnDisk} {
		_, err := n.CreateTable(testContext(t), name, kvnode.TableOptions{Storage: where})
		require.NoError(t, err)
	}
	closeNode(t, n)

	var logged func() string
	cfg.Logger, logged = captureLog()
	open(t, cfg)
	require.Eventually(t, func() bool { return strings.Contains(logged(), "came back empty") }, time.Minute, 10*time.Millisecond)
	require.Regexp(t, `level=WARN msg="tables came back empty.* tables=\[cache\] .*table alter`, logged())
}
