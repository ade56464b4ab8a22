package engine_test

import (
	"encoding/hex"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/internal/increments"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/kv"
)

func TestIncrementsOfAPlainTableAddUpAcrossASplit(t *testing.T) {
	for name, run := range map[string]struct {
		options      kv.TableOptions
		start        string
		ours, theirs int64
		want         int64
	}{
		"different amounts": {start: "100", ours: 5, theirs: 7, want: 112},
		"equal amounts":     {start: "100", ours: 5, theirs: 5, want: 110},
		"opposite amounts":  {start: "100", ours: 5, theirs: -5, want: 100},
		"a new key":         {ours: 5, theirs: 5, want: 10},
		"a schema":          {options: kv.TableOptions{Schema: `{"minimum":0}`}, start: "100", ours: 5, theirs: 7, want: 112},
		"lww":               {options: kv.TableOptions{Unresolved: kv.LWW}, start: "100", ours: 5, theirs: 7, want: 112},
		"restart":           {options: kv.TableOptions{Unresolved: kv.RestartNode}, start: "100", ours: 5, theirs: 7, want: 112},
		"order home":        {options: kv.TableOptions{Order: kv.HomeOrder}, start: "100", ours: 5, theirs: 7, want: 112},
		"a time to live":    {options: kv.TableOptions{TTL: "1h"}, ours: 5, theirs: 7, want: 12},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWith(t, run.options)
				if run.start != "" {
					put(t, c.Node("a"), "carts", "k", run.start)
				}
				isolate(c)
				incr(t, c.Node("a"), "k", run.ours)
				incr(t, c.Node("b"), "k", run.theirs)
				heal(c)
				c.Pass(5 * time.Second)
				everywhere(t, c, "k", strconv.FormatInt(run.want, 10))
				require.Zero(t, info(t, c.Node("c"), "carts").Undecided)
				require.Zero(t, c.Count(engine.EventConflict))

				restored := fresh(t, 2)
				restore(t, restored, backUp(t, c.Node("c")))
				require.Equal(t, run.want+1, incr(t, restored, "k", 1))
				require.Equal(t, run.want+1, incr(t, c.Node("c"), "k", 1))
				require.Len(t, get(t, c.Node("a"), "k").Siblings, 1)
			})
		})
	}
}

// The splits overlap, so that two sides often merge the same siblings, after which there is no single common ancestor.
func TestIncrementsStayExactThroughSplitsRestartsAndPuts(t *testing.T) {
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) {
			c, random := enginetest.NewCluster(t, seed), rand.New(rand.NewPCG(seed, 0))
			disks := map[string]*enginetest.Disk{"a": {}, "b": {}, "c": {}}
			for _, name := range []string{"a", "b", "c"} {
				startOn(t, c, name, disks[name])
			}
			_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
			require.NoError(t, err)
			var want int64
			for round := range 25 {
				names := c.Names()
				random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
				if random.IntN(3) == 0 {
					c.Crash(names[0])
					c.Net().Heal()
					startOn(t, c, names[0], disks[names[0]])
				}
				if round%10 == 9 {
					heal(c)
					everywhere(t, c, "k", strconv.FormatInt(want, 10))
					want = 1000
					put(t, c.Node(names[0]), "carts", "k", "1000")
					c.Converge()
				}
				c.Net().Heal()
				c.Net().Cut(names[:1], names[1:])
				c.Pass(5 * time.Second)
				for _, name := range names {
					by := random.Int64N(5) - 1
					incr(t, c.Node(name), "k", by)
					want += by
				}
			}
			heal(c)
			everywhere(t, c, "k", strconv.FormatInt(want, 10))
		})
	}
}

func TestIncrementsAddUpAlthoughASideChangesTheTimeToLive(t *testing.T) {
	for name, run := range map[string]struct {
		start, want   string
		expiresBefore bool
	}{
		"a new key":            {want: "12"},
		"after the increment":  {start: "100", want: "112"},
		"before the increment": {start: "100", want: "112", expiresBefore: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWith(t, kv.TableOptions{})
				if run.start != "" {
					put(t, c.Node("a"), "carts", "k", run.start)
				}
				expire := func(at string) {
					_, err := c.Node(at).Expire(t.Context(), "carts", "k", time.Hour)
					require.NoError(t, err)
				}
				isolate(c)
				if run.expiresBefore {
					expire("a")
				}
				incr(t, c.Node("a"), "k", 5)
				incr(t, c.Node("b"), "k", 7)
				if !run.expiresBefore {
					expire("a")
				}
				heal(c)
				everywhere(t, c, "k", run.want)
				require.Zero(t, info(t, c.Node("c"), "carts").Undecided)

				isolate(c)
				expire("a")
				incr(t, c.Node("a"), "k", 1)
				incr(t, c.Node("b"), "k", -1)
				heal(c)
				everywhere(t, c, "k", run.want)
			})
		})
	}
}

func TestPutConflictsWithTheIncrementsOfTheOtherSide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		part(t, c, "100")
		incr(t, c.Node("a"), "k", 5)
		put(t, c.Node("b"), "carts", "k", "0")
		incr(t, c.Node("b"), "k", 7)
		heal(c)
		require.Equal(t, kv.Kept, get(t, c.Node("c"), "k").State)
		require.Equal(t, 1, info(t, c.Node("c"), "carts").Undecided)
		_, err := c.Node("c").Incr(t.Context(), "carts", "k", 1)
		require.ErrorIs(t, err, kv.ErrConflict)

		put(t, c.Node("c"), "carts", "k", "12")
		require.EqualValues(t, 13, incr(t, c.Node("a"), "k", 1))
	})
}

func TestIncrementsStayAddedUpWhenTheTableGetsAHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		part(t, c, "100")
		incr(t, c.Node("a"), "k", 5)
		incr(t, c.Node("b"), "k", 7)
		heal(c)
		install(t, c.Node("a"), "counter", "latest")
		activate(t, c.Node("a"), "counter")
		everywhere(t, c, "k", "112")
		require.EqualValues(t, 113, incr(t, c.Node("c"), "k", 1))
	})
}

func TestIncrementsAddUpUnderAHandlerThatCannotAdd(t *testing.T) {
	for _, handler := range []string{"lww", "max", "set-union"} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, kv.TableOptions{})
			install(t, c.Node("a"), handler, "latest")
			activate(t, c.Node("a"), handler)
			part(t, c, "100")
			incr(t, c.Node("a"), "k", 5)
			incr(t, c.Node("b"), "k", 7)
			heal(c)
			everywhere(t, c, "k", "112")
			require.EqualValues(t, 113, incr(t, c.Node("c"), "k", 1))

			_, err := c.Node("a").AlterTable(t.Context(), "carts", kv.TableOptions{Merge: kv.MergeThreeWay})
			require.NoError(t, err)
			_, err = c.Node("a").Incr(t.Context(), "carts", "k", 1)
			require.ErrorIs(t, err, kv.ErrUnsupported)
			require.ErrorContains(t, err, "the handler counter")
		})
	}
}

func TestIncrementRefusesAnIdempotencyKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openWith(t, kv.TableOptions{}).Node("a")
		_, err := a.Incr(kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: "order"}), "carts", "k", 1)
		require.ErrorIs(t, err, kv.ErrUnsupported)
		require.Zero(t, incr(t, a, "k", 0))
	})
}

func TestIncrementsOfAnExpiredPeriodDoNotCountInTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{TTL: "10s"})
		incr(t, c.Node("a"), "k", 100)
		isolate(c)
		incr(t, c.Node("b"), "k", 7)
		c.Pass(9 * time.Second)
		require.EqualValues(t, 1, incr(t, c.Node("a"), "k", 1))
		heal(c)
		everywhere(t, c, "k", "1")
	})
}

func TestIncrementsWorkWhenTheirTotalsOverflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openWith(t, kv.TableOptions{}).Node("a")
		for range 5 {
			require.Equal(t, int64(math.MaxInt64), incr(t, a, "k", math.MaxInt64))
			require.Zero(t, incr(t, a, "k", -math.MaxInt64))
		}
	})
}

func TestIncrementsAddUpOnceAllMembersAreUpgraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		require.NoError(t, c.Start("b", func(cfg *engine.Config) { cfg.Release = 16 }).AwaitReady(t.Context()))
		create(t, c.Node("a"), "carts", "")
		part(t, c, "100")
		incr(t, c.Node("a"), "k", 5)
		incr(t, c.Node("b"), "k", 7)
		heal(c)
		for _, name := range c.Names() {
			require.Equal(t, kv.Kept, get(t, c.Node(name), "k").State, "all members read the same")
		}
		put(t, c.Node("a"), "carts", "k", "99")
		incr(t, c.Node("a"), "k", 1)

		c.Crash("b")
		c.StartAll("b")
		c.Pass(5 * time.Second)
		isolate(c)
		incr(t, c.Node("a"), "k", 5)
		incr(t, c.Node("b"), "k", 7)
		heal(c)
		everywhere(t, c, "k", "112")
	})
}

func TestStoredCountsStillMerge(t *testing.T) {
	require.EqualValues(t, 112, sumOfSample(t, "../testdata/counts/notes.hex"))
	require.EqualValues(t, 10, sumOfSample(t, "../testdata/counts/removed.hex"))
}

func sumOfSample(t *testing.T, file string) int64 {
	t.Helper()
	sample, err := os.ReadFile(file)
	require.NoError(t, err)
	var versions []increments.Version
	for line := range strings.Lines(string(sample)) {
		value, encoded, _ := strings.Cut(strings.TrimSpace(line), " ")
		metadata, err := hex.DecodeString(encoded)
		require.NoError(t, err)
		user, notes := merge.CutNotes(string(metadata))
		require.Equal(t, "anna", user)
		require.False(t, notes.HasOverlaps())
		require.Equal(t, merge.NoRole, notes.Mark())
		require.Equal(t, notes, merge.NotesWithCounts([]byte(merge.CountsIn(notes))))
		versions = append(versions, increments.Version{Value: []byte(value), Counts: merge.CountsIn(notes)})
	}
	_, sum, ok := increments.Merge(versions)
	require.True(t, ok)
	return sum
}
