package systemtest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// formStore is a node, a client, a read replica or a device.
type formStore interface {
	Get(ctx context.Context, table, key string) (kv.Entry, error)
	GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error)
	ScanPage(ctx context.Context, table string, q kv.Query) (kv.Page, error)
	WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error)
	Save(ctx context.Context, table string, seen kv.Entry, value []byte, opts ...kv.WriteOption) (kv.Entry, error)
}

func readInEveryWay(ctx context.Context, store formStore, key string) []kv.Entry {
	pattern := kv.Pattern{Key: key}
	entries := []kv.Entry{
		must(store.Get(ctx, "stock", key)), must(store.GetMany(ctx, "stock", []string{key}))[0],
		must(store.ScanPage(ctx, "stock", kv.Query{Pattern: pattern})).Entries[0],
	}
	for change, err := range must(store.WatchSince(ctx, "stock", pattern, kv.SinceStart)) {
		if must(change, err).Mark == "" {
			return append(entries, change.Entry)
		}
	}
	return nil
}

// throughBrowser returns an entry as it comes back from a page. JavaScript would round its ID if that were a number.
func throughBrowser(t *testing.T, e kv.Entry) (decoded kv.Entry) {
	t.Helper()
	var form struct{ ReadID any }
	text := must(json.Marshal(e))
	require.NoError(t, json.Unmarshal(text, &form))
	require.IsType(t, "", form.ReadID)
	require.NoError(t, json.Unmarshal(text, &decoded))
	return decoded
}

func TestASaveThatOneClientMakesTwiceCountsOnce(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Handler: "json-merge", HandlerConfig: new(`{"/n":"sum"}`)}))
	other, tables := clientOf(t, n), []string{"stock"}
	replica := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, Tables: tables})
	device := openDevice(t, n, kvnode.ReplicaConfig{Tables: tables})
	count := func(n int) []byte { return fmt.Appendf(nil, `{"n":%d}`, n) }

	for name, store := range map[string]formStore{"node": n, "client": clientOf(t, n), "replica": replica, "device": device} {
		openForm := func(key string) (seen kv.Entry) {
			must(n.Put(ctx, "stock", []kv.KV{{Key: name + key, Value: count(10)}}))
			retryUntil(t, nil, func() (err error) {
				seen, err = store.Get(ctx, "stock", name+key)
				return err
			})
			return seen
		}
		requireCount := func(key string, want int) {
			require.NoError(t, device.AwaitPending(ctx))
			require.JSONEq(t, string(count(want)), string(must(n.Get(ctx, "stock", name+key)).Value), "%s %s", name, key)
		}

		seen := openForm("in sequence")
		must(store.Save(ctx, "stock", seen, count(11)))
		saved := must(store.Save(ctx, "stock", seen, count(11)))
		requireCount("in sequence", 11)
		must(store.Save(ctx, "stock", saved, count(12)))
		must(store.Save(ctx, "stock", throughBrowser(t, saved), count(12)))
		requireCount("in sequence", 12)

		for round := range 10 {
			key := fmt.Sprint("at once ", round)
			seen, errs := openForm(key), make([]error, 4)
			var clicks sync.WaitGroup
			for i := range errs {
				clicks.Go(func() { _, errs[i] = store.Save(ctx, "stock", seen, count(11)) })
			}
			clicks.Wait()
			require.Equal(t, make([]error, 4), errs, name)
			requireCount(key, 11)
		}

		seen = openForm("different values")
		for _, value := range []int{11, 12, 11} { // the last is not a double click
			must(store.Save(ctx, "stock", seen, count(value)))
		}
		requireCount("different values", 14)

		seen = openForm("many people")
		forms := append(readInEveryWay(ctx, store, seen.Key), readInEveryWay(ctx, store, seen.Key)...)
		for _, form := range forms {
			must(store.Save(ctx, "stock", form, count(11)))
			must(store.Save(ctx, "stock", throughBrowser(t, form), count(11)))
		}
		requireCount("many people", 10+len(forms))

		seen = openForm("two clients")
		must(other.Save(ctx, "stock", must(other.Get(ctx, "stock", seen.Key)), count(11)))
		must(store.Save(ctx, "stock", seen, count(11)))
		requireCount("two clients", 12)

		seen = openForm("own keys")
		for _, person := range []string{"anna", "ben"} {
			must(store.Save(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: person}), "stock", seen, count(11)))
		}
		requireCount("own keys", 12)

		for range 2 {
			absent := kv.Entry{Key: name + "created"}
			if store == formStore(device) {
				absent, _ = store.Get(ctx, "stock", absent.Key)
			}
			must(store.Save(ctx, "stock", absent, count(1)))
			must(store.Save(ctx, "stock", absent, count(1)))
			requireCount("created", 1)
			must(n.Delete(ctx, "stock", []string{absent.Key}))
			retryUntil(t, kv.ErrNotFound, func() error { return errOf(store.Get(ctx, "stock", absent.Key)) })
		}
	}
}
