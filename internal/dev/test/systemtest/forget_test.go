package systemtest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestOfTwoStoppedNodesOnlyTheOneWithoutDataIsForgotten(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	impatient := local(t, "a")
	impatient.Internal.ForgetDelay = 200 * time.Millisecond
	a, err := kvnode.Open(ctx, impatient)
	require.NoError(t, err)
	defer closeNode(t, a)
	require.NoError(t, a.AwaitReady(ctx))
	for i, dir := range []string{t.TempDir(), ""} {
		cfg := local(t, []string{"data", "none"}[i])
		cfg.DataDir, cfg.Join = dir, []string{a.RouteAddr()}
		n := open(t, cfg)
		require.NoError(t, n.AwaitReady(ctx))
		_, err = n.CreateTable(ctx, cfg.Name, kvnode.TableOptions{}) // a then has the node's records too
		require.NoError(t, err)
		closeNode(t, n)
	}
	awaitStatus(t, a, func(s kv.Status) bool {
		return len(s.Members) == 2 && s.Members[1].Name == "data" && s.Members[1].Overdue
	})
}

func TestNodeWarnsIfItForgetsEveryMember(t *testing.T) {
	t.Parallel()
	for _, isSet := range []bool{false, true} {
		cfg := local(t, "a")
		log, logged := captureLog()
		cfg.Logger, cfg.ForgetAfter, cfg.ForgetAll = log, 24*time.Hour, isSet
		closeNode(t, open(t, cfg))
		require.Equal(t, isSet, strings.Contains(logged(), "--forget-after is set"))
	}
}
