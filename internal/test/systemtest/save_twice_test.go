package systemtest_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// formStore is a node, a client, a read replica or a device.
type formStore interface {
	Get(ctx context.Context, table, key string) (kv.Entry, error)
	Save(ctx context.Context, table string, seen kv.Entry, value []byte, opts ...kv.WriteOption) (kv.Entry, error)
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

		seen = openForm("two people")
		for _, form := range []kv.Entry{seen, must(store.Get(ctx, "stock", seen.Key))} {
			must(store.Save(ctx, "stock", form, count(11)))
			must(store.Save(ctx, "stock", form, count(11)))
		}
		requireCount("two people", 12)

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
