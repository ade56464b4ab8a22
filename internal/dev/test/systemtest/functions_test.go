package systemtest_test

import (
	"context"
	"errors"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// calcCall is a call of testdata/modules/functions.wasm, whose source lists the arguments.
func calcCall(arg string, keys ...string) kv.FunctionCall {
	return kv.FunctionCall{Plugin: "calc", Keys: keys, Arg: []byte(arg)}
}

// replyOrCode returns a call's reply, or else the code of its error.
func replyOrCode(result kv.FunctionResult, err error) string {
	if err != nil {
		return rest.ProblemOf(err).Code
	}
	return string(result.Reply)
}

// calcCluster is three voters with the plugin calc, and an HTTP client of each.
type calcCluster struct {
	nodes   []*kvnode.Node
	clients []*rest.Client
}

func startCalcCluster(t *testing.T) calcCluster {
	t.Helper()
	ctx, names := testContext(t), []string{"a", "b", "c"}
	l := lab(t, func(cfg *kvnode.Config) { cfg.HTTP, cfg.DataDir = "127.0.0.1:0", t.TempDir() }, names...)
	retryUntil(t, nil, func() error { return createBank(ctx, l.Node("a")) })
	must(l.Node("a").InstallPlugin(ctx, "calc", must(os.ReadFile(inRepo("testdata/modules/functions.wasm"))), kv.Limits{}))
	var c calcCluster
	for _, name := range names {
		c.nodes, c.clients = append(c.nodes, l.Node(name)), append(c.clients, clientOf(t, l.Node(name)))
		retryUntil(t, nil, func() error { return errOf(l.Node(name).CallCommand(ctx, "bank", calcCall("keep", "k"))) })
	}
	return c
}

// command calls a command at a node. Like a careful client, it retries with the same idempotency key
// while the cluster is unavailable, as it may be on a busy machine.
func (c calcCluster) command(ctx context.Context, node int, table, idempotencyKey string, call kv.FunctionCall) (result kv.FunctionResult, err error) {
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: table + "/" + idempotencyKey})
	err = whileUnavailable(ctx, func() error {
		result, err = c.clients[node].CallCommand(ctx, table, call)
		return err
	})
	return result, err
}

func (c calcCluster) query(ctx context.Context, node int, table string, call kv.FunctionCall) (result kv.FunctionResult, err error) {
	err = whileUnavailable(ctx, func() error {
		result, err = c.clients[node].CallQuery(ctx, table, call)
		return err
	})
	return result, err
}

func whileUnavailable(ctx context.Context, call func() error) error {
	for began := time.Now(); ; pauseSince(began) {
		if err := call(); err == nil || ctx.Err() != nil || rest.ProblemOf(err).Exit != rest.ExitUnavailable {
			return err
		}
	}
}

// TestFunctionsOnAStrongTableOfThreeNodes shares one cluster between its cases, because starting it
// takes most of the time.
func TestFunctionsOnAStrongTableOfThreeNodes(t *testing.T) {
	t.Parallel()
	cluster := startCalcCluster(t)
	for table, run := range map[string]func(*testing.T, calcCluster, string){
		"command-sees-an-absent-key-and-can-delete": commandSeesAnAbsentKeyAndCanDelete,
		"query-of-an-absent-key-creates-nothing":    queryOfAnAbsentKeyCreatesNothing,
		"repeated-command-is-applied-once":          repeatedCommandIsAppliedOnce,
		"query-anywhere-sees-the-last-command":      queryAnywhereSeesTheLastCommand,
		"call-all-reaches-only-existing-keys":       callAllReachesOnlyExistingKeys,
		"failing-function-harms-only-its-call":      failingFunctionHarmsOnlyItsCall,
	} {
		t.Run(table, func(t *testing.T) {
			retryUntil(t, nil, func() error {
				return errOf(cluster.nodes[0].CreateTable(t.Context(), table, kv.TableOptions{Consistency: kv.Strong}))
			})
			run(t, cluster, table)
		})
		t.Run(table+"-in-shards", func(t *testing.T) {
			testsize.SkipUnlessFull(t)
			s := shardedTable{t, cluster.clients[0], table + "-in-shards"}
			s.create(kv.ShardPolicy{Min: 2, Max: 2})
			s.splitAt("c")
			run(t, cluster, s.name)
		})
	}
}

func commandSeesAnAbsentKeyAndCanDelete(t *testing.T, c calcCluster, table string) {
	t.Helper()
	ctx := testContext(t)
	for i, step := range [][2]string{{"get", "-"}, {"add 5", "5"}, {"del", "5"}, {"get", "-"}} {
		require.Equal(t, step[1], replyOrCode(c.command(ctx, i%3, table, strconv.Itoa(i), calcCall(step[0], "k"))), step[0])
	}
	retryUntil(t, kv.ErrNotFound, func() error { return errOf(c.nodes[1].Get(ctx, table, "k")) })
}

func queryOfAnAbsentKeyCreatesNothing(t *testing.T, c calcCluster, table string) {
	t.Helper()
	ctx := testContext(t)
	for node := range c.nodes {
		require.Equal(t, "not_found", replyOrCode(c.query(ctx, node, table, calcCall("write", "k"))))
	}
}

func repeatedCommandIsAppliedOnce(t *testing.T, c calcCluster, table string) {
	t.Helper()
	ctx := testContext(t)
	require.Equal(t, "refused", replyOrCode(c.command(ctx, 0, table, "take", calcCall("take 1", "k"))))
	replies := make([]string, 6)
	require.NoError(t, atOnce(len(replies), func(i int) error {
		result, err := c.command(ctx, i%3, table, "add", calcCall("add 7", "k"))
		replies[i] = string(result.Reply)
		return err
	}))
	require.Equal(t, []string{"7", "7", "7", "7", "7", "7"}, replies)
	require.Equal(t, "refused", replyOrCode(c.command(ctx, 1, table, "take", calcCall("take 1", "k"))), "a refusal is final too")
	require.Equal(t, "7", replyOrCode(c.query(ctx, 2, table, calcCall("get", "k"))))
}

func queryAnywhereSeesTheLastCommand(t *testing.T, c calcCluster, table string) {
	t.Helper()
	ctx := testContext(t)
	for i := 1; i <= 9; i++ {
		must(c.command(ctx, i%3, table, strconv.Itoa(i), calcCall("add 1", "k")))
		for node := range c.nodes {
			require.Equal(t, strconv.Itoa(i), replyOrCode(c.query(ctx, node, table, calcCall("get", "k"))))
		}
	}
}

func callAllReachesOnlyExistingKeys(t *testing.T, c calcCluster, table string) {
	t.Helper()
	ctx := testContext(t)
	for i, key := range []string{"a", "b", "c", "\xff"} {
		must(c.command(ctx, 0, table, strconv.Itoa(i), calcCall("set 1", key)))
	}
	add := kv.RangeCall{Plugin: "calc", Arg: []byte("add 10"), Report: func(key string, _ kv.FunctionResult, _ *kv.FunctionError) {
		if key == "a" { // the scan has already seen b
			must(c.command(ctx, 0, table, "delete", calcCall("del", "b")))
		}
	}}
	once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: table})
	for _, client := range c.clients { // the later runs repeat the first
		var counts kv.CallCounts
		require.NoError(t, whileUnavailable(ctx, func() (err error) {
			counts, err = kv.CallAll(once, client, table, add)
			return err
		}))
		require.Equal(t, 3, counts.Succeeded)
	}
	for key, want := range map[string]string{"a": "11", "b": "not_found", "c": "11", "\xff": "11"} {
		require.Equal(t, want, replyOrCode(c.query(ctx, 1, table, calcCall("get", key))))
	}
}

func failingFunctionHarmsOnlyItsCall(t *testing.T, c calcCluster, table string) {
	t.Helper()
	ctx, args := testContext(t), []string{"add 1", "trap", "loop", "badaction", "badpointer", "badstatus", "badreply", "add 1"}
	require.NoError(t, atOnce(len(args)*3, func(i int) error {
		arg := args[i/3]
		_, err := c.command(ctx, i%3, table, strconv.Itoa(i), calcCall(arg, "k"))
		switch {
		case arg == "add 1":
			return err
		case !errors.Is(err, kv.ErrTrapped):
			return errors.Join(errors.New(arg+" has not trapped"), err)
		}
		return nil
	}))
	for i, n := range c.nodes {
		require.Equal(t, "trapped", replyOrCode(c.query(ctx, i, table, calcCall("write", "k"))))
		require.Equal(t, "6", replyOrCode(c.query(ctx, i, table, calcCall("get", "k"))))
		require.Zero(t, must(n.Status(ctx)).Restarts)
	}
}
