package redisapis_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

func startCounting(t *testing.T, n *enginetest.Node) {
	t.Helper()
	require.NoError(t, n.AwaitReady(t.Context()))
	must(n.CreateTable(t.Context(), "t", kv.TableOptions{Type: kv.Redis}))
	must(n.Incr(t.Context(), "t", "n", 7))
}

func TestStandaloneNodeReplaysIntoAnOrdinaryTable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.Net().Cut([]string{"a", "b"}, []string{"alone"})
		for _, name := range []string{"a", "b"} {
			require.NoError(t, c.Start(name).AwaitReady(t.Context()))
		}
		must(c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{}))
		startCounting(t, c.Start("alone"))
		c.Net().Heal()
		c.Await("the replay", func() bool { return c.Count(engine.EventWritesReplayed) > 0 })
		c.Converge()
		require.Equal(t, "n=7", contents(t.Context(), c.Node("a"), "t"))
		require.Equal(t, kv.Set, must(c.Node("a").Table(t.Context(), "t")).Options.Type)
		require.True(t, slices.ContainsFunc(c.Events(), func(e enginetest.NodeEvent) bool {
			return e.Kind == engine.EventAlarm && strings.Contains(e.Err.Error(), "had a Redis table")
		}))
	})
}

func TestTableThatLosesItsNameToAStrongOneKeepsItsTypes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := enginetest.NewCluster(t, 1).Start("a")
		startCounting(t, n)
		require.NoError(t, n.Displace(t.Context(), "t", func() bool { return true }))
		require.NoError(t, n.MoveDisplaced(t.Context()))
		require.Equal(t, kv.CounterValue, must(n.Get(t.Context(), "t.a", "n")).Type)
	})
}

func TestStandaloneNodeReplaysFloatCounters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.Net().Cut([]string{"a", "b"}, []string{"alone"})
		for _, name := range []string{"a", "b"} {
			require.NoError(t, c.Start(name).AwaitReady(t.Context()))
		}
		must(c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{Type: kv.Redis}))
		startCounting(t, c.Start("alone"))
		b := redis.Batch{Writes: true, Commands: resp.AppendCommand(nil, "INCRBYFLOAT", "n", "0.5")}
		require.NoError(t, engine.RedisTables(c.Node("alone").Engine).Run(t.Context(), "t", &b, new(redis.Result)))
		c.Net().Heal()
		c.Await("the replay", func() bool { return c.Count(engine.EventWritesReplayed) > 0 })
		c.Converge()
		e := must(c.Node("a").Get(t.Context(), "t", "n"))
		require.Equal(t, []any{"7.5", kv.CounterValue}, []any{string(e.Value), e.Type})
	})
}
