package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// calcTransform is a transform by testdata/modules/functions.wasm, whose source lists the arguments.
func calcTransform(arg string) kv.Transform { return kv.Transform{Plugin: "calc", Arg: []byte(arg)} }

func runTransform(ctx context.Context, n *kvnode.Node, table, arg string) error {
	job, err := n.Transform(ctx, table, calcTransform(arg))
	if err != nil {
		return err
	}
	return errOf(kv.AwaitJob(ctx, n, job, nil))
}

func (c *indexCluster) transformsAnywhere(t *testing.T) {
	t.Helper()
	ctx := testContext(t)
	for i, n := range c.nodes {
		table := c.table(t, kv.Bag, byCity())
		require.NoError(t, putPairs(ctx, c.at(i+1), table, "a=1", "a=2", "b=3"))
		require.ErrorIs(t, errOf(n.Transform(ctx, "unknown", calcTransform("add 1"))), kv.ErrNoTable)
		require.ErrorIs(t, errOf(n.Transform(ctx, table, kv.Transform{Plugin: "unknown"})), kv.ErrNoPlugin)
		require.ErrorIs(t, n.CancelTransform(ctx, table), kv.ErrNoTransform)

		must(n.Transform(ctx, table, calcTransform("add 10")))
		require.NoError(t, putPairs(ctx, c.at(i+2), table, "c=4"), "a write waits for the transform")
		c.requireEverywhere(t, table, kv.Query{}, "a=11|12 b=13 c=4")
		require.NoError(t, runTransform(ctx, n, table, `set {"city":1}`))
		c.requireEverywhere(t, table, indexQuery("city", 1), `a={"city":1} b={"city":1} c={"city":1}`)

		require.NoError(t, n.ClearTable(ctx, table))
		c.requireEverywhere(t, table, kv.Query{}, "")
		require.Equal(t, []int{0}, indexRows(ctx, n, table))
		require.NoError(t, errors.Join(putPairs(ctx, n, table, "k=1"), n.DropTable(ctx, table)))
		require.ErrorIs(t, c.at(i+1).DropTable(ctx, table), kv.ErrNoTable)
		info := must(c.at(i+2).CreateTable(ctx, table, strongOfType(kv.Bag)))
		require.Equal(t, []any{false, 0, 0, 0}, []any{info.Existed, info.Keys, len(info.Indexes), len(info.Jobs)})
	}
}

// jobKeys is enough keys for a job to take several steps.
const jobKeys = 2000

// fillNumbered writes jobKeys keys, whose values are their numbers in the given format.
func fillNumbered(ctx context.Context, n *kvnode.Node, table, format string) {
	items := make([]kv.KV, jobKeys)
	for i := range items {
		items[i] = kv.KV{Key: fmt.Sprintf("%04d", i), Value: fmt.Appendf(nil, format, i)}
	}
	must(n.Put(ctx, table, items))
}

// requireNumbered requires that a query yields the keys of fillNumbered, with a number added to each
// value.
func requireNumbered(t *testing.T, n *kvnode.Node, table string, q kv.Query, format string, added int) {
	t.Helper()
	want := make([]string, jobKeys)
	for i := range want {
		want[i] = fmt.Sprintf("%04d="+format, i, i+added)
	}
	require.Equal(t, strings.Join(want, " "), listing(n.Scan(testContext(t), table, q)))
}

func (c *indexCluster) failedTransformChangesNothing(t *testing.T) {
	t.Helper()
	ctx, table := testContext(t), c.table(t, kv.OrderedSet, byUniqueID())
	fillNumbered(ctx, c.at(0), table, "%d")
	require.NoError(t, putPairs(ctx, c.at(0), table, `0700a={"id":1}`)) // the first step does not reach it
	before := must(c.at(0).ScanPage(ctx, table, kv.Query{})).Entries
	for i, failure := range []struct {
		arg, key string
		want     error
	}{{"add 1", "0700a", kv.ErrRefused}, {"trap", "0000", kv.ErrTrapped}, {`set {"id":2}`, "0001", kv.ErrDuplicate}} {
		err := runTransform(ctx, c.at(i), table, failure.arg)
		require.ErrorIs(t, err, failure.want)
		require.ErrorContains(t, err, strconv.Quote(failure.key))
		require.Equal(t, before, must(c.at(i+1).ScanPage(ctx, table, kv.Query{})).Entries, "values and versions")
		c.requireEverywhere(t, table, indexQuery("id", nil), `0700a={"id":1}`)
	}
	require.NoError(t, putPairs(ctx, c.at(1), table, `new={"id":2}`))
}

// lengthenJobs adds keys behind those of fillNumbered, for an attempt that follows a job that was too quick. A cancellation
// conflicts with three steps before it locks the next one out, so in a short job it may lose every time.
func lengthenJobs(ctx context.Context, n *kvnode.Node, table string, attempt int) {
	items := make([]kv.KV, jobKeys)
	for i := range items {
		items[i] = kv.KV{Key: fmt.Sprintf("more%d-%d", attempt, i), Value: []byte("0")}
	}
	must(n.Put(ctx, table, items))
}

// cancelsTransform starts again if the transform was quicker than the cancellation.
func (c *indexCluster) cancelsTransform(t *testing.T) {
	t.Helper()
	ctx, table := testContext(t), c.table(t, kv.OrderedSet)
	fillNumbered(ctx, c.at(0), table, "%d")
	for added := 0; ; added++ {
		job := must(c.at(0).Transform(ctx, table, calcTransform("add 1")))
		awaitFirstStep(t, c.at(1), job)
		if err := c.at(1).CancelTransform(ctx, table); !errors.Is(err, kv.ErrNoTransform) {
			require.NoError(t, err)
			require.ErrorIs(t, errOf(kv.AwaitJob(ctx, c.at(0), job, nil)), kv.ErrCancelled)
			requireNumbered(t, c.at(2), table, kv.Query{To: "more"}, "%d", added)
			require.NoError(t, putPairs(ctx, c.at(2), table, "k=1"))
			return
		}
		lengthenJobs(ctx, c.at(0), table, added)
	}
}

// leader waits until a node knows a leader other than the excluded one, and returns its index.
func (c *indexCluster) leader(t *testing.T, at, excluded int) int {
	t.Helper()
	indexOf := func(s kvnode.Status) int { return slices.Index(c.names, s.Consistent.Leader) }
	return indexOf(awaitStatus(t, c.at(at), func(s kvnode.Status) bool {
		return s.Consistent != nil && indexOf(s) >= 0 && indexOf(s) != excluded
	}))
}

// localJob returns the state of a job in a node's replica.
func localJob(ctx context.Context, n *kvnode.Node, job kv.Job) kv.Job {
	for _, j := range must(n.Table(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), job.Table)).Jobs {
		if j.ID == job.ID {
			return j
		}
	}
	return job
}

// awaitFirstStep waits until a node has applied a step of each job.
func awaitFirstStep(t *testing.T, n *kvnode.Node, jobs ...kv.Job) {
	t.Helper()
	for _, job := range jobs {
		await(t, func() bool { return localJob(t.Context(), n, job).Done > 0 })
	}
}

// areHalfDone reports whether each job has keys left to process in a node's replica.
func areHalfDone(ctx context.Context, n *kvnode.Node, jobs ...kv.Job) bool {
	return !slices.ContainsFunc(jobs, func(job kv.Job) bool { return localJob(ctx, n, job).Done == jobKeys })
}

// sumOfMetric adds up the values of a metric at all nodes.
func (c *indexCluster) sumOfMetric(t *testing.T, name string, labels ...string) (sum int) {
	t.Helper()
	for _, registry := range c.metrics {
		sum += int(valueOf(gather(t, registry)[name], labels...))
	}
	return sum
}

// removedPluginFailsTransform starts again if the transform was quicker than the removal.
func (c *indexCluster) removedPluginFailsTransform(t *testing.T) {
	t.Helper()
	ctx, table, n := testContext(t), c.table(t, kv.OrderedSet), c.at(c.leader(t, 0, -1))
	fillNumbered(ctx, n, table, "%d")
	module := append(calcModule(), 0, 2, 1, 'x') // a custom section gives it a hash of its own
	for added := 0; ; added++ {
		must(n.InstallPlugin(ctx, "removed", module, kv.Limits{}))
		job := must(n.Transform(ctx, table, kv.Transform{Plugin: "removed", Arg: []byte("add 1")}))
		awaitFirstStep(t, n, job)
		require.NoError(t, n.RemovePlugin(ctx, "removed"))
		if err := errOf(kv.AwaitJob(ctx, n, job, nil)); err != nil {
			require.ErrorIs(t, err, kv.ErrNoPlugin)
			require.ErrorContains(t, err, "the table is unchanged")
			requireNumbered(t, c.at(1), table, kv.Query{To: "more"}, "%d", added)
			require.NoError(t, putPairs(ctx, c.at(2), table, "k=1"))
			return
		}
		lengthenJobs(ctx, n, table, added)
	}
}

// halfDoneJobs is an index build and a transform that have both taken some of their steps.
type halfDoneJobs struct {
	build, transform kv.Job
	leader           int
}

// interruptJobs starts jobs, and then cuts the network as groups says for their leader. It starts
// again, with new tables, if a job was quicker than the cut.
func (c *indexCluster) interruptJobs(t *testing.T, groups func(leader int) [][]string) (j halfDoneJobs) {
	t.Helper()
	for ctx := testContext(t); ; c.lab.Heal() {
		indexed, transformed := c.table(t, kv.OrderedSet), c.table(t, kv.OrderedSet)
		fillNumbered(ctx, c.at(0), indexed, `{"id":%d}`)
		fillNumbered(ctx, c.at(0), transformed, "%d")
		j.leader = c.leader(t, 0, -1)
		n := c.at(j.leader)
		j.transform, j.build = must(n.Transform(ctx, transformed, calcTransform("add 1"))), must(n.AddIndex(ctx, indexed, byUniqueID()))
		awaitFirstStep(t, n, j.build, j.transform)
		if c.lab.Cut(groups(j.leader)...); areHalfDone(ctx, n, j.build, j.transform) {
			return j
		}
	}
}

// requireCompleted requires that both jobs finish, having processed each key exactly once.
func (j halfDoneJobs) requireCompleted(t *testing.T, n *kvnode.Node) {
	t.Helper()
	ctx := testContext(t)
	for _, job := range []kv.Job{j.build, j.transform} {
		job, err := kv.AwaitJob(ctx, n, job, nil)
		require.NoError(t, err)
		require.Equal(t, jobKeys, job.Done)
	}
	requireNumbered(t, n, j.build.Table, indexQuery("id", nil), `{"id":%d}`, 0)
	require.Equal(t, []int{jobKeys}, indexRows(ctx, n, j.build.Table))
	requireNumbered(t, n, j.transform.Table, kv.Query{}, "%d", 1)
}

func (c *indexCluster) jobsSurviveLeader(t *testing.T) {
	t.Helper()
	j := c.interruptJobs(t, func(leader int) [][]string {
		return [][]string{{c.names[leader]}, slices.Delete(slices.Clone(c.names), leader, leader+1)}
	})
	defer c.lab.Heal()
	frozen := gather(t, c.metrics[j.leader])
	require.GreaterOrEqual(t, valueOf(frozen["kvnode_jobs_running"]), 2.0)
	require.Positive(t, valueOf(frozen["kvnode_job_remaining_keys"]))

	j.requireCompleted(t, c.at(j.leader+1))
	c.lab.Heal()
	j.requireCompleted(t, c.at(j.leader))
	await(t, func() bool {
		return c.sumOfMetric(t, "kvnode_jobs_running")+c.sumOfMetric(t, "kvnode_job_remaining_keys") == 0
	})
}

func (c *indexCluster) jobsSurviveRestart(t *testing.T) {
	t.Helper()
	ctx := testContext(t)
	require.NoError(t, c.lab.AwaitWhole(ctx))
	j := c.interruptJobs(t, func(int) [][]string { return [][]string{{"a"}, {"b"}, {"c"}} })
	require.NoError(t, atOnce(len(c.nodes), func(i int) error { return c.at(i).Close(ctx) }))
	c.lab.Heal()
	for i, cfg := range c.configs {
		cfg.ReadyWait = 100 * time.Millisecond
		c.nodes[i] = open(t, cfg)
	}
	for _, n := range c.nodes {
		j.requireCompleted(t, n)
	}
}

func TestFinishedJobsAreLoggedAndCounted(t *testing.T) {
	t.Parallel()
	ctx, cfg, registry := testContext(t), local(t, "a"), prometheus.NewRegistry()
	logger, log := captureLog()
	cfg.Logger, cfg.Metrics = logger, registry
	n := open(t, cfg)
	require.NoError(t, createBank(ctx, n))
	require.NoError(t, putPairs(ctx, n, "bank", `a={"id":1}`, `b={"id":1}`))
	must(n.AddIndex(ctx, "bank", byCity()))
	require.ErrorIs(t, buildIndex(ctx, n, "bank", byUniqueID()), kv.ErrDuplicate)
	await(t, func() bool { return strings.Contains(log(), "job failed") })
	require.Regexp(t, `INFO msg="job done" node=a table=bank job=1 kind=index keys=2 field=city\n`, log())
	require.Regexp(t, `WARN msg="job failed" node=a table=bank job=2 kind=index keys=0 field=id error="the index was dropped: `, log())
	require.Equal(t, 2, strings.Count(log(), `msg="job `))
	finished := gather(t, registry)["kvnode_jobs_finished_total"]
	require.Equal(t, []float64{1, 1}, []float64{valueOf(finished, "done"), valueOf(finished, "failed")})
}
