package systemtest_test

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func configWithDir(name, dir string, join ...string) kvnode.Config {
	cfg := local(name)
	cfg.DataDir, cfg.Join = dir, join
	return cfg
}

func createBank(ctx context.Context, n *kvnode.Node) error {
	return errOf(n.CreateTable(ctx, "bank", kvnode.TableOptions{Consistency: kvnode.Strong}))
}

func TestStrongTablesReachALaterNodeAndSurviveATrap(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), configWithDir("a", t.TempDir())
	a := open(t, cfg)
	require.NoError(t, createBank(ctx, a))
	changes := a.Watch(ctx, "bank", kvnode.Pattern{})
	require.NoError(t, a.Transact(ctx, func(tx *kvnode.Tx) error {
		require.NoError(t, tx.Lock("bank", "k"))
		trapOn(t, a)
		require.Eventually(t, func() bool {
			s, err := a.Status(ctx)
			return err == nil && s.Restarts == 1
		}, testTimeout, 10*time.Millisecond)
		return tx.Put("bank", "k", []byte("1"))
	}, kvnode.Attempts(1)))
	for c, err := range changes {
		require.NoError(t, err)
		require.Equal(t, "k", c.Entry.Key)
		break
	}

	b := open(t, configWithDir("b", "", a.RouteAddr()))
	require.NoError(t, createBank(ctx, b))
	require.EqualValues(t, 2, must(b.Incr(ctx, "bank", "k", 1)).Number)
	require.Equal(t, []string{"a"}, must(b.Table(ctx, "bank")).Voters)
}

func TestStrongTablesHaveTheVerbsOfTheLibrary(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir("a", ""))
	require.NoError(t, createBank(ctx, n))
	w := must(n.Put(ctx, "bank", []kv.KV{{Key: "k"}, {Key: "k", Value: []byte("1")}, {Key: "ended", Expires: time.Unix(1, 0)}}, kv.WithTTL(time.Hour)))
	require.Equal(t, "k=1", pairsOf(n.Match(ctx, "bank", kv.Pattern{})))
	_, version, err := n.Value(ctx, "bank", "k")
	require.NoError(t, err)
	require.Equal(t, w.Contexts[1], strconv.FormatUint(version.Counter, 10))

	update := func(value string, decision error) error {
		return errOf(n.Update(ctx, "bank", "k", func(kv.Entry) ([]byte, error) { return []byte(value), decision }))
	}
	require.NoError(t, errors.Join(update("2", nil), update("3", kv.ErrLeaveKey)))
	require.ErrorIs(t, update("4", errAbort), errAbort)
	e := must(n.Get(ctx, "bank", "k"))
	require.Equal(t, "2", string(e.Value))
	require.Positive(t, e.TTL)
	require.NoError(t, update("", kv.ErrDeleteKey))
	require.ErrorIs(t, errOf(n.Get(ctx, "bank", "k")), kv.ErrNotFound)
	must(n.Put(ctx, "bank", []kv.KV{{Key: "a"}, {Key: "b"}, {Key: "c"}}))
	require.Equal(t, 2, must(n.UpdateAll(ctx, "bank", func(e kv.Entry) ([]byte, error) {
		require.NotEqual(t, "b", e.Key)
		return nil, cmp.Or(errOf(n.Delete(ctx, "bank", []string{"b"})), kv.ErrDeleteKey)
	})))

	many := make([]kv.KV, kv.MaxBatch+1)
	for i := range many {
		many[i].Key = strconv.Itoa(i)
	}
	require.ErrorIs(t, errOf(n.Put(ctx, "bank", many)), kv.ErrTxnTooLarge)
	must(n.Put(ctx, "bank", many[:5002]))
	page := must(n.ScanPage(ctx, "bank", kv.Query{Reverse: true, Limit: 2}))
	require.Equal(t, "997=", pairsOf(n.Scan(ctx, "bank", kv.Query{Reverse: true, Limit: 1, After: page.Next})))
	require.Equal(t, 5001, must(n.DeleteMatching(ctx, "bank", kv.Pattern{Key: "[1-9]*"})))
	require.NoError(t, n.Set(ctx, "bank", "large", make([]byte, kv.MaxValueBytes)))
	require.Equal(t, 2, must(n.Count(ctx, "bank", kv.Query{})))
}

func TestPutOverHTTPReturnsThePreviousValueOnlyIfAsked(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir("a", ""))
	require.NoError(t, createBank(ctx, n))
	client := must(rest.NewClient(n.HTTPAddr()))
	defer client.Close()
	blind := must(client.Put(ctx, "bank", []kv.KV{{Key: "k", Value: []byte("1")}}, rest.WithTTL(time.Hour)))
	require.Equal(t, 1, blind.Acked)
	was := must(client.Put(ctx, "bank", []kv.KV{{Key: "k"}}, rest.WithPrevious())).Previous[0]
	require.Equal(t, []string{"1", blind.Contexts[0]}, []string{string(was.Value), was.Context})
	require.False(t, was.Expires.IsZero())
}

func TestLargeValueIsReplacedAndDeletedUnderIdempotencyKeys(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir("a", ""))
	require.NoError(t, createBank(ctx, n))
	client := must(rest.NewClient(n.HTTPAddr()))
	defer client.Close()
	once := func(key string) context.Context { return kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: key}) }
	large := []kv.KV{{Key: "k", Value: make([]byte, kv.MaxValueBytes)}}
	must(client.Put(once("1"), "bank", large))
	require.NoError(t, n.Set(once("2"), "bank", "k", large[0].Value))
	first := must(client.Put(once("3"), "bank", large))
	require.Equal(t, first, must(client.Put(once("3"), "bank", large)))
	must(client.Delete(once("4"), "bank", []string{"k"}))
	require.ErrorIs(t, errOf(client.Delete(once("4"), "bank", []string{"k"}, rest.WithPrevious())), kv.ErrBadTxn, "its answer was not kept")
}
