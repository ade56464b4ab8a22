package httpserver_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/kv"
)

// binaryKey is neither UTF-8 nor safe in a query.
const binaryKey = "\xff &+;/"

// shardStore has one table with a boundary at binaryKey. Its merges would take 59.5 seconds.
type shardStore struct {
	*resttest.Store
	kv.Recoverer

	groups chan kv.KeyGroup
}

func (shardStore) Shards(context.Context, string) ([]kv.Shard, error) {
	return []kv.Shard{
		{ID: "1", To: binaryKey, Keys: 1, Bytes: 2, Load: 3, Activity: "splitting", Copies: []kv.ShardCopy{{Node: "a", Votes: true}}},
		{From: binaryKey, Copies: []kv.ShardCopy{}, Problem: "no copy"},
	}, nil
}

func (s shardStore) SplitShard(_ context.Context, table, key string) error {
	s.groups <- kv.KeyGroup{Table: table, Key: key}
	return nil
}

func (shardStore) MergeShard(ctx context.Context, _, _ string) error {
	if deadline, _ := ctx.Deadline(); time.Until(deadline) < 59500*time.Millisecond {
		return kv.ErrOutcomeUnknown
	}
	return nil
}

func (s shardStore) Converse(ctx context.Context, run func(kv.TxnPart) error) (uint64, error) {
	s.groups <- kv.CallOptionsOf(ctx).KeyGroup
	return 1, run(nil)
}

func (shardStore) Recover(context.Context, []string) (kv.Recovery, error) {
	return kv.Recovery{Lost: []string{"b"}, Ranges: []kv.RecoveredRange{{Table: "t", To: binaryKey, Node: "a"}, {Table: "t", From: binaryKey}}}, nil
}

func (shardStore) AlterTable(_ context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return kv.TableInfo{Name: name, Options: o}, nil
}

func resultOf[T any](result T, _ error) T { return result }

func TestShardsKeepTheirKeysAndPolicyOverHTTP(t *testing.T) {
	t.Parallel()
	store := shardStore{Store: resttest.New(t), groups: make(chan kv.KeyGroup, 2)}
	ctx, client := t.Context(), newClient(t, start(t, store))
	require.Equal(t, resultOf(store.Shards(ctx, "t")), resultOf(client.Shards(ctx, "t")))
	require.Equal(t, resultOf(store.Recover(ctx, nil)), resultOf(client.Recover(ctx, nil)))
	options := kv.TableOptions{Shards: kv.ShardPolicy{Min: 1, Max: 2, Separator: "/", Keys: 3, Bytes: kv.NoShardLimit, Load: 4}}
	require.Equal(t, options, resultOf(client.AlterTable(ctx, "t", options)).Options)

	group := kv.KeyGroup{Table: "t", Key: binaryKey}
	_, err := client.Converse(kv.WithCallOptions(ctx, kv.CallOptions{KeyGroup: group}), func(kv.TxnPart) error { return nil })
	require.NoError(t, errors.Join(err, client.SplitShard(ctx, "t", binaryKey)))
	require.Equal(t, []kv.KeyGroup{group, group}, []kv.KeyGroup{<-store.groups, <-store.groups})
}

func TestNodeAnswersAnUnfinishedMergeBeforeTheClientsDeadline(t *testing.T) {
	t.Parallel()
	client := newClient(t, start(t, shardStore{Store: resttest.New(t)}))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.ErrorIs(t, client.MergeShard(ctx, "t", "k"), kv.ErrOutcomeUnknown)
}
