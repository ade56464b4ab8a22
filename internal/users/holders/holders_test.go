package holders_test

import (
	"context"
	"fmt"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/holders"
	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/kv"
)

const record = "co/acme/17/"

// node has a watch that yields what a test sends.
type node struct {
	changes chan kv.Change
	failure chan error
	epoch   *atomic.Uint64
}

func (n node) Epoch(string) (uint64, bool) { return n.epoch.Load(), true }

func (node) Now() time.Time { return time.Now() }

func (n node) WatchSince(ctx context.Context, _ string, _ kv.Pattern, _ string) (iter.Seq2[kv.Change, error], error) {
	return func(yield func(kv.Change, error) bool) {
		for {
			select {
			case c := <-n.changes:
				yield(c, nil)
			case err := <-n.failure:
				yield(kv.Change{}, err)
				return
			case <-ctx.Done():
				yield(kv.Change{}, ctx.Err())
				return
			}
		}
	}, nil
}

// send returns once the changes have been applied. It needs a synctest bubble.
func (n node) send(changes ...kv.Change) {
	for _, c := range changes {
		n.changes <- c
	}
	synctest.Wait()
}

func start(tb testing.TB) (*holders.Registry, node) {
	tb.Helper()
	template, err := issuer.ParseTemplate("orders:co/{org}/")
	require.NoError(tb, err)
	r, n := &holders.Registry{}, node{make(chan kv.Change), make(chan error), new(atomic.Uint64)}
	n.epoch.Store(1)
	r.Configure(map[string][]holders.Template{"orders": {template}})
	tb.Cleanup(r.Start(n))
	return r, n
}

func put(key, named string) kv.Change {
	return kv.Change{Entry: kv.Entry{Key: key, State: kv.Single, Value: []byte(`{"holders":` + named + `}`)}}
}

func mark(m kv.WatchMark) kv.Change { return kv.Change{Mark: m} }

func TestAValueNamesHoldersAndFormerHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it is the year 2000
		r, n := start(t)
		for value, want := range map[string]holders.Role{
			`true`: holders.Holder, `"2001-01-01T00:00:00.000Z"`: holders.Former, `"2001-01-01T00:00:00+02:00"`: holders.Former,
			`"2001-01-01T00:00:00.123456"`: holders.Former, `"2001-01-01T08:30"`: holders.Former, `"2001-01-01"`: holders.Former,
			`"2000-01-01"`: holders.Former, `"2001-01-01 00:00:00+00:00"`: holders.Former, `978307200000`: holders.Former, `1e300`: holders.Former,
			`"1999-01-01T00:00:00Z"`: holders.None, `false`: holders.None, `null`: holders.None, `"true"`: holders.None, `1`: holders.None, `{}`: holders.None,
		} {
			n.send(put(record, `{"app:anna":`+value+`,"app:ben":true}`))
			require.Equal(t, want, r.Table("orders").RoleOf("app:anna", record), value)
			require.Equal(t, holders.Holder, r.Table("orders").RoleOf("app:ben", record), value)
		}
		for _, key := range []string{"co/acme/", "co/acme//", "co/acme/17/part/", "other/acme/17/"} {
			n.send(put(key, `{"app:anna":true}`))
			require.Equal(t, holders.None, r.Table("orders").RoleOf("app:anna", key), key)
		}
	})
}

func TestOnlyWhoHoldsEverySiblingHoldsAnUnresolvedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, n := start(t)
		orders, c := r.Table("orders"), put(record, `{"app:ben":true,"app:carl":true}`)
		c.Entry.State = kv.Failed
		c.Entry.Siblings = []kv.Version{{Value: put(record, `{"app:anna":true,"app:ben":true}`).Entry.Value}, {Value: c.Entry.Value}}
		n.send(c)
		require.Equal(t, holders.Holder, orders.RoleOf("app:ben", record))
		require.Equal(t, holders.Former, orders.RoleOf("app:anna", record))
		require.Equal(t, holders.Former, orders.RoleOf("app:carl", record))

		n.send(put(record, `{"app:carl":true}`))
		c.Entry.State = kv.Unavailable
		n.send(c)
		require.Equal(t, holders.Holder, orders.RoleOf("app:carl", record), "an unavailable record keeps the holders that were known")
		require.Equal(t, holders.None, orders.RoleOf("app:ben", record))
	})
}

func TestATableIsReadyOnceReadAndIsReadAgainWithoutAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, n := start(t)
		orders, numChanges := r.Table("orders"), 0
		defer r.Watch("app:anna", func() { numChanges++ })()
		n.send(mark(kv.Restarted), put(record, `{"app:anna":true}`), put("co/acme/18/", `{"app:anna":true}`))
		require.ErrorIs(t, orders.Ready(), kv.ErrNotReady)
		n.send(mark(kv.Synced), put(record, `{"app:anna":true,"app:ben":true}`))
		require.NoError(t, orders.Ready())
		require.Equal(t, 2, numChanges, "Ben's arrival is no news for Anna")

		n.failure <- kv.ErrOverloaded
		n.send(mark(kv.Restarted), put(record, `{"app:anna":true}`))
		require.NoError(t, orders.Ready())
		require.Equal(t, holders.Holder, orders.RoleOf("app:anna", "co/acme/18/"))
		n.send(mark(kv.Synced))
		listed, _ := orders.List("app:anna", holders.Holder, "co/acme/")
		require.Equal(t, []string{record}, listed)
		require.Equal(t, 3, numChanges)

		n.epoch.Store(2)
		require.ErrorIs(t, orders.Ready(), kv.ErrNotReady, "the table was restored, and the watch has not noticed yet")
		n.failure <- kv.ErrNoTable
		n.send(mark(kv.Restarted), put(record, `{"app:anna":true}`))
		require.ErrorIs(t, orders.Ready(), kv.ErrNotReady)
		n.send(mark(kv.Synced))
		require.NoError(t, orders.Ready())
	})
}

func TestAFormerHoldersTimeEndsHerRightAndFreesHerMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, n := start(t)
		n.send(put(record, `{"app:anna":"2000-01-01T00:01:00Z"}`))
		listed, _ := r.Table("orders").List("app:anna", holders.Former, "co/acme/")
		require.Equal(t, []string{record}, listed)
		synctest.Sleep(time.Minute)
		listed, _ = r.Table("orders").List("app:anna", holders.Former, "co/acme/")
		require.Empty(t, listed)
		require.Equal(t, holders.None, r.Table("orders").RoleOf("app:anna", record))
		require.Positive(t, r.Bytes())
		synctest.Sleep(time.Hour)
		require.Zero(t, r.Bytes())
	})
}

func TestAnExcessInOnePrefixTakesNothingFromAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, n := start(t)
		for i := range holders.MaxRecords + 1 {
			n.send(put(fmt.Sprintf("co/a/%d/", i), `{"app:anna":true}`))
		}
		n.send(put(record, `{"app:anna":true}`))
		listed, isTruncated := r.Table("orders").List("app:anna", holders.Holder, "co/a/")
		require.Len(t, listed, holders.MaxRecords)
		require.True(t, isTruncated)
		listed, isTruncated = r.Table("orders").List("app:anna", holders.Holder, "co/acme/")
		require.Equal(t, []string{record}, listed)
		require.False(t, isTruncated)
	})
}
