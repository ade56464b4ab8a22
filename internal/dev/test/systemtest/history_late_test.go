package systemtest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

func describeRevision(r kv.Revision) string {
	return fmt.Sprintf("%s %v %s > %s", r.Kind, r.Places, r.Base, r.Value)
}

// requireListed finds an edit in a node's feed, and in its history.
func requireListed(t *testing.T, n *kvnode.Node, table, key, want string) (id string) {
	t.Helper()
	ctx := testContext(t)
	edits := must(n.Edits(ctx, table, kv.EditFeedQuery{})).Edits
	var all []string
	for _, e := range edits {
		all = append(all, describeRevision(e.Revision))
	}
	require.Contains(t, all, want)
	edit := edits[slices.Index(all, want)].Edit
	require.Contains(t, must(n.History(ctx, table, key, kv.HistoryQuery{})).Edits, edit)
	require.Equal(t, want, describeRevision(must(n.Revision(ctx, table, key, edit.ID))))
	return edit.ID
}

func TestALateEditOfAFormerHolderIsListedAsSheSavedIt(t *testing.T) {
	t.Parallel()
	ctx, o := testContext(t), documentsWithSums()
	o.History = "1d"
	c, withAnna := openCompany(t, o), `{"app:anna":true}`
	must(c.node.Put(ctx, "orders", oneKey(order17, orderWith(withAnna, `"status":"open","parts":1`))))
	read := must(c.node.Get(ctx, "orders", order17))
	madeAt := time.Now().Add(-time.Hour)
	c.assign(t, orderWith(withBen, `"status":"new","parts":1`))
	await(t, func() bool { return time.Since(read.Siblings[0].Time) > 5*time.Millisecond }) // the next edit must be newer than hers
	cancelled := orderWith(withBen, `"status":"cancelled","parts":1`)
	must(c.node.Put(ctx, "orders", oneKey(order17, cancelled)))
	anna, tableID := c.technician(t, "anna").at(t, c.node, ""), c.idOfOrders(t)
	deliver := func(value, places string) (id string) {
		answer := pushEdit(t, anna, tableID, read, func(w *push.Write) { w.Value, w.EditTime = []byte(value), madeAt })
		require.Equal(t, push.Delivered, answer.Outcome)
		return requireListed(t, c.node, "orders", order17, fmt.Sprintf("edit %s %s > %s", places, read.Value, value))
	}
	requireCancelled := func(value []byte) { require.JSONEq(t, cancelled, string(value)) }

	lost := deliver(orderWith(withAnna, `"status":"done","parts":1`), "[/status]")
	requireCancelled(must(c.node.Get(ctx, "orders", order17)).Value)
	requireCancelled(must(c.node.Version(ctx, "orders", order17, kv.VersionQuery{ID: lost})))
	require.ErrorContains(t, errOf(c.node.Undo(ctx, "orders", order17, lost)), "has lost")

	// Neither an undo nor going back brings the holders of her base back.
	partly := deliver(orderWith(withAnna, `"status":"done","parts":3`), "[/parts /status]")
	must(c.node.Undo(ctx, "orders", order17, partly))
	requireCancelled(must(c.node.Get(ctx, "orders", order17)).Value)
	must(c.node.GoBack(ctx, "orders", order17, kv.VersionQuery{ID: partly}))
	require.JSONEq(t, orderWith(withBen, `"status":"cancelled","parts":3`), string(must(c.node.Get(ctx, "orders", order17)).Value))
	must(c.node.GoBack(ctx, "orders", order17, kv.VersionQuery{ID: lost}))
	requireCancelled(must(c.node.Get(ctx, "orders", order17)).Value)

	deliver(orderWith(withAnna, `"status":"done","parts":9`), "[/parts /status]")
	must(c.node.UndoAll(ctx, "orders", kv.UndoQuery{User: "app:anna", Since: madeAt}))
	require.Contains(t, string(must(c.node.Get(ctx, "orders", order17)).Value), withBen)
}

func TestEveryNodeListsALateCheckedWriteAsItWasSent(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	l := lab(t, func(cfg *kvnode.Config) { cfg.DataDir = t.TempDir() }, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	o := withHistory()
	o.Removals = kv.RemovalsLose
	createChecked(t, a, o, "k", `{"n":1}`)
	form := must(a.Get(ctx, "stock", "k"))
	must(a.Put(ctx, "stock", oneKey("k", `{"n":5}`)))
	must(a.Save(ctx, "stock", form, []byte(`{"n":2}`)))
	must(a.Delete(ctx, "stock", []string{"k"}, kv.WithContext(form.Context)))
	awaitConverged(t, a, b)
	for _, n := range []*kvnode.Node{b, a} {
		require.JSONEq(t, `{"n":6}`, stockValue(t, n, "k"))
		requireListed(t, n, "stock", "k", `edit [/n] {"n":1} > {"n":2}`)
		requireListed(t, n, "stock", "k", `delete [] {"n":1} > `)
		require.Len(t, must(n.Edits(ctx, "stock", kv.EditFeedQuery{})).Edits, 4)
	}
}

func TestACheckedEditThatLosesAgainstADeleteIsListed(t *testing.T) {
	t.Parallel()
	ctx, n, o := testContext(t), open(t, configWithDir(t, "a", t.TempDir())), withHistory()
	o.Removals = kv.RemovalsWin
	createChecked(t, n, o, "k", `{"n":1}`)
	form := must(n.Get(ctx, "stock", "k"))
	must(n.Put(ctx, "stock", oneKey("k", `{"n":5}`)))
	must(n.Delete(ctx, "stock", []string{"k"}))
	must(n.Save(ctx, "stock", form, []byte(`{"n":2}`)))
	require.NoError(t, pushTo(ctx, push.Via(clientOf(t, n)), push.Write{Key: "k", Base: form.Value, Context: form.Context, Value: []byte(`{"n":3}`)}))
	requireListed(t, n, "stock", "k", `edit [/n] {"n":1} > {"n":2}`)
	requireListed(t, n, "stock", "k", `edit [/n] {"n":1} > {"n":3}`)

	deleted := must(n.Trash(ctx, "stock", kv.TrashQuery{})).Keys[0]
	require.Equal(t, kv.EditDelete, deleted.Kind)
	must(n.Undo(ctx, "stock", "k", deleted.ID))
	require.JSONEq(t, `{"n":5}`, stockValue(t, n, "k"))
}
