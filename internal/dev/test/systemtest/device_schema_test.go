package systemtest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestADeviceChecksTheSchemaBeforeItQueuesAndKeepsWhatACoreRefuses(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice")
	must(n.Put(ctx, "stock", oneKey("salt", `{"n":-2}`)))
	setMinimum := func(minimum string) string {
		return must(n.AlterTable(ctx, "stock", kv.TableOptions{Schema: `{"properties":{"n":{"minimum":` + minimum + `}}}`})).Options.Schema
	}
	schema := setMinimum("0")
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	require.Equal(t, schema, must(d.Table(ctx, "stock")).Options.Schema)
	require.ErrorIs(t, errOf(d.client.Put(ctx, "stock", oneKey("tea", `{"n":-1}`), rest.WithAck(kv.AckAll))), kv.ErrInvalidValue, "forwarded")
	d.disconnect()
	d.restart()

	require.ErrorIs(t, errOf(d.client.Put(ctx, "stock", oneKey("tea", `{"n":`))), kv.ErrInvalidValue)
	require.ErrorIs(t, errOf(d.Save(ctx, "stock", must(d.Get(ctx, "stock", "tea")), stockOf(-1))), kv.ErrInvalidValue)
	require.Empty(t, d.pending())
	must(d.Put(ctx, "stock", oneKey("salt", `{"n":-2,"note":"recount"}`)))
	must(d.Delete(ctx, "stock", []string{"rice"}))
	d.sell("tea", 7)

	setMinimum("5")
	require.ErrorIs(t, d.deliverTo(n), kv.ErrBlocked)
	await(t, func() bool { return d.pending() == "tea:invalid_value" })
	require.Equal(t, stockOf(3), must(d.Pending(ctx))[0].Value)
	require.Contains(t, string(must(n.Get(ctx, "stock", "salt")).Value), "recount")
	require.NoError(t, d.Sync(ctx))
	require.ErrorIs(t, errOf(d.Put(ctx, "stock", oneKey("new", `{"n":4}`))), kv.ErrInvalidValue, "it has the new schema")

	setMinimum("0")
	await(t, func() bool { return d.deliverTo(n) == nil })
	awaitStock(t, "tea", 3, n, d)
}

func TestTheSchemaChecksALateEditsResult(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice")
	till, rice := openDevice(t, n, kvnode.ReplicaConfig{}), must(n.Get(ctx, "stock", "rice"))
	formAtTill := must(till.Get(ctx, "stock", "tea"))
	till.disconnect()
	edited := must(till.Save(ctx, "stock", formAtTill, []byte(`{"n":10,"note":"a"}`)))
	for _, key := range []string{"tea", "rice"} {
		must(n.Put(ctx, "stock", oneKey(key, `{"n":10,"currency":"EUR"}`)))
	}
	must(n.AlterTable(ctx, "stock", kv.TableOptions{Schema: `{"required":["currency"],"properties":{"n":{"minimum":0}}}`}))

	till.deliverWithoutAnswer(n)
	must(till.Save(ctx, "stock", edited, []byte(`{"n":9,"note":"b"}`)))
	require.NoError(t, till.deliverTo(n))
	require.JSONEq(t, `{"n":9,"currency":"EUR","note":"b"}`, stockValue(t, till, "tea"))
	must(till.Save(ctx, "stock", formAtTill, stockOf(8)))
	require.NoError(t, till.deliverTo(n))
	tea := must(n.Get(ctx, "stock", "tea"))
	require.JSONEq(t, `{"n":7,"currency":"EUR","note":"b"}`, string(tea.Value))
	require.Equal(t, kv.Single, tea.State, "no sibling lacks the currency")

	requireRefused(t, errOf(n.Save(ctx, "stock", rice, stockOf(-1))), `"/n" breaks the rule "minimum":0`)
	rice = must(n.Save(ctx, "stock", rice, stockOf(9)))
	must(n.Save(ctx, "stock", rice, []byte(`{"n":8,"currency":"EUR"}`)))
	require.JSONEq(t, `{"n":8,"currency":"EUR"}`, stockValue(t, n, "rice"))
	requireRefused(t, errOf(n.Save(ctx, "stock", must(n.Get(ctx, "stock", "rice")), stockOf(7))), `"/currency" breaks the rule`)
}
