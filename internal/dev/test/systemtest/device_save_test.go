package systemtest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// savingStore is a replica, or a client of one.
type savingStore interface {
	keyReader
	Save(ctx context.Context, table string, seen kv.Entry, value []byte, opts ...kv.WriteOption) (kv.Entry, error)
}

// waysToSave returns the store of a replica in Go and over HTTP.
func waysToSave() map[string]func(*servedReplica) savingStore {
	return map[string]func(*servedReplica) savingStore{
		"Go":   func(r *servedReplica) savingStore { return r.Replica },
		"HTTP": func(r *servedReplica) savingStore { return r.client },
	}
}

func stockOf(n int) []byte { return fmt.Appendf(nil, `{"n":%d}`, n) }

func asSave(kind caller.Save) rest.WriteOption {
	return rest.WithInternal(caller.WriteOptions{Save: kind})
}

// attemptSave makes one attempt at saving a stock of 7, whose idempotency key is that of the entry.
func attemptSave(ctx context.Context, at *rest.Client, retry time.Duration, seen kv.Entry, opts ...rest.WriteOption) error {
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: seen.Key, Retry: retry})
	opts = append(opts, asSave(caller.AnySave))
	return errOf(at.Put(ctx, "stock", oneKey(seen.Key, string(stockOf(7))), append(opts, rest.WithContext(seen.Context), rest.WithBase(seen.Value))...))
}

func TestADeviceSavesEntriesOfAnyAge(t *testing.T) {
	t.Parallel()
	for name, storeOf := range waysToSave() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, n := testContext(t), open(t, local(t, "a"))
			createStock(t, n, "tea")
			d := openDevice(t, n, kvnode.ReplicaConfig{})
			get := func() kv.Entry { return must(storeOf(d.servedReplica).Get(ctx, "stock", "tea")) }
			save := func(seen kv.Entry, stock int) kv.Entry {
				return must(storeOf(d.servedReplica).Save(ctx, "stock", seen, stockOf(stock)))
			}
			deliver := func(want int) {
				require.NoError(t, d.deliverTo(n))
				awaitStock(t, "tea", want, n, d)
				d.disconnect()
			}

			d.disconnect()
			ten := get()
			seven := save(ten, 7)
			require.True(t, seven.Pending)
			must(n.Modify(ctx, "stock", "tea", addStock(100)))
			deliver(107)
			save(get(), 106)
			deliver(106)

			d.restart()
			six := save(seven, 6)
			require.Equal(t, 105, stockIn(get()), "it shows the merge")
			deliver(105)

			five := save(six, 5)
			save(five, 3) // it replaces the value of the waiting write
			save(five, 4)
			save(ten, 20)
			require.Equal(t, "tea:waiting tea:waiting tea:waiting", d.pending())
			d.restart()
			deliver(105 - 1 - 2 - 1 + 10)
		})
	}
}

func TestADeviceShowsItsSaleAfterAnOlderFormIsSaved(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice")
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	for _, key := range []string{"tea", "rice"} {
		form := must(d.client.Get(ctx, "stock", key))
		must(d.client.Put(ctx, "stock", oneKey(key, `{"n":7}`)))
		must(d.client.Save(ctx, "stock", form, []byte(`{"n":10,"note":"damp"}`)))
	}
	d.restart()
	merged := must(d.client.Get(ctx, "stock", "tea"))
	require.JSONEq(t, `{"n":7,"note":"damp"}`, string(merged.Value))

	must(d.client.Put(ctx, "stock", oneKey("tea", `{"n":6,"note":"damp"}`), rest.WithContext(merged.Context)))
	must(d.client.Save(ctx, "stock", merged, []byte(`{"n":5,"note":"dry"}`)))
	require.JSONEq(t, `{"n":4,"note":"dry"}`, string(must(d.Get(ctx, "stock", "tea")).Value))
	must(d.Delete(ctx, "stock", []string{"rice"}))

	must(n.Modify(ctx, "stock", "tea", addStock(100)))
	require.NoError(t, d.deliverTo(n))
	require.JSONEq(t, `{"n":104,"note":"dry"}`, string(must(n.Get(ctx, "stock", "tea")).Value))
	awaitStock(t, "tea", 104, d)
	require.ErrorIs(t, errOf(n.Get(ctx, "stock", "rice")), kv.ErrNotFound)
}

func TestADeviceSavesAFormAfterAnotherFieldHasChanged(t *testing.T) {
	t.Parallel()
	for name, storeOf := range waysToSave() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, n := testContext(t), open(t, local(t, "a"))
			createStock(t, n)
			must(n.Put(ctx, "stock", oneKey("plan", `{"title":"Plan"}`)))
			d := openDevice(t, n, kvnode.ReplicaConfig{})
			store := storeOf(d.servedReplica)
			var form kv.Entry
			require.NoError(t, json.Unmarshal(must(json.Marshal(must(store.Get(ctx, "stock", "plan")))), &form))
			absent, _ := store.Get(ctx, "stock", "new")

			must(n.Put(ctx, "stock", oneKey("plan", `{"title":"Plan","a":1}`), kv.WithTTL(time.Hour)))
			must(n.Put(ctx, "stock", oneKey("new", `{"n":1}`)))
			require.NoError(t, d.Sync(ctx))
			expires := must(d.Get(ctx, "stock", "plan")).Expires
			d.disconnect()
			_, err := d.Put(ctx, "stock", oneKey("plan", `{}`), kv.WithContext(form.Context), kv.WithBase(form.Value))
			require.ErrorIs(t, err, kv.ErrStaleContext, "programs still take turns")
			must(store.Save(ctx, "stock", form, []byte(`{"title":"Plan","b":1}`)))
			must(store.Save(ctx, "stock", absent, stockOf(2)))

			require.NoError(t, d.deliverTo(n))
			merged := must(n.Get(ctx, "stock", "plan"))
			require.JSONEq(t, `{"title":"Plan","a":1,"b":1}`, string(merged.Value))
			require.WithinDuration(t, expires, merged.Expires, time.Millisecond)
			awaitStock(t, "new", 3, n, d)
		})
	}
}

func TestARepeatedSaveOfADevicesEntryCountsOnceWhereverItArrives(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "queued", "lost", "all")
	d, other := openDevice(t, n, kvnode.ReplicaConfig{}), openDevice(t, n, kvnode.ReplicaConfig{})
	queued, lost, all := must(d.Get(ctx, "stock", "queued")), must(d.Get(ctx, "stock", "lost")), must(d.Get(ctx, "stock", "all"))

	require.NoError(t, attemptSave(ctx, d.client, 0, all, rest.WithAck(kv.AckAll)))
	require.Equal(t, 7, stockIn(must(n.Get(ctx, "stock", "all"))))
	require.ErrorIs(t, attemptSave(ctx, d.client, 0, queued, rest.WithAck(kv.AckQuorum)), kv.ErrUnsupported)
	d.disconnect()
	require.ErrorIs(t, attemptSave(ctx, d.client, 0, queued, rest.WithAck(kv.AckAll)), kv.ErrNotAcknowledged)
	require.NoError(t, d.deliverTo(n))
	d.restart()

	for _, seen := range []kv.Entry{queued, lost, all} {
		require.ErrorIs(t, attemptSave(ctx, other.client, time.Second, seen), kv.ErrNotAcknowledged, seen.Key)
		require.ErrorIs(t, attemptSave(ctx, other.client, 0, seen), kv.ErrStaleContext, seen.Key)
		require.Error(t, attemptSave(ctx, clientOf(t, n), 0, seen), seen.Key)
		require.NoError(t, attemptSave(ctx, d.client, time.Hour, seen), seen.Key)
		require.NoError(t, attemptSave(ctx, d.client, 0, seen, rest.WithAck(kv.AckAll)), seen.Key)
		require.NoError(t, d.deliverTo(n))
		awaitStock(t, seen.Key, 7, n, d)
	}
}

func TestADeviceRefusesToSaveIntoAReplacedTableUnasked(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "tea", "rice")
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	tea, rice := must(d.Get(ctx, "stock", "tea")), must(d.Get(ctx, "stock", "rice"))
	require.NoError(t, attemptSave(ctx, d.client, 0, rice, rest.WithAck(kv.AckAll)))

	require.NoError(t, n.DropTable(ctx, "stock"))
	createStock(t, n, "rice")
	must(n.Put(ctx, "stock", oneKey("tea", `{"n":50}`)))
	awaitStock(t, "tea", 50, d)
	require.ErrorIs(t, attemptSave(ctx, d.client, 0, tea), kv.ErrBadContext)
	require.NoError(t, attemptSave(ctx, d.client, time.Second, rice), "it has counted in the old table")

	options := must(n.Table(ctx, "stock")).Options
	options.AcceptOldWrites = true
	must(n.AlterTable(ctx, "stock", options))
	retryUntil(t, nil, func() error { return attemptSave(ctx, d.client, 0, tea) })
	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 47, n, d)
	awaitStock(t, "rice", 10, n, d)
}

func TestReplicasForwardTheSaveOfANodesEntry(t *testing.T) {
	t.Parallel()
	for name, storeOf := range waysToSave() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, n := testContext(t), open(t, local(t, "a"))
			createStock(t, n, "tea")
			must(n.CreateTable(ctx, "plain", kv.TableOptions{}))
			must(n.CreateTable(ctx, "owned", kv.TableOptions{Owned: "1m"}))
			d, r := openDevice(t, n, kvnode.ReplicaConfig{}), serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}})
			device, replica := storeOf(d.servedReplica), storeOf(r)
			ten := must(replica.Get(ctx, "stock", "tea"))
			absent, _ := replica.Get(ctx, "stock", "new")
			must(n.Modify(ctx, "stock", "tea", addStock(100)))

			for _, store := range []savingStore{replica, device} {
				seven := must(store.Save(ctx, "stock", ten, stockOf(7)))
				require.False(t, must(store.Save(ctx, "stock", seven, stockOf(6))).Pending)
				require.False(t, must(store.Save(ctx, "stock", absent, stockOf(2))).Pending)
				for _, table := range []string{"plain", "owned"} {
					require.ErrorIs(t, errOf(store.Save(ctx, table, absent, stockOf(1))), kv.ErrUnsupported, table)
				}
			}
			awaitStock(t, "tea", 102, n, r, d)
			awaitStock(t, "new", 4, n, r, d)

			d.disconnect()
			require.ErrorIs(t, errOf(device.Save(ctx, "stock", ten, stockOf(7))), kv.ErrNotReady)
			require.ErrorIs(t, errOf(device.Save(ctx, "plain", absent, stockOf(1))), kv.ErrUnsupported)
		})
	}
}
