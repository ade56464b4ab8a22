package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

func erasePrefix(t *testing.T, n *enginetest.Node, prefix string) {
	t.Helper()
	require.NoError(t, n.ErasePrefix(t.Context(), "carts", prefix, func() error {
		_, err := n.DeleteMatching(t.Context(), "carts", kv.Pattern{Key: prefix + "*"})
		return err
	}))
}

// requireErased expects both a save and a put to be refused for each entry.
func requireErased(t *testing.T, at *enginetest.Node, entries ...kv.Entry) {
	t.Helper()
	for i, seen := range entries {
		_, err := trySave(t.Context(), at, seen, 1)
		require.ErrorIs(t, err, kv.ErrErased, i)
		_, err = at.Put(t.Context(), "carts", []kv.KV{{Key: seen.Key, Value: seen.Value}}, kv.WithContext(seen.Context))
		require.ErrorIs(t, err, kv.ErrErased, i)
	}
}

func TestEditOfAnErasedValueIsRefusedAfterRestartsAndJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, restart := openSumsOnDisks(t)
		var old []kv.Entry
		for round := range 2 {
			single := get(t, c.Node("a"), "k")
			add(t, c.Node("b"), 1)
			old = append(old, single, save(t, c.Node("a"), single, 100), get(t, c.Node("a"), "k"))
			require.NoError(t, eraseKeys(t, c.Node("a"), "k"))
			requireErased(t, c.Node("b"), old...)
			requireNowhere(t, c, "k")

			absent, _ := c.Node("b").Get(t.Context(), "carts", "k") // as the error advises
			created := save(t, c.Node("b"), absent, 5)
			read := get(t, c.Node("a"), "k")
			add(t, c.Node("a"), 10)
			restart()
			c.Pass(time.Duration(round) * 3 * time.Minute)
			requireErased(t, c.Node("a"), old...)
			save(t, c.Node("a"), created, 100)
			save(t, c.Node("b"), read, 1000)
			everywhere(t, c, "k", "1115")
		}
		require.Positive(t, c.Count(engine.EventRetired))
		require.NoError(t, c.Start("c").AwaitReady(t.Context()))
		requireErased(t, c.Node("c"), old...)
		everywhere(t, c, "k", "1115")
	})
}

func TestErasureRemovesTheEditsOfACutOffMember(t *testing.T) {
	for _, deletes := range []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes} {
		for _, isPrefix := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				c := openSums(t, kv.TableOptions{Deletes: deletes})
				a, b := c.Node("a"), c.Node("b")
				for _, key := range []string{"k again", "other"} {
					put(t, a, "carts", key, "10")
				}
				isolate(c)
				if isPrefix {
					erasePrefix(t, a, "k")
				} else {
					require.NoError(t, eraseKeys(t, a, "k", "k again", "k new"))
				}
				put(t, a, "carts", "k again", "500")
				c.Pass(time.Second)
				put(t, b, "carts", "k new", "10")
				for _, key := range []string{"k", "k again", "k new", "other"} {
					seen := get(t, b, key)
					save(t, b, seen, 1)
					save(t, c.Node("c"), seen, 2)
				}
				late := []kv.Entry{get(t, b, "k"), get(t, b, "k again")}
				c.Converge()
				requireErased(t, b, late...)
				requireNowhere(t, c, "k")
				everywhere(t, c, "k again", "500")
				everywhere(t, c, "k new", "13")
				everywhere(t, c, "other", "13")
				c.Pass(purgeTime)
				for _, name := range c.Names() {
					require.Subset(t, []string{"k new", "other"}, journaled(t, c.Node(name)), name)
				}
				fork(t, b, "k again", "501", "502")
				everywhere(t, c, "k again", "503")
			})
		}
	}
}

func TestEveryKindOfWriteSurvivesTheMarkOfItsTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := c.Node("a")
		put(t, a, "carts", "restored", "1")
		old, other := get(t, a, "restored"), fresh(t, 2)
		erasePrefix(t, a, "")
		c.Pass(time.Second)
		create(t, other, "carts", "")
		put(t, other, "carts", "restored", "1")
		restore(t, a, backUp(t, other), kv.RestoreAs(kv.RestoreMerge))
		_, err := a.Put(t.Context(), "carts", []kv.KV{{Key: "restored"}}, kv.WithContext(old.Context))
		require.ErrorIs(t, err, kv.ErrErased)
		require.NoError(t, a.Set(t.Context(), "carts", "set", []byte("1")))
		_, err = a.Put(t.Context(), "carts", []kv.KV{{Key: "imported", Siblings: []kv.Version{{Value: []byte("0")}, {Value: []byte("1")}}}})
		require.NoError(t, err)
		keys := []string{"restored", "set", "imported"}
		for i := range 8 { // each node is the home of some
			keys = append(keys, strconv.Itoa(i))
			counted, err := a.Incr(t.Context(), "carts", strconv.Itoa(i), 2)
			require.NoError(t, err)
			put(t, a, "carts", strconv.Itoa(i), "1", kv.WithContext(counted.Contexts[0]))
		}
		require.NoError(t, c.Restart("a").AwaitReady(t.Context()))
		c.Converge()
		for _, key := range keys {
			everywhere(t, c, key, "1")
		}
	})
}

func TestMarksComeBackFromABackup(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		a := c.Node("a")
		old := get(t, a, "k")
		erasePrefix(t, a, "k")
		put(t, a, "carts", "k", "50")
		recent := get(t, a, "k")
		add(t, a, 100)

		n := fresh(t, 2)
		restore(t, n, backUp(t, a))
		_, err := trySave(t.Context(), n, old, 1)
		require.ErrorIs(t, err, kv.ErrErased)
		s.isBlocked(n, s.adds(old, 1), push.BlockedErased)
		restored := get(t, n, "k")
		s.deliversOld(n, s.adds(recent, 1))
		save(t, n, recent, 2)
		save(t, n, restored, 4)
		require.Equal(t, "157", string(get(t, n, "k").Value))
	})
}

func TestMarkSparesTheKeysOfAClusterThatBeganSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		erasePrefix(t, c.Node("a"), "")
		c.Net().Cut([]string{"a", "b"}, []string{"c", "d"})
		c.StartAll("c", "d")
		c.Pass(5 * time.Second)
		create(t, c.Node("c"), "carts", "")
		put(t, c.Node("c"), "carts", "k", "1")
		c.Converge()
		c.Pass(purgeTime)
		everywhere(t, c, "k", "1")
		put(t, c.Node("a"), "carts", "k", "2", kv.WithContext(get(t, c.Node("d"), "k").Context))
		everywhere(t, c, "k", "2")
	})
}

func TestMarksCountAsMemoryUntilOneReplacesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a, b := c.Node("a"), c.Node("b")
		keys := make([]string, 2000)
		for i := range keys {
			keys[i] = strconv.Itoa(i)
		}
		before := engine.DataBytesBesideMarks(b.Engine)
		require.NoError(t, eraseKeys(t, a, keys...))
		c.Pass(purgeTime)
		require.Len(t, engine.Erasures(b.Engine), len(keys))
		require.InDelta(t, before, engine.DataBytesBesideMarks(b.Engine), float64(50*len(keys)))
		erasePrefix(t, a, "")
		c.Converge()
		require.Len(t, engine.Erasures(b.Engine), 1)
	})
}

func TestErasureRecordOfVersion020BecomesAMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openForgetting(t, []string{"a"})
		old := get(t, c.Node("a"), "k")
		require.NoError(t, engine.EraseAsVersion020(t.Context(), c.Node("a").Engine, "k"))
		c.Pass(time.Second)
		requireErased(t, c.Node("a"), old)
		put(t, c.Node("a"), "carts", "k", "5")
		recent := get(t, c.Node("a"), "k")
		add(t, c.Node("a"), 10)

		a := c.Restart("a")
		require.NoError(t, a.AwaitReady(t.Context()))
		save(t, a, recent, 100)
		c.Pass(purgeTime)
		require.Len(t, engine.Erasures(a.Engine), 1, "the mark has replaced the old record")
		requireErased(t, a, old)
		everywhere(t, c, "k", "115")
	})
}

func TestClusterWithAnErasureReachesTheLatestLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		level := releasedLevel
		c := openForgetting(t, []string{"a", "b"}, func(cfg *engine.Config) { cfg.Release = level })
		erasePrefix(t, c.Node("a"), "")
		c.Pass(time.Second)

		level = engine.LatestRelease
		require.NoError(t, c.Restart("a").AwaitReady(t.Context()))
		c.Net().Cut([]string{"a"}, []string{"b"})
		c.Pass(10 * time.Second)
		require.Equal(t, releasedLevel, agreed(t, c.Node("a")), "an unreachable member keeps its level")

		c.Net().Heal()
		require.NoError(t, c.Restart("b").AwaitReady(t.Context()))
		c.Pass(10 * time.Second)
		require.Equal(t, engine.LatestRelease, agreed(t, c.Node("a")))
	})
}

func TestErasingALocalTableConcernsOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Local: true})
		a, b := c.Node("a"), c.Node("b")
		put(t, a, "carts", "k", "1")
		put(t, b, "carts", "k", "1")
		atA, atB := get(t, a, "k"), get(t, b, "k")
		require.NoError(t, eraseKeys(t, a, "k"))
		_, err := a.Put(t.Context(), "carts", []kv.KV{{Key: "k"}}, kv.WithContext(atA.Context))
		require.ErrorIs(t, err, kv.ErrErased)
		require.Equal(t, "1", b.Value(t.Context(), "carts", "k"))
		put(t, b, "carts", "k", "2", kv.WithContext(atB.Context))
	})
}

func TestKeysThatACutOffMemberCreatesLaterKeepAllTheirEdits(t *testing.T) {
	withShop(t, kv.TableOptions{}, func(t *testing.T, c *enginetest.Cluster, s *shop) {
		t.Helper()
		b, keys := c.Node("b"), []string{"0", "1", "2", "3", "4", "5"} // each node is the home of some
		isolate(c)
		erasePrefix(t, c.Node("a"), "")
		c.Pass(10 * time.Second)
		for _, key := range keys {
			created, err := b.Put(t.Context(), "carts", []kv.KV{{Key: key, Value: []byte("1")}}, kv.IfAbsent())
			require.NoError(t, err)
			put(t, b, "carts", key, "2", kv.WithContext(created.Contexts[0]))
			s.delivers(b, s.adds(kv.Entry{Key: key, Value: []byte("2")}, 1)) // as a device of version 0.2.0 does
		}
		c.Converge()
		for _, key := range keys {
			everywhere(t, c, key, "3")
		}
	})
}

func TestMarkSparesTheWritesOfAMemberThatHasMetAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		erasePrefix(t, c.Node("a"), "")
		c.Net().Cut([]string{"a", "b"}, []string{"c", "d"})
		for _, name := range []string{"c", "d"} {
			require.NoError(t, c.Start(name, ofProtocolLevel(releasedLevel)).AwaitReady(t.Context()))
		}
		c.Pass(5 * time.Second)
		c.Net().Heal()
		isolate(c)
		c.Pass(10 * time.Second)
		c.Net().Heal()
		c.Net().Cut([]string{"a"}, []string{"c", "d"})
		c.Net().SetFaults(bus.Faults{Delay: 20 * time.Millisecond}) // so that writes overtake the catalogue
		const numKeys = 100
		for i := range numKeys {
			put(t, c.Node("b"), "carts", strconv.Itoa(i), "1", kv.WithAck(kv.AckLocal))
			c.Pass(10 * time.Millisecond)
		}
		c.Converge()
		for i := range numKeys {
			everywhere(t, c, strconv.Itoa(i), "1")
		}
	})
}

func TestNewKeySurvivesAtAMemberThatHasNotNoticedItsAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		b := c.Start("b", func(cfg *engine.Config) { cfg.SuspectAfter = 1900 * time.Millisecond })
		c.Pass(10 * time.Second)
		c.Net().Cut([]string{"a"}, []string{"b"})
		c.Pass(1400 * time.Millisecond)
		erasePrefix(t, c.Node("a"), "")
		c.Pass(100 * time.Millisecond)
		require.Equal(t, 1, c.Count(engine.EventMemberDown))
		put(t, b, "carts", "k", "1", kv.WithAck(kv.AckLocal))
		c.Converge()
		everywhere(t, c, "k", "1")
	})
}

func TestPrefixMarkReachesTheKeysThatOnlyACutOffMemberHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a, b := c.Node("a"), c.Node("b")
		isolate(c)
		put(t, b, "carts", "k", "1")
		c.Pass(time.Second)
		erasePrefix(t, a, "k")
		engine.GiveMarks(b.Engine, engine.Marks(a.Engine)) // as if the link failed again after the catalogue
		c.Pass(time.Second)
		requireNowhere(t, c, "k")
	})
}

func TestMarkOfADroppedTableSparesItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a := c.Node("a")
		erasePrefix(t, a, "")
		c.Pass(10 * time.Second)
		marks := engine.Marks(a.Engine)
		require.NoError(t, a.DropTable(t.Context(), "carts"))
		create(t, a, "carts", "")
		engine.GiveMarks(c.Node("b").Engine, marks)
		put(t, a, "carts", "k", "1")
		c.Pass(time.Second)
		everywhere(t, c, "k", "1")
	})
}
