package systemtest_test

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestRequestsAtADevice(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice", "salt", "busy")
	must(n.CreateTable(ctx, "prices", kv.TableOptions{}))
	must(n.Put(ctx, "prices", []kv.KV{{Key: "tea", Value: []byte("2")}, {Key: "rice", Value: []byte("1")}}))
	must(n.CreateTable(ctx, "counts", kv.TableOptions{Handler: "json-merge", HandlerConfig: new(`{"":"sum"}`), Schema: kv.NoSchema}))
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	for _, step := range []struct {
		name string
		run  func(*testing.T, *kvnode.Node, *shopDevice)
	}{
		{"contexts", deviceChecksContexts},
		{"deletes", deviceDeletesAndCreates},
		{"refusals", deviceRefusesOffline},
		{"expiry", deviceKeepsExpiry},
		{"expired writes", deviceHidesExpiredWrites},
		{"many clients", deviceCountsTheEditsOfManyClients},
		{"watch", deviceWatchesOffline},
		{"forwarding", deviceForwardsAfterPendingWrites},
		{"unresolved", deviceEditsUnresolvedKeys},
	} {
		t.Run(step.name, func(t *testing.T) {
			d.t = t
			d.disconnect()
			step.run(t, n, d)
			require.NoError(t, d.deliverTo(n))
		})
	}

	require.ErrorIs(t, errOf(clientOf(t, n).Pending(ctx)), kv.ErrUnsupported)
	plain := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}})
	require.ErrorIs(t, plain.client.AwaitPending(ctx), kv.ErrUnsupported)
	require.ErrorIs(t, errOf(plain.Pending(ctx)), kv.ErrUnsupported)
	require.NoError(t, d.Close(ctx))
	require.ErrorIs(t, errOf(d.Put(ctx, "stock", oneKey("tea", "{}"))), kv.ErrClosed)
}

func deviceChecksContexts(t *testing.T, n *kvnode.Node, d *shopDevice) {
	t.Helper()
	ctx := testContext(t)
	read := must(d.client.Get(ctx, "stock", "tea"))
	written := must(d.client.Put(ctx, "stock", oneKey("tea", `{"n":9}`), rest.WithContext(read.Context), rest.WithPrevious()))
	require.Equal(t, 10, stockIn(written.Previous[0]))
	stale := sendRaw(t, d, `PUT /v1/tables/stock/keys/tea {"n":8}`, "Kvnode-Context: "+read.Context)
	require.Equal(t, http.StatusConflict, stale.status)
	require.Contains(t, stale.body, `"code":"stale_context"`)
	require.Equal(t, "true", sendRaw(t, d, "GET /v1/tables/stock/keys/tea").header.Get("Kvnode-Pending"))
	require.Contains(t, sendRaw(t, d, "GET /v1/tables/stock/scan?prefix=tea").body, `"pending":true`)

	retry := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "x", Retry: time.Second})
	require.ErrorIs(t, errOf(d.client.Put(retry, "stock", oneKey("tea", `{"n":9}`))), kv.ErrNotAcknowledged)

	require.NoError(t, d.deliverTo(n))
	must(d.client.Put(ctx, "stock", oneKey("tea", `{"n":8}`), rest.WithContext(written.Contexts[0])))
	awaitStock(t, "tea", 8, n, d)
}

func deviceDeletesAndCreates(t *testing.T, n *kvnode.Node, d *shopDevice) {
	t.Helper()
	ctx := testContext(t)
	must(n.Put(ctx, "counts", oneKey("unseen", "1")))
	require.False(t, must(d.client.Delete(ctx, "counts", []string{"unseen"})).Pending)
	require.True(t, must(d.client.Delete(ctx, "stock", []string{"salt", "absent"})).Pending)
	deleted, err := d.client.Get(ctx, "stock", "salt")
	require.ErrorIs(t, err, kv.ErrNotFound)
	require.True(t, deleted.Pending)
	d.sell("new", 2)
	must(n.Put(ctx, "stock", oneKey("new", `{"n":5}`)))
	require.Equal(t, "salt:waiting new:waiting", d.pending())

	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "new", 3, n, d)
	require.ErrorIs(t, errOf(n.Get(ctx, "stock", "salt")), kv.ErrNotFound)
	require.Equal(t, "1", string(must(d.Value(ctx, "counts", "unseen"))))

	must(n.Delete(ctx, "counts", []string{"unseen"}))
	require.NoError(t, d.Sync(ctx))
	must(d.Modify(ctx, "counts", "unseen", addOne))
	d.sell("salt", 1)
	require.NoError(t, d.deliverTo(n))
	require.Equal(t, "1", string(must(n.Get(ctx, "counts", "unseen")).Value), "a creation follows a delete that the device has seen")
	awaitStock(t, "salt", -1, n, d)
}

func deviceRefusesOffline(t *testing.T, _ *kvnode.Node, d *shopDevice) {
	t.Helper()
	ctx, item := testContext(t), oneKey("tea", "{}")
	errs := make([]error, 5)
	require.NoError(t, atOnce(len(errs), func(i int) error {
		errs[i] = []func() error{
			func() error { return errOf(d.client.Put(ctx, "stock", item, rest.WithAck(kv.AckQuorum))) },
			func() error { return errOf(d.client.Put(ctx, "stock", item, rest.IfAbsent())) },
			func() error { return errOf(d.client.Incr(ctx, "stock", "tea", 1)) },
			func() error { return errOf(d.Update(ctx, "stock", "tea", addStock(1))) },
			func() error { return errOf(d.client.Put(ctx, "prices", item)) },
		}[i]()
		return nil
	}))
	for i, advice := range []string{"put, del", "put, del", "put, del", "put, del", "--merge three-way"} {
		require.ErrorIs(t, errs[i], kv.ErrNotReady)
		require.ErrorContains(t, errs[i], advice)
	}
	large := kv.KV{Key: "large", Value: make([]byte, push.MaxValueBytes+1)}
	require.ErrorIs(t, errOf(d.client.Put(ctx, "stock", append(item, large))), kv.ErrValueTooLarge)
	require.ErrorIs(t, errOf(d.Put(ctx, "stock", append(item, item...))), kv.ErrBadKey)
	require.Empty(t, d.pending(), "a batch is refused as a whole")

	require.Len(t, must(d.client.Tables(ctx)), 3)
	require.Equal(t, kv.MergeThreeWay, must(d.client.Table(ctx, "stock")).Active.Merge)
	require.ErrorIs(t, errOf(d.client.Get(ctx, "missing", "k")), kv.ErrNoTable)
	require.Contains(t, sendRaw(t, d, "GET /v1/tables/prices/entries?limit=1&deleted=true").body, `"next"`)
	require.Equal(t, http.StatusOK, sendRaw(t, d, "GET /v1/user?table=stock").status)

	d.sell("tea", 1)
	require.Contains(t, sendRaw(t, d, "POST /v1/pending/wait?timeout_ms=1").body, `"code":"not_ready"`)
	require.Equal(t, http.StatusBadRequest, sendRaw(t, d, "POST /v1/pending/discard").status)
	require.Equal(t, 1, must(d.DiscardPending(ctx, kv.PendingKeys{All: true})))
	require.False(t, must(d.Get(ctx, "stock", "tea")).Pending)
}

func deviceKeepsExpiry(t *testing.T, n *kvnode.Node, d *shopDevice) {
	t.Helper()
	ctx := testContext(t)
	must(d.client.Put(ctx, "stock", oneKey("fresh", `{"n":5}`), rest.WithTTL(time.Hour)))
	d.sell("fresh", 1)
	first := must(d.Get(ctx, "stock", "fresh"))
	require.WithinDuration(t, time.Now(), first.Siblings[0].Time, testTimeout)
	await(t, func() bool { return must(d.Get(ctx, "stock", "fresh")).Expires.After(first.Expires) }, "the time to live has not begun")
	require.NoError(t, d.deliverTo(n))
	arrived := must(n.Get(ctx, "stock", "fresh"))
	require.InDelta(t, time.Hour, arrived.TTL, float64(testTimeout))

	d.disconnect()
	d.sell("fresh", 1)
	require.Equal(t, arrived.Expires, must(d.Get(ctx, "stock", "fresh")).Expires)
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "fresh", 3, n, d)
	require.Equal(t, arrived.Expires, must(n.Get(ctx, "stock", "fresh")).Expires)
}

func deviceHidesExpiredWrites(t *testing.T, n *kvnode.Node, d *shopDevice) {
	t.Helper()
	ctx, expires := testContext(t), time.Now().Add(100*time.Millisecond)
	for _, key := range []string{"gone", "again"} {
		must(d.client.Put(ctx, "stock", []kv.KV{{Key: key, Value: []byte(`{"n":5}`), Expires: expires}}))
	}
	await(t, func() bool { return errOf(d.client.Get(ctx, "stock", "gone")) != nil })
	must(d.client.Modify(ctx, "stock", "again", addStock(2)))
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "again", 2, n, d)
	require.Zero(t, must(n.Get(ctx, "stock", "again")).Expires)
	require.ErrorIs(t, errOf(n.Get(ctx, "stock", "gone")), kv.ErrNotFound)
	require.ErrorIs(t, errOf(d.Get(ctx, "stock", "gone")), kv.ErrNotFound)
}

func deviceCountsTheEditsOfManyClients(t *testing.T, n *kvnode.Node, d *shopDevice) {
	t.Helper()
	ctx := testContext(t)
	require.NoError(t, d.deliverTo(n))
	const clients, edits = 6, 5
	require.NoError(t, atOnce(clients, func(i int) (err error) {
		modify := []func(context.Context, string, string, kv.UpdateFunc, ...kv.WriteOption) (kv.Written, error){d.client.Modify, d.Modify, n.Modify}[i%3]
		for j := 0; j < edits && err == nil; j++ {
			_, err = modify(ctx, "stock", "busy", addStock(1))
		}
		return err
	}))
	awaitStock(t, "busy", 10+clients*edits, n, d)
}

// pulled returns a function that describes the next change of a watch.
func pulled(t *testing.T, changes iter.Seq2[kv.Change, error]) (next func() string, token *string) {
	t.Helper()
	pull, stop := iter.Pull2(changes)
	t.Cleanup(stop)
	token = new(string)
	return func() string {
		c, err, _ := pull()
		require.NoError(t, err)
		if *token = c.Token; c.Mark != "" {
			return string(c.Mark)
		}
		return fmt.Sprintf("%s=%s pending=%t", c.Entry.Key, c.Entry.Value, c.Entry.Pending)
	}, token
}

func deviceWatchesOffline(t *testing.T, n *kvnode.Node, d *shopDevice) {
	t.Helper()
	ctx, p := testContext(t), kv.Pattern{Key: "w/*"}
	next, token := pulled(t, must(d.client.WatchSince(ctx, "counts", p, kv.SinceNow)))
	require.Equal(t, "synced", next())
	first := *token
	must(d.Put(ctx, "counts", []kv.KV{{Key: "other"}, {Key: "w/a", Value: []byte("1")}}))
	require.Equal(t, "w/a=1 pending=true", next())

	resumed, _ := pulled(t, must(d.WatchSince(ctx, "counts", p, *token)))
	require.Equal(t, "synced", resumed())
	restarted, _ := pulled(t, must(d.WatchSince(ctx, "counts", p, first)))
	require.Equal(t, []string{"reset", "w/a=1 pending=true", "synced"}, []string{restarted(), restarted(), restarted()})

	require.NoError(t, d.deliverTo(n))
	require.Equal(t, "w/a=1 pending=false", next())
	must(n.Delete(ctx, "counts", []string{"w/a"}))
	require.Equal(t, "w/a= pending=false", next())

	// More keys change than a watcher collects, so it compares the table.
	next, _ = pulled(t, d.Watch(ctx, "counts", kv.Pattern{Key: "w/*", Value: "x"}))
	items := oneKey("w/z", "x")
	for i := range 300 {
		items = append(items, kv.KV{Key: fmt.Sprintf("w/%d%s", i, strings.Repeat("-", 1000))})
	}
	d.disconnect()
	must(d.Put(ctx, "counts", items))
	require.Equal(t, "w/z=x pending=true", next())
	must(d.DiscardPending(ctx, kv.PendingKeys{All: true}))
	for range items[1:] {
		next() // deletes are yielded whatever the value was
	}
	require.Equal(t, "w/z= pending=false", next())
}

func deviceForwardsAfterPendingWrites(t *testing.T, n *kvnode.Node, d *shopDevice) {
	t.Helper()
	ctx := testContext(t)
	require.NoError(t, d.deliverTo(n))
	putFive := func(key string) string { return must(d.Put(ctx, "counts", oneKey(key, "5"))).Contexts[0] }
	putFive("a")
	require.EqualValues(t, 6, must(d.client.Incr(ctx, "counts", "a", 1)).Number)
	putFive("b")
	require.EqualValues(t, 6, must(d.Incr(ctx, "counts", "b", 1)).Number)
	putFive("c")
	batch := must(d.client.Put(ctx, "counts", append(oneKey("c", "6"), oneKey("d", "6")...), rest.WithAck(kv.AckAll), rest.WithPrevious()))
	require.False(t, batch.Pending)
	require.Equal(t, "5", string(batch.Previous[0].Value))
	putFive("e")
	require.Equal(t, 1, must(d.client.DeleteMatching(ctx, "counts", kv.Pattern{Key: "e"})))
	putFive("j")
	require.Equal(t, "5", string(must(d.client.Erase(ctx, "counts", []string{"j"}, rest.WithPrevious())).Previous[0].Value))

	own := putFive("f")
	must(d.client.Put(ctx, "counts", oneKey("f", "6"), rest.IfUnchanged(own)))
	require.ErrorIs(t, errOf(d.client.Put(ctx, "counts", oneKey("f", "7"), rest.IfUnchanged(own))), kv.ErrConflict)
	putFive("g")
	must(d.client.Modify(ctx, "counts", "g", addOne, kv.WithAck(kv.AckAll)))
	must(d.client.Modify(ctx, "counts", "h", addOne, kv.WithAck(kv.AckAll)))
	must(d.Modify(ctx, "counts", "i", addOne, kv.WithAck(kv.AckAll)))
	require.NoError(t, d.Sync(ctx))
	require.Equal(t, "a=6 b=6 c=6 d=6 f=6 g=6 h=1 i=1", pairsOf(d.Match(ctx, "counts", kv.Pattern{Key: "?"})))
}

func deviceEditsUnresolvedKeys(t *testing.T, n *kvnode.Node, d *shopDevice) {
	t.Helper()
	ctx := testContext(t)
	for _, key := range []string{"newest", "all"} {
		must(d.Put(ctx, "stock", oneKey(key, "not JSON")))
		must(n.Put(ctx, "stock", oneKey(key, "nor this")))
	}
	require.NoError(t, d.deliverTo(n))
	require.Len(t, must(d.Get(ctx, "stock", "all")).Siblings, 2)
	require.ErrorIs(t, errOf(d.client.Modify(ctx, "stock", "all", addStock(1))), kv.ErrConflict)

	d.disconnect()
	onlyNewest := sendRaw(t, d, "GET /v1/tables/stock/keys/newest").header.Get("Kvnode-Context")
	must(d.Put(ctx, "stock", oneKey("newest", "changed"), kv.WithContext(onlyNewest)))
	must(d.Put(ctx, "stock", oneKey("all", `{"n":1}`), kv.WithContext(must(d.Get(ctx, "stock", "all")).Context)))
	require.NoError(t, d.deliverTo(n))
	require.Len(t, must(n.Get(ctx, "stock", "newest")).Siblings, 2, "the client has not read the other one")
	awaitStock(t, "all", 1, n, d)
}

func TestClientsOfADeviceSeeOnlyThePendingWritesOfTheirKeys(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n)
	root, till := newTokenUser("root", "admin"), withPrefix("till", "stock:till/")
	d := openDevice(t, n, kvnode.ReplicaConfig{UsersFile: fileWith(t, usersText(root, till))})
	asRoot, asTill := root.at(t, d, ""), till.at(t, d, "")
	d.disconnect()
	must(asRoot.Put(ctx, "stock", oneKey("secret", "{}")))
	must(asTill.Modify(ctx, "stock", "till/tea", addStock(1)))
	require.ErrorIs(t, errOf(asTill.Put(ctx, "stock", oneKey("secret", "{}"))), access.ErrForbidden)

	require.Len(t, must(asRoot.Pending(ctx)), 2)
	require.Len(t, must(asTill.Pending(ctx)), 1)
	require.ErrorIs(t, errOf(asTill.DiscardPending(ctx, kv.PendingKeys{All: true})), access.ErrForbidden)
	require.ErrorIs(t, errOf(asTill.DiscardPending(ctx, kv.PendingKeys{Table: "stock", Key: "secret"})), access.ErrForbidden)
	require.Equal(t, 1, must(asTill.DiscardPending(ctx, kv.PendingKeys{Table: "stock", Key: "till/tea"})))

	require.NoError(t, n.DropTable(ctx, "stock"))
	must(n.CreateTable(ctx, "other", kv.TableOptions{}))
	d.link.core.Store(n)
	require.ErrorContains(t, asRoot.AwaitPending(ctx), "secret")
	err := asTill.AwaitPending(ctx)
	require.ErrorIs(t, err, kv.ErrBlocked)
	require.NotContains(t, err.Error(), "secret")
}
