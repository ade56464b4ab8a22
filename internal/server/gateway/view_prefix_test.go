package gateway_test

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// describingStore is a trapStore that describes every table with the same options.
type describingStore struct {
	trapStore

	options kv.TableOptions
}

func (s describingStore) IsPlainTable(context.Context, string) (bool, error) {
	return kinds.IsPlain(s.options), nil
}

func (s describingStore) Table(context.Context, string) (kv.TableInfo, error) {
	return kv.TableInfo{Options: s.options}, nil
}

func TestOtherMethodsIgnoreRightsOnPrefixes(t *testing.T) {
	t.Parallel()
	with, without := viewWith(t, describingStore{}, "write: ['t:a/', '*:a/']"), viewWith(t, describingStore{}, noRights)
	for _, r := range requirements() {
		for _, method := range r.methods {
			if !slices.Contains([]string{
				"Get", "GetMany", "ValueRead", "OpenValue", "OpenSibling", "Put", "PutFrom", "Delete", "Erase", "ErasePrefix", "Table",
				"Match", "Scan", "ScanReadable", "Page", "Count", "Watch", "WatchSince", "Subscribe", "History", "Revision", "Undo", "UndoAll", "Trash",
				"Version", "GoBack", "RestoreEdit", "Edits",
			}, method) {
				want, got := call(t.Context(), without, method), call(t.Context(), with, method)
				require.True(t, reflect.DeepEqual(want, got), "%s: %v instead of %v", method, got, want)
			}
		}
	}
}

func TestFeedOfEditsNeedsMoreThanAPrefix(t *testing.T) {
	t.Parallel()
	require.ErrorIs(t, call(t.Context(), viewWith(t, describingStore{}, "write: ['t:a/', '*:a/']"), "Edits"), access.ErrForbidden)
}

// errorsOfNamedKeys reads the keys and writes them. A trapStore makes it return errReached.
func errorsOfNamedKeys(ctx context.Context, v gateway.View, keys ...string) (reads, writes []error) {
	try := func(do func() (any, error)) (err error) {
		defer func() {
			if recover() != nil {
				err = errReached
			}
		}()
		_, err = do()
		return err
	}
	var kvs []kv.KV
	for _, key := range keys {
		kvs = append(kvs, kv.KV{Key: key})
	}
	reads = append(reads, try(func() (any, error) { return v.GetMany(ctx, "t", keys) }))
	reads = append(reads, try(func() (any, error) { return v.Get(ctx, "t", slices.Max(keys)) }))
	writes = append(writes, try(func() (any, error) { return v.Put(ctx, "t", kvs, kv.WriteOptions{}) }))
	writes = append(writes, try(func() (any, error) { return v.Delete(ctx, "t", keys, kv.WriteOptions{}) }), try(func() (any, error) { return v.Erase(ctx, "t", keys, kv.WriteOptions{}) }))
	writes = append(writes, try(func() (any, error) { return v.ErasePrefix(ctx, "t", slices.Max(keys), kv.WriteOptions{}) }))
	reads = append(reads, try(func() (any, error) { return v.History(ctx, "t", slices.Max(keys), kv.HistoryQuery{}) }))
	reads = append(reads, try(func() (any, error) { return v.Revision(ctx, "t", slices.Max(keys), "7f3a") }))
	reads = append(reads, try(func() (any, error) { return v.Trash(ctx, "t", kv.TrashQuery{Prefix: slices.Max(keys)}) }))
	writes = append(writes, try(func() (any, error) { return v.Undo(ctx, "t", slices.Max(keys), "7f3a") }))
	writes = append(writes, try(func() (any, error) { return v.UndoAll(ctx, "t", kv.UndoQuery{Prefix: slices.Max(keys)}) }))
	writes = append(writes, try(func() (any, error) { return v.UndoAll(ctx, "t", kv.UndoQuery{Key: slices.Max(keys)}) }))
	return reads, writes
}

func TestEveryNamedKeyNeedsThePrefix(t *testing.T) {
	t.Parallel()
	view := viewWith(t, describingStore{}, "write: ['t:a/', 'other:c/'], read: ['t:b/']")
	for _, c := range []struct {
		keys        []string
		read, write error
	}{
		{[]string{"a/1", "a/2"}, errReached, errReached},
		{[]string{"a/1", "b/1"}, errReached, access.ErrForbidden},
		{[]string{"a/1", "c/1", "a/2"}, access.ErrForbidden, access.ErrForbidden},
		{[]string{"a"}, access.ErrForbidden, access.ErrForbidden},
	} {
		reads, writes := errorsOfNamedKeys(t.Context(), view, c.keys...)
		for i := range reads {
			require.ErrorIs(t, reads[i], c.read, c.keys)
		}
		for i := range writes {
			require.ErrorIs(t, writes[i], c.write, c.keys)
		}
	}
}

func TestPrefixesCountOnlyInPlainEventualTables(t *testing.T) {
	t.Parallel()
	for _, o := range []kv.TableOptions{{Consistency: kv.Strong}, {Local: true}, {Owned: "15s"}, {Copies: 2}, {Type: kv.Redis}} {
		view := viewWith(t, describingStore{options: o}, "write: ['t:a/'], read: [whole]")
		reads, writes := errorsOfNamedKeys(t.Context(), view, "a/1")
		for _, err := range slices.Concat(reads, writes) {
			require.ErrorIs(t, err, access.ErrForbidden, "%+v", o)
		}
		require.True(t, view.Keys(access.Read, "t", o).IsEmpty(), "%+v", o)
		require.True(t, view.Keys(access.Read, "whole", o).All, "%+v", o)
	}
}

// pushStore delivers every write, with the user and the key as its context.
type pushStore struct{ trapStore }

func (pushStore) Push(_ context.Context, user string, writes []push.Write) (answers []push.Answer, _ error) {
	for _, w := range writes {
		answers = append(answers, push.Answer{Outcome: push.Delivered, Context: user + " " + w.Key})
	}
	return answers, nil
}

func TestPushBlocksOnlyTheWritesThatAreRefused(t *testing.T) {
	t.Parallel()
	view := viewWith(t, pushStore{}, "write: ['t:a/', whole], read: [t]")
	answers, err := view.Push(t.Context(), []push.Write{
		{Table: "t", Key: "b/1"},
		{Table: "t", Key: "a/1"},
		{Table: "t", Key: "a/2", Value: make([]byte, push.MaxValueBytes+1)},
		{Table: "other", Key: "a/3"},
		{Table: "whole", Key: "k"},
	})
	require.NoError(t, err)
	var got []string
	for _, a := range answers {
		require.Equal(t, a.Reason != "", a.Outcome == push.Blocked)
		got = append(got, a.Context+string(a.Reason))
	}
	require.Equal(t, []string{"forbidden", "anna a/1", "value_too_large", "forbidden", "anna k"}, got)
}
