package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/kv"
)

// requireDiscarded expects a node to list one conflict with overlaps, whose discarded versions have these values.
func requireDiscarded(t *testing.T, n *enginetest.Node, values ...string) {
	t.Helper()
	found := withOverlaps(t, n)
	require.Len(t, found, 1)
	conflict, err := n.Conflict(t.Context(), found[0].ID)
	require.NoError(t, err)
	require.True(t, conflict.Discarded)
	require.False(t, conflict.EarlierOverlaps)
	require.Equal(t, kv.Overwritten, conflict.State)
	require.Equal(t, []string{""}, conflict.Overlaps)
	var kept []string
	for _, v := range conflict.Versions {
		kept = append(kept, string(v.Value))
	}
	require.ElementsMatch(t, values, kept)
}

func numCountedOverlaps(c *enginetest.Cluster) (n uint64) {
	for _, name := range c.Names() {
		n += c.Node(name).JournalStats().Overlaps["carts"]
	}
	return n
}

// discardingWrites returns the ways to replace all siblings of the key k, given the context of a read.
func discardingWrites() map[string]func(t *testing.T, n *enginetest.Node, read string) {
	return map[string]func(*testing.T, *enginetest.Node, string){
		"put": func(t *testing.T, n *enginetest.Node, read string) {
			t.Helper()
			put(t, n, "carts", "k", "3", kv.WithContext(read))
		},
		"conditional put": func(t *testing.T, n *enginetest.Node, read string) {
			t.Helper()
			put(t, n, "carts", "k", "3", kv.IfUnchanged(read))
		},
		"set": func(t *testing.T, n *enginetest.Node, _ string) {
			t.Helper()
			require.NoError(t, n.Set(t.Context(), "carts", "k", []byte("3")))
		},
		"delete": func(t *testing.T, n *enginetest.Node, _ string) {
			t.Helper()
			_, err := n.Delete(t.Context(), "carts", []string{"k"})
			require.NoError(t, err)
		},
	}
}

func TestSiblingsThatAWriteDiscardsAreInEveryJournal(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, state := range []kv.State{kv.Failed, kv.Quarantined, kv.Disabled} {
		for name, discard := range discardingWrites() {
			t.Run(string(state)+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := unresolvedKey(t, "handler", state)
					read := get(t, c.Node("a"), "k")
					require.Equal(t, state, read.State)
					discard(t, c.Node("c"), read.Context) // which has not run the handler
					requireDiscarded(t, c.Node("c"), "1", "2")
					c.Pass(time.Second)
					for _, name := range c.Names() {
						requireDiscarded(t, c.Node(name), "1", "2")
					}
					require.EqualValues(t, 1, numCountedOverlaps(c))
					require.Equal(t, 1, c.Count(engine.EventOverlaps))
				})
			})
		}
	}
}

func TestDiscardedSiblingsOfAThreeWayTableOutliveTheProcess(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, discard := range discardingWrites() {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				onDisk := func(cfg *engine.Config) {
					if cfg.Name == "b" {
						cfg.Journal = journallog.Open(journallog.Config{Dir: dir})
					}
				}
				c := openFields(t, withTablesOnDisk(onDisk), "a", "b")
				_, err := c.Node("a").InstallPlugin(t.Context(), "fail", []byte("fail"), kv.Limits{})
				require.NoError(t, err)
				_, err = c.Node("a").ActivateAs(t.Context(), "carts", "fail", kv.MergeThreeWay)
				require.NoError(t, err)
				fork(t, c.Node("a"), "k", "1", "2")
				read := get(t, c.Node("a"), "k")
				require.Equal(t, kv.Failed, read.State)
				c.Crash("b")
				require.NoError(t, c.Start("b", onDisk).AwaitReady(t.Context()))

				discard(t, c.Node("b"), read.Context)
				require.Equal(t, journallog.Merged, rankOnDisk(dir, read.Conflict), "before the client is answered")
				c.Crash("b")
				require.NoError(t, c.Start("b", onDisk).AwaitReady(t.Context()))
				requireDiscarded(t, c.Node("b"), "1", "2")
			})
		})
	}
}

func TestDiscardAfterARestartKeepsTheRecordedVerdict(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		onDisk := func(cfg *engine.Config) {
			if cfg.Name == "b" {
				cfg.Journal = journallog.Open(journallog.Config{Dir: dir})
			}
		}
		c := openFields(t, withTablesOnDisk(onDisk), "a", "b")
		activateAs(t, c.Node("a"), "fail", "fail")
		fork(t, c.Node("a"), "k", "1", "2")
		c.Pass(5 * time.Second)
		read := get(t, c.Node("a"), "k")
		c.Crash("b")
		b := c.Start("b", onDisk)
		require.NoError(t, b.AwaitReady(t.Context()))
		require.NoError(t, b.Set(t.Context(), "carts", "k", []byte("3")))
		requireDiscarded(t, b, "1", "2")
		require.Equal(t, read.Reason, withOverlaps(t, b)[0].Reason)
		require.Zero(t, b.Stats().Runs.Errors)
	})
}

func TestWriteDiscardsOnlyWhatItHasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := open(t, "fail", "a").Node("a")
		absent := token(t, a, "carts", "k")
		fork(t, a, "k", "1", "2")
		read := get(t, a, "k").Context
		put(t, a, "carts", "k", "3", kv.WithContext(absent))
		require.Empty(t, withOverlaps(t, a))
		put(t, a, "carts", "k", "4", kv.WithContext(read))
		requireDiscarded(t, a, "1", "2")
	})
}

func TestRepairOfTheHandlerAfterTheReadDoesNotHideADiscard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openFields(t, withDefaults, "a").Node("a")
		fork(t, a, "k", `{"x":1,"y":0}`, `{"x":0,"y":1}`)
		_, err := a.Disable(t.Context(), "carts")
		require.NoError(t, err)
		read := get(t, a, "k").Context
		_, err = a.Activate(t.Context(), "carts", "fields")
		require.NoError(t, err)
		require.Equal(t, kv.Resolved, get(t, a, "k").State)
		put(t, a, "carts", "k", `{"x":0,"y":2}`, kv.WithContext(read))
		requireDiscarded(t, a, `{"x":1,"y":0}`, `{"x":0,"y":1}`)
	})
}

func TestDeliberateAndHarmlessWritesDiscardNothing(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "fail", "a", "b")
		for _, name := range c.Names() { // one of them is not the home
			n := c.Node(name)
			fork(t, n, "k", "1", "2")
			_, err := n.Expire(t.Context(), "carts", "k", time.Hour)
			require.NoError(t, err)
			_, err = n.Resolve(t.Context(), get(t, n, "k").Conflict, kv.Resolution{Pick: 1})
			require.NoError(t, err)
		}
		for _, handler := range []string{"keep", "union"} {
			activateAs(t, c.Node("a"), handler, handler)
			for _, write := range discardingWrites() {
				fork(t, c.Node("a"), "k", "1", "2")
				write(t, c.Node("b"), get(t, c.Node("a"), "k").Context)
			}
		}
		for _, name := range c.Names() {
			require.Empty(t, withOverlaps(t, c.Node(name)))
		}
	})
}
