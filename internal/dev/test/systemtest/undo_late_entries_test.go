package systemtest_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// An expiry gets its entry in the history only once it is carried out, which may be by the undo's own write.
func TestAnExpiryIsUndoneWithTheEditThatHasSetIt(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	for i := range 4 {
		key := d.create(strconv.Itoa(i), `{"title":"A"}`)
		d.putAll(d.eve, key, `{"title":"E"}`)
		require.NoError(t, d.put(d.ben, key, `{}`, rest.WithTTL(2*time.Millisecond)))
		await(t, func() bool { return !d.get(key).Exists() })
		d.undoUser(d.anna, "ben", key)
		d.requireValue(key, `{"title":"E"}`)
		if i%2 == 1 {
			require.Empty(t, d.undoUser(d.anna, "ben", key))
		}
		d.undoUser(d.anna, "eve", key)
		d.requireValue(key, `{"title":"A"}`)
	}

	key := d.create("row", `{"title":"A"}`)
	require.NoError(t, d.put(d.ben, key, `{"title":"B"}`, rest.WithTTL(time.Millisecond)))
	d.awaitTrash(key)
	d.undoAll(kv.UndoQuery{Key: key, Group: d.edits(key, false)[1].ID})
	d.requireValue(key, `{"title":"A"}`)
}

// Ben's node has taken his writes for ones of the current value, but Anna had just edited that at another node.
func TestAnUndoKeepsAnEditFromTheOtherSideOfASplit(t *testing.T) {
	t.Parallel()
	h, options := startSpaceHistory(t, 1), whereEditsWin(historyOptions())
	options.Ack = kv.AckLocal
	must(h.nodes["a"].CreateTable(testContext(t), "photos", options))
	d, ctx := h.shareDocs(h.nodes["a"], h.nodes["c"]), t.Context()
	before, after, typed := d.create("before", `{"title":"A"}`), d.create("after", `{"title":"A"}`), d.create("typed", `{"title":"A"}`)
	d.putAll(d.eve, before, `{"title":"E"}`)
	h.heal()
	must(d.ben.Get(ctx, "photos", typed))

	h.links.Cut([]string{"c"}, []string{"a", "b"})
	d.putAll(d.anna, before, `{"title":"E","note":"new"}`)
	d.putAll(d.anna, after, `{"title":"A","note":"new"}`)
	d.putAll(d.anna, typed, `{"title":"A","note":"new"}`)
	must(d.ben.Delete(ctx, "photos", []string{before, after}))
	for i := range 20 {
		d.putAll(d.ben, typed, fmt.Sprintf(`{"title":"A","body":"%d"}`, i))
	}
	h.heal()

	d.anna, d.eve = h.as("anna", h.nodes["c"]), h.as("eve", h.nodes["c"])
	d.putAll(d.eve, after, `{"title":"E","note":"new"}`)
	d.putAll(d.eve, typed, `{"title":"E","note":"new","body":"19"}`)
	d.undoUser(d.anna, "eve", d.prefix)
	d.requireValue(before, `{"title":"A","note":"new"}`)
	d.requireValue(after, `{"title":"A","note":"new"}`)
	d.requireValue(typed, `{"title":"A","note":"new","body":"19"}`)
}

// A write that only sets a time to live reaches the other nodes' histories later than the expiry.
func TestAnExpiryAtAnotherNodeIsNotThatOfAnEarlierUser(t *testing.T) {
	t.Parallel()
	d := openSplitDocs(t)
	key := d.create("k", `{"n":1}`)
	require.NoError(t, d.put(d.eve, key, `{"n":2}`, rest.WithTTL(time.Millisecond)))
	d.awaitTrash(key)
	d.undoUser(d.anna, "eve", key)
	d.cluster.heal()
	require.NoError(t, d.put(d.cluster.as("ben", d.cluster.nodes["c"]), key, `{"n":1}`, rest.WithTTL(50*time.Millisecond)))
	d.awaitTrash(key)
	d.cluster.heal()
	d.undoUser(d.anna, "ben", key)
	d.requireValue(key, `{"n":1}`)
}

// The delete has seen the edit before it, but not Eve's earlier sale.
func TestAnUndoKeepsAnEditThatWasConcurrentWithAPutBack(t *testing.T) {
	t.Parallel()
	d, ctx := openSplitDocs(t), t.Context()
	key, eve := d.create("k", `{"n":100}`), d.cluster.as("eve", d.cluster.nodes["c"])
	d.duringSplit(func() {
		d.putAll(eve, key, `{"n":99}`)
		d.putAll(d.ben, key, `{"n":110}`)
		must(d.anna.Delete(ctx, "photos", []string{key}))
		d.undoLastDelete(key)
	})
	d.awaitValue(key, `{"n":109}`)
	d.putAll(d.cutOff, key, `{"n":1109}`)
	d.cluster.heal()
	d.undoAll(kv.UndoQuery{Key: key, Group: d.edits(key, false)[0].ID})
	d.requireValue(key, `{"n":109}`)
}
