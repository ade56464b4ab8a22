package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var errAbort = errors.New("aborted by the function")

// voters are three real nodes with data directories.
type voters struct {
	lab     *kvnode.Lab
	nodes   []*kvnode.Node
	configs []kvnode.Config
}

func (v *voters) at(i int) *kvnode.Node { return v.nodes[i%len(v.nodes)] }

// table creates a strong table that no other test uses.
func (v *voters) table(t *testing.T, suffix string) string {
	t.Helper()
	name := t.Name()[strings.LastIndex(t.Name(), "/")+1:] + suffix
	info, err := v.at(len(name)).CreateTable(testContext(t), name, kvnode.TableOptions{Consistency: kvnode.Strong})
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b", "c"}, info.Voters)
	return name
}

// requireEverywhere requires that a table has these contents at every node.
func (v *voters) requireEverywhere(t *testing.T, table, want string) {
	t.Helper()
	for _, n := range v.nodes {
		require.Equal(t, want, pairsOf(n.Scan(testContext(t), table, kvnode.Query{})))
	}
}

func TestTransactionsOverRealNodes(t *testing.T) {
	t.Parallel()
	v := &voters{}
	v.lab = lab(t, func(c *kvnode.Config) {
		c.DataDir = t.TempDir()
		v.configs = append(v.configs, *c)
	}, "a", "b", "c")
	v.nodes = []*kvnode.Node{v.lab.Node("a"), v.lab.Node("b"), v.lab.Node("c")}
	t.Run("a commit is seen whole everywhere", v.commits)
	t.Run("a write at level all is in every replica", v.replicatesToAll)
	t.Run("an abort leaves nothing", v.aborts)
	t.Run("only the exact value is removed", v.removesExactly)
	t.Run("100 clients count to 100", v.counts)
	t.Run("locks exclude each other", v.locks)
	t.Run("locks in opposite orders both finish", v.crossesLocks)
	t.Run("a commit that is sent again is applied once", v.repeats)
	t.Run("and so is one whose answer was lost", v.losesAnswer)
	t.Run("tables are cleared and dropped at any node", v.drops)
	t.Run("random transactions equal a model", v.followsModel)
	t.Run("a change of leader hides no conflict", v.changesLeader)
	t.Run("a minority loses its locks and commits nothing", v.splits)
	t.Run("restarts lose and repeat nothing", v.restarts) // it closes the nodes
}

func (v *voters) commits(t *testing.T) {
	ctx, one, two := testContext(t), v.table(t, "1"), v.table(t, "2")
	for i, n := range v.nodes {
		value := strconv.Itoa(i)
		require.NoError(t, n.Transact(ctx, func(tx *kvnode.Tx) error {
			return errors.Join(tx.Put(one, "k", []byte(value)), tx.Put(two, "l", []byte(value)))
		}))
		require.Equal(t, "k="+value, pairsOf(n.Match(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), one, kvnode.Pattern{})))
		require.NoError(t, v.at(i+1).Transact(ctx, func(tx *kvnode.Tx) error {
			require.Equal(t, "k="+value+"l="+value, pairsOf(tx.Scan(one, kvnode.Query{}))+pairsOf(tx.Scan(two, kvnode.Query{})))
			return nil
		}))
	}
}

func (v *voters) replicatesToAll(t *testing.T) {
	ctx, table := testContext(t), v.table(t, "")
	must(v.at(0).AlterTable(ctx, table, kvnode.TableOptions{Ack: kvnode.AckAll}))
	for i, n := range v.nodes {
		await(t, func() bool { // on a busy machine a replica may have been silent for a second
			counted, err := n.Incr(ctx, table, strconv.Itoa(i), 1)
			return err == nil && counted.Acked == len(v.nodes)
		})
		local := kv.WithCallOptions(ctx, kv.CallOptions{Local: true})
		for _, other := range v.nodes {
			require.Equal(t, pairsOf(n.Scan(local, table, kvnode.Query{})), pairsOf(other.Scan(local, table, kvnode.Query{})))
		}
	}
}

func (v *voters) aborts(t *testing.T) {
	ctx, table := testContext(t), v.table(t, "")
	require.ErrorIs(t, v.at(0).Transact(ctx, func(tx *kvnode.Tx) error {
		require.NoError(t, tx.Nest(func(tx *kvnode.Tx) error { return tx.Put(table, "k", nil) }))
		v.requireEverywhere(t, table, "")
		return errAbort
	}), errAbort)
	require.PanicsWithValue(t, errAbort, func() {
		_ = v.at(1).Transact(ctx, func(tx *kvnode.Tx) error {
			require.NoError(t, errors.Join(tx.LockTable(table), tx.Put(table, "k", nil)))
			panic(errAbort)
		})
	})
	require.NoError(t, v.at(2).Set(ctx, table, "free", nil))
	v.requireEverywhere(t, table, "free=")
}

func (v *voters) removesExactly(t *testing.T) {
	ctx, table := testContext(t), v.table(t, "")
	require.NoError(t, v.at(0).Set(ctx, table, "k", []byte("1")))
	for i, left := range []string{"k=1", ""} {
		require.NoError(t, errOf(v.at(i).Txn(ctx, kv.Txn{
			If: []kv.Condition{{Table: table, Key: "k", Value: []byte(strconv.Itoa(i))}}, Then: []kv.Step{{Op: kv.OpDelete, Table: table, Key: "k"}},
		})))
		v.requireEverywhere(t, table, left)
	}
}

func (v *voters) counts(t *testing.T) {
	ctx, table := testContext(t), v.table(t, "")
	require.NoError(t, atOnce(100, func(i int) error {
		return v.at(i).Transact(ctx, func(tx *kvnode.Tx) error { return errOf(tx.Incr(table, "n", 1)) })
	}))
	v.requireEverywhere(t, table, "n=100")
}

func (v *voters) locks(t *testing.T) {
	ctx, table := testContext(t), v.table(t, "")
	does := map[string]func(*kvnode.Tx) error{
		"key":        func(tx *kvnode.Tx) error { return tx.Lock(table, "k") },
		"read key":   func(tx *kvnode.Tx) error { return tx.RLock(table, "k") },
		"table":      func(tx *kvnode.Tx) error { return tx.LockTable(table) },
		"read table": func(tx *kvnode.Tx) error { return tx.RLockTable(table) },
		"put":        func(tx *kvnode.Tx) error { return tx.Put(table, "k", nil) },
		"put other":  func(tx *kvnode.Tx) error { return tx.Put(table, "l", nil) },
	}
	for held, allowed := range map[string][]string{
		"key": {"put other"}, "read key": {"read key", "read table", "put other"}, "table": nil, "read table": {"read key", "read table"},
	} {
		var passed []string
		waited := make(chan error, 1)
		wait := sync.OnceFunc(func() { go func() { waited <- v.at(2).Transact(ctx, does["key"]) }() })
		require.NoError(t, v.at(0).Transact(ctx, func(tx *kvnode.Tx) error {
			if passed = nil; does[held](tx) != nil {
				return errAbort
			}
			wait()
			for name, do := range does {
				if err := v.at(1).Transact(ctx, do, kvnode.Attempts(1)); !errors.Is(err, kvnode.ErrLocked) {
					require.NoError(t, err)
					passed = append(passed, name)
				}
			}
			return nil
		}))
		require.ElementsMatch(t, allowed, passed, held)
		require.NoError(t, <-waited)
	}
}

func (v *voters) crossesLocks(t *testing.T) {
	ctx, table := testContext(t), v.table(t, "")
	var holding sync.WaitGroup
	holding.Add(2)
	require.NoError(t, atOnce(2, func(i int) error {
		holds := sync.OnceFunc(holding.Done)
		return v.at(i).Transact(ctx, func(tx *kvnode.Tx) error {
			err := tx.Lock(table, strconv.Itoa(i))
			holds()
			holding.Wait()
			return errors.Join(err, tx.Lock(table, strconv.Itoa(1-i)), errOf(tx.Incr(table, "0", 1)))
		})
	}))
	v.requireEverywhere(t, table, "0=2")
}

func (v *voters) repeats(t *testing.T) {
	ctx, table := kv.WithCallOptions(testContext(t), kv.CallOptions{IdempotencyKey: "once"}), v.table(t, "")
	require.NoError(t, atOnce(6, func(i int) error {
		return v.at(i).Transact(ctx, func(tx *kvnode.Tx) error { return errOf(tx.Incr(table, "n", 1)) })
	}))
	v.requireEverywhere(t, table, "n=1")
}

func (v *voters) losesAnswer(t *testing.T) {
	ctx, table := kv.WithCallOptions(testContext(t), kv.CallOptions{IdempotencyKey: "lost"}), v.table(t, "")
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: v.at(0).HTTPAddr()})
	proxy.Transport = httpClient(t).Transport
	proxy.ModifyResponse = func(*http.Response) error { return errAbort }
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	lossy := httptest.NewServer(proxy)
	defer lossy.Close()
	client := must(rest.NewClient(lossy.Listener.Addr().String()))
	defer client.Close()
	count := kv.Txn{Then: []kv.Step{{Op: kv.OpIncr, Table: table, Key: "n", By: 1}}}
	require.Error(t, errOf(client.Txn(ctx, count)))
	v.requireEverywhere(t, table, "n=1")
	require.Equal(t, "1", string(must(clientOf(t, v.at(1)).Txn(ctx, count)).Entries[0].Value))
	v.requireEverywhere(t, table, "n=1")
}

// changesLeader removes the leader's vote between a transaction's read and its commit, while
// another client increments the same key.
func (v *voters) changesLeader(t *testing.T) {
	ctx, table, all, runs := testContext(t), v.table(t, ""), []string{"a", "b", "c"}, 0
	leader := func() string { return must(v.at(0).Status(ctx)).Consistent.Leader }
	require.NoError(t, v.at(0).Transact(ctx, func(tx *kvnode.Tx) error {
		_, err := tx.Incr(table, "n", 1)
		if runs++; runs == 1 {
			before := leader()
			others := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return name == before })
			retryUntil(t, nil, func() error { return v.at(1).SetVoters(ctx, others) })
			await(t, func() bool { return slices.Contains(others, leader()) })
			must(v.at(2).Incr(ctx, table, "n", 1))
		}
		return err
	}))
	require.Greater(t, runs, 1)
	v.requireEverywhere(t, table, "n=2")
	for _, n := range v.nodes { // so that every node has seen the change before the next test
		retryUntil(t, nil, func() error { return n.SetVoters(ctx, all) })
	}
}

func (v *voters) drops(t *testing.T) {
	ctx := testContext(t)
	for i, n := range v.nodes {
		table := v.table(t, strings.Repeat("x", i))
		require.NoError(t, errOf(n.CreateTable(ctx, table, kvnode.TableOptions{Consistency: kvnode.Strong})))
		require.ErrorIs(t, errOf(n.CreateTable(ctx, table, kvnode.TableOptions{Consistency: kvnode.Strong, TTL: "1h"})), kvnode.ErrTableExists)
		require.NoError(t, errors.Join(v.at(i+1).Set(ctx, table, "k", nil), n.ClearTable(ctx, table)))
		v.requireEverywhere(t, table, "")
		require.NoError(t, n.DropTable(ctx, table))
		v.requireEverywhere(t, table, kvnode.ErrNoTable.Error())
		require.ErrorIs(t, v.at(i+1).DropTable(ctx, table), kvnode.ErrNoTable)
		require.ErrorIs(t, v.at(i+2).ClearTable(ctx, table), kvnode.ErrNoTable)
	}
}

func (v *voters) followsModel(t *testing.T) {
	ctx, table, random := testContext(t), v.table(t, ""), rand.New(rand.NewPCG(1, 2))
	model := map[string]string{}
	between := func(after, before string) (pairs []string) {
		for _, key := range slices.Sorted(maps.Keys(model)) {
			if after < key && key < before {
				pairs = append(pairs, key+"="+model[key])
			}
		}
		return pairs
	}
	first := func(pairs []string) string { return append(pairs, "")[0] }
	last := func(pairs []string) string { return append([]string{""}, pairs...)[len(pairs)] }
	pair := func(e kvnode.Entry, err error) string {
		if errors.Is(err, kvnode.ErrNotFound) {
			return ""
		}
		return e.Key + "=" + string(e.Value)
	}
	var play func(*kvnode.Tx) error
	play = func(tx *kvnode.Tx) error {
		before := maps.Clone(model)
		for range 6 {
			n := random.IntN(6)
			key := strconv.Itoa(n)
			switch what := random.IntN(10); {
			case what < 5:
				model[key] = strconv.Itoa(random.IntN(100))
				require.NoError(t, tx.Put(table, key, []byte(model[key])))
			case what < 9:
				delete(model, key)
				require.NoError(t, tx.Delete(table, key))
			default:
				_ = tx.Nest(play)
			}
			all := between("", "z")
			require.Equal(t,
				[]string{first(between(strconv.Itoa(n-1), key+" ")), first(all), last(all), first(between(key, "z")), last(between("", key))},
				[]string{pair(tx.Get(table, key)), pair(tx.First(table)), pair(tx.Last(table)), pair(tx.Next(table, key)), pair(tx.Prev(table, key))})
			require.Equal(t, strings.Join(between("1", "5"), " "), pairsOf(tx.Match(table, kvnode.Pattern{Key: "[2-4]"})))
		}
		if random.IntN(3) == 0 {
			model = before
			return errAbort
		}
		return nil
	}
	for i := range testsize.Pick(20, 60) {
		require.Contains(t, []error{nil, errAbort}, v.at(i).Transact(ctx, play, kvnode.Attempts(1)))
		v.requireEverywhere(t, table, strings.Join(between("", "z"), " "))
	}
}

// splits cuts a node off while its client holds a lock. The other nodes treat it as dead.
func (v *voters) splits(t *testing.T) {
	ctx, table, a := testContext(t), v.table(t, ""), v.at(0)
	require.NoError(t, errOf(a.CreateTable(ctx, "always", kvnode.TableOptions{Ack: kvnode.AckLocal})))
	require.ErrorIs(t, a.Transact(ctx, func(tx *kvnode.Tx) error {
		require.NoError(t, tx.Lock(table, "k"))
		v.lab.Cut([]string{"a"}, []string{"b", "c"})
		defer v.lab.Heal()
		short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		err := a.Transact(short, func(tx *kvnode.Tx) error { return tx.Put(table, "minority", nil) })
		require.Error(t, err)
		require.NotErrorIs(t, err, kvnode.ErrOutcomeUnknown)
		require.NoError(t, v.at(1).Set(ctx, table, "k", []byte("majority")))
		require.Empty(t, pairsOf(a.Scan(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), table, kvnode.Query{})))
		require.NoError(t, a.Set(ctx, "always", "k", nil))
		return tx.Put(table, "k", []byte("taken for dead"))
	}, kvnode.Attempts(1)), kvnode.ErrLocked)
	v.requireEverywhere(t, table, "k=majority")
}

func (v *voters) restarts(t *testing.T) {
	ctx, table := testContext(t), v.table(t, "")
	require.Error(t, v.at(2).Transact(ctx, func(tx *kvnode.Tx) error { // the others have to free its lock
		require.NoError(t, errors.Join(tx.LockTable(table), tx.Put(table, "of a client that has died", nil)))
		return v.at(2).Close(ctx)
	}))
	awaitGone(t, v.at(0), "c")
	require.ErrorIs(t, v.at(0).Forget(ctx, "c"), kvnode.ErrUnsupported)
	want, increments := make([]string, 100), testsize.Pick(5, 30)
	require.NoError(t, atOnce(len(want), func(i int) (err error) {
		want[i] = fmt.Sprintf("%02d=%d", i, increments)
		for range increments {
			err = errors.Join(err, errOf(v.at(i%2).Incr(ctx, table, want[i][:2], 1)))
		}
		return err
	}))
	require.NoError(t, atOnce(2, func(i int) error { return v.at(i).Close(ctx) }))
	for i, cfg := range v.configs {
		cfg.ReadyWait = 100 * time.Millisecond
		v.nodes[i] = open(t, cfg)
	}
	v.requireEverywhere(t, table, strings.Join(want, " "))

	require.NoError(t, v.at(2).Close(ctx))
	v.configs[2].DataDir = t.TempDir() // so it needs a snapshot
	v.nodes[2] = open(t, v.configs[2])
	retryUntil(t, nil, func() error { return errOf(v.at(2).Get(ctx, table, "00")) })
	v.requireEverywhere(t, table, strings.Join(want, " "))
}
