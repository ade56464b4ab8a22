package sim

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// fillBag adds n short values to the key k of the table t.
func fillBag(ctx context.Context, at *tables.Store, n int) error {
	item := kv.KV{Key: "k"}
	for i := range n {
		item.Values = append(item.Values, strconv.AppendInt(nil, int64(100_000+i), 10))
	}
	return errOf(at.Put(ctx, "t", []kv.KV{item}, kv.WriteOptions{}))
}

func TestNumberOfValuesIsBoundedInAKeyAndInAnAnswer(t *testing.T) {
	t.Parallel()
	alone(t, kv.Bag, func(ctx context.Context, _ *scenario, at *tables.Store) {
		require.NoError(t, fillBag(ctx, at, 100_000))
		require.NoError(t, setText(ctx, at, "k", "100000"), "it has that value")
		require.ErrorIs(t, setText(ctx, at, "k", "new"), kv.ErrValueTooLarge)
		require.ErrorIs(t, errOf(at.GetMany(ctx, "t", slices.Repeat([]string{"k"}, 20))), kv.ErrTxnTooLarge)
	})
}

func TestBatchAddsManyValuesToALargeKeyOfABag(t *testing.T) {
	t.Parallel()
	alone(t, kv.Bag, func(ctx context.Context, _ *scenario, at *tables.Store) {
		require.NoError(t, at.Set(ctx, "t", "k", make([]byte, 100<<10), kv.WriteOptions{}))
		var items []kv.KV
		for _, value := range numbered(0, 1000) {
			items = append(items, kv.KV{Key: "k", Value: value})
		}
		written, err := at.Put(kv.WithCallOptions(ctx, kv.CallOptions{OmitPrevious: true}), "t", items, kv.WriteOptions{})
		require.NoError(t, err)
		require.Len(t, written.Contexts, len(items))
		e, err := at.Get(ctx, "t", "k")
		require.NoError(t, err)
		require.Len(t, e.Values, 1+len(items))
	})
}

func TestTransactionThatKeepsAddingToOneKeyStopsAtItsDeadline(t *testing.T) {
	t.Parallel()
	alone(t, kv.Bag, func(ctx context.Context, s *scenario, at *tables.Store) {
		added := 0
		require.Error(t, at.Transact(ctx, firstAttempt(), func(tx *tables.Tx) (err error) {
			for ; err == nil && added < 100; added++ {
				err = tx.Put("t", "k", fmt.Append(nil, added))
				s.sleep(strong.DefaultTimeout / 10)
			}
			return err
		}))
		require.Less(t, added, 15)
	})
}

func TestCancellationStopsATransformWithinAKeyOfABag(t *testing.T) {
	t.Parallel()
	alone(t, kv.Bag, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, fillBag(ctx, at, 100))
		runs := 0
		slow := rewriting(func([]byte) (functions.Write, error) {
			if runs++; runs == 3 {
				require.NoError(t, at.CancelTransform(ctx, "t"))
			}
			s.sleep(time.Second)
			return functions.Write{Action: functions.Keep}, nil
		})
		s.startTransform(at, slow)
		require.ErrorIs(t, errOf(at.StepJobs(ctx, slow)), kv.ErrNoTransform)
		require.Equal(t, 3, runs)
	})
}

// countedCommits is a node that counts its requests to the group.
type countedCommits struct {
	*process
	requests *int
}

func (c countedCommits) Call(ctx context.Context, call strong.Call) strong.Reply {
	if call.Request != nil {
		*c.requests++
	}
	return c.process.Call(ctx, call)
}

func TestWritersOfOneKeyShareCommitsInBagsAndIndexedTables(t *testing.T) {
	t.Parallel()
	for _, kind := range []kv.TableType{kv.Bag, kv.OrderedSet} {
		alone(t, kind, func(ctx context.Context, s *scenario, at *tables.Store) {
			require.NoError(t, s.buildIndex(at, "x", true))
			requests, values := 0, numbered(0, 40)
			counted := tables.New(countedCommits{s.nodes[0].process, &requests})
			for n, write := range []func([]byte) error{
				func(v []byte) error { return counted.Set(ctx, "t", "k", v, kv.WriteOptions{}) },
				func(v []byte) error { return errOf(counted.Remove(ctx, "t", "k", v, kv.WriteOptions{})) },
				func(v []byte) error {
					return errOf(counted.Put(ctx, "t", []kv.KV{{Key: "k", Value: v}}, kv.WriteOptions{}))
				},
			} {
				requests = 0
				s.together(len(values), func(i int) { require.NoError(t, write(values[i])) })
				require.Less(t, requests, len(values)/4, "%s, write %d", kind, n)
			}
			require.Equal(t, map[kv.TableType]int{kv.Bag: len(values), kv.OrderedSet: 1}[kind], s.info(at).Indexes[0].Rows)
		})
	}
}
