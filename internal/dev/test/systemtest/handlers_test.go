package systemtest_test

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestWhatHandlersPrintAndWhyTheyTrapIsKeptOverRestarts(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	n := open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(ctx))
	_, err := n.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	module, err := os.ReadFile(inRepo("testdata/modules/imports.wasm"))
	require.NoError(t, err)
	plugin, err := n.InstallPlugin(ctx, "t", module, kvnode.Limits{})
	require.NoError(t, err)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	t.Cleanup(client.Close)

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	forkAt(ctx, t, n, "l") // for this key the module logs a warning
	_, err = n.Get(ctx, "t", "l")
	require.NoError(t, err)
	forkAt(ctx, t, n, "E") // for this key it logs an error and traps
	var lines []kvnode.LogLine
	for line, err := range n.HandlerLog(ctx, "t", true) {
		require.NoError(t, err)
		if lines = append(lines, line); line.Level == kv.LevelTrap {
			break
		}
	}
	last := lines[len(lines)-1]
	require.Equal(t, "t", last.Table)
	require.Equal(t, "E", last.Key)
	require.Contains(t, last.Text, "hello")
	require.Equal(t, kvnode.LogLine{Time: lines[0].Time, Node: "a", SHA256: plugin.SHA256, Level: "warn", Text: "hello"}, lines[0])

	await(t, func() bool {
		s, err := n.Status(ctx)
		return err == nil && s.Restarts == 1 && s.Ready
	})
	seen := false
	kept, err := client.HandlerLog(ctx, plugin.SHA256[:8], false)
	require.NoError(t, err)
	for line, err := range kept {
		require.NoError(t, err)
		seen = seen || line == last
	}
	require.True(t, seen, "the next incarnation has it")
}

// forkAt gives a key of the table t two siblings.
func forkAt(ctx context.Context, t *testing.T, n *kvnode.Node, key string) {
	t.Helper()
	_, err := n.Put(ctx, "t", []kvnode.KV{{Key: key, Value: []byte("0")}})
	require.NoError(t, err)
	seen, err := n.Get(ctx, "t", key)
	require.NoError(t, err)
	for _, value := range []string{"1", "2"} {
		_, err = n.Put(ctx, "t", []kvnode.KV{{Key: key, Value: []byte(value)}}, kvnode.WithContext(seen.Context))
		require.NoError(t, err)
	}
}

func TestAFileIsReplayedAsANodeWould(t *testing.T) {
	ctx := testContext(t)
	n := open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(ctx))
	_, err := n.CreateTable(ctx, "t", kvnode.TableOptions{Handler: "lww"})
	require.NoError(t, err)
	forkAt(ctx, t, n, "x")
	_, err = n.Get(ctx, "t", "x")
	require.NoError(t, err)
	conflicts, err := n.Conflicts(ctx)
	require.NoError(t, err)
	want, err := n.Replay(ctx, kvnode.ReplayQuery{Table: "t"})
	require.NoError(t, err)
	require.False(t, want[0].Changed, "the active handler has resolved it")

	module, err := os.ReadFile(inRepo("testdata/modules/echo.wasm"))
	require.NoError(t, err)
	got, err := kvnode.ReplayOffline(ctx, module, kvnode.Limits{}, conflicts)
	require.NoError(t, err)
	require.Equal(t, want[0].Before, got[0].Before)
	require.True(t, got[0].Changed)
	require.NotZero(t, got[0].Fuel)
	_, err = kvnode.ReplayOffline(ctx, []byte("text"), kvnode.Limits{}, conflicts)
	require.ErrorIs(t, err, kv.ErrBadModule)
}

// fork gives a key siblings, by concurrent writes.
func fork(t *testing.T, n *kvnode.Node, table, key string, values ...string) {
	t.Helper()
	require.NoError(t, siblings(testContext(t), n, table, key, values...))
}

func siblings(ctx context.Context, n *kvnode.Node, table, key string, values ...string) error {
	e, err := n.Get(ctx, table, key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	for _, v := range values {
		if _, err := n.Put(ctx, table, []kvnode.KV{{Key: key, Value: []byte(v)}}, kvnode.WithContext(e.Context)); err != nil {
			return err
		}
	}
	return nil
}

func TestHandlerThatIsNotResetAndShouldBeRaisesAnAlarmAndIsResetFromThenOn(t *testing.T) {
	ctx := testContext(t)
	var mu sync.Mutex
	var alarms []kvnode.Event
	cfg := local(t, "a")
	cfg.Events = func(e kvnode.Event) {
		mu.Lock()
		defer mu.Unlock()
		if e.Kind == kvnode.EventImpure {
			alarms = append(alarms, e)
		}
	}
	logger, logged := captureLog()
	cfg.Logger = logger
	n := open(t, cfg)
	_, err := n.CreateTable(ctx, "counts", kvnode.TableOptions{})
	require.NoError(t, err)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	_, err = client.InstallPlugin(ctx, "counts", plugintest.Module(t, "counter"), kvnode.Limits{Reset: "now and then"})
	require.ErrorIs(t, err, kv.ErrBadLimits)
	_, err = client.InstallPlugin(ctx, "counts", plugintest.Module(t, "counter"), kvnode.Limits{Fuel: 1})
	require.ErrorIs(t, err, kv.ErrBadLimits)
	require.ErrorContains(t, err, "1 units of fuel, and a conflict of two values of one byte takes")
	_, err = client.InstallPlugin(ctx, "counts", plugintest.Module(t, "counter"), kvnode.Limits{Reset: kvnode.ResetNone})
	require.NoError(t, err)

	first := ""
	for _, key := range []string{"k1", "k2", "k3", "k1"} {
		fork(t, n, "counts", key, "x", "y")
		e, err := n.Get(ctx, "counts", key)
		require.NoError(t, err)
		require.Equal(t, kvnode.Resolved, e.State)
		if first == "" {
			first = string(e.Value)
		}
		require.Equal(t, first, string(e.Value), "the count of calls is never seen")
	}
	mu.Lock()
	defer mu.Unlock()
	require.Len(t, alarms, 1)
	require.Equal(t, "counts", alarms[0].Table)
	require.InDelta(t, 1, metric(ctx, t, n.HTTPAddr(), "kvnode_alarms_total"), 0)
	require.Contains(t, logged(), "level=ERROR")
	require.Contains(t, logged(), "a reused instance gave")
}
