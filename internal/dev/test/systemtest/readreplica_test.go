package systemtest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
	"github.com/kvnode/kvnode/readreplica"
)

// observedReplica is a read replica whose events are recorded.
type observedReplica struct {
	*readreplica.Replica

	mu     sync.Mutex // guards events
	events []readreplica.Event
}

func openReplica(tb testing.TB, cfg readreplica.Config) *observedReplica {
	tb.Helper()
	r := new(observedReplica)
	cfg.OnEvent = r.record
	r.Replica = must(readreplica.Open(cfg))
	tb.Cleanup(r.Close)
	return r
}

func (r *observedReplica) record(e readreplica.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, e)
}

// eventsOf returns the events of one kind about a table, or about none.
func (r *observedReplica) eventsOf(kind readreplica.EventKind, table string) []readreplica.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.events), func(e readreplica.Event) bool { return e.Kind != kind || e.Table != table })
}

func (r *observedReplica) awaitEvents(t *testing.T, kind readreplica.EventKind, table string, n int) {
	t.Helper()
	await(t, func() bool { return len(r.eventsOf(kind, table)) >= n })
}

// awaitValue waits until the copy shows a value.
func (r *observedReplica) awaitValue(t *testing.T, table, key, want string) {
	t.Helper()
	ctx := kv.WithCallOptions(t.Context(), kv.CallOptions{Local: true})
	await(t, func() bool {
		value, err := r.Value(ctx, table, key)
		return err == nil && string(value) == want
	})
}

// syncIfLate makes up for a sync that a loaded machine has delayed.
func (r *observedReplica) syncIfLate(t *testing.T, written kv.Written) {
	t.Helper()
	if written.Late {
		require.NoError(t, r.Sync(testContext(t)))
	}
}

func TestReadReplicaOfOneNode(t *testing.T) {
	t.Parallel()
	root, user := newTokenUser("root", "admin"), newTokenUser("replica", "admin")
	cfg := local(t, "a")
	cfg.UsersFile = fileWith(t, usersText(root, user))
	n := open(t, cfg)
	r := openReplica(t, readreplica.Config{Cores: []string{n.HTTPAddr()}, Tables: []string{"copied*"}, Token: user.token, MaxBytes: 1 << 20})
	require.NoError(t, r.AwaitReady(testContext(t)))

	t.Run("follows", func(t *testing.T) { replicaFollows(t, n, r) })
	t.Run("reads its own writes", func(t *testing.T) { replicaReadsItsOwnWrites(t, r) })
	t.Run("updates", func(t *testing.T) { replicaUpdates(t, r) })
	t.Run("pages", func(t *testing.T) { replicaSharesCursorsWithCores(t, n, r) })
	t.Run("view", func(t *testing.T) { replicaShowsWholeTransactions(t, n, r) })
	t.Run("transform", func(t *testing.T) { replicaCopiesATransformedTable(t, n, r) })
	t.Run("refused tables", func(t *testing.T) { replicaRefusesTables(t, n, r) })
	t.Run("rights", func(t *testing.T) {
		ctx := testContext(t)
		must(n.CreateTable(ctx, "secret", kv.TableOptions{}))
		require.NoError(t, n.Set(ctx, "secret", "k", []byte("v")))
		require.NoError(t, r.AwaitTables(ctx, "secret"))
		reload := func(u tokenUser) {
			overwrite(t, cfg.UsersFile, usersText(root, u))
			must(n.Reload(ctx, cfg))
		}
		reload(tokenUser{line: strings.Replace(user.line, "admin: ['*']", "read: ['other']", 1)})
		retryUntil(t, access.ErrForbidden, func() error { return errOf(r.Get(ctx, "secret", "k")) })
		require.ErrorIs(t, r.AwaitTables(ctx, "secret"), access.ErrForbidden)
		await(t, func() bool { return must(r.Status(ctx)).Keys == 0 })
		reload(user)
		r.awaitValue(t, "secret", "k", "v")
	})

	r.Close()
	require.Len(t, r.eventsOf(readreplica.Started, ""), 1)
	require.Equal(t, readreplica.Stopped, r.events[len(r.events)-1].Kind)
}

func replicaFollows(t *testing.T, n *kvnode.Node, r *observedReplica) {
	t.Helper()
	ctx := testContext(t)
	require.ErrorIs(t, errOf(r.Get(ctx, "copied", "k")), kv.ErrNoTable)
	must(n.CreateTable(ctx, "copied", kv.TableOptions{}))
	require.NoError(t, n.Set(ctx, "copied", "k", []byte("1")))
	require.Equal(t, must(n.Get(ctx, "copied", "k")).Siblings, must(r.Get(ctx, "copied", "k")).Siblings, "it syncs before no_table")
	require.NoError(t, n.Set(ctx, "copied", "k", []byte("2")))
	r.awaitValue(t, "copied", "k", "2")

	must(n.CreateTable(ctx, "later", kv.TableOptions{}))
	require.NoError(t, n.Set(ctx, "later", "k", []byte("3")))
	require.Equal(t, "k=3", pairsOf(r.Match(ctx, "later", kv.Pattern{})), "a table that is not selected is read at the core")
	require.Equal(t, 1, must(r.Status(ctx)).Tables)
	require.NoError(t, r.AwaitTables(ctx, "later"))
	require.Equal(t, 2, must(r.Status(ctx)).Tables)

	require.NoError(t, n.DropTable(ctx, "later"))
	require.NoError(t, r.Sync(ctx))
	require.ErrorIs(t, errOf(r.Get(ctx, "later", "k")), kv.ErrNoTable)
	require.Less(t, r.Staleness(), testTimeout)
}

func replicaReadsItsOwnWrites(t *testing.T, r *observedReplica) {
	t.Helper()
	for _, consistency := range []kv.Consistency{kv.Eventual, kv.Strong} {
		ctx, table := kv.WithCallOptions(testContext(t), kv.CallOptions{Local: true}), "copied-"+string(consistency)
		must(r.CreateTable(ctx, table, kv.TableOptions{Consistency: consistency}))
		for i := range int64(20) {
			counted := must(r.Incr(ctx, table, "n", 1))
			r.syncIfLate(t, counted.Written)
			require.Equal(t, []int64{i + 1, i + 1}, []int64{counted.Number, must(must(r.Get(ctx, table, "n")).Number())})
		}
		read, item := must(r.Get(ctx, table, "n")), []kv.KV{{Key: "n", Value: []byte("new")}}
		written := must(r.Put(ctx, table, item, kv.IfUnchanged(read.Context), kv.WithTTL(time.Hour)))
		r.syncIfLate(t, written)
		require.Equal(t, "20", string(written.Previous[0].Value))
		require.InDelta(t, time.Hour, must(r.Get(ctx, table, "n")).TTL, float64(testTimeout))
		require.ErrorIs(t, errOf(r.Put(ctx, table, item, kv.IfUnchanged(read.Context))), kv.ErrConflict)
		require.ErrorIs(t, errOf(r.Put(ctx, table, item, kv.IfAbsent())), kv.ErrConflict)

		r.syncIfLate(t, must(r.Delete(ctx, table, []string{"n"}, kv.IfPresent())))
		absent, err := r.Get(ctx, table, "n")
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.ErrorIs(t, errOf(r.Put(ctx, table, item, kv.IfUnchanged(absent.Context))), kv.ErrBadContext)
	}
}

func replicaUpdates(t *testing.T, r *observedReplica) {
	t.Helper()
	ctx := testContext(t)
	appendX := func(e kv.Entry) ([]byte, error) { return append(slices.Clone(e.Value), 'x'), nil }
	for _, consistency := range []kv.Consistency{kv.Eventual, kv.Strong} {
		table := "copied-updates-" + string(consistency)
		must(r.CreateTable(ctx, table, kv.TableOptions{Consistency: consistency}))
		must(r.Update(ctx, table, "k", appendX, kv.WithTTL(time.Hour)))
		require.NoError(t, atOnce(4, func(int) error { return errOf(r.Update(ctx, table, "k", appendX)) }))
		require.ErrorIs(t, errOf(r.Update(ctx, table, "k", func(kv.Entry) ([]byte, error) { return nil, kv.ErrConflict })), kv.ErrConflict)
		r.syncIfLate(t, must(r.Update(ctx, table, "k", func(kv.Entry) ([]byte, error) { return nil, kv.ErrLeaveKey })))
		e := must(r.Get(ctx, table, "k"))
		require.Equal(t, "xxxxx", string(e.Value))
		require.Positive(t, e.TTL, "the key keeps its expiry time")
		r.syncIfLate(t, must(r.Update(ctx, table, "k", func(kv.Entry) ([]byte, error) { return nil, kv.ErrDeleteKey })))
		require.Zero(t, must(r.Count(ctx, table, kv.Query{})))
	}
	held := must(r.Lock(ctx, "copied-updates-strong", "lock", kv.LockOptions{Name: "me"}))
	require.Equal(t, "me", must(r.LockHolder(ctx, "copied-updates-strong", "lock")).Name)
	require.NoError(t, held.Release())
}

func replicaSharesCursorsWithCores(t *testing.T, n *kvnode.Node, r *observedReplica) {
	t.Helper()
	ctx := testContext(t)
	for _, tableType := range []kv.TableType{kv.Set, kv.OrderedSet} {
		table := "copied-" + string(tableType)
		must(n.CreateTable(ctx, table, kv.TableOptions{Type: tableType}))
		for key := range strings.SplitSeq("abcdefg", "") {
			require.NoError(t, n.Set(ctx, table, key, []byte(key)))
		}
		require.NoError(t, r.Sync(ctx))
		for _, q := range []kv.Query{{Limit: 3}, {Limit: 3, Reverse: true}, {Limit: 3, AnyOrder: true}} {
			for range 3 {
				want, got := must(n.ScanPage(ctx, table, q)), must(r.ScanPage(ctx, table, q))
				require.True(t, slices.EqualFunc(want.Entries, got.Entries, func(a, b kv.Entry) bool { return a.Key == b.Key && b.Exists() }), "%+v", q)
				require.Equal(t, want.Next, got.Next)
				q.After = got.Next
			}
		}
	}
}

func replicaShowsWholeTransactions(t *testing.T, n *kvnode.Node, r *observedReplica) {
	t.Helper()
	ctx, tables := testContext(t), []string{"copied-debit", "copied-credit"}
	for _, table := range tables {
		must(n.CreateTable(ctx, table, kv.TableOptions{Consistency: kv.Strong}))
	}
	transfer := kv.Txn{Then: []kv.Step{{Op: kv.OpIncr, Table: tables[0], Key: "k", By: -1}, {Op: kv.OpIncr, Table: tables[1], Key: "k", By: 1}}}
	first := must(n.Txn(ctx, transfer))
	require.NoError(t, r.AwaitTables(ctx, tables...))
	transfers := testsize.Pick[int64](40, 1000)
	writing, wait := inBackground(t, 1, func(int) error {
		for i := int64(1); i < transfers; i++ {
			must([]kv.Transactor{n, n, r}[i%3].Txn(ctx, transfer))
		}
		return nil
	})
	defer wait()
	for credit := int64(0); credit < transfers; {
		require.NoError(t, r.View(kv.WithCallOptions(ctx, kv.CallOptions{AtLeast: first.Version}), func(v *readreplica.View) error {
			debit := must(must(v.Get(tables[0], "k")).Number())
			<-time.After(time.Millisecond) // let frames arrive
			require.GreaterOrEqual(t, -debit, credit)
			credit = -debit
			require.Equal(t, fmt.Sprint("k=", credit), pairsOf(v.Scan(tables[1], kv.Query{})))
			require.ErrorIs(t, errOf(v.Value("unselected", "k")), kv.ErrUnsupported)
			return context.Cause(writing)
		}))
	}
}

func replicaCopiesATransformedTable(t *testing.T, n *kvnode.Node, r *observedReplica) {
	t.Helper()
	const table = "copied-transformed"
	ctx := testContext(t)
	must(n.CreateTable(ctx, table, kv.TableOptions{Consistency: kv.Strong}))
	must(n.Put(ctx, table, []kv.KV{{Key: "a", Value: []byte("old")}, {Key: "b", Value: []byte("old")}}))
	r.awaitValue(t, table, "b", "old")
	must(n.InstallPlugin(ctx, "register", examples.Register(), kv.Limits{}))
	must(n.Transform(ctx, table, kv.Transform{Plugin: "register", Arg: []byte("set new")}))
	await(t, func() bool {
		return pairsOf(r.Match(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), table, kv.Pattern{})) != "a=old b=old"
	})
	require.Equal(t, "a=new b=new", pairsOf(r.Match(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), table, kv.Pattern{})))
	r.awaitEvents(t, readreplica.FullCopy, table, 2)
}

func replicaRefusesTables(t *testing.T, n *kvnode.Node, r *observedReplica) {
	t.Helper()
	ctx := testContext(t)
	must(n.CreateTable(ctx, "copied-local", kv.TableOptions{Local: true}))
	require.ErrorIs(t, r.AwaitTables(ctx, "copied-local"), kv.ErrUnsupported)
	require.ErrorIs(t, errOf(r.Incr(ctx, "copied-local", "k", 1)), kv.ErrUnsupported)

	must(n.CreateTable(ctx, "large", kv.TableOptions{}))
	require.NoError(t, n.Set(ctx, "large", "k", make([]byte, 1<<20)))
	require.ErrorIs(t, r.AwaitTables(ctx, "large"), readreplica.ErrTooLarge)
	r.awaitEvents(t, readreplica.TooLarge, "large", 1)
	require.False(t, r.Ready())
	require.NoError(t, n.DropTable(ctx, "large"))
	await(t, r.Ready)
}

func TestReadReplicaResumesAtAnotherCoreAndOutlivesAll(t *testing.T) {
	t.Parallel()
	ctx, names := testContext(t), []string{"a", "b", "c"}
	l := lab(t, func(cfg *kvnode.Config) { cfg.DataDir = t.TempDir() }, names...)
	tables := map[string]kv.Consistency{"eventual": kv.Eventual, "strong": kv.Strong}
	setAll := func(at, value string) {
		for table := range tables {
			retryUntil(t, nil, func() error { return l.Node(at).Set(ctx, table, "k", []byte(value)) })
		}
	}
	for table, consistency := range tables {
		must(l.Node("a").CreateTable(ctx, table, kv.TableOptions{Consistency: consistency}))
	}
	retryUntil(t, nil, func() error { return l.Node("a").SetVoters(ctx, names) })
	setAll("a", "1")
	cfg := readreplica.Config{Cores: []string{l.Node("a").HTTPAddr()}, Tables: []string{"*"}, ReadLocal: true}
	r := openReplica(t, cfg)
	require.NoError(t, r.AwaitReady(ctx))
	for table := range tables {
		r.awaitValue(t, table, "k", "1")
	}
	require.Len(t, must(r.Members(ctx)), 3)

	r.awaitEvents(t, readreplica.Connected, "", 1)
	first := r.eventsOf(readreplica.Connected, "")[0].Core
	others := slices.DeleteFunc(names, func(name string) bool { return name == first })
	closeNode(t, l.Node(first))
	setAll(others[0], "2")
	for table := range tables {
		r.awaitValue(t, table, "k", "2")
	}

	require.NoError(t, atOnce(2, func(i int) error { return l.Node(others[i]).Close(ctx) }))
	retryUntil(t, kv.ErrNotReady, func() error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		return errOf(r.Incr(ctx, "eventual", "n", 1))
	})
	require.True(t, r.Ready())
	before := r.Staleness()
	for table := range tables {
		require.Equal(t, "2", string(must(r.Value(ctx, table, "k"))))
	}
	require.GreaterOrEqual(t, r.Staleness(), before)
	r.Close()
	for table := range tables {
		require.Len(t, r.eventsOf(readreplica.FullCopy, table), 1, table)
	}
}
