package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// forkWithTTLs gives a key of carts two siblings: "old", and the newer "new".
func forkWithTTLs(t *testing.T, n *enginetest.Node, key string, older, newer time.Duration) {
	t.Helper()
	read := kv.WithContext(token(t, n, "carts", key))
	put(t, n, "carts", key, "old", read, kv.WithTTL(older))
	put(t, n, "carts", key, "new", read, kv.WithTTL(newer))
}

// activateAs installs a test handler under a name, and makes it the handler of carts.
func activateAs(t *testing.T, n *enginetest.Node, name, module string) {
	t.Helper()
	_, err := n.InstallPlugin(t.Context(), name, []byte(module), kv.Limits{})
	require.NoError(t, err)
	_, err = n.Activate(t.Context(), "carts", name)
	require.NoError(t, err)
}

// requireHeld expects every node to store that many keys of carts, expired or not.
func requireHeld(t *testing.T, c *enginetest.Cluster, want int) {
	t.Helper()
	for _, name := range c.Names() {
		require.Equal(t, want, engine.NumHeld(c.Node(name).Engine, "carts"), name)
	}
}

func TestKeyExpiresWithItsNewestSiblingOnlyWhereThatWins(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, tc := range map[string]struct {
		policy     kv.Policy
		handler    string
		isDisabled bool
		newestWins bool
	}{
		"policy lww":                  {policy: kv.LWW, newestWins: true},
		"handler lww":                 {handler: "lww", newestWins: true},
		"policy keep":                 {},
		"policy lww, another handler": {policy: kv.LWW, handler: "other"},
		"handler lww, disabled":       {handler: "lww", isDisabled: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWith(t, kv.TableOptions{Unresolved: tc.policy})
				a := c.Node("a")
				if tc.handler != "" {
					activateAs(t, a, tc.handler, "latest")
				}
				if tc.isDisabled {
					_, err := a.Disable(t.Context(), "carts")
					require.NoError(t, err)
				}
				forkWithTTLs(t, a, "shortened", kv.Forever, time.Second)
				forkWithTTLs(t, a, "persisted", time.Second, kv.Forever)
				require.Equal(t, tc.newestWins, get(t, c.Node("b"), "shortened").TTL > 0)
				c.Pass(2 * time.Second)
				everywhere(t, c, "persisted", "new")
				if tc.newestWins {
					everywhere(t, c, "shortened", gone)
					requireHeld(t, c, 1)
				} else {
					everywhere(t, c, "shortened", "new")
					requireHeld(t, c, 2)
				}
			})
		})
	}
}

func TestExpiryOfExistingSiblingsFollowsThePolicyAndTheHandler(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		a := c.Node("a")
		forkWithTTLs(t, a, "soon", kv.Forever, time.Second)
		forkWithTTLs(t, a, "later", time.Minute, 10*time.Second)
		_, err := a.AlterTable(t.Context(), "carts", kv.TableOptions{Unresolved: kv.LWW})
		require.NoError(t, err)
		c.Pass(2 * time.Second)
		requireHeld(t, c, 1)

		activateAs(t, a, "other", "union")
		c.Pass(20 * time.Second)
		everywhere(t, c, "later", "new,old")
		c.Pass(time.Minute)
		requireHeld(t, c, 0)
	})
}

func TestKeyThatHasExpiredWithItsNewestSiblingIsAbsentBeforeItIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := openWithDiskAtA(t, kv.TableOptions{Unresolved: kv.LWW})
		a := c.Node("a")
		for _, key := range []string{"created", "counted"} {
			forkWithTTLs(t, a, key, kv.Forever, 3*time.Second)
		}
		a = restartOnlyA(t, c, disk.Use)
		c.Pass(10 * time.Second)
		requireHeld(t, c, 2)
		require.Zero(t, info(t, a, "carts").Keys)
		put(t, a, "carts", "created", "again", kv.IfAbsent())
		require.Len(t, get(t, a, "created").Siblings, 1)
		require.EqualValues(t, 1, incr(t, a, "counted", 1))
		require.Zero(t, get(t, a, "counted").Expires)
	})
}

func TestSettlingKeepsTheExpiryTimeOfTheNewestSibling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Unresolved: kv.LWW})
		forkWithTTLs(t, c.Node("a"), "k", kv.Forever, time.Minute)
		done, err := c.Node("b").Settle(t.Context(), "carts")
		require.NoError(t, err)
		require.Equal(t, 1, done.Settled)
		require.InDelta(t, 60, get(t, c.Node("c"), "k").TTL.Seconds(), 1)
	})
}

func TestSiblingsFromDiskExpireWithTheNewest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := enginetest.NewCluster(t, 1), &enginetest.Disk{}
		_, err := c.Start("a", disk.Use).CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk, Unresolved: kv.LWW})
		require.NoError(t, err)
		forkWithTTLs(t, c.Node("a"), "k", kv.Forever, 30*time.Second)
		c.Crash("a")
		require.Positive(t, get(t, c.Start("a", disk.Use), "k").TTL)
		c.Pass(31 * time.Second)
		requireHeld(t, c, 0)
	})
}

func TestRestoreExpiresSiblingsByTheRuleOfTheRestoredHandler(t *testing.T) {
	for handler, expired := range map[string]int{"": 1, "other": 0} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, kv.TableOptions{Unresolved: kv.LWW})
			if handler != "" {
				activateAs(t, c.Node("a"), handler, "union")
			}
			forkWithTTLs(t, c.Node("a"), "k", kv.Forever, time.Second)
			backup := backUp(t, c.Node("a"))
			c.Pass(2 * time.Second)
			restored := fresh(t, 2)
			require.Equal(t, expired, restore(t, restored, backup).Tables[0].Expired)
			require.Equal(t, 1-expired, info(t, restored, "carts").Keys)
		})
	}
}
