package engine_test

import (
	"cmp"
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// lamp is one document in a cluster of a and b, which merges with the real json-merge.
type lamp struct {
	t    *testing.T
	c    *enginetest.Cluster
	shop *shop
	key  string
	// first is a read of the document as it was created.
	first kv.Entry
}

// playWithLamps plays each story with its own key. They share a cluster, which takes long to compile the module.
func playWithLamps(t *testing.T, stories ...func(*lamp)) {
	t.Helper()
	playWithLampsIn(t, kv.TableOptions{Deletes: kv.VisibleDeletes}, stories...)
}

func playWithLampsIn(t *testing.T, table kv.TableOptions, stories ...func(*lamp)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := clusterWithDocumentHandler(t)
		c.StartAll("a", "b")
		installDocumentHandler(t, c)
		rules := cmp.Or(table.HandlerConfig, new(`{"/n":"sum"}`))
		options := kv.TableOptions{Handler: "documents", HandlerConfig: rules, Schema: kv.AnyJSON, Deletes: table.Deletes, Ack: kv.AckLocal}
		options.Removals = table.Removals
		_, err := c.Node("a").CreateTable(t.Context(), "carts", options)
		require.NoError(t, err)
		s := openShop(t, c.Node("a"))
		for i, story := range stories {
			l := &lamp{t: t, c: c, shop: s, key: string(rune('k' + i))}
			put(t, c.Node("a"), "carts", l.key, `{"n":100,"note":0,"price":0}`)
			c.Converge()
			l.first = l.read("a")
			story(l)
		}
	})
}

// clusterWithDocumentHandler returns a cluster without nodes, which can run the real json-merge.
func clusterWithDocumentHandler(t *testing.T) *enginetest.Cluster {
	t.Helper()
	host, err := plugins.NewHost(plugins.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.Background())) })
	c := enginetest.NewCluster(t, 1)
	c.UseResolver(handlers.Resolver{Host: host})
	return c
}

// installDocumentHandler installs json-merge as "documents".
func installDocumentHandler(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	builtin, _ := handlers.Builtin("json-merge")
	_, err := c.Node("a").InstallPlugin(t.Context(), "documents", builtin.Module, builtin.Limits)
	require.NoError(t, err)
}

func (l *lamp) read(at string) kv.Entry { return get(l.t, l.c.Node(at), l.key) }

// changed lets enough time pass for records to be collected, and returns the value with one field set.
func (l *lamp) changed(seen kv.Entry, field string, n int) []byte {
	l.c.Pass(5 * time.Second)
	var document map[string]int
	require.NoError(l.t, json.Unmarshal(seen.Value, &document))
	document[field] = n
	value, err := json.Marshal(document)
	require.NoError(l.t, err)
	return value
}

func (l *lamp) save(at string, seen kv.Entry, field string, n int) kv.Entry {
	saved, err := kv.Save(l.t.Context(), l.c.Node(at), "carts", seen, l.changed(seen, field, n))
	require.NoError(l.t, err)
	return saved
}

func (l *lamp) set(at, field string, n int) { l.save(at, l.read(at), field, n) }

func (l *lamp) put(at string, value []byte, opts ...kv.WriteOption) {
	_, err := l.c.Node(at).Put(l.t.Context(), "carts", []kv.KV{{Key: l.key, Value: value}}, opts...)
	require.NoError(l.t, err)
}

func (l *lamp) delete(at string, seen kv.Entry) (context string) {
	deleted, err := l.c.Node(at).Delete(l.t.Context(), "carts", []string{l.key}, kv.WithContext(seen.Context))
	require.NoError(l.t, err)
	return deleted.Contexts[0]
}

func (l *lamp) offline(seen kv.Entry, field string, n int) push.Write {
	w := l.shop.adds(seen, 0)
	w.Value = l.changed(seen, field, n)
	w.EditTime = time.Now()
	return w
}

func (l *lamp) deliver(w push.Write) kv.Entry { return l.shop.delivers(l.c.Node("b"), w) }

func (l *lamp) split() {
	l.c.Net().Cut([]string{"a"}, []string{"b"})
	l.c.Pass(20 * time.Second)
}

func (l *lamp) is(want string) {
	l.t.Helper()
	l.c.Converge()
	for _, name := range l.c.Names() {
		require.JSONEq(l.t, want, string(l.read(name).Value), name)
	}
}

func TestNewerChangeOfAFieldWins(t *testing.T) {
	playWithLamps(t, newerPriceMadeOffline, olderPriceMadeOffline, pricesAcrossASplit, bystanderEditsTheNote, priceChangedBack,
		deviceWithASlowClock, slowDeviceRepeatsAWrite, retryAfterACorrection, pricesAtTheHomeNode, oldPriceAfterACreation,
		conditionAtANodeThatIsBehind)
}

func newerPriceMadeOffline(l *lamp) {
	l.set("a", "price", 1)
	tuesday := l.offline(l.first, "price", 2)
	l.put("a", l.changed(l.read("a"), "note", 1))
	l.deliver(tuesday)
	l.is(`{"n":100,"note":1,"price":2}`)
}

func olderPriceMadeOffline(l *lamp) {
	monday := l.offline(l.first, "price", 1)
	l.set("a", "price", 2)
	l.set("a", "n", 99)
	l.c.Converge()
	l.deliver(l.offline(l.deliver(monday), "note", 1))
	l.is(`{"n":99,"note":1,"price":2}`)
}

func pricesAcrossASplit(l *lamp) {
	l.split()
	for i := range 8 { // these form runs
		l.set("a", "price", 10+i)
		l.set("b", "note", 10+i)
	}
	l.set("b", "price", 2)
	l.set("a", "note", 1)
	l.set("b", "n", 99)
	l.set("a", "n", 90)
	l.is(`{"n":89,"note":1,"price":2}`)
}

func bystanderEditsTheNote(l *lamp) {
	l.set("a", "price", 1)
	seen := l.read("a")
	l.save("a", l.first, "price", 2)
	l.put("a", l.changed(seen, "note", 1), kv.WithContext(seen.Context))
	l.is(`{"n":100,"note":1,"price":2}`)
}

func priceChangedBack(l *lamp) {
	monday := l.offline(l.first, "price", 1)
	l.set("a", "price", 1)
	l.set("a", "price", 0)
	l.set("a", "note", 1)
	l.c.Converge()
	l.deliver(monday)
	l.is(`{"n":100,"note":1,"price":0}`)
}

func deviceWithASlowClock(l *lamp) {
	l.set("a", "note", 1)
	l.set("a", "price", 1)
	w := l.offline(l.read("a"), "price", 2)
	w.EditTime = w.EditTime.Add(-12 * time.Second)
	l.set("a", "note", 2)
	l.c.Pass(5 * time.Second)
	l.deliver(w)
	l.is(`{"n":100,"note":2,"price":2}`)
}

func slowDeviceRepeatsAWrite(l *lamp) {
	l.set("a", "note", 1)
	slow := time.Now().Add(-time.Second)
	l.set("a", "price", 1)
	sale := l.offline(l.read("a"), "n", 99)
	sale.EditTime = slow
	l.deliver(sale)
	l.set("b", "note", 2)
	w := l.offline(l.deliver(sale), "price", 2)
	w.EditTime = slow
	l.deliver(w)
	l.is(`{"n":99,"note":2,"price":2}`)
}

// The second attempt is the newest change of the price, but the correction has seen the first.
func retryAfterACorrection(l *lamp) {
	once := kv.WithCallOptions(l.t.Context(), kv.CallOptions{IdempotencyKey: "price"})
	items := []kv.KV{{Key: l.key, Value: l.changed(l.first, "price", 1)}}
	l.split()
	_, err := l.c.Node("a").Put(once, "carts", items, kv.WithContext(l.first.Context))
	require.NoError(l.t, err)
	l.set("a", "price", 2)
	l.c.Pass(time.Second)
	_, err = l.c.Node("b").Put(once, "carts", items, kv.WithContext(l.first.Context))
	require.NoError(l.t, err)
	l.set("b", "note", 1)
	l.is(`{"n":100,"note":1,"price":2}`)
}

func pricesAtTheHomeNode(l *lamp) {
	l.set("a", "price", 1)
	tuesday := l.offline(l.first, "price", 2)
	for i, at := range l.c.Names() { // one of them is not the home node
		l.c.Converge()
		seen := l.read(at)
		l.put(at, l.changed(seen, "note", 1+i), kv.IfUnchanged(seen.Context))
	}
	l.deliver(tuesday)
	l.is(`{"n":100,"note":2,"price":2}`)
}

func conditionAtANodeThatIsBehind(l *lamp) {
	l.c.Net().Cut([]string{"a"}, []string{"b"})
	l.put("a", []byte(`{"n":100,"note":0,"price":1}`))
	l.c.Pass(5 * time.Millisecond)
	newer := l.shop.adds(l.first, 0)
	newer.Value, newer.EditTime = []byte(`{"n":100,"note":0,"price":2}`), time.Now()
	l.c.Pass(5 * time.Millisecond)
	l.c.Net().Heal()
	l.put("b", []byte(`{"n":100,"note":1,"price":1}`), kv.IfUnchanged(l.read("a").Context))
	l.deliver(newer)
	l.is(`{"n":100,"note":1,"price":2}`)
}

func oldPriceAfterACreation(l *lamp) {
	monday := l.offline(l.first, "price", 1)
	l.delete("a", l.first)
	l.put("a", l.changed(l.first, "price", 2))
	l.set("a", "note", 1)
	l.c.Converge()
	l.deliver(monday)
	l.is(`{"n":100,"note":1,"price":2}`)
}

func TestDocumentThatIsPutBackDoublesNothing(t *testing.T) {
	editsWin := kv.TableOptions{Deletes: kv.VisibleDeletes, Removals: kv.RemovalsLose}
	playWithLampsIn(t, editsWin, putBackOffline, putBackWhileTheOtherSideRevives, putBackAfterAThirdEdit, putBackOnBothSidesOfASplit, otherDocumentIsACreation,
		putBackAfterARepeatedDelete, putBackWithConditions, putBackWhileTheHandlerIsDisabled, putBackAfterAnErasure,
		putBackAfterADiscardedDelete)
}

func TestPutBackAfterADeleteWithoutAContextBesideAHiddenTombstone(t *testing.T) {
	playWithLampsIn(t, kv.TableOptions{Deletes: kv.HiddenDeletes}, func(l *lamp) {
		l.delete("a", l.first)
		l.save("a", l.first, "n", 99)
		seen := l.read("a")
		deleted, err := l.c.Node("a").Delete(l.t.Context(), "carts", []string{l.key})
		require.NoError(l.t, err)
		l.save("a", seen, "n", 98)
		l.put("a", seen.Value, kv.WithContext(deleted.Contexts[0]))
		l.is(`{"n":98,"note":0,"price":0}`)
	})
}

func putBackOffline(l *lamp) {
	l.set("a", "n", 99)
	l.c.Pass(5 * time.Second)
	w := l.shop.adds(l.deliver(l.shop.deletes(l.first)), 0)
	w.Value = l.first.Value
	l.deliver(w)
	l.is(`{"n":99,"note":0,"price":0}`)
}

func putBackAfterADiscardedDelete(l *lamp) {
	l.set("a", "n", 99)
	w := l.shop.deletes(l.first)
	w.IsDelete, w.IsNew = false, true
	w.Base, w.Value = nil, l.first.Value
	w.Context = push.RestoreContext
	l.deliver(w)
	l.is(`{"n":99,"note":0,"price":0}`)
}

func putBackAfterAThirdEdit(l *lamp) {
	deleted := l.delete("a", l.first)
	l.save("a", l.first, "n", 99)
	l.set("a", "note", 1)
	l.put("a", []byte(`{"price": 0, "note": 0, "n": 100}`), kv.WithContext(deleted))
	l.is(`{"n":99,"note":1,"price":0}`)
}

func putBackOnBothSidesOfASplit(l *lamp) {
	l.split()
	for _, at := range l.c.Names() {
		l.put(at, l.first.Value, kv.WithContext(l.delete(at, l.first)))
		for i := range 8 {
			l.set(at, "n", 99-i)
		}
	}
	l.is(`{"n":84,"note":0,"price":0}`)
}

// Only a has the merged value that the delete has read.
func putBackAfterARepeatedDelete(l *lamp) {
	l.set("a", "price", 1)
	l.save("a", l.first, "note", 1)
	seen := l.read("a")
	once := kv.WithCallOptions(l.t.Context(), kv.CallOptions{IdempotencyKey: "delete"})
	_, err := l.c.Node("a").Delete(once, "carts", []string{l.key}, kv.WithContext(seen.Context))
	require.NoError(l.t, err)
	l.save("a", seen, "n", 99)
	l.set("a", "note", 2)
	l.c.Converge()
	repeated, err := l.c.Node("b").Delete(once, "carts", []string{l.key}, kv.WithContext(seen.Context))
	require.NoError(l.t, err)
	l.put("b", seen.Value, kv.WithContext(repeated.Contexts[0]))
	l.is(`{"n":99,"note":2,"price":1}`)
}

func putBackWithConditions(l *lamp) {
	l.split()
	deleted, err := l.c.Node("a").Delete(l.t.Context(), "carts", []string{l.key}, kv.IfUnchanged(l.first.Context))
	require.NoError(l.t, err)
	l.put("a", l.first.Value, kv.IfUnchanged(deleted.Contexts[0]))
	l.set("b", "n", 99)
	l.set("b", "note", 1)
	l.is(`{"n":99,"note":1,"price":0}`)
}

func putBackWhileTheHandlerIsDisabled(l *lamp) {
	l.set("a", "n", 99)
	_, err := l.c.Node("a").Disable(l.t.Context(), "carts")
	require.NoError(l.t, err)
	l.put("a", l.first.Value, kv.WithContext(l.delete("a", l.first)))
	_, err = l.c.Node("a").Activate(l.t.Context(), "carts", "documents")
	require.NoError(l.t, err)
	l.is(`{"n":99,"note":0,"price":0}`)
}

func putBackWhileTheOtherSideRevives(l *lamp) {
	sale := l.offline(l.first, "n", 99)
	deleted := l.delete("a", l.first)
	l.c.Pass(5 * time.Second)
	l.split()
	l.deliver(sale)
	l.set("b", "note", 1)
	l.put("a", l.first.Value, kv.WithContext(deleted))
	l.set("a", "price", 1)
	l.set("a", "price", 2)
	l.is(`{"n":99,"note":1,"price":2}`)
}

func otherDocumentIsACreation(l *lamp) {
	deleted := l.delete("a", l.first)
	l.save("a", l.first, "n", 99)
	l.set("a", "note", 1)
	l.put("a", []byte(`{"n":5}`), kv.WithContext(deleted))
	l.is(`{"n":104,"note":1,"price":0}`)
}

func putBackAfterAnErasure(l *lamp) {
	deleted := l.delete("a", l.first)
	err := l.c.Node("a").Erase(l.t.Context(), "carts", []string{l.key}, func() error { return nil })
	require.NoError(l.t, err)
	_, err = l.c.Node("a").Put(l.t.Context(), "carts", []kv.KV{{Key: l.key, Value: l.first.Value}}, kv.WithContext(deleted))
	require.ErrorIs(l.t, err, kv.ErrErased)
	l.put("a", []byte(`{"n":5}`), kv.WithContext(deleted))
	l.is(`{"n":5}`)
}

func TestOverlapIsReportedUntilSomebodyWritesWhoHasReadIt(t *testing.T) {
	playWithLamps(t, func(l *lamp) {
		l.save("b", l.first, "price", 1)
		winner := l.save("a", l.first, "price", 2)
		l.c.Converge()
		merged := l.read("b")
		for i := range 3 {
			winner = l.save("a", winner, "note", 1+i)
			l.c.Converge()
			require.Equal(l.t, []string{"/price"}, l.read("b").Overlaps)
		}
		conflict, err := l.c.Node("b").Conflict(l.t.Context(), l.read("b").Conflict)
		require.NoError(l.t, err)
		require.Equal(l.t, "1", string(conflict.Details[0].Sides[0].Value), "the conflict that the read names has what lost")

		l.save("b", merged, "n", 99)
		l.c.Converge()
		require.Empty(l.t, l.read("a").Overlaps)
		l.save("a", winner, "note", 9)
		require.Empty(l.t, l.read("a").Overlaps)
		l.is(`{"n":99,"note":9,"price":2}`)
	})
}
