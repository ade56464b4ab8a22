package gateway_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

func TestVerbsOfMissingInterfacesAreUnsupported(t *testing.T) {
	t.Parallel()
	minimal, full := newGateway(t, fakeStore{}), newGateway(t, trapStore{})
	view := viewWith(t, fakeStore{}, allRights)
	for method, verb := range map[string]gateway.Verb{
		"Backup": gateway.Backup, "Restore": gateway.Restore, "Explain": gateway.Explain, "ExportPlugin": gateway.ExportPlugin,
		"BeginSession": gateway.BeginSession, "Converse": gateway.BeginSession, "Txn": gateway.Txn, "AlterTable": gateway.AlterTable,
		"GetMany": gateway.GetMany, "Scan": gateway.Scan, "Page": gateway.Scan, "Count": gateway.Count, "DeleteMatching": gateway.DeleteMatching,
		"Erase": gateway.Erase, "ErasePrefix": gateway.Erase, "EraseTable": gateway.Erase,
		"History": gateway.History, "Revision": gateway.History, "Trash": gateway.History, "Undo": gateway.Undo, "UndoAll": gateway.Undo,
		"Incr": gateway.Incr, "Expire": gateway.Expire, "Persist": gateway.Persist,
		"CallCommand": gateway.CallCommand, "CallQuery": gateway.CallQuery,
		"Remove": gateway.Remove, "AddIndex": gateway.AddIndex, "DropIndex": gateway.DropIndex,
		"Transform": gateway.Transform, "CancelTransform": gateway.CancelTransform,
		"Recover": gateway.Recover, "Adopt": gateway.Adopt, "Voters": gateway.Voters, "SetVoters": gateway.SetVoters,
		"AcceptCluster": gateway.AcceptCluster,
		"ReadReplicas":  gateway.ReadReplicas, "ContentStatus": gateway.ContentStatus, "CheckContent": gateway.CheckContent,
		"Shards": gateway.Shards, "SplitShard": gateway.SplitShard, "MergeShard": gateway.MergeShard,
	} {
		require.ErrorIs(t, call(t.Context(), view, method), kv.ErrUnsupported, method)
		require.False(t, minimal.Supports(verb), method)
		require.True(t, full.Supports(verb), method)
	}
	require.ErrorIs(t, call(t.Context(), view, "WatchSince"), kv.ErrUnsupported)
	require.True(t, minimal.Supports(gateway.Get))
	require.False(t, minimal.HonorsCallOptions())
}

func TestWhatAMinimalStoreWouldIgnoreIsRefused(t *testing.T) {
	t.Parallel()
	ctx, view := t.Context(), viewWith(t, fakeStore{}, allRights)
	_, err := view.Put(ctx, "t", []kv.KV{{Key: "k"}}, kv.WithTTL(time.Hour))
	require.ErrorIs(t, err, gateway.ErrNoExpiry)
	_, err = view.Put(ctx, "t", []kv.KV{{Key: "k", Siblings: []kv.Version{{Expires: time.Now()}}}})
	require.ErrorIs(t, err, gateway.ErrNoExpiry)
	_, err = view.Subscribe(ctx, "t", kv.Pattern{JSONKey: "[]"}, "")
	require.ErrorIs(t, err, gateway.ErrNotImplemented)
	for _, o := range []kv.TableOptions{{TTL: "1h"}, {Order: kv.HomeOrder}, {Consistency: kv.Strong}, {Copies: 2}, {Shards: kv.ShardPolicy{Max: 2}}, {Merge: kv.MergeThreeWay}} {
		_, err := view.CreateTable(ctx, "t", o)
		require.ErrorIs(t, err, kv.ErrBadOption, o)
	}
	info, err := view.CreateTable(ctx, "t", kv.TableOptions{Consistency: kv.Eventual, Storage: "disk"})
	require.NoError(t, err)
	require.Equal(t, kv.TableOptions{Storage: kv.OnDisk}, info.Options)
}

// unindexedStore has scans, expiry and transactions, but neither indexes nor bags. Any call that
// reaches it panics.
type unindexedStore struct {
	kv.Store
	kv.Scanner
	kv.Transactor
	kv.Updater
}

func (unindexedStore) Converse(_ context.Context, run func(kv.TxnPart) error) (uint64, error) {
	return 0, run(func(kv.Txn) (kv.TxnResult, error) { return kv.TxnResult{}, errReached })
}

func TestWhatAStoreWithoutIndexesAndBagsWouldIgnoreIsRefused(t *testing.T) {
	t.Parallel()
	ctx, view := t.Context(), viewWith(t, unindexedStore{}, allRights)
	q := kv.Query{Index: kv.IndexQuery{Field: "city", Equal: "Oslo"}, AnyOrder: true}
	errs := map[string]error{"scan": firstError(view.Scan(ctx, "t", q))}
	_, errs["count"] = view.Count(ctx, "t", q)
	_, errs["page"] = view.Page(ctx, "t", q, nil)
	_, errs["put"] = view.Put(ctx, "t", []kv.KV{{Key: "k", Values: [][]byte{[]byte("v")}}})
	for _, op := range []kv.Op{kv.OpScan, kv.OpRemove} {
		txn := kv.Txn{Else: []kv.Step{{Op: op, Table: "t"}}}
		_, errs["txn with "+string(op)] = view.Txn(ctx, txn)
		id, err := view.BeginSession(gateway.MaxSessionTimeout, kv.KeyGroup{})
		require.NoError(t, err)
		_, errs["session with "+string(op)] = view.RunInSession(id, txn)
	}
	for verb, err := range errs {
		require.ErrorIs(t, err, gateway.ErrNotImplemented, verb)
	}
	_, err := view.CreateTable(ctx, "t", kv.TableOptions{Consistency: kv.Strong, Type: kv.Bag})
	require.ErrorIs(t, err, kv.ErrBadOption)
}

// contendedStore has one existing key, which another writer changes after each of the first two reads.
type contendedStore struct {
	kv.Store

	reads int
}

func (s *contendedStore) Get(context.Context, string, string) (kv.Entry, error) {
	s.reads++
	return kv.Entry{Context: strconv.Itoa(s.reads)}, nil
}

func (*contendedStore) Put(_ context.Context, _ string, _ []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	if kv.GatherOptions(opts...) != (kv.WriteOptions{Context: "3", Unchanged: true}) {
		return kv.Written{}, kv.ErrConflict
	}
	return kv.Written{}, nil
}

func TestConditionsOnExistenceAreEmulatedWithCompareAndSwap(t *testing.T) {
	t.Parallel()
	view := viewWith(t, &contendedStore{}, allRights)
	_, err := view.Put(t.Context(), "t", []kv.KV{{Key: "k"}}, kv.IfPresent())
	require.NoError(t, err)
	_, err = view.Delete(t.Context(), "t", []string{"k"}, kv.IfAbsent())
	require.ErrorIs(t, err, kv.ErrConflict)
}
