package systemtest_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

type applier interface {
	Apply(ctx context.Context, table, key string, base, value []byte, opts ...kv.WriteOption) (kv.Entry, error)
}

func TestEachApplyCountsAndKeepsTheOtherEdits(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openWithHistory(t)
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	require.NoError(t, d.deliverTo(n))
	for i, s := range []applier{n, clientOf(t, n), d.Replica, d.client} {
		for _, text := range []string{"short", strings.Repeat("long enough for a patch ", 500)} {
			key := fmt.Sprint(i, len(text))
			doc := func(count, price int) []byte {
				return fmt.Appendf(nil, `{"n":%d,"price":%d,"text":%q}`, count, price, text)
			}
			must(n.Put(ctx, "stock", oneKey(key, string(doc(50, 25))), kv.WithTTL(time.Hour)))
			for range 2 {
				must(s.Apply(ctx, "stock", key, doc(100, 20), doc(99, 20)))
			}
			now := must(n.Get(ctx, "stock", key))
			require.JSONEq(t, string(doc(48, 25)), string(now.Value), key)
			require.NotZero(t, now.Expires)

			once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "request " + key})
			for range 2 {
				must(s.Apply(once, "stock", key, doc(100, 20), doc(90, 20)))
			}
			require.JSONEq(t, string(doc(38, 25)), string(must(n.Get(ctx, "stock", key)).Value), key)
		}
	}
}

func TestApplyWithoutABaseCreatesAKeyEachTime(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openWithHistory(t)
	for i, s := range []applier{n, clientOf(t, n)} {
		for range 2 {
			must(s.Apply(ctx, "stock", strconv.Itoa(i), nil, []byte(`{"n":3}`)))
		}
		require.JSONEq(t, `{"n":6}`, string(must(n.Get(ctx, "stock", strconv.Itoa(i))).Value))
	}
}

func TestApplyLosesAgainstADeleteAndBringsNoErasedKeyBack(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openWithHistory(t)
	sell := func() (kv.Entry, error) {
		return n.Apply(ctx, "stock", "lamp", []byte(`{"n":100}`), []byte(`{"n":99}`))
	}
	must(n.Put(ctx, "stock", oneKey("lamp", `{"n":100}`)))
	must(n.Delete(ctx, "stock", []string{"lamp"}))
	require.True(t, must(sell()).KeyDeleted)

	must(n.Erase(ctx, "stock", []string{"lamp"}))
	require.ErrorIs(t, errOf(sell()), kv.ErrErased)
	must(n.Put(ctx, "stock", oneKey("lamp", `{"n":10}`)))
	must(sell())
	require.JSONEq(t, `{"n":9}`, string(must(n.Get(ctx, "stock", "lamp")).Value))
}

func TestAppliesOnBothSidesOfASplitCountOnce(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	l, a, b := labWithHistory(t)
	must(a.Put(ctx, "stock", oneKey("lamp", `{"n":50}`), kv.WithAck(kv.AckAll)))
	duringSplit(t, l, func() {
		for _, n := range []*kvnode.Node{a, b} {
			must(n.Apply(ctx, "stock", "lamp", []byte(`{"n":100}`), []byte(`{"n":99}`), kv.WithAck(kv.AckLocal)))
		}
	})
	for _, n := range []*kvnode.Node{a, b} {
		require.JSONEq(t, `{"n":48}`, string(must(n.Get(ctx, "stock", "lamp")).Value))
	}
}
