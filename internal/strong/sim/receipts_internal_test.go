package sim

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// countAndRead is a transaction that increments n, and reads the key large that many times.
func countAndRead(reads int) kv.Txn {
	t := kv.Txn{Then: []kv.Step{{Op: kv.OpIncr, Table: "t", Key: "n", By: 1}}}
	for range reads {
		t.Then = append(t.Then, kv.Step{Op: kv.OpGet, Table: "t", Key: "large"})
	}
	return t
}

func (s *scenario) receiptStats(ctx context.Context) tables.ReceiptStats {
	s.converge()
	stats, err := s.at(0).ReceiptStats(ctx)
	require.NoError(s.t, err)
	return stats
}

func TestRetryGetsALargeResultUntilItsTableIsDropped(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		require.NoError(t, s.at(0).Set(ctx, "t", "large", make([]byte, 10<<10), kv.WriteOptions{}))
		first, err := s.at(0).Txn(withKey(ctx, "x"), countAndRead(1))
		require.NoError(t, err)
		s.sleep(2 * time.Minute)
		retried, err := s.at(1).Txn(withKey(ctx, "x"), countAndRead(1))
		require.NoError(t, err)
		require.Equal(t, first, retried)
		require.Greater(t, s.receiptStats(ctx).ResultBytes, int64(10<<10))

		require.NoError(t, s.at(0).DropTable(ctx, "t"))
		for range 2 {
			require.NoError(t, s.at(0).Tidy(ctx))
		}
		require.Zero(t, s.receiptStats(ctx).ResultBytes)
		require.NoError(t, s.at(0).CreateTable(ctx, "t", kv.TableOptions{}))
		require.ErrorIs(t, errOf(s.at(2).Txn(withKey(ctx, "x"), countAndRead(1))), kv.ErrNotAcknowledged)
		require.ErrorIs(t, errOf(s.at(2).Get(ctx, "t", "n")), kv.ErrNotFound)
	})
}

func TestResultThatDoesNotFitIsNotStoredAndItsWriteCountsOnce(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		require.NoError(t, s.at(0).Set(ctx, "t", "large", make([]byte, 100<<10), kv.WriteOptions{}))
		const reads = 100 // more than a commit can hold
		require.NoError(t, errOf(s.at(0).Txn(withKey(ctx, "x"), countAndRead(reads))))
		require.ErrorIs(t, errOf(s.at(1).Txn(withKey(ctx, "x"), countAndRead(reads))), kv.ErrNotAcknowledged)

		failing := kv.Txn{If: []kv.Condition{{Table: "t", Key: "n", Exists: new(false)}}, Then: countAndRead(0).Then, Else: countAndRead(reads).Then[1:]}
		require.NoError(t, errOf(s.at(0).Txn(withKey(ctx, "y"), failing)))
		require.ErrorIs(t, errOf(s.at(1).Txn(withKey(ctx, "y"), failing)), kv.ErrConflict)

		n, err := s.at(2).Get(ctx, "t", "n")
		require.NoError(t, err)
		require.Equal(t, "1", string(n.Value))
		require.Less(t, s.receiptStats(ctx).Bytes, int64(200))
	})
}

func TestReceiptOfABatchKeepsNoKeysThatTheCallerDoesNotNeed(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		batch := make([]kv.KV, 100)
		for i := range batch {
			batch[i].Key = strconv.Itoa(i)
		}
		once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "x", OmitPrevious: true})
		first, err := s.at(0).Put(once, "t", batch, kv.WriteOptions{})
		require.NoError(t, err)
		retried, err := s.at(1).Put(once, "t", batch, kv.WriteOptions{})
		require.NoError(t, err)
		require.Equal(t, first.Contexts, retried.Contexts)
		stats := s.receiptStats(ctx)
		require.EqualValues(t, 70, stats.Bytes+stats.ResultBytes, "the size that the budget does not count")
	})
}

func TestReceiptsAreNotShortenedWhileAMemberCouldNotReadThem(t *testing.T) {
	t.Parallel()
	w := newWorld(1, nil)
	for _, level := range []uint64{0, 0, 4} {
		w.addNode(strong.Config{Release: level}).start()
	}
	w.run(func() {
		s, ctx := &scenario{w, operator{w: w}, t}, t.Context()
		s.bootstrap(ctx, shard.Rules{}, s.nodes[0])
		require.NoError(t, s.at(0).CreateTable(ctx, "t", kv.TableOptions{}))
		require.NoError(t, s.at(0).Set(ctx, "t", "large", make([]byte, 10<<10), kv.WriteOptions{}))
		require.NoError(t, errOf(s.at(0).Txn(withKey(ctx, "x"), countAndRead(1))))
		stats := s.receiptStats(ctx)
		require.Zero(t, stats.ResultBytes)
		require.Greater(t, stats.Bytes, int64(10<<10))
	})
	require.NoError(t, w.err)
}
