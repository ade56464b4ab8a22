package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

// gather collects the metrics that a registry shows, by name.
func gather(t *testing.T, r prometheus.Gatherer) map[string]*dto.MetricFamily {
	t.Helper()
	all, err := r.Gather()
	require.NoError(t, err)
	out := map[string]*dto.MetricFamily{}
	for _, f := range all {
		out[f.GetName()] = f
	}
	return out
}

// valueOf is the value of a metric that has these label values, 0 when there is none.
func valueOf(f *dto.MetricFamily, labels ...string) float64 {
	for _, m := range f.GetMetric() {
		var have []string
		for _, l := range m.GetLabel() {
			have = append(have, l.GetValue())
		}
		if slices.Equal(have, labels) {
			return m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	return 0
}

// row is what the page says of a metric.
func row(f *dto.MetricFamily) string {
	var labels []string
	for _, l := range f.GetMetric()[0].GetLabel() {
		labels = append(labels, l.GetName())
	}
	return fmt.Sprintf("| `%s` | %s | %s | %s |", f.GetName(), strings.ToLower(f.GetType().String()), strings.Join(labels, ", "), f.GetHelp())
}

// The page is generated from the definitions. This test shows that processes serve exactly those.
func TestTheMetricsOfANodeAreThoseOfTheirPage(t *testing.T) {
	t.Parallel()
	cfg, registry := local(t, "a"), prometheus.NewRegistry()
	cfg.Metrics, cfg.DataDir, cfg.TLS = registry, t.TempDir(), nodeCertificate(t)
	n := open(t, cfg)
	_, err := n.CreateTable(testContext(t), "t", kvnode.TableOptions{})
	require.NoError(t, err)
	require.NoError(t, createBank(testContext(t), n))
	createContent(t, n, "media", 1)
	must(n.InstallPlugin(testContext(t), "calc", must(os.ReadFile(inRepo("testdata/modules/functions.wasm"))), kvnode.Limits{}))
	must(n.CallCommand(testContext(t), "t", calcCall("keep", "k")))
	createStock(t, n)
	require.NoError(t, nodetest.Engine(n).ReportBackup(testContext(t), kv.BackupReport{Destination: "d"}))

	ofReplica := prometheus.NewRegistry()
	r := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, FollowTLS: kvnode.TLSFiles{CA: cfg.TLS.CA}, Metrics: ofReplica, DataDir: t.TempDir()})
	r.observed.awaitEvents(t, readreplica.Started, "", 1)
	must(r.Put(testContext(t), "stock", oneKey("tea", `{"n":1}`)))
	require.NoError(t, r.AwaitPending(testContext(t)))
	var shown []string
	for _, f := range gather(t, registry) {
		shown = append(shown, row(f))
	}
	for _, f := range gather(t, ofReplica) {
		if !slices.Contains(shown, row(f)) {
			shown = append(shown, row(f))
		}
	}
	page, err := os.ReadFile(inRepo("docs/generated/metrics.md"))
	require.NoError(t, err)
	var documented []string
	for line := range strings.Lines(string(page)) {
		if strings.HasPrefix(line, "| `kvnode_") {
			documented = append(documented, strings.TrimSpace(line))
		}
	}
	require.ElementsMatch(t, documented, shown)
}

func TestMetricsFollowWhatTheNodesDo(t *testing.T) {
	ctx := testContext(t)
	registries := map[string]*prometheus.Registry{"a": prometheus.NewRegistry(), "b": prometheus.NewRegistry()}
	l := lab(t, func(c *kvnode.Config) { c.Metrics = registries[c.Name] }, "a", "b")
	a := l.Node("a")
	_, err := a.CreateTable(ctx, "t", kvnode.TableOptions{})
	require.NoError(t, err)
	_, err = a.Put(ctx, "t", []kvnode.KV{{Key: "k", Value: []byte("12345")}})
	require.NoError(t, err)
	watching, stop := context.WithCancel(ctx)
	defer stop()
	a.Watch(watching, "t", kvnode.Pattern{})

	got := gather(t, registries["a"])
	require.InDelta(t, 1, valueOf(got["kvnode_ready"]), 0)
	require.InDelta(t, 2, valueOf(got["kvnode_members"], "known"), 0)
	require.InDelta(t, 2, valueOf(got["kvnode_members"], "connected"), 0)
	require.InDelta(t, 1, valueOf(got["kvnode_table_keys"], "t"), 0)
	require.GreaterOrEqual(t, valueOf(got["kvnode_table_bytes"], "t"), 5.0)
	require.InDelta(t, 1, valueOf(got["kvnode_watchers"]), 0)
	require.Positive(t, valueOf(got["kvnode_events_total"], "member_up"))
	require.Positive(t, valueOf(got["kvnode_bus_sent_frames_total"], "control"))
	require.Positive(t, valueOf(got["kvnode_bus_sent_bytes_total"], "control"))
	require.Positive(t, valueOf(got["kvnode_bus_received_bytes_total"], "control"))
	got = gather(t, registries["b"])
	require.InDelta(t, 1, valueOf(got["kvnode_table_keys"], "t"), 0)
	require.Positive(t, valueOf(got["kvnode_repairs_total"], "full"), "b took what a had when it joined")
	require.Positive(t, valueOf(got["kvnode_repair_bytes_total"]))
}

func TestRequestsAreCountedByRouteAndKindOfTable(t *testing.T) {
	t.Parallel()
	ctx, cfg, registry := testContext(t), configWithDir(t, "a", t.TempDir()), prometheus.NewRegistry()
	cfg.Metrics = registry
	n := open(t, cfg)
	client := clientOf(t, n)
	must(n.CreateTable(ctx, "eventual", kv.TableOptions{}))
	must(n.CreateTable(ctx, "strong", kv.TableOptions{Consistency: kv.Strong}))
	must(n.CreateTable(ctx, "sharded", sharded(kv.ShardPolicy{Max: 2})))
	createContent(t, n, "content", 1)
	require.NoError(t, errors.Join(putPairs(ctx, n, "strong", "a=1"), putPairs(ctx, n, "sharded", "a=1", "b=2")))
	await(t, func() bool {
		got := gather(t, registry)
		return valueOf(got["kvnode_shards"]) == 1 && valueOf(got["kvnode_strong_table_keys"], "sharded") == 2
	})

	for _, kind := range []string{"eventual", "strong", "sharded", "content", "none"} {
		for range 20 { // the connection moves to the fast path
			require.Error(t, errOf(client.Get(ctx, kind, "absent")))
		}
		require.InDelta(t, 20, valueOf(gather(t, registry)["kvnode_requests_total"], kind, "GET /v1/tables/{table}/keys/{key}", "4xx"), 0, kind)
	}
	got := gather(t, registry)
	require.InDelta(t, 1, valueOf(got["kvnode_strong_table_keys"], "strong"), 0)
	require.Positive(t, valueOf(got["kvnode_leader_changes_total"], "main"))
	require.Positive(t, valueOf(got["kvnode_leader_changes_total"], "shard"))
}

func TestMetricsAreServedOverHTTP(t *testing.T) {
	n := open(t, local(t, "a"))
	require.NoError(t, n.AwaitReady(testContext(t)))
	req, err := http.NewRequestWithContext(testContext(t), http.MethodGet, "http://"+n.HTTPAddr()+"/metrics", nil)
	require.NoError(t, err)
	resp, err := httpClient(t).Do(req)
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Contains(t, string(body), "\nkvnode_ready 1\n")
	require.Contains(t, string(body), "\nkvnode_http_requests 0\n", "a scrape does not count as a request")
	require.Contains(t, string(body), "\ngo_goroutines ")
}

func TestCountersSurviveARestartInPlace(t *testing.T) {
	t.Parallel()
	cfg, registry := local(t, "a"), prometheus.NewRegistry()
	cfg.Metrics = registry
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(testContext(t)))
	before := gather(t, registry)
	trapOn(t, n)
	await(t, func() bool {
		now := gather(t, registry)
		return valueOf(now["kvnode_restarts_total"]) == 1 && valueOf(now["kvnode_ready"]) == 1
	})
	after := gather(t, registry)
	require.InDelta(t, 1, valueOf(after["kvnode_traps_total"]), 0)
	require.InDelta(t, 1, valueOf(after["kvnode_quarantines"]), 0)
	require.InDelta(t, 1, valueOf(after["kvnode_events_total"], "handler_trapped"), 0)
	require.Greater(t, valueOf(after["kvnode_bus_sent_frames_total"], "control"), valueOf(before["kvnode_bus_sent_frames_total"], "control"))
}

func TestMetricsAreUnregisteredWhenTheirNodeStops(t *testing.T) {
	registry := prometheus.NewRegistry()
	labelled := func(name string) prometheus.Registerer {
		return prometheus.WrapRegistererWith(prometheus.Labels{"node": name}, registry)
	}
	first, second := local(t, "a"), local(t, "b")
	first.Metrics, second.Metrics = labelled("a"), labelled("a")
	n := open(t, first)
	_, err := kvnode.Open(testContext(t), second)
	require.ErrorIs(t, err, kvnode.ErrMetrics)
	second.Metrics = labelled("b")
	open(t, second)
	require.NoError(t, n.Close(testContext(t)))
	require.Len(t, gather(t, registry)["kvnode_ready"].GetMetric(), 1)
}

// eagerRegistry is scraped as soon as something is registered.
type eagerRegistry struct{ *prometheus.Registry }

func (r eagerRegistry) Register(c prometheus.Collector) error {
	return errors.Join(r.Registry.Register(c), errOf(r.Gather()))
}

func TestNodeCanBeScrapedWhileItOpens(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.Metrics = eagerRegistry{prometheus.NewRegistry()}
	require.NotNil(t, open(t, cfg))
}
