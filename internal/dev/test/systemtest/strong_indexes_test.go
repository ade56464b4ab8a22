package systemtest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
)

// indexCluster is three voters with data directories and the plugin calc. A test that loops over its
// nodes thus runs at the leader and at both followers.
type indexCluster struct {
	lab     *kvnode.Lab
	names   []string
	nodes   []*kvnode.Node
	configs []kvnode.Config
	metrics []*prometheus.Registry
	tables  atomic.Int64
}

func TestIndexesBagsAndTransformsOverRealNodes(t *testing.T) {
	t.Parallel()
	c := startIndexCluster(t)
	t.Run("with a stable leader", func(t *testing.T) {
		for name, test := range map[string]func(*testing.T){
			"a transaction alone sees its writes in indexes and bags":    c.seesOwnWrites,
			"the later of a write and a delete wins":                     c.laterWriteWins,
			"an abort or a panic leaves no index row":                    c.abortsLeaveNoRows,
			"removing a value leaves a different one":                    c.removesExactValue,
			"an equal table is created again and has existed":            c.createsAgain,
			"indexes are added and dropped at any node":                  c.addsAndDropsIndexes,
			"an index finds the keys that were there before":             c.findsEarlierKeys,
			"one of 64 clients gets a unique value":                      c.claimsUniqueValue,
			"eventual tables refuse unique indexes, bags and transforms": c.eventualTablesRefuse,
			"tables are transformed, cleared and dropped at any node":    c.transformsAnywhere,
			"a transform that fails on one key changes none":             c.failedTransformChangesNothing,
			"a cancelled transform changes nothing":                      c.cancelsTransform,
			"random transactions and transforms equal a model":           c.equalsModel,
			"a restore keeps indexes, bags and expiry in all its modes":  c.restoresInAllModes,
		} {
			t.Run(name, func(t *testing.T) {
				if testsize.Pick(false, true) { // parallel subtests start only after all other tests have
					t.Parallel()
				}
				test(t)
			})
		}
	})
	t.Run("a removed plugin fails its transform", c.removedPluginFailsTransform)
	t.Run("jobs survive the loss of their leader", c.jobsSurviveLeader)
	t.Run("jobs survive a restart of all nodes", c.jobsSurviveRestart) // it closes the nodes
}

func calcModule() []byte { return must(os.ReadFile(inRepo("testdata/modules/functions.wasm"))) }

func startIndexCluster(t *testing.T) *indexCluster {
	t.Helper()
	ctx, c := testContext(t), &indexCluster{names: []string{"a", "b", "c"}}
	c.lab = lab(t, func(cfg *kvnode.Config) {
		registry := prometheus.NewRegistry()
		cfg.DataDir, cfg.Metrics = t.TempDir(), registry
		c.configs, c.metrics = append(c.configs, *cfg), append(c.metrics, registry)
	}, c.names...)
	for _, name := range c.names {
		c.nodes = append(c.nodes, c.lab.Node(name))
	}
	must(c.at(0).InstallPlugin(ctx, "calc", calcModule(), kv.Limits{}))
	for _, n := range c.nodes {
		retryUntil(t, nil, func() error { return errOf(n.CreateTable(ctx, "first", strongOfType(kv.Bag))) })
		retryUntil(t, nil, func() error { return errOf(n.Plugin(ctx, "calc")) })
	}
	return c
}

func (c *indexCluster) at(i int) *kvnode.Node { return c.nodes[i%len(c.nodes)] }

func strongOfType(t kv.TableType) kv.TableOptions {
	return kv.TableOptions{Consistency: kv.Strong, Type: t}
}

func byCity() kv.Index { return kv.Index{Field: "city"} }

func byUniqueID() kv.Index { return kv.Index{Field: "id", Unique: true} }

// table creates a strong table that no other test uses, and builds its indexes.
func (c *indexCluster) table(t *testing.T, tableType kv.TableType, indexes ...kv.Index) string {
	t.Helper()
	number := int(c.tables.Add(1))
	name := fmt.Sprintf("t%03d", number)
	require.NoError(t, errOf(c.at(number).CreateTable(testContext(t), name, strongOfType(tableType))))
	for _, x := range indexes {
		require.NoError(t, buildIndex(testContext(t), c.at(number), name, x))
	}
	return name
}

func buildIndex(ctx context.Context, n *kvnode.Node, table string, x kv.Index) error {
	job, err := n.AddIndex(ctx, table, x)
	if err != nil {
		return err
	}
	return errOf(kv.AwaitJob(ctx, n, job, nil))
}

// putPairs writes values that are given as "KEY=VALUE".
func putPairs(ctx context.Context, n *kvnode.Node, table string, pairs ...string) error {
	var items []kv.KV
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		items = append(items, kv.KV{Key: key, Value: []byte(value)})
	}
	return errOf(n.Put(ctx, table, items))
}

// listing is like pairsOf, and joins the values of a bag with bars.
func listing(entries iter.Seq2[kv.Entry, error]) string {
	return pairsOf(func(yield func(kv.Entry, error) bool) {
		for e, err := range entries {
			if e.Values != nil {
				e.Value = bytes.Join(e.Values, []byte("|"))
			}
			if !yield(e, err) {
				return
			}
		}
	})
}

// indexQuery selects one value of a field, or all if that is nil.
// indexQuery lists the whole index if equal is nil.
func indexQuery(field string, equal any) kv.Query {
	return kv.Query{Index: jsonindex.OrListing(kv.IndexQuery{Field: field, Equal: equal})}
}

func (c *indexCluster) requireEverywhere(t *testing.T, table string, q kv.Query, want string) {
	t.Helper()
	for i, n := range c.nodes {
		require.Equal(t, want, listing(n.Scan(testContext(t), table, q)), "at %s", c.names[i])
	}
}

// indexRows returns the number of rows in each index. Unlike a read, it includes stale rows.
func indexRows(ctx context.Context, n *kvnode.Node, table string) (rows []int) {
	for _, x := range must(n.Table(ctx, table)).Indexes {
		rows = append(rows, x.Rows)
	}
	return rows
}

func (c *indexCluster) seesOwnWrites(t *testing.T) {
	t.Helper()
	ctx := testContext(t)
	for tableType, want := range map[kv.TableType]string{
		kv.OrderedSet: `c={"city":1} a={"city":3}`,
		kv.Bag:        `a={"city":1} c={"city":1} a={"city":3}`,
	} {
		const before = `a={"city":1} b={"city":2}`
		table, all := c.table(t, tableType, byCity()), indexQuery("city", nil)
		for _, n := range c.nodes {
			require.NoError(t, errors.Join(n.ClearTable(ctx, table), putPairs(ctx, n, table, strings.Fields(before)...)))
			require.NoError(t, n.Transact(ctx, func(tx *kvnode.Tx) error {
				require.NoError(t, errors.Join(tx.Put(table, "a", []byte(`{"city":3}`)), tx.Delete(table, "b"), tx.Put(table, "c", []byte(`{"city":1}`))))
				require.ErrorIs(t, errOf(tx.Get(table, "b")), kv.ErrNotFound)
				require.Equal(t, want, listing(tx.Scan(table, all)))
				require.Empty(t, listing(tx.Scan(table, indexQuery("city", 2))))
				require.Equal(t, `a={"city":3}`, listing(tx.Scan(table, kv.Query{Index: kv.IndexQuery{Field: "city", From: 2, To: 4}})))
				require.Equal(t, `a={"city":3}`, listing(tx.Match(table, kv.Pattern{Value: `{"city":3}`})))
				require.Equal(t, `c={"city":1}`, listing(tx.Scan(table, kv.Query{From: "b"})))
				c.requireEverywhere(t, table, all, before)
				return nil
			}))
			c.requireEverywhere(t, table, all, want)
		}
	}
}

func (c *indexCluster) laterWriteWins(t *testing.T) {
	t.Helper()
	ctx := testContext(t)
	for i, tableType := range []kv.TableType{kv.OrderedSet, kv.Bag} {
		table := c.table(t, tableType, byUniqueID())
		require.NoError(t, putPairs(ctx, c.at(i), table, `gone={"id":1}`, `back={"id":2}`))
		require.NoError(t, c.at(i+1).Transact(ctx, func(tx *kvnode.Tx) error {
			return errors.Join(
				tx.Put(table, "gone", []byte(`{"id":3}`)), tx.Delete(table, "gone"),
				tx.Delete(table, "back"), tx.Put(table, "back", []byte(`{"id":3}`)),
			)
		}))
		c.requireEverywhere(t, table, kv.Query{}, `back={"id":3}`)
		c.requireEverywhere(t, table, indexQuery("id", nil), `back={"id":3}`)
		require.Equal(t, []int{1}, indexRows(ctx, c.at(i), table))
	}
}

func (c *indexCluster) abortsLeaveNoRows(t *testing.T) {
	t.Helper()
	ctx, table := testContext(t), c.table(t, kv.OrderedSet, byCity(), byUniqueID())
	require.NoError(t, putPairs(ctx, c.at(0), table, `old={"city":1,"id":1}`))
	write := func(tx *kvnode.Tx) {
		require.NoError(t, errors.Join(tx.Put(table, "old", []byte(`{}`)), tx.Put(table, "a", []byte(`{"id":2}`)), tx.Put(table, "b", []byte(`{"id":1}`))))
	}
	for _, n := range c.nodes {
		require.ErrorIs(t, n.Transact(ctx, func(tx *kvnode.Tx) error {
			write(tx)
			return errAbort
		}), errAbort)
		require.PanicsWithValue(t, errAbort, func() {
			_ = n.Transact(ctx, func(tx *kvnode.Tx) error {
				write(tx)
				panic(errAbort)
			})
		})
		require.Equal(t, []int{1, 1}, indexRows(ctx, n, table))
	}
	for _, q := range []kv.Query{{}, indexQuery("city", nil), indexQuery("id", nil)} {
		c.requireEverywhere(t, table, q, `old={"city":1,"id":1}`)
	}
	require.NoError(t, putPairs(ctx, c.at(1), table, `c={"id":2}`), "the unique value is free")
}

func (c *indexCluster) removesExactValue(t *testing.T) {
	t.Helper()
	ctx, set, bag := testContext(t), c.table(t, kv.OrderedSet), c.table(t, kv.Bag)
	for _, n := range c.nodes {
		require.NoError(t, errors.Join(putPairs(ctx, n, set, "k=1"), putPairs(ctx, n, bag, "k=2", "k=1", "k=2")))
		for _, step := range []struct {
			table, value string
			isRemoved    bool
			left         string
		}{
			{set, "2", false, "k=1"},
			{set, "", false, "k=1"},
			{set, "1", true, ""},
			{set, "1", false, ""},
			{bag, "3", false, "k=1|2"},
			{bag, "1", true, "k=2"},
			{bag, "1", false, "k=2"},
			{bag, "2", true, ""},
		} {
			require.Equal(t, step.isRemoved, must(n.Remove(ctx, step.table, "k", []byte(step.value))).Removed, "%+v", step)
			c.requireEverywhere(t, step.table, kv.Query{}, step.left)
		}
	}
}

func (c *indexCluster) createsAgain(t *testing.T) {
	t.Helper()
	ctx := testContext(t)
	for name, options := range map[string]kv.TableOptions{"eventual": {}, "strong": {Consistency: kv.Strong}, "bag": strongOfType(kv.Bag)} {
		require.False(t, must(c.at(0).CreateTable(ctx, name, options)).Existed, name)
		require.NoError(t, putPairs(ctx, c.at(0), name, "k=kept"))
		other := options
		other.TTL = "1h"
		for _, n := range c.nodes {
			retryUntil(t, nil, func() error { return errOf(n.Get(ctx, name, "k")) })
			require.True(t, must(n.CreateTable(ctx, name, options)).Existed, name)
			require.False(t, must(n.Table(ctx, name)).Existed, name)
			require.ErrorIs(t, errOf(n.CreateTable(ctx, name, other)), kv.ErrTableExists, name)
		}
		c.requireEverywhere(t, name, kv.Query{}, "k=kept")
	}
}

func (c *indexCluster) addsAndDropsIndexes(t *testing.T) {
	t.Helper()
	ctx, table := testContext(t), c.table(t, kv.OrderedSet)
	require.NoError(t, putPairs(ctx, c.at(0), table, `k={"city":1}`))
	for i, n := range c.nodes {
		job := must(kv.AwaitJob(ctx, n, must(n.AddIndex(ctx, table, byCity())), nil))
		require.Equal(t, kv.Job{Table: table, ID: job.ID, Kind: kv.IndexJob, State: kv.JobDone, Field: "city", Done: 1, Total: 1}, job)
		again := must(c.at(i+1).AddIndex(ctx, table, byCity()))
		require.Equal(t, []any{job.ID, kv.JobDone, true}, []any{again.ID, again.State, again.Existed})
		require.ErrorIs(t, errOf(n.AddIndex(ctx, table, kv.Index{Field: "city", Unique: true})), kv.ErrIndexExists)
		require.ErrorIs(t, n.DropIndex(ctx, table, "id"), kv.ErrNoIndex)
		require.ErrorIs(t, errOf(n.AddIndex(ctx, "unknown", byCity())), kv.ErrNoTable)
		require.ErrorIs(t, n.DropIndex(ctx, "unknown", "city"), kv.ErrNoTable)
		c.requireEverywhere(t, table, indexQuery("city", 1), `k={"city":1}`)

		require.NoError(t, n.DropIndex(ctx, table, "city"))
		require.ErrorIs(t, c.at(i+1).DropIndex(ctx, table, "city"), kv.ErrNoIndex)
		require.ErrorIs(t, errOf(c.at(i+2).ScanPage(ctx, table, indexQuery("city", 1))), kv.ErrNoIndex)
		c.requireEverywhere(t, table, kv.Query{}, `k={"city":1}`)
	}
}

func (c *indexCluster) findsEarlierKeys(t *testing.T) {
	t.Helper()
	ctx := testContext(t)
	for i, n := range c.nodes {
		table := c.table(t, []kv.TableType{kv.Set, kv.OrderedSet, kv.Bag}[i])
		require.NoError(t, putPairs(ctx, c.at(i+1), table, `a={"city":"Oslo"}`, `b={"city":7}`, `c={"city":"Oslo"}`, `d={"city":[]}`, `e=text`))
		require.NoError(t, buildIndex(ctx, n, table, byCity()))
		c.requireEverywhere(t, table, indexQuery("city", "Oslo"), `a={"city":"Oslo"} c={"city":"Oslo"}`)
		c.requireEverywhere(t, table, indexQuery("city", nil), `b={"city":7} a={"city":"Oslo"} c={"city":"Oslo"}`)

		require.NoError(t, putPairs(ctx, n, table, `x={"id":1}`, `y={"id":1.0}`))
		err := buildIndex(ctx, n, table, byUniqueID())
		require.ErrorIs(t, err, kv.ErrDuplicate)
		require.ErrorContains(t, err, `"x" and "y"`)
		require.Equal(t, []int{3}, indexRows(ctx, n, table), "the unique index was dropped")
	}
}

func (c *indexCluster) claimsUniqueValue(t *testing.T) {
	t.Helper()
	ctx, table, value := testContext(t), c.table(t, kv.OrderedSet, byUniqueID()), []byte(`{"id":"wanted"}`)
	claims := []func(n *kvnode.Node, key string) error{
		func(n *kvnode.Node, key string) error { return n.Set(ctx, table, key, value) },
		func(n *kvnode.Node, key string) error {
			return n.Transact(ctx, func(tx *kvnode.Tx) error { return tx.Put(table, key, value) })
		},
		func(n *kvnode.Node, key string) error {
			return errOf(n.Txn(ctx, kv.Txn{Then: []kv.Step{{Op: kv.OpPut, Table: table, Key: key, Value: value}}}))
		},
		func(n *kvnode.Node, key string) error {
			return errOf(n.CallCommand(ctx, table, calcCall("set "+string(value), key)))
		},
	}
	errs := make([]error, 64)
	require.NoError(t, atOnce(len(errs), func(i int) error {
		errs[i] = claims[i%len(claims)](c.at(i), strconv.Itoa(i))
		return nil
	}))
	winner := slices.Index(errs, nil)
	require.NotEqual(t, -1, winner, errs[0])
	for _, err := range slices.Delete(errs, winner, winner+1) {
		require.ErrorIs(t, err, kv.ErrDuplicate)
	}
	for _, q := range []kv.Query{{}, indexQuery("id", "wanted")} {
		c.requireEverywhere(t, table, q, fmt.Sprintf("%d=%s", winner, value))
	}
}

func (c *indexCluster) eventualTablesRefuse(t *testing.T) {
	t.Helper()
	const table = "carts"
	ctx, n := testContext(t), c.at(1)
	require.ErrorIs(t, errOf(n.CreateTable(ctx, table, kv.TableOptions{Type: kv.Bag})), kv.ErrBadOption)
	must(n.CreateTable(ctx, table, kv.TableOptions{Type: kv.OrderedSet}))
	require.ErrorIs(t, errOf(n.AlterTable(ctx, table, kv.TableOptions{Type: kv.Bag})), kv.ErrBadOption)
	require.NoError(t, putPairs(ctx, n, table, "k=1"))
	step := func(s kv.Step) error { return errOf(n.Txn(ctx, kv.Txn{Then: []kv.Step{s}})) }
	for verb, err := range map[string]error{
		"AddIndex":        errOf(n.AddIndex(ctx, table, byUniqueID())),
		"Transform":       errOf(n.Transform(ctx, table, calcTransform("add 1"))),
		"CancelTransform": n.CancelTransform(ctx, table),
		"Remove":          errOf(n.Remove(ctx, table, "k", []byte("1"))),
		"Put":             errOf(n.Put(ctx, table, []kv.KV{{Key: "first"}, {Key: "k", Values: [][]byte{[]byte("2")}}})),
		"OpRemove":        step(kv.Step{Op: kv.OpRemove, Table: table, Key: "k", Value: []byte("1")}),
		"OpScan":          step(kv.Step{Op: kv.OpScan, Table: table}),
	} {
		require.ErrorIs(t, err, kv.ErrUnsupported, verb)
		require.ErrorContains(t, err, "--consistency strong", verb)
	}
	require.ErrorIs(t, errOf(n.Count(ctx, table, indexQuery("city", 1))), kv.ErrNoIndex)
	require.Equal(t, "k=1", listing(n.Scan(ctx, table, kv.Query{})))
}
