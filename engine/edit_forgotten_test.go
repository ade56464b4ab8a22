package engine_test

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// finalizedAfter is more than the nodes of openForgetting need to finalize and retire a dead actor.
const finalizedAfter = 8 * time.Second

func retiringSoon(cfg *engine.Config) { cfg.CloseAfter = 3 * time.Second }

// openForgetting starts nodes whose key k is 100, and merged as a sum.
func openForgetting(t *testing.T, names []string, change ...func(*engine.Config)) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	for _, name := range names {
		require.NoError(t, c.Start(name, append(change, retiringSoon)...).AwaitReady(t.Context()))
	}
	create(t, c.Node("a"), "carts", "sum")
	put(t, c.Node("a"), "carts", "k", "100")
	requireNoHistory(t, c)
	return c
}

func forget(t *testing.T, at *enginetest.Node, names ...string) {
	t.Helper()
	for _, name := range names {
		require.NoError(t, at.Forget(t.Context(), name))
	}
}

// passRestarting lets time pass, and restarts the nodes that ask for it.
func passRestarting(c *enginetest.Cluster, d time.Duration) {
	for range d / time.Second {
		c.Pass(time.Second)
		for _, name := range c.Names() {
			if len(c.Node(name).Ended()) > 0 {
				c.Restarted(name)
			}
		}
	}
}

func healRestarting(c *enginetest.Cluster) {
	c.Net().Heal()
	passRestarting(c, 10*time.Second)
	c.Converge()
}

func TestEditsOfAForgottenMemberCount(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, run := range map[string]struct {
		sold         int
		isMutual     bool
		isDisposable bool
		historyBytes int64
		want         string
	}{
		"equal values":                {sold: 1, want: "96"},
		"unequal values":              {sold: 5, want: "88"},
		"each side forgets the other": {sold: 1, isMutual: true, want: "96"},
		"both are disposable":         {sold: 1, isMutual: true, isDisposable: true, want: "96"},
		"no room for the history":     {sold: 1, historyBytes: 1000, want: "96"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openForgetting(t, []string{"a", "b"}, func(cfg *engine.Config) {
					cfg.HistoryBytes, cfg.Disposable = run.historyBytes, run.isDisposable
				})
				sell := func() {
					add(t, c.Node("a"), -1)
					add(t, c.Node("b"), -run.sold)
				}
				isolate(c)
				sell()
				forget(t, c.Node("a"), "b")
				if run.isMutual {
					forget(t, c.Node("b"), "a")
				}
				c.Pass(finalizedAfter)
				sell()
				c.Pass(finalizedAfter)
				require.Equal(t, run.historyBytes != 0, c.Count(engine.EventHistoryReleased) > 0)
				healRestarting(c)
				everywhere(t, c, "k", run.want)
				add(t, c.Node("a"), 1)
				requireNoHistory(t, c)
			})
		})
	}
}

func TestSidesThatHaveKeptNoHistoryFailInsteadOfLosingEdits(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b"}, func(cfg *engine.Config) { cfg.HistoryBytes = 1000 })
		isolate(c)
		for _, names := range [][2]string{{"a", "b"}, {"b", "a"}} {
			add(t, c.Node(names[0]), -1)
			forget(t, c.Node(names[0]), names[1])
			c.Pass(time.Second)
		}
		c.Pass(finalizedAfter)
		healRestarting(c)
		require.Equal(t, kv.Failed, get(t, c.Node("a"), "k").State)
	})
}

func TestForgottenMembersThatReturnOneByOneCountTheirEditsOnce(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b", "c"})
		isolate(c)
		forget(t, c.Node("a"), "b", "c")
		for range 20 {
			add(t, c.Node("b"), -1)
			c.Pass(200 * time.Millisecond)
		}
		read := get(t, c.Node("b"), "k")
		c.Net().Cut([]string{"c"}, []string{"a", "b"})
		c.Pass(2 * time.Second)
		add(t, c.Node("c"), -10)
		add(t, c.Node("a"), 1000)
		c.Pass(finalizedAfter)

		c.Net().Heal()
		c.Net().Cut([]string{"c"}, []string{"a", "b"})
		passRestarting(c, 10*time.Second)
		edit(t, c.Node("b"), read, -5) // its context has the old dots
		require.Equal(t, "1075", string(get(t, c.Node("a"), "k").Value))
		add(t, c.Node("a"), 1)
		passRestarting(c, 2*finalizedAfter)

		healRestarting(c)
		everywhere(t, c, "k", "1066")
	})
}

func TestEditThatIsRepeatedOnBothSidesOfAForgottenMemberCountsOnce(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b"})
		s := openShop(t, c.Node("a"))
		sale := s.adds(get(t, c.Node("a"), "k"), -1)
		isolate(c)
		forget(t, c.Node("a"), "b")
		s.delivers(c.Node("b"), sale)
		s.delivers(c.Node("a"), sale)
		addTenTimes(t, c, "a")
		healRestarting(c)
		everywhere(t, c, "k", "199")
	})
}

func TestPushThatAForgottenMemberHasNotAnsweredCountsOnce(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b"})
		s := openShop(t, c.Node("a"))
		isolate(c)
		forget(t, c.Node("a"), "b")
		addTenTimes(t, c, "b")
		sale := s.adds(get(t, c.Node("b"), "k"), -1)
		s.delivers(c.Node("b"), sale)
		addTenTimes(t, c, "b")
		s.delivers(c.Node("a"), sale)
		addTenTimes(t, c, "a")
		healRestarting(c)
		everywhere(t, c, "k", "399")
	})
}

func TestSaveThatAForgottenMemberHasNotAnsweredIsNotAppliedAgain(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b"})
		isolate(c)
		forget(t, c.Node("a"), "b")
		addTenTimes(t, c, "b")
		seen := get(t, c.Node("b"), "k")
		_, err := trySave(kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "sale"}), c.Node("b"), seen, -1)
		require.NoError(t, err)
		addTenTimes(t, c, "b")
		_, err = trySave(kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "sale", Retry: 11 * time.Second}), c.Node("a"), seen, -1)
		require.ErrorIs(t, err, kv.ErrNotAcknowledged)
		addTenTimes(t, c, "a")
		healRestarting(c)
		everywhere(t, c, "k", "399")
	})
}

// addTenTimes adds 100 to k, so slowly that the records of the first edits are collected.
func addTenTimes(t *testing.T, c *enginetest.Cluster, at string) {
	t.Helper()
	for range 10 {
		add(t, c.Node(at), 10)
		c.Pass(time.Second)
	}
}

func TestCreationThatADeviceCarriesFromAForgottenMemberCountsOnce(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b", "c"})
		s := openShop(t, c.Node("a"))
		c.Net().Cut([]string{"b"}, []string{"a", "c"})
		c.Pass(2 * time.Second)
		stock := s.delivers(c.Node("b"), s.creates("new", 100))
		forget(t, c.Node("a"), "b")
		c.Pass(finalizedAfter)
		s.delivers(c.Node("a"), s.adds(stock, -1))
		for range 10 {
			s.delivers(c.Node("a"), s.adds(get(t, c.Node("a"), "new"), -1))
			c.Pass(time.Second)
		}

		c.Crash("c")
		c.Net().Heal()
		passRestarting(c, 10*time.Second)
		require.Equal(t, kv.Resolved, get(t, c.Node("a"), "new").State, "while another member is down")
		c.Start("c", retiringSoon)
		healRestarting(c)
		everywhere(t, c, "new", "89")
	})
}

func TestValueOfAForgottenMemberIsAddedToAnotherCreation(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b", "c"})
		s := openShop(t, c.Node("a"))
		c.Net().Cut([]string{"b"}, []string{"a", "c"})
		c.Pass(2 * time.Second)
		stock := s.delivers(c.Node("b"), s.creates("new", 100))
		c.Crash("b")
		forget(t, c.Node("a"), "b")
		c.Pass(finalizedAfter)
		c.Net().Cut([]string{"a"}, []string{"c"})
		c.Pass(2 * time.Second)
		put(t, c.Node("c"), "carts", "new", "5")
		c.Pass(time.Second)
		s.delivers(c.Node("a"), s.adds(stock, -1))
		s.delivers(c.Node("a"), s.adds(get(t, c.Node("a"), "new"), -1))
		healRestarting(c)
		everywhere(t, c, "new", "103")
	})
}

func TestSaveIsRepeatedAfterACrashAlthoughAnotherMemberIsForgotten(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b", "c"})
		c.Crash("c")
		c.Pass(5 * time.Second)
		forget(t, c.Node("a"), "c")
		c.Net().Cut([]string{"a"}, []string{"b"})
		add(t, c.Node("b"), 10)
		seen := get(t, c.Node("b"), "k")
		c.Crash("b")
		c.Net().Heal()
		c.Start("b", retiringSoon)
		c.Pass(2 * finalizedAfter)
		_, err := trySave(kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "sale", Retry: 2 * finalizedAfter}), c.Node("a"), seen, -1)
		require.NoError(t, err)
		everywhere(t, c, "k", "99")
	})
}

func TestNodeThatRanAloneAddsEachKeyAsOneCreation(t *testing.T) {
	for name, isProcessRestarted := range map[string]bool{"with its results": false, "without them": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := enginetest.NewCluster(t, 1)
				c.StartAll("a", "b")
				a, b := startAlone(t, c), c.Node("b")
				for _, n := range []*enginetest.Node{a, b} {
					create(t, n, "carts", "sum")
					for _, key := range []string{"k", "equal"} {
						put(t, n, "carts", key, "1")
						edit(t, n, get(t, n, key), 1)
					}
				}
				read := get(t, a, "k")
				edit(t, a, read, 10)
				edit(t, a, read, 100)
				c.Pass(5 * time.Second)
				if isProcessRestarted {
					engine.ForgetResults(a.Engine, "carts")
				}
				heal(c)
				everywhere(t, c, "equal", "4")
				everywhere(t, c, "k", "114")
			})
		})
	}
}

// withoutLineage returns a backup as version 0.1.0 has written it.
func withoutLineage(t *testing.T, backup io.Reader) *bytes.Reader {
	t.Helper()
	var file bytes.Buffer
	var to *archive.Writer
	for r, err := range archive.Read(backup) {
		require.NoError(t, err)
		if r.Head != nil {
			r.Head.Lineage = nil
			to, err = archive.NewWriter(&file, *r.Head)
		} else {
			err = to.Write(r)
		}
		require.NoError(t, err)
	}
	require.NoError(t, to.Close())
	return bytes.NewReader(file.Bytes())
}

// The backup does not say whose it is. Otherwise the node would not join the cluster that has restored it.
func TestRestoreKeepsOnlyItsOwnTablesFromMergingWithAStandaloneNode(t *testing.T) {
	for _, restored := range []string{"other", "carts"} {
		synctest.Test(t, func(t *testing.T) {
			c := enginetest.NewCluster(t, 1)
			c.StartAll("c")
			startOn(t, c, "b", &enginetest.Disk{})
			c.Net().Cut([]string{"a"}, []string{"b", "c"})
			startOn(t, c, "a", &enginetest.Disk{}, func(cfg *engine.Config) { cfg.ExpectPeers = false })
			a, b := c.Node("a"), c.Node("b")
			create(t, a, restored, "sum")
			put(t, a, restored, "k", "100")
			c.Pass(time.Second)
			restore(t, b, withoutLineage(t, backUp(t, a)))
			for _, n := range []*enginetest.Node{a, b} {
				if restored != "carts" {
					create(t, n, "carts", "sum")
					require.NoError(t, n.AcceptCluster(t.Context()), "accepting old writes is not a restore")
					put(t, n, "carts", "k", "100")
				}
				add(t, n, 1)
			}
			c.Pass(5 * time.Second)
			heal(c)
			if restored == "carts" {
				require.NotEqual(t, "202", string(get(t, b, "k").Value), "the value in the backup counts twice")
			} else {
				everywhere(t, c, "k", "202")
			}
		})
	}
}

func TestSiteThatStartedEmptyIsMergedWithTheCluster(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a", "b", "c", "d"})
		put(t, c.Node("a"), "carts", "equal", "1")
		edit(t, c.Node("a"), get(t, c.Node("a"), "equal"), 1)
		c.Crash("c")
		c.Crash("d")
		c.Net().Cut([]string{"a", "b"}, []string{"c", "d"})
		c.StartAll("c", "d")
		create(t, c.Node("c"), "other", "sum")
		backup := backUp(t, c.Node("c"))
		require.NoError(t, c.Node("c").DropTable(t.Context(), "other"))
		restore(t, c.Node("c"), backup) // which does not concern the carts
		create(t, c.Node("c"), "carts", "sum")
		for _, key := range []string{"k", "equal"} {
			put(t, c.Node("c"), "carts", key, "1")
			edit(t, c.Node("d"), get(t, c.Node("d"), key), 1)
		}
		add(t, c.Node("b"), 10)
		c.Pass(5 * time.Second)
		healRestarting(c)
		everywhere(t, c, "equal", "4")
		everywhere(t, c, "k", "112")

		c.Crash("d")
		c.Restart("c")
		c.Pass(3 * time.Second)
		everywhere(t, c, "k", "112") // it has been settled, and does not depend on all members
	})
}

func TestClusterIsTheDescendantOfANodeThatHasJoinedItWithStoredKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("b", "c")
		c.Net().Cut([]string{"a"}, []string{"b", "c"})
		startOn(t, c, "a", &enginetest.Disk{}, func(cfg *engine.Config) { cfg.ExpectPeers = false })
		create(t, c.Node("a"), "carts", "")
		put(t, c.Node("a"), "carts", "k", "1")
		origins, _ := engine.Lineage(c.Node("a").Engine)
		heal(c)
		require.Equal(t, origins, engine.Ancestors(c.Node("b").Engine).Origins)
		require.Zero(t, engine.Ancestors(c.Node("b").Engine).Time, "nothing has been restored")
		require.True(t, engine.Ancestors(c.Node("b").Engine).HasTable("carts"))
	})
}

func TestSaveWaitsForWhatWasReadAtANodeThatWasCutOffWhileJoining(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, returns := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c, disk := enginetest.NewCluster(t, 1), &enginetest.Disk{}
			startOn(t, c, "a", disk)
			create(t, c.Node("a"), "carts", "sum")
			put(t, c.Node("a"), "carts", "k", "100")
			c.Net().SetFaults(bus.Faults{Delay: 100 * time.Millisecond})
			require.NoError(t, c.Start("new", new(enginetest.Disk).Use).Engine.AwaitReady(t.Context()))
			c.Net().Cut([]string{"a"}, []string{"new"})
			c.Crash("a")
			startOn(t, c, "a", disk)
			c.Pass(10 * time.Second)
			add(t, c.Node("new"), 10)
			seen := get(t, c.Node("new"), "k")

			_, err := trySave(t.Context(), c.Node("a"), seen, -1)
			require.ErrorIs(t, err, kv.ErrStaleContext)
			want := "109"
			if returns {
				healRestarting(c)
			} else {
				c.Crash("new")
				c.Pass(10 * time.Minute)
				want = "99"
			}
			save(t, c.Node("a"), seen, -1)
			everywhere(t, c, "k", want)
		})
	}
}
