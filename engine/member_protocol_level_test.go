package engine_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// releasedLevel is that of version 0.4.0.
const releasedLevel kv.Release = 16

// ofProtocolLevel starts a node of the given level.
func ofProtocolLevel(level kv.Release) func(*engine.Config) {
	return func(cfg *engine.Config) { cfg.Release = level }
}

// agreed returns the level that a node believes all members support.
func agreed(t *testing.T, n *enginetest.Node) kv.Release {
	t.Helper()
	s, err := n.Status(t.Context())
	require.NoError(t, err)
	return s.Release
}

// errorsOf are the errors that nodes have reported.
func errorsOf(c *enginetest.Cluster, nodes ...string) (out []error) {
	for _, e := range c.Events() {
		if e.Err != nil && slices.Contains(nodes, e.Node) {
			out = append(out, e.Err)
		}
	}
	return out
}

// upgraded returns three ready nodes, of which the first two are of the latest level.
func upgraded(t *testing.T) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	for _, name := range []string{"c", "a", "b"} {
		level := engine.LatestRelease
		if name == "c" {
			level = releasedLevel
		}
		require.NoError(t, c.Start(name, ofProtocolLevel(level)).AwaitReady(t.Context()))
	}
	c.Pass(time.Second)
	return c
}

func TestWhatALevelHasBroughtIsUsedOnceEveryKnownMemberUnderstandsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := upgraded(t)
		require.Equal(t, releasedLevel, agreed(t, c.Node("a")))
		require.Equal(t, releasedLevel, member(t, c.Node("a"), "c").Release, "the members name who lacks it")
		require.Equal(t, engine.LatestRelease, member(t, c.Node("a"), "b").Release)

		c.Crash("c")
		c.Pass(time.Minute)
		require.Equal(t, releasedLevel, agreed(t, c.Node("a")), "who is away is a member")
		require.Equal(t, releasedLevel, member(t, c.Node("b"), "c").Release)

		require.NoError(t, c.Start("c").AwaitReady(t.Context()))
		c.Pass(time.Second)
		for _, name := range c.Names() {
			require.Equal(t, engine.LatestRelease, agreed(t, c.Node(name)), name)
		}
		c.Crash("b")
		c.Pass(time.Minute)
		require.Equal(t, engine.LatestRelease, agreed(t, c.Node("a")), "the catalogue says what who is away understands")
	})
}

func TestMemberThatIsForgottenHoldsNoLevelBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := upgraded(t)
		c.Crash("c")
		c.Pass(5 * time.Second)
		require.NoError(t, c.Node("a").Forget(t.Context(), "c"))
		c.Pass(time.Second)
		require.Equal(t, engine.LatestRelease, agreed(t, c.Node("b")))
	})
}

func TestOlderNodeThatJoinsAfterwardsIsRefusedAndToldWhy(t *testing.T) {
	for _, tc := range []struct {
		name            string
		cluster, joiner kv.Release
		told, logged    string
	}{
		{"before 0.4.0", engine.LatestRelease, releasedLevel - 1, upgradeStepByStep, upgradeStepByStep},
		{"of a later release", releasedLevel + 1, releasedLevel, "understand release 17, and this node release 16: upgrade it", "old understands release"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := enginetest.NewCluster(t, 1)
				for _, name := range []string{"a", "b"} {
					var disk enginetest.Disk // frames that make claims wait for it
					disk.SetSlow(10 * time.Millisecond)
					require.NoError(t, c.Start(name, ofProtocolLevel(tc.cluster), disk.Use).AwaitReady(t.Context()))
				}
				c.Pass(time.Second)
				old := c.Start("old", ofProtocolLevel(tc.joiner))
				require.ErrorIs(t, (<-old.Ended()).Err, kv.ErrOldRelease)
				require.False(t, old.Ready())
				require.ErrorContains(t, errors.Join(errorsOf(c, "old")...), tc.told)
				c.Crash("old")
				c.Pass(time.Second)
				require.ErrorContains(t, errors.Join(errorsOf(c, "a", "b")...), tc.logged)
				require.Equal(t, tc.cluster, agreed(t, c.Node("a")))
				require.Len(t, members(t, c.Node("a")), 2)
			})
		})
	}
}

const upgradeStepByStep = "node old is older than 0.4.0: upgrade all members to 0.4.0 first"

func TestNodeStopsRatherThanServeBesideAClusterThatIsTooOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		require.NoError(t, c.Start("old", ofProtocolLevel(releasedLevel-1)).AwaitReady(t.Context()))
		c.Pass(time.Second)
		a := c.Start("a")
		err := (<-a.Ended()).Err
		require.ErrorIs(t, err, kv.ErrOldMembers)
		require.ErrorContains(t, err, upgradeStepByStep)
		require.False(t, a.Ready())
		require.Empty(t, c.Node("old").Ended())

		c.Crash("a")
		c.Crash("old")
		require.NoError(t, c.Start("old", ofProtocolLevel(releasedLevel)).AwaitReady(t.Context()))
		require.NoError(t, c.Start("a").AwaitReady(t.Context()))
		require.Len(t, members(t, c.Node("a")), 2)
	})
}

func TestNodeStopsInAClusterThatIsOnlyHalfUpgradedToTheOldestRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := listingOldMember(t, new(enginetest.Disk))
		c.Net().Cut([]string{"old"}, []string{"a", "b"})
		require.NoError(t, c.Start("old", ofProtocolLevel(releasedLevel-1)).AwaitReady(t.Context()))
		require.Equal(t, releasedLevel-1, member(t, c.Node("b"), "old").Release)

		a := c.Start("a")
		c.Pass(time.Second) // it has its donor's data before it hears from old
		c.Net().Heal()
		c.Pass(5 * time.Second)
		require.False(t, a.Ready())
		require.ErrorContains(t, (<-a.Ended()).Err, upgradeStepByStep)
	})
}

// listingOldMember returns a cluster whose node b, of 0.4.0, has the table carts on disk. Its other member, old, is
// listed with version 0.3.0, and is down. Unlike real nodes of those levels, these two could never have been peers.
func listingOldMember(t *testing.T, disk *enginetest.Disk) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	startOn(t, c, "b", disk, ofProtocolLevel(releasedLevel))
	startOn(t, c, "old", new(enginetest.Disk), ofProtocolLevel(releasedLevel))
	b := c.Node("b")
	create(t, b, "carts", "")
	put(t, b, "carts", "k", "1")
	c.Converge()
	c.Crash("old")
	c.Pass(5 * time.Second)
	engine.SetListedLevel(b.Engine, member(t, b, "old"), releasedLevel-1)
	c.Pass(time.Second)
	return c
}

func TestNodeStopsInAClusterThatListsAnAbsentMemberThatIsTooOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := listingOldMember(t, new(enginetest.Disk))
		a := c.Start("a")
		c.Pass(time.Minute)
		require.False(t, a.Ready())
		err := (<-a.Ended()).Err
		require.ErrorIs(t, err, kv.ErrOldMembers)
		require.ErrorContains(t, err, upgradeStepByStep+", and 'kvnode cluster forget'")

		c.Crash("a")
		require.NoError(t, c.Node("b").Forget(t.Context(), "old"))
		require.NoError(t, c.Start("a").AwaitReady(t.Context()))
		everywhere(t, c, "k", "1")
	})
}

func TestColdStartOfOldDirectoriesCountsTheirMembersAsUpgraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk enginetest.Disk
		c := listingOldMember(t, &disk)
		c.Crash("b")
		first := c.Start("b", disk.Use)
		require.NoError(t, first.AwaitReady(t.Context()))
		require.Equal(t, releasedLevel-1, member(t, first, "old").Release)
		require.Equal(t, releasedLevel, agreed(t, first), "it may still return with 0.4.0")

		require.NoError(t, c.Start("new").AwaitReady(t.Context()))
		require.NoError(t, c.Start("old").AwaitReady(t.Context()))
		c.Pass(time.Second)
		require.Equal(t, engine.LatestRelease, agreed(t, first))
		everywhere(t, c, "k", "1")
	})
}

func TestSoleNodeTellsAJoinerThatItIsTooOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		old := c.Start("old", ofProtocolLevel(releasedLevel-1))
		c.Pass(time.Second)
		require.Len(t, old.Ended(), 1)
		require.ErrorContains(t, (<-old.Ended()).Err, upgradeStepByStep)
	})
}

func TestStrayNodeThatIsTooOldStopsNoMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		c.Net().Cut([]string{"old"}, []string{"a", "b"})
		require.NoError(t, c.Start("old", ofProtocolLevel(releasedLevel-1)).AwaitReady(t.Context()))
		c.Net().Heal()
		c.Crash("b")
		require.NoError(t, c.Start("b").AwaitReady(t.Context()), "it has a donor")
		c.Crash("a")
		c.Restart("b")
		require.NoError(t, c.Node("b").AwaitReady(t.Context()), "it was serving before")
		require.Len(t, members(t, c.Node("b")), 2)
		require.ErrorContains(t, errors.Join(errorsOf(c, "b")...), upgradeStepByStep)
	})
}

func TestSecondNodeOfANameSaysNothingAboutTheLevelOfTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := upgraded(t)
		<-c.Start("impostor", func(cfg *engine.Config) { cfg.Name = "c" }).Ended()
		c.Crash("impostor")
		c.Pass(10 * time.Second)
		for _, name := range []string{"a", "b"} {
			require.Empty(t, eventsOf(c, name, engine.EventRelease), name)
		}
	})
}

func TestStrayNodeOfALaterReleaseHarmsNoOlderCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		for _, name := range []string{"a", "b"} {
			require.NoError(t, c.Start(name, ofProtocolLevel(releasedLevel)).AwaitReady(t.Context()))
		}
		c.Start("stray")
		c.Net().Cut([]string{"stray"}, []string{"a", "b"})
		require.NoError(t, c.Node("stray").AwaitReady(t.Context()))
		require.Equal(t, engine.LatestRelease, agreed(t, c.Node("stray")))
		c.Converge()
		require.Equal(t, releasedLevel, agreed(t, c.Node("stray")))
		require.Empty(t, c.Node("a").Ended())
	})
}

// unites returns a built-in handler "set-union" with one of the test modules, as another release
// would ship it.
func unites(module string, level kv.Release) func(*engine.Config) {
	return func(cfg *engine.Config) {
		cfg.Release = level
		cfg.Builtin = func(name string) (engine.Builtin, bool) {
			return engine.Builtin{Module: []byte(module)}, name == "set-union"
		}
	}
}

func TestFixedBuiltinHandlerTakesOverOnceAllMembersHaveIt(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		for _, name := range []string{"a", "b"} {
			require.NoError(t, c.Start(name, unites("latest", releasedLevel)).AwaitReady(t.Context()))
		}
		for _, table := range []string{"carts", "back"} {
			_, err := c.Node("a").CreateTable(t.Context(), table, kv.TableOptions{Handler: "set-union"})
			require.NoError(t, err)
		}
		fork(t, c.Node("a"), "k", "1", "2")
		everywhere(t, c, "k", "2")

		upgrade := func(name string) {
			c.Crash(name)
			require.NoError(t, c.Start(name, unites("union", engine.LatestRelease)).AwaitReady(t.Context()))
			c.Pass(5 * time.Second)
		}
		upgrade("a")
		_, err := c.Node("a").CreateTable(t.Context(), "new", kv.TableOptions{Handler: "set-union"})
		require.NoError(t, err)
		everywhere(t, c, "k", "2")
		upgrade("b")
		everywhere(t, c, "k", "1,2")
		for _, table := range []string{"carts", "new", "back"} {
			require.Equal(t, 2, info(t, c.Node("b"), table).Active.Number, table)
		}

		_, err = c.Node("a").Rollback(t.Context(), "back")
		require.NoError(t, err)
		_, err = c.Node("a").CreateTable(t.Context(), "later", kv.TableOptions{Handler: "set-union"})
		require.NoError(t, err)
		upgrade("b")
		require.Equal(t, 1, info(t, c.Node("a"), "back").Active.Number, "who has gone back stays there")
		require.Equal(t, 2, info(t, c.Node("a"), "later").Active.Number)
	})
}

func TestRestartInPlaceSaysNothingAboutTheLevelsOfTheMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		before := len(eventsOf(c, "a", engine.EventRelease))
		c.Restart("a")
		require.Len(t, eventsOf(c, "a", engine.EventRelease), before)
	})
}
