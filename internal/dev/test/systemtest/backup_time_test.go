package systemtest_test

import (
	"bytes"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// A backup waits some seconds for a member that has just been cut off, while the strong tables keep changing.
func TestStrongTablesOfABackupAreNotOlderThanItsTime(t *testing.T) {
	t.Parallel()
	l := lab(t, func(cfg *kvnode.Config) { cfg.DataDir = t.TempDir() }, "a", "b", "c")
	a, ctx := l.Node("a"), testContext(t)
	must(a.CreateTable(ctx, "orders", kv.TableOptions{Consistency: kv.Strong}))
	await(t, func() bool { return votersInDirectory(a) == 3 })
	l.Cut([]string{"a", "b"}, []string{"c"})

	var file, changes bytes.Buffer
	done := make(chan error, 2)
	save := func(to *bytes.Buffer, write func() error) {
		done <- wait.Retry(ctx, func() error {
			to.Reset()
			return write()
		}, func(err error) (time.Duration, bool) {
			return 50 * time.Millisecond, errors.Is(err, kv.ErrNotReady) // on a busy machine, b may seem down too
		})
	}
	go save(&file, func() error { return a.Backup(ctx, &file) })
	go save(&changes, func() error {
		return nodetest.Parts(a).BackupIncrement(ctx, &changes, increment.Request{Operation: increment.Changes})
	})
	acknowledged := map[string]time.Time{}
	for i := 0; len(done) < cap(done); i++ {
		if _, err := a.Put(ctx, "orders", oneKey(strconv.Itoa(i), "")); err == nil { // c may have been the leader
			acknowledged[strconv.Itoa(i)] = time.Now()
		}
		<-time.After(20 * time.Millisecond)
	}
	require.NoError(t, <-done)
	require.NoError(t, <-done)

	requireAllBefore := func(at time.Time, saved map[string]bool) {
		for key, when := range acknowledged {
			require.True(t, saved[key] || !when.Before(at), "key %s is missing, and is %v older", key, at.Sub(when))
		}
	}
	var head *archive.Head
	saved := map[string]bool{}
	for r, err := range archive.Read(&file) {
		if must(r, err).Head != nil {
			head = r.Head
		} else if r.Row != nil {
			saved[string(r.Row.Key)] = true
		}
	}
	requireAllBefore(head.Time(), saved)
	clear(saved)
	for r, err := range increment.Read(&changes) {
		if must(r, err).Head != nil {
			head = r.Head
		} else if r.Entry != nil {
			saved[string(r.Entry.Key)] = true
		}
	}
	requireAllBefore(head.Time(), saved)
}
