package systemtest_test

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeIndexes = flag.String("write-indexes", "", "write a data directory with indexes and jobs there, for testdata/indexes")

// fillIndexes fails if its jobs were quicker than the node's stop. Run it again then.
func fillIndexes(t *testing.T, dir string) {
	t.Helper()
	ctx, n := testContext(t), open(t, asSample(configWithDir(t, "a", dir)))
	must(n.InstallPlugin(ctx, "calc", calcModule(), kv.Limits{}))
	for name, tableType := range map[string]kv.TableType{"users": kv.OrderedSet, "tags": kv.Bag, "building": kv.Set, "transforming": kv.Set} {
		must(n.CreateTable(ctx, name, strongOfType(tableType)))
	}
	must(n.Put(ctx, "users", []kv.KV{{Key: "anna", Value: []byte(`{"city":"Oslo","id":1}`)}}, kv.WithTTL(100*365*24*time.Hour)))
	require.NoError(t, errors.Join(
		putPairs(ctx, n, "users", `bob={"city":-1.5,"id":null}`), buildIndex(ctx, n, "users", byCity()), buildIndex(ctx, n, "users", byUniqueID()),
		runTransform(ctx, n, "users", "keep"), putPairs(ctx, n, "tags", "k=1", "k=2"), runTransform(ctx, n, "tags", "add 10"),
	))
	require.ErrorIs(t, runTransform(ctx, n, "tags", "refuse no"), kv.ErrRefused)
	fillNumbered(ctx, n, "building", `{"id":%d}`)
	fillNumbered(ctx, n, "transforming", "%d")
	jobs := []kv.Job{must(n.Transform(ctx, "transforming", calcTransform("add 1"))), must(n.AddIndex(ctx, "building", byUniqueID()))}
	awaitFirstStep(t, n, jobs...)
	closeNode(t, n)
	n = open(t, configWithDir(t, "a", dir)) // a start flushes the write-ahead log into sorted files
	require.True(t, areHalfDone(ctx, n, jobs...))
	closeNode(t, n)
	trimSample(t, dir)
}

// This test opens data directories with indexes, a bag, transformed tables and two unfinished jobs.
func TestIndexesAndJobsOfAllFormatsOpen(t *testing.T) {
	t.Parallel()
	if *writeIndexes != "" {
		fillIndexes(t, *writeIndexes)
		return
	}
	formats := must(filepath.Glob(inRepo("testdata/indexes/*")))
	require.NotEmpty(t, formats)
	for _, format := range formats {
		t.Run(filepath.Base(format), func(t *testing.T) {
			ctx, cfg := testContext(t), asSample(configWithDir(t, "a", t.TempDir()))
			require.NoError(t, os.CopyFS(cfg.DataDir, os.DirFS(format)))
			logger, log := captureLog()
			cfg.Logger = logger
			n := open(t, cfg)
			halfDoneJobs{build: must(n.Table(ctx, "building")).Jobs[0], transform: must(n.Table(ctx, "transforming")).Jobs[0]}.requireCompleted(t, n)
			await(t, func() bool { return strings.Count(log(), "job done") == 2 }, "both were unfinished")

			require.Equal(t, `bob={"city":-1.5,"id":null} anna={"city":"Oslo","id":1}`, listing(n.Scan(ctx, "users", indexQuery("city", nil))))
			require.ErrorIs(t, putPairs(ctx, n, "users", `carl={"id":1}`), kv.ErrDuplicate)
			require.Positive(t, must(n.Get(ctx, "users", "anna")).TTL)
			require.NoError(t, n.ClearTable(ctx, "users"))
			require.Equal(t, []int{0, 0}, indexRows(ctx, n, "users"), "this release computes the names of the stored rows")
			require.Equal(t, "k=11|12", listing(n.Scan(ctx, "tags", kv.Query{})))
			require.ErrorIs(t, must(n.Table(ctx, "tags")).Jobs[1].Err(), kv.ErrRefused)

			joiner := open(t, asSample(configWithDir(t, "b", "", n.RouteAddr()))) // its snapshot has the index rows
			retryUntil(t, nil, func() error { return errOf(joiner.Get(ctx, "tags", "k")) })
			requireNumbered(t, joiner, "building", indexQuery("id", nil), `{"id":%d}`, 0)
			requireNumbered(t, joiner, "transforming", kv.Query{}, "%d", 1)
		})
	}
}
