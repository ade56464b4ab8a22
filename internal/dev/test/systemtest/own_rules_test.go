package systemtest_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/kv"
)

// mergeByRules gives the key k of the table sums concurrent edits of a base.
func mergeByRules(t *testing.T, n *kvnode.Node, module []byte, mode, base string, edits ...string) {
	t.Helper()
	ctx := testContext(t)
	require.NoError(t, n.AwaitReady(ctx))
	must(n.InstallPlugin(ctx, "rules", module, kv.Limits{}))
	must(n.CreateTable(ctx, "sums", kv.TableOptions{Handler: "rules", HandlerConfig: &mode}))
	must(n.Put(ctx, "sums", oneKey("k", base)))
	seen := must(n.Get(ctx, "sums", "k")).Context
	for _, edit := range edits {
		must(n.Put(ctx, "sums", oneKey("k", edit), kv.WithContext(seen)))
	}
}

func TestAConflictSaysWhichRuleDecidedAPlace(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	mergeByRules(t, n, rulesplugin.Module(`{"":"id:sku","/*/n":"own"}`), "sum",
		`[{"sku":1,"n":10,"x":0},{"sku":2,"n":10,"x":0}]`, `[{"sku":2,"n":11,"x":1}]`, `[{"sku":1,"n":10,"x":0},{"sku":2,"n":12,"x":2}]`)
	awaitSum(t, `[{"sku":2,"n":13,"x":2}]`, n)

	c := must(clientOf(t, n).Conflict(ctx, must(n.Get(ctx, "sums", "k")).Conflict))
	want := kv.Decision{Call: 1, Rule: "/*/n", Place: "/0/n", Base: "10", Older: "11", Newer: "12", Merged: "12", Result: "13"}
	require.Equal(t, []kv.Decision{want}, c.Decisions)
	require.Equal(t, []string{"/0/x"}, c.Overlaps)
	require.Equal(t, "/1/x", c.Details[0].Base.At, "the plugin's rules match the elements")
}

func TestAConflictIsDescribedByAllRulesOfItsTableRightAfterARestart(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), local(t, "a")
	cfg.DataDir = t.TempDir()
	n := open(t, cfg)
	mergeByRules(t, n, rulesplugin.WithoutConfig(rulesplugin.Module(`{"/*/parts":"id:part"}`)), `{"":"id:sku"}`,
		`[{"sku":1},{"sku":2,"parts":[{"part":1},{"part":2,"x":0}]}]`, `[{"sku":2,"parts":[{"part":2,"x":1}]}]`,
		`[{"sku":1},{"sku":2,"parts":[{"part":1},{"part":2,"x":2}]}]`)
	awaitSum(t, `[{"sku":2,"parts":[{"part":2,"x":2}]}]`, n)
	id := must(n.Get(ctx, "sums", "k")).Conflict
	require.Equal(t, "/1/parts/1/x", must(n.Conflict(ctx, id)).Details[0].Base.At)

	// The conflict ends, and the table gets another handler, so that nothing else compiles the plugin.
	must(n.Put(ctx, "sums", oneKey("k", "[]")))
	must(n.AlterTable(ctx, "sums", kv.TableOptions{Handler: "json-merge"}))
	require.NoError(t, n.Close(ctx))
	n = open(t, cfg)
	require.NoError(t, n.AwaitReady(ctx))
	require.Equal(t, "/1/parts/1/x", must(n.Conflict(ctx, id)).Details[0].Base.At)
}

// The plugin is the sample of the format, so it has the copy of json-merge that it was first linked with.
func TestATrapInARuleRestartsTheNodeWithoutLoss(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	sample := must(os.ReadFile(inRepo("internal/model/ownrules/testdata/linked.wasm")))
	mergeByRules(t, n, sample, "trap", `{"n":10}`, `{"n":11,"a":1}`, `{"n":11,"b":1}`)
	awaitStatus(t, n, func(s kvnode.Status) bool { return s.Restarts == 1 && s.Ready })
	e := must(n.Get(ctx, "sums", "k"))
	require.Equal(t, kv.Quarantined, e.State)
	require.Contains(t, e.Reason, `in the rule for "/n"`)

	must(n.AlterTable(ctx, "sums", kv.TableOptions{HandlerConfig: new("sum")}))
	awaitSum(t, `{"n":12,"a":1,"b":1}`, n)
}
