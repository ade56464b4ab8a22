package engine_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// openVisible returns a ready cluster with the table carts, which has visible deletes and the given
// handler, if any.
func openVisible(t *testing.T, policy kv.Policy, handler string, names ...string) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	c.StartAll(names...)
	_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Deletes: kv.VisibleDeletes, Unresolved: policy})
	require.NoError(t, err)
	if handler != "" {
		_, err := c.Node("a").InstallPlugin(t.Context(), "carts", []byte(handler), kv.Limits{})
		require.NoError(t, err)
	}
	return c
}

func remove(t *testing.T, n *enginetest.Node, key string, opts ...kv.WriteOption) kv.Written {
	t.Helper()
	w, err := n.Delete(t.Context(), "carts", []string{key}, opts...)
	require.NoError(t, err)
	return w
}

// deleteHereChangeThere makes a conflict of a delete at a with a later put at b.
func deleteHereChangeThere(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	part(t, c, "v")
	remove(t, c.Node("a"), "k")
	c.Pass(time.Second)
	put(t, c.Node("b"), "carts", "k", "w")
	c.Converge()
	c.Pass(5 * time.Second)
}

// changeThereDeleteHere makes a conflict of a put at b with a later delete at a.
func changeThereDeleteHere(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	part(t, c, "v")
	put(t, c.Node("b"), "carts", "k", "w")
	c.Pass(time.Second)
	remove(t, c.Node("a"), "k")
	c.Converge()
	c.Pass(5 * time.Second)
}

func deleted(siblings []kv.Version) []bool {
	var out []bool
	for _, v := range siblings {
		out = append(out, v.Deleted)
	}
	return out
}

func TestHandlerSeesADeleteBesideAChangeAndLetsEitherWin(t *testing.T) {
	testsize.SkipUnderRace(t)
	for handler, want := range map[string]string{"latest": "w", "union": "w", "remove": "(key not found)", "keep": "w"} {
		synctest.Test(t, func(t *testing.T) {
			c := openVisible(t, kv.Keep, handler, "a", "b", "c")
			deleteHereChangeThere(t, c)
			everywhere(t, c, "k", want)
			for _, name := range c.Names() {
				e, _ := c.Node(name).Get(t.Context(), "carts", "k")
				require.Equal(t, []bool{true, false}, deleted(e.Siblings), "%s at %s", handler, name)
				entries := journal(t, c.Node(name))
				require.Len(t, entries, 1)
				require.Equal(t, []bool{true, false}, deleted(entries[0].Versions))
				require.True(t, entries[0].Open)
			}
			require.Equal(t, 1, info(t, c.Node("c"), "carts").Conflicts)
			put(t, c.Node("c"), "carts", "k", "after both")
			everywhere(t, c, "k", "after both")
			require.Zero(t, info(t, c.Node("a"), "carts").Conflicts)
		})
	}
}

func TestPolicyDecidesBetweenADeleteAndAChange(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, rule := range []struct {
		policy      kv.Policy
		lateDelete  bool
		state       kv.State
		value       string
		wantDeleted bool
	}{
		{kv.Keep, false, kv.Kept, "w", false},
		{kv.Keep, true, kv.Kept, "w", false},
		{kv.LWW, false, kv.Resolved, "w", false},
		{kv.LWW, true, kv.Resolved, "", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := openVisible(t, rule.policy, "", "a", "b", "c")
			if rule.lateDelete {
				changeThereDeleteHere(t, c)
			} else {
				deleteHereChangeThere(t, c)
			}
			for _, name := range c.Names() {
				e, err := c.Node(name).Get(t.Context(), "carts", "k")
				if rule.wantDeleted {
					require.ErrorIs(t, err, kv.ErrNotFound)
				}
				require.Equal(t, rule.state, e.State)
				require.Equal(t, rule.value, string(e.Value))
				require.Equal(t, rule.wantDeleted, e.Deleted)
				require.Len(t, e.Siblings, 2)
				shown, err := c.Node(name).Conflict(t.Context(), journal(t, c.Node(name))[0].ID)
				require.NoError(t, err)
				require.Equal(t, "policy", shown.Verdict)
				require.Equal(t, rule.value, string(shown.Value))
			}
			c.Pass(time.Minute)
			e, _ := c.Node("b").Get(t.Context(), "carts", "k")
			require.Len(t, e.Siblings, 2, "what the policy decides is a view: nothing goes")
		})
	}
}

func TestHiddenDeletesLoseToAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "remove", "a", "b", "c")
		deleteHereChangeThere(t, c)
		everywhere(t, c, "k", "w")
		require.Empty(t, journal(t, c.Node("b")))
		require.Len(t, get(t, c.Node("a"), "k").Siblings, 1)
		remove(t, c.Node("a"), "k")
		require.Zero(t, engine.NumTombstones(c.Node("a").Engine), "nothing is left from the first moment")
	})
}

func TestDeleteOfOneWhoHasNotSeenTheChangeBecomesItsSibling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.Keep, "remove", "a")
		put(t, c.Node("a"), "carts", "k", "v")
		read := token(t, c.Node("a"), "carts", "k")
		put(t, c.Node("a"), "carts", "k", "w")
		_, err := c.Node("a").Delete(t.Context(), "carts", []string{"k"}, kv.IfUnchanged(read))
		require.ErrorIs(t, err, kv.ErrConflict)
		remove(t, c.Node("a"), "k", kv.WithContext(read))
		everywhere(t, c, "k", "(key not found)")
		e, _ := c.Node("a").Get(t.Context(), "carts", "k")
		require.Equal(t, []bool{false, true}, deleted(e.Siblings))
		remove(t, c.Node("a"), "k", kv.WithContext(e.Context))
		c.Pass(time.Second)
		require.Zero(t, engine.NumTombstones(c.Node("a").Engine))
	})
}

func TestClearIsVisibleToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.Keep, "remove", "a", "b", "c")
		put(t, c.Node("a"), "carts", "k", "v")
		put(t, c.Node("a"), "carts", "other", "v")
		isolate(c)
		require.NoError(t, c.Node("a").ClearTable(t.Context(), "carts"))
		put(t, c.Node("b"), "carts", "k", "w")
		c.Converge()
		c.Pass(5 * time.Second)
		everywhere(t, c, "k", "(key not found)")
		everywhere(t, c, "other", "(key not found)")
		require.Equal(t, 1, info(t, c.Node("c"), "carts").Conflicts)
	})
}

func TestLocalTableShowsDeletesToItsHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Deletes: kv.VisibleDeletes, Local: true, Unresolved: kv.LWW})
		require.NoError(t, err)
		put(t, c.Node("a"), "carts", "k", "v")
		read := token(t, c.Node("a"), "carts", "k")
		remove(t, c.Node("a"), "k")
		put(t, c.Node("a"), "carts", "k", "w", kv.WithContext(read))
		e := get(t, c.Node("a"), "k")
		require.Equal(t, []bool{true, false}, deleted(e.Siblings))
		remove(t, c.Node("a"), "k")
		c.Pass(time.Second)
		require.Zero(t, engine.NumTombstones(c.Node("a").Engine))
		require.Zero(t, info(t, c.Node("a"), "carts").Unstable)
	})
}

func TestWhatATableHidesIsNotCountedAsAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b")
		isolate(c)
		create(t, c.Node("a"), "carts", "")
		c.Pass(time.Second)
		_, err := c.Node("b").CreateTable(t.Context(), "carts", kv.TableOptions{Deletes: kv.VisibleDeletes})
		require.NoError(t, err)
		put(t, c.Node("b"), "carts", "k", "1")
		seen := token(t, c.Node("b"), "carts", "k")
		put(t, c.Node("b"), "carts", "k", "2", kv.WithContext(seen))
		remove(t, c.Node("b"), "k", kv.WithContext(seen))
		require.Equal(t, 1, info(t, c.Node("b"), "carts").Conflicts, "where deletes are visible it is one")
		c.Converge()
		for _, name := range c.Names() {
			require.Equal(t, kv.HiddenDeletes, info(t, c.Node(name), "carts").Options.Deletes)
			require.Zero(t, info(t, c.Node(name), "carts").Conflicts, name)
			s, err := c.Node(name).Status(t.Context())
			require.NoError(t, err)
			require.Zero(t, s.Conflicts, name)
		}
		fork(t, c.Node("a"), "l", "1", "2")
		require.Equal(t, 1, info(t, c.Node("b"), "carts").Conflicts)
	})
}

func TestDeleteBesideAnEmptyValueIsAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.Keep, "remove", "a")
		put(t, c.Node("a"), "carts", "k", "v")
		read := token(t, c.Node("a"), "carts", "k")
		put(t, c.Node("a"), "carts", "k", "", kv.WithContext(read))
		remove(t, c.Node("a"), "k", kv.WithContext(read))
		e, err := c.Node("a").Get(t.Context(), "carts", "k")
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.Equal(t, kv.Resolved, e.State)
		require.Len(t, e.Siblings, 2)
	})
}

func TestConflictIsResolvedWithItsDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.Keep, "", "a", "b", "c")
		deleteHereChangeThere(t, c)
		_, err := c.Node("c").Resolve(t.Context(), journal(t, c.Node("c"))[0].ID, kv.Resolution{Pick: 1})
		require.NoError(t, err)
		everywhere(t, c, "k", "(key not found)")
		c.Pass(5 * time.Second)
		require.Zero(t, engine.NumTombstones(c.Node("a").Engine))
	})
}

func TestLatestDeleteIsSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.LWW, "", "a", "b", "c")
		changeThereDeleteHere(t, c)
		done, err := c.Node("b").Settle(t.Context(), "carts")
		require.NoError(t, err)
		require.Equal(t, 1, done.Settled)
		everywhere(t, c, "k", "(key not found)")
		require.Zero(t, info(t, c.Node("b"), "carts").Conflicts)
		c.Pass(5 * time.Second)
		require.Zero(t, engine.NumTombstones(c.Node("a").Engine))
	})
}

func TestUnknownRuleForDeletesIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		_, err := c.Node("a").CreateTable(t.Context(), "t", kv.TableOptions{Deletes: "later"})
		require.ErrorIs(t, err, kv.ErrBadOption)
		require.ErrorContains(t, err, `deletes "later": use hidden or visible`)
		_, err = c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Deletes: kv.VisibleDeletes})
		require.ErrorIs(t, err, kv.ErrTableExists)
		require.Equal(t, kv.HiddenDeletes, info(t, c.Node("a"), "carts").Options.Deletes)
	})
}

// requireNoTombstones expects that no node has a tombstone.
func requireNoTombstones(t *testing.T, c *enginetest.Cluster) {
	t.Helper()
	for _, name := range c.Names() {
		require.Zero(t, engine.NumTombstones(c.Node(name).Engine), name)
	}
}

// TestNothingRemainsOfADeleteThatAllMembersHave checks that reads, counts and patterns never see
// the tombstone, and that it is reaped.
func TestNothingRemainsOfADeleteThatAllMembersHave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.LWW, "", "a", "b", "c")
		put(t, c.Node("a"), "carts", "k", "v")
		before := digest(t, c.Node("a"))
		w := remove(t, c.Node("b"), "k")
		require.Equal(t, "v", string(w.Previous[0].Value))
		require.Equal(t, 3, w.Acked)
		everywhere(t, c, "k", "(key not found)")
		e, err := c.Node("a").Get(t.Context(), "carts", "k")
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.Empty(t, e.Siblings)
		require.Empty(t, matched(t, c.Node("a"), "carts", kv.Pattern{}))
		require.Empty(t, remove(t, c.Node("c"), "k").Previous[0].Siblings, "the key was absent")
		i := info(t, c.Node("c"), "carts")
		require.Equal(t, [3]int64{}, [3]int64{int64(i.Keys), i.Bytes, int64(i.Conflicts)})
		c.Pass(3 * time.Second)
		require.NotEqual(t, before, digest(t, c.Node("a")))
		requireNoTombstones(t, c)
		for _, name := range c.Names() {
			require.Zero(t, info(t, c.Node(name), "carts").Unstable, name)
		}
		require.Empty(t, journal(t, c.Node("a")))
	})
}

func TestDeleteWaitsForAMemberThatIsDown(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.Keep, "remove", "a", "b", "c")
		part(t, c, "v")
		put(t, c.Node("a"), "carts", "k", "changed")
		remove(t, c.Node("b"), "k")
		c.Pass(time.Minute)
		everywhereBut(t, c, "a", "k", "(key not found)")
		require.Equal(t, 1, engine.NumTombstones(c.Node("b").Engine))
		c.Converge()
		c.Pass(5 * time.Second)
		everywhere(t, c, "k", "(key not found)")
		require.Equal(t, []bool{false, true}, deleted(journal(t, c.Node("c"))[0].Versions), "the delete meets what it has not seen")
	})
}

// everywhereBut is everywhere for all nodes but one.
func everywhereBut(t *testing.T, c *enginetest.Cluster, but, key, want string) {
	t.Helper()
	for _, name := range c.Names() {
		if name != but {
			require.Equal(t, want, c.Node(name).Value(t.Context(), "carts", key), name)
		}
	}
}

func TestDeletesOnBothSidesAreNotAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.Keep, "trap", "a", "b", "c")
		part(t, c, "v")
		remove(t, c.Node("a"), "k")
		remove(t, c.Node("b"), "k")
		c.Converge()
		c.Pass(5 * time.Second)
		everywhere(t, c, "k", "(key not found)")
		requireNoTombstones(t, c)
		for _, name := range c.Names() {
			require.Empty(t, journal(t, c.Node(name)))
		}
	})
}

// TestWatcherSeesADeleteOnce checks that reaping the tombstone is not a change.
func TestWatcherSeesADeleteOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.Keep, "", "a", "b")
		put(t, c.Node("a"), "carts", "k", "v")
		var (
			mu   sync.Mutex
			seen []bool
		)
		for _, name := range c.Names() {
			changes := c.Node(name).Watch(t.Context(), "carts", kv.Pattern{})
			go func() {
				for change, err := range changes {
					if err != nil {
						return
					}
					mu.Lock()
					seen = append(seen, change.Deleted)
					mu.Unlock()
				}
			}()
		}
		remove(t, c.Node("a"), "k")
		c.Pass(5 * time.Second)
		require.Zero(t, engine.NumTombstones(c.Node("b").Engine))
		synctest.Wait()
		require.Equal(t, []bool{true, true}, seen, "one at each node")
	})
}

// TestDeletesAreHiddenWhenTheOptionsOfTheOtherSideWin checks that the losing side's tombstones are
// invisible, and are reaped.
func TestDeletesAreHiddenWhenTheOptionsOfTheOtherSideWin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a", "b", "c")
		isolate(c)
		hidden, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Unresolved: kv.LWW})
		require.NoError(t, err)
		c.Pass(time.Second)
		visible, err := c.Node("b").CreateTable(t.Context(), "carts", kv.TableOptions{Deletes: kv.VisibleDeletes, Unresolved: kv.LWW})
		require.NoError(t, err)
		for _, key := range []string{"gone", "both"} {
			put(t, c.Node("b"), "carts", key, "v")
		}
		read := token(t, c.Node("b"), "carts", "both")
		put(t, c.Node("b"), "carts", "both", "w")
		remove(t, c.Node("b"), "both", kv.WithContext(read))
		var seen string
		changes := c.Node("b").Watch(t.Context(), "carts", kv.Pattern{Key: "both"})
		go func() {
			for change, err := range changes {
				if err != nil {
					return
				}
				seen = string(change.Entry.Value)
			}
		}()
		remove(t, c.Node("b"), "gone")
		require.Equal(t, "(key not found)", c.Node("b").Value(t.Context(), "carts", "both"))
		c.Converge()
		c.Pass(5 * time.Second)
		for _, name := range c.Names() {
			i := info(t, c.Node(name), "carts")
			require.Equal(t, hidden.Options, i.Options)
			require.Equal(t, []kv.TableOptions{visible.Options}, i.RejectedOptions)
			require.Equal(t, "w", string(get(t, c.Node(name), "both").Value))
			require.Equal(t, kv.Single, get(t, c.Node(name), "both").State)
			require.Equal(t, "(key not found)", c.Node(name).Value(t.Context(), "carts", "gone"))
		}
		requireNoTombstones(t, c)
		synctest.Wait()
		require.Equal(t, "w", seen, "watchers hear that something else is shown")
	})
}

// TestDeletesGoThoughWhoDeletedIsGone checks that another member reaps them, once the deleting
// actor is finalized or if it was never known.
func TestDeletesGoThoughWhoDeletedIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVisible(t, kv.Keep, "", "a", "b", "c")
		part(t, c, "v")
		remove(t, c.Node("b"), "k")
		c.Pass(time.Second)
		c.Crash("b")
		c.Pass(time.Second)
		require.Equal(t, 1, engine.NumTombstones(c.Node("c").Engine))
		c.Start("b")
		c.Converge()
		c.Pass(10 * time.Second)
		requireNoTombstones(t, c)
	})
}
