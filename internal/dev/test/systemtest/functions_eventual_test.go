package systemtest_test

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

// installCalc installs testdata/modules/functions.wasm, and returns its SHA-256. Each version gives
// other bytes.
func installCalc(t *testing.T, n *kvnode.Node, name string, version byte) string {
	t.Helper()
	code := append(must(os.ReadFile(inRepo("testdata/modules/functions.wasm"))), 0, 3, 1, 'v', version) // a custom section
	return must(n.InstallPlugin(testContext(t), name, code, kv.Limits{Fuel: 1_000_000})).SHA256
}

// openCalcNode returns a node with the eventual table shop and the plugin calc.
func openCalcNode(t *testing.T, cfg kvnode.Config) *kvnode.Node {
	t.Helper()
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(testContext(t)))
	must(n.CreateTable(testContext(t), "shop", kv.TableOptions{}))
	installCalc(t, n, "calc", 1)
	return n
}

func TestBadCallsOnAnEventualTableHarmNobodyElse(t *testing.T) {
	t.Parallel()
	cfg, registry := local(t, "a"), prometheus.NewRegistry()
	cfg.Metrics = registry
	ctx, n := testContext(t), openCalcNode(t, cfg)
	client := clientOf(t, n)
	must(n.InstallPlugin(ctx, "handler", examples.Trap(), kv.Limits{}))
	cases := []struct {
		call kv.FunctionCall
		want error
		text string
	}{
		{calcCall("add 1", "k"), nil, ""},
		{calcCall("refuse not today", "k"), kv.ErrRefused, "not today"},
		{calcCall("trap", "k"), kv.ErrTrapped, "unreachable"},
		{calcCall("loop", "k"), kv.ErrTrapped, "out of fuel"},
		{calcCall("badaction", "k"), kv.ErrTrapped, "malformed answer"},
		{calcCall("badpointer", "k"), kv.ErrTrapped, "malformed answer"},
		{calcCall("badttl", "k"), kv.ErrTrapped, "malformed answer"},
		{calcCall("badstatus", "k"), kv.ErrTrapped, "malformed answer"},
		{calcCall("fill 9000000", "k"), kv.ErrTrapped, "at most"},
		{calcCall("set "+strings.Repeat("x", kv.MaxCallBytes), "k"), kv.ErrBadCall, "1 MiB"},
		{calcCall("add 1", "k", "l"), kv.ErrUnsupported, "strong table"},
		{kv.FunctionCall{Plugin: "handler", Keys: []string{"k"}}, kv.ErrUnsupported, "does not export the function command"},
		{kv.FunctionCall{Plugin: "none", Keys: []string{"k"}}, kv.ErrNoPlugin, "plugin install"},
	}
	const rounds = 5
	require.NoError(t, atOnce(rounds*len(cases), func(i int) error {
		c := cases[i%len(cases)]
		if _, err := client.CallCommand(ctx, "shop", c.call); !errors.Is(err, c.want) || !strings.Contains(fmt.Sprint(err), c.text) {
			return fmt.Errorf("%.20q: want %q, got: %w", c.call.Arg, c.text, err)
		}
		return nil
	}))
	require.Equal(t, "trapped", replyOrCode(client.CallQuery(ctx, "shop", calcCall("write", "k"))))
	require.Equal(t, "k="+strconv.Itoa(rounds), pairsOf(n.Match(ctx, "shop", kv.Pattern{})))
	require.Zero(t, must(n.Status(ctx)).Restarts)
	got := gather(t, registry)
	require.InDelta(t, 7*rounds, valueOf(got["kvnode_function_runs_total"], "command", "trap", "calc"), 0)
	require.Zero(t, valueOf(got["kvnode_traps_total"])+valueOf(got["kvnode_quarantines"])+valueOf(got["kvnode_function_waiting_calls"]))
}

func TestCallsFollowWhatAnotherNodeInstallsAndRemoves(t *testing.T) {
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	must(a.CreateTable(ctx, "shop", kv.TableOptions{}))
	add := func() (kv.FunctionResult, error) { return b.CallCommand(ctx, "shop", calcCall("add 1", "k")) }
	require.ErrorIs(t, errOf(add()), kv.ErrNoPlugin)
	first := installCalc(t, a, "calc", 1)
	require.Equal(t, kv.FunctionResult{Reply: []byte("1"), SHA256: first}, must(add()))
	second := installCalc(t, a, "calc", 2)
	require.Equal(t, kv.FunctionResult{Reply: []byte("2"), SHA256: second}, must(add()))
	require.NoError(t, a.RemovePlugin(ctx, "calc@2"))
	require.Equal(t, kv.FunctionResult{Reply: []byte("3"), SHA256: first}, must(add()))
	require.NoError(t, a.RemovePlugin(ctx, "calc"))
	require.ErrorIs(t, errOf(add()), kv.ErrNoPlugin)
	require.Equal(t, "k=3", pairsOf(a.Match(ctx, "shop", kv.Pattern{})))
}

func TestFunctionsSurviveARestartInPlace(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openCalcNode(t, local(t, "a"))
	require.Equal(t, "1", replyOrCode(n.CallCommand(ctx, "shop", calcCall("add 1", "k"))))
	trapOn(t, n)
	awaitStatus(t, n, func(s kvnode.Status) bool { return s.Restarts == 1 && s.Ready })
	require.Equal(t, "2", replyOrCode(n.CallCommand(ctx, "shop", calcCall("add 1", "k"))))
	second := installCalc(t, n, "calc", 2)
	require.Equal(t, second, must(n.CallQuery(ctx, "shop", calcCall("get", "k"))).SHA256)
}

func TestPluginThatIsNamedLikeItsTableLeavesSiblingsToTheOperator(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openCalcNode(t, local(t, "a"))
	installCalc(t, n, "shop", 1)
	add := kv.FunctionCall{Plugin: "shop", Keys: []string{"k"}, Arg: []byte("add 1")}
	require.Equal(t, "1", replyOrCode(n.CallCommand(ctx, "shop", add)))
	fork(t, n, "shop", "k", "10", "20")
	_, err := n.CallCommand(ctx, "shop", add)
	require.ErrorIs(t, err, kv.ErrConflict)
	require.ErrorContains(t, err, "this plugin has no handler")

	id := must(n.Get(ctx, "shop", "k")).Conflict
	require.ErrorContains(t, err, "kvnode conflict resolve "+id)
	must(n.Resolve(ctx, id, kv.Resolution{Value: []byte("30")}))
	require.Equal(t, "31", replyOrCode(n.CallCommand(ctx, "shop", add)))
	require.Zero(t, must(n.Status(ctx)).Restarts)
}
