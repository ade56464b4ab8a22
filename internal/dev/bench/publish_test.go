package main

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var rewrite = flag.Bool("rewrite", false, "write the golden page again")

// repositoryWith returns a folder that has the pages with markers.
func repositoryWith(t *testing.T, performance, front string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range map[string]string{performancePage: performance, frontPage: front, resultsPage: "untouched", rulesPage: readPage(t, "../../..", rulesPage)} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
	}
	return root
}

func copyOfRepository(t *testing.T) string {
	t.Helper()
	return repositoryWith(t, readPage(t, "../../..", performancePage), readPage(t, "../../..", frontPage))
}

func readPage(t *testing.T, root, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	require.NoError(t, err)
	return string(text)
}

func readPages(t *testing.T, root string) string {
	t.Helper()
	return readPage(t, root, frontPage) + readPage(t, root, performancePage) + readPage(t, root, resultsPage)
}

// madeUpRun returns a report of the published trials with a base. All figures of a round are the same.
func madeUpRun(t *testing.T, rounds func(trialID) []float64) report {
	t.Helper()
	o, trials := selected(t, "-only published -rounds 3 -base "+fakeBase(t, "former", "-list"))
	var samples []sample
	for _, tr := range trials {
		for _, v := range rounds(tr.trialID) {
			f := figures{}
			for _, m := range []metric{rate, p50, totalCPU, serverCPU, clientCPU, keyCPU, valueCPU, setCPU, nodeWire, clientWire, keptBytes, diskBytes, historyBytes, resident, elapsed, firstReturn, serverResident} {
				f[m] = v
			}
			samples = append(samples, sample{trialID: tr.trialID, Figures: f})
		}
	}
	r := newReport(o, trials, samples)
	r.Commit, r.Machine = "0123abcd", "2 cores"
	r.Versions = []string{"kvnode 0.1.0", "Redis server v=7.0.15", "etcd Version: 3.7.5", "nats-server: v2.15.3", "git version 2.39.5"}
	return r
}

// fullRun gives kvnode the figure own, and the peers 100.
func fullRun(t *testing.T, own float64) report {
	t.Helper()
	return madeUpRun(t, func(id trialID) []float64 {
		if id.isOwn() {
			return []float64{own, own, own}
		}
		return []float64{100, 100, 100}
	})
}

// publishFrom saves a report, and runs the command on that file.
func publishFrom(t *testing.T, r report, root string, flags ...string) error {
	t.Helper()
	file := filepath.Join(t.TempDir(), "figures.json")
	require.NoError(t, r.save(file))
	return run(t.Context(), append([]string{"-from", file, "-publish", root}, flags...), io.Discard, io.Discard)
}

func TestTheSummaryFollowsFromTheFigures(t *testing.T) {
	measured := map[trialID][]float64{
		{"document-spread-1k", httpSystem}:        {200, 210, 190},
		{"document-spread-1k", automergeSystem}:   {2500, 2500, 2500},
		{"document-spread-1k", yjsSystem}:         {50, 50, 50},
		{"durable-64", plainAllSystem}:            {9000, 9000, 9000},
		{"durable-64", documentsSystem}:           {7000, 7000, 7000},
		{"durable-64", etcdSystem}:                {4000, 4500, 5000},
		{"durable-64", syncedNATSSystem}:          {9000, 9500, 8500},
		{"durable-64", syncedRedisSystem}:         {14_000, 15_000, 16_000},
		{"document-100k-spread", diskSystem}:      {3000, 3000, 3000},
		{"document-100k-spread", automergeSystem}: {1000, 1000, 1000},
		{"put-all-64", httpSystem}:                {10_000, 12_000, 11_000},
		{"put-all-64", setSystem}:                 {60_000, 20_000, 45_000}, // one round of three is slower than Redis
		{"put-all-64", redisSystem}:               {30_000, 30_000, 30_000},
		{"put-all-64", natsSystem}:                {10_000, 11_000, 10_500},
		{"put-all-1", httpSystem}:                 {400, 400, 400},
		{"put-all-1", redisSystem}:                {100, 125, 80},
		{"put-all-1", natsSystem}:                 {800, 800, 800},
		{"strong-put-64-64b", strongHTTPSystem}:   {6000, 6000, 6000},
		{"strong-put-64-64b", etcdGRPCSystem}:     {3000, 2000, 4000},
		{"memory", httpSystem}:                    {120},
		{"memory", redisSystem}:                   {80},
		{"heal-conflicts", togetherSystem}:        {35, 36, 30},
		{"heal-plain", togetherSystem}:            {10, 10, 10},
	}
	root := repositoryWith(t, "<!--run-->old<!--/-->\n<!--durable--><!--/-->\n<!--app--><!--/-->\n<!--merging--><!--/-->\n<!--documents--><!--/-->\n<!--loads--><!--/-->\n<!--costs--><!--/-->\n", "Speed. <!--durable--><!--/--> <!--documents--><!--/--> More.\n")
	require.NoError(t, publishFrom(t, madeUpRun(t, func(id trialID) []float64 { return measured[id] }), root, "-partial"))
	const golden = "testdata/summary.golden"
	got := readPage(t, root, frontPage) + readPage(t, root, performancePage)
	if *rewrite {
		require.NoError(t, os.WriteFile(golden, []byte(got), 0o600))
	}
	require.Equal(t, readPage(t, ".", golden), got)
	results := readPage(t, root, resultsPage)
	require.Contains(t, results, "| kvnode-http | 11,000 (10,000 to 12,000) | 0.367 (0.333 to 0.4) |")
	require.Contains(t, results, "get-64 on redis has 0 of 3 rounds")
}

func TestAFullRunFillsThePagesWithoutBasesOrTargets(t *testing.T) {
	root, r := copyOfRepository(t), fullRun(t, 200)
	require.Contains(t, r.markdown(), "/ former")
	require.NoError(t, publishFrom(t, r, root))
	pages := readPages(t, root)
	for _, unwanted := range []string{"former", baseSeparator + "f", "arget", "missing", "not measured", partialNotice} {
		require.NotContains(t, pages, unwanted)
	}
	require.NoError(t, publishFrom(t, r, root))
	require.Equal(t, pages, readPages(t, root))
}

func TestAFullRunKeepsTheFiguresOfTyping(t *testing.T) {
	const section = typingHeading + "\n<!--typing-->figures<!--/-->\n"
	root := copyOfRepository(t)
	require.NoError(t, os.WriteFile(filepath.Join(root, resultsPage), []byte("outdated\n"+section), 0o600))
	require.NoError(t, publishFrom(t, fullRun(t, 200), root))
	results := readPage(t, root, resultsPage)
	require.NotContains(t, results, "outdated")
	require.True(t, strings.HasSuffix(results, section))
	require.Contains(t, readPage(t, "../../..", resultsPage), typingHeading)
}

func TestTheApplicationsRowsAloneReplaceOnlyTheirTable(t *testing.T) {
	root, r := copyOfRepository(t), fullRun(t, 50)
	r.Results = slices.DeleteFunc(r.Results, func(res *result) bool { return res.Section != appSection })
	split := func() (table, others string) {
		before, rest, _ := strings.Cut(readPages(t, root), "<!--app-->")
		table, after, _ := strings.Cut(rest, "<!--/-->")
		return table, before + after
	}
	_, before := split()
	require.NoError(t, publishFrom(t, r, root))
	table, after := split()
	require.Equal(t, before, after)
	require.Contains(t, table, "| save | 50 ms | **2.0× faster**")
	require.Contains(t, table, r.Commit)
	r.result(trialID{"app-save", couchSystem}).Rounds = 0
	require.ErrorContains(t, publishFrom(t, r, root), "app-save on couchdb has 0 of 3")
}

func TestTheShopsRowsAloneReplaceOnlyTheTableOfTheGuide(t *testing.T) {
	root, r := copyOfRepository(t), fullRun(t, 50)
	r.Results = slices.DeleteFunc(r.Results, func(res *result) bool { return res.Section != shopSection })
	others := readPages(t, root)
	require.NoError(t, publishFrom(t, r, root))
	require.Equal(t, others, readPages(t, root))
	require.Contains(t, readPage(t, root, rulesPage), "| a checked edit of a line, 100 kB | 0.05 | 0.05 | 0.05 | 0.05 | 0.1 |")
}

func TestARunWithGapsIsNotPublished(t *testing.T) {
	id := trialID{"put-all-64", natsSystem}
	for said, damage := range map[string]func(*report){
		"scaled by 0.5":                   func(r *report) { r.Scale = 0.5 },
		"put-all-64 on nats has 2 of 3":   func(r *report) { r.result(id).Rounds = 2 },
		"lacks the figure ops_per_second": func(r *report) { delete(r.result(id).Figures, rate) },
		"put-all-64 on nats has 0 of 3": func(r *report) {
			r.Results = slices.DeleteFunc(r.Results, func(res *result) bool { return res.trialID == id })
		},
	} {
		root, r := copyOfRepository(t), fullRun(t, 200)
		before := readPages(t, root)
		damage(&r)
		require.ErrorContains(t, publishFrom(t, r, root), said)
		require.Equal(t, before, readPages(t, root))
		require.NoError(t, publishFrom(t, r, root, "-partial"))
		require.Equal(t, 3, strings.Count(readPages(t, root), partialNotice))
	}
}

func TestNoPageIsWrittenIfOneLacksItsMarkers(t *testing.T) {
	root := repositoryWith(t, readPage(t, "../../..", performancePage), "<!--speed--> and no end")
	before := readPages(t, root)
	require.ErrorContains(t, publishFrom(t, fullRun(t, 200), root), "README.md lacks the markers")
	require.Equal(t, before, readPages(t, root))
}

func TestEveryPublishedRowAndSystemExists(t *testing.T) {
	_, trials := selected(t, "-only published")
	for _, s := range publishedSet() {
		require.True(t, slices.ContainsFunc(trials, s.contains), s.rows)
		for _, system := range s.systems {
			require.True(t, slices.ContainsFunc(trials, selection{rows: s.rows, systems: []string{system}}.contains), "%s on %s", s.rows, system)
		}
	}
}
