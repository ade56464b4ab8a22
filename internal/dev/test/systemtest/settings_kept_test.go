package systemtest_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/kv"
)

func TestPluginWithRulesKeepsThoseOfTheTable(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(ctx))
	client := clientOf(t, n)
	must(client.CreateTable(ctx, "sums", kv.TableOptions{Handler: "json-merge", HandlerConfig: new(`{"/n":"sum","/own":"sum"}`)}))
	must(client.InstallPlugin(ctx, "tasks", rulesplugin.WithoutConfig(rulesplugin.Checking(`{"/m":"max","/own":"own"}`)), kv.Limits{}))
	must(client.Activate(ctx, "sums", "tasks"))

	must(n.Put(ctx, "sums", oneKey("k", `{"n":10,"m":0,"own":10}`)))
	seen := must(n.Get(ctx, "sums", "k")).Context
	must(n.Put(ctx, "sums", oneKey("k", `{"n":11,"m":2,"own":11}`), kv.WithContext(seen)))
	must(n.Put(ctx, "sums", oneKey("k", `{"n":11,"m":1,"own":11}`), kv.WithContext(seen)))
	awaitSum(t, `{"n":12,"m":2,"own":12}`, n)

	_, err := client.AlterTable(ctx, "sums", kv.TableOptions{HandlerConfig: new(`{"/m":"sum"}`)})
	require.ErrorIs(t, err, kv.ErrBadOption)
	require.ErrorContains(t, err, "exclude each other")
}

func TestPluginWithRulesBringsTheOptionsOfJSONMerge(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(ctx))
	client := clientOf(t, n)
	must(client.CreateTable(ctx, "tasks", kv.TableOptions{}))
	must(client.InstallPlugin(ctx, "tasks", rulesplugin.Module(`{"/m":"max"}`), kv.Limits{}))
	for _, info := range []kv.TableInfo{
		must(client.CreateTable(ctx, "tasks", kv.TableOptions{})),
		must(n.CreateTable(ctx, "later", kv.TableOptions{Handler: "tasks"})),
	} {
		require.Equal(t, kv.VisibleDeletes, info.Options.Deletes)
		require.Equal(t, kv.AnyJSON, info.Options.Schema)
	}
}

func TestHandlerThatListsChangesGetsStampsWithoutASchema(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(ctx))
	must(n.CreateTable(ctx, "sums", kv.TableOptions{Handler: "json-merge", Deletes: kv.HiddenDeletes, Schema: kv.NoSchema}))
	must(n.Put(ctx, "sums", oneKey("k", `{"price":1,"note":""}`)))
	seen := must(n.Get(ctx, "sums", "k")).Context
	monday := must(n.Put(ctx, "sums", oneKey("k", `{"price":2,"note":""}`), kv.WithContext(seen))).Contexts[0]
	must(n.Put(ctx, "sums", oneKey("k", `{"price":3,"note":""}`), kv.WithContext(seen)))
	must(n.Put(ctx, "sums", oneKey("k", `{"price":2,"note":"new"}`), kv.WithContext(monday)))
	awaitSum(t, `{"price":3,"note":"new"}`, n)
}

func TestReplacingRestoreKeepsTheCheck(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(ctx))
	must(n.CreateTable(ctx, "sums", kv.TableOptions{}))
	must(n.Put(ctx, "sums", oneKey("k", `{"n":1,"max":5}`)))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	must(n.InstallPlugin(ctx, "limits", rulesplugin.Checking(`{}`), kv.Limits{}))
	must(n.Activate(ctx, "sums", "limits"))
	must(n.Put(ctx, "sums", oneKey("k", `{"n":2,"max":5}`)))

	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
	awaitSum(t, `{"n":1,"max":5}`, n)
	for _, refused := range []string{`{"n":6,"max":5}`, `{"n":`} {
		_, err := n.Put(ctx, "sums", oneKey("k", refused))
		require.ErrorIs(t, err, kv.ErrInvalidValue)
	}

	require.NoError(t, n.DropTable(ctx, "sums"))
	must(n.CreateTable(ctx, "sums", kv.TableOptions{Local: true}))
	backup.Reset()
	require.NoError(t, n.Backup(ctx, &backup))
	require.NoError(t, n.DropTable(ctx, "sums"))
	must(n.CreateTable(ctx, "sums", kv.TableOptions{Handler: "limits"}))
	_, err := n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace))
	require.ErrorContains(t, err, "drop it first")
}

func TestReplacingRestoreKeepsAHandlerThatWasChangedSince(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(ctx))
	must(n.CreateTable(ctx, "sums", kv.TableOptions{Handler: "lww"}))
	must(n.Put(ctx, "sums", oneKey("k", `{"a":1,"b":1}`)))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	must(n.AlterTable(ctx, "sums", kv.TableOptions{Handler: "json-merge"}))

	must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
	seen := must(n.Get(ctx, "sums", "k")).Context
	must(n.Put(ctx, "sums", oneKey("k", `{"a":2,"b":1}`), kv.WithContext(seen)))
	must(n.Put(ctx, "sums", oneKey("k", `{"a":1,"b":2}`), kv.WithContext(seen)))
	awaitSum(t, `{"a":2,"b":2}`, n)
}
