package engine_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// churn simulates clients that overwrite keys of carts repeatedly, at any node.
type churn struct {
	c     *enginetest.Cluster
	rand  *rand.Rand
	keys  int
	wrote int
}

// write performs the given number of writes, a few milliseconds apart.
func (ch *churn) write(t *testing.T, n int) {
	t.Helper()
	names := ch.c.Names()
	for range n {
		ch.wrote++
		key := "key" + strconv.Itoa(ch.rand.IntN(ch.keys))
		put(t, ch.c.Node(names[ch.rand.IntN(len(names))]), "carts", key, strconv.Itoa(ch.wrote), kv.WithAck(kv.AckLocal))
		ch.c.Pass(time.Duration(1+ch.rand.IntN(10)) * time.Millisecond)
	}
}

// TestConflictsOfASplitComeWithTheirBase overwrites some keys repeatedly before, during and after a
// network split. At least 95% of the conflicts must have their base, and all nodes must resolve
// them alike.
func TestConflictsOfASplitComeWithTheirBase(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, sides := range [][2][]string{{{"a"}, {"b", "c"}}, {{"a", "b"}, {"c", "d", "e"}}} {
		nodes := len(sides[0]) + len(sides[1])
		t.Run(fmt.Sprintf("%d nodes", nodes), func(t *testing.T) {
			conflicts, based := 0, 0
			for seed := range testsize.Pick[uint64](1, 3) {
				synctest.Test(t, func(t *testing.T) {
					c := open(t, "base", append(slices.Clone(sides[0]), sides[1]...)...)
					ch := &churn{c: c, rand: rand.New(rand.NewPCG(seed, 7)), keys: 30}
					ch.write(t, 300)
					c.Net().Cut(sides[0], sides[1])
					ch.write(t, 900)
					c.Converge()
					c.Pass(5 * time.Second)
					all, with := countBases(t, c)
					conflicts, based = conflicts+all, based+with
				})
			}
			t.Logf("%d nodes: %d of %d conflicts have their base", nodes, based, conflicts)
			require.Greater(t, conflicts, testsize.Pick(16, 50))
			require.GreaterOrEqual(t, 100*based, 95*conflicts)
		})
	}
}

// countBases counts the open conflicts, and those with a base, which are the same at all nodes.
func countBases(t *testing.T, c *enginetest.Cluster) (all, with int) {
	t.Helper()
	seen := map[string]string{}
	for _, name := range c.Names() {
		conflicts, err := c.Node(name).Conflicts(t.Context())
		require.NoError(t, err)
		for _, entry := range conflicts {
			if !entry.Open {
				continue
			}
			view := c.Node(name).Value(t.Context(), "carts", entry.Key)
			base := "none"
			if entry.Base != nil {
				base = string(entry.Base.Value)
				require.Regexp(t, "^"+base+">", view, "what the handler was given")
			}
			if was, ok := seen[entry.ID]; ok {
				require.Equal(t, was, base+" "+view, "conflict of %s at %s", entry.Key, name)
				continue
			}
			seen[entry.ID] = base + " " + view
			if all++; entry.Base != nil {
				with++
			}
		}
	}
	return all, with
}

func TestSlowWriterIsResolvedWithWhatItHasRead(t *testing.T) {
	for _, local := range []bool{false, true} {
		t.Run(fmt.Sprintf("local %v", local), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := enginetest.NewCluster(t, 1)
				c.StartAll("a", "b")
				a := c.Node("a")
				_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Local: local})
				require.NoError(t, err)
				_, err = a.InstallPlugin(t.Context(), "carts", []byte("base"), kv.Limits{})
				require.NoError(t, err)
				put(t, a, "carts", "k", "before")
				c.Pass(10 * time.Second)
				read := token(t, a, "carts", "k")
				put(t, a, "carts", "k", "quick")
				put(t, a, "carts", "k", "slow", kv.WithContext(read))
				require.Equal(t, "before>quick,slow", string(get(t, a, "k").Value))
			})
		})
	}
}

func TestBaseSurvivesTheRestartOfTheNodesThatHaveIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b")
		part(t, c, "before")
		put(t, c.Node("a"), "carts", "k", "left")
		put(t, c.Node("b"), "carts", "k", "right")
		c.Restart("a")
		c.Restart("b")
		c.Converge()
		everywhere(t, c, "k", "before>left,right")
		c.Start("joiner")
		require.NoError(t, c.Node("joiner").AwaitReady(t.Context()))
		c.Crash("b")
		c.Pass(2 * time.Second)
		everywhere(t, c, "k", "before>left,right")
	})
}

func TestJournalKeepsTheBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b")
		part(t, c, "before")
		put(t, c.Node("a"), "carts", "k", "left")
		put(t, c.Node("b"), "carts", "k", "right")
		c.Converge()
		c.Pass(5 * time.Second)
		put(t, c.Node("a"), "carts", "k", "settled")
		c.Pass(5 * time.Second)
		for _, name := range c.Names() {
			conflicts, err := c.Node(name).Conflicts(t.Context())
			require.NoError(t, err)
			require.Len(t, conflicts, 1)
			require.False(t, conflicts[0].Open)
			require.Equal(t, "before", string(conflicts[0].Base.Value))
		}
	})
}

// forkedDeltas returns the deltas that two writers send for concurrent versions of k with the same
// base, and their complete objects.
func forkedDeltas(t *testing.T) (told []replica.Delta, all replica.Delta) {
	t.Helper()
	tell := func(d replica.Delta) replica.Delta {
		parsed, err := replica.ParseDelta(d.AppendBinary(nil))
		require.NoError(t, err)
		return parsed
	}
	left := replica.New(clock.ActorFrom([clock.ActorSize]byte{1}), replica.Options{})
	right := replica.New(clock.ActorFrom([clock.ActorSize]byte{2}), replica.Options{})
	write := func(r *replica.Replica, value string) replica.Delta {
		_, err := r.Write(replica.Write{Key: "k", Value: []byte(value)})
		require.NoError(t, err)
		d, _ := r.Drain(1 << 20)
		return tell(d)
	}
	_, err := right.Receive(write(left, "before"))
	require.NoError(t, err)
	told = []replica.Delta{write(left, "left"), write(right, "right")}
	_, err = left.Receive(told[1])
	require.NoError(t, err)
	return told, tell(left.Pack([]string{"k"}, 1<<20))
}

func TestBaseThatIsNotHereIsFetchedFromAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b")
		told, all := forkedDeltas(t)
		require.NoError(t, engine.Give(c.Node("a").Engine, "carts", "k", told...))
		require.NoError(t, engine.Give(c.Node("b").Engine, "carts", "k", all))
		require.Equal(t, kv.Unavailable, get(t, c.Node("a"), "k").State)
		c.Pass(5 * time.Second)
		everywhere(t, c, "k", "before>left,right")
	})
}

func TestMemberThatWasForgottenAndComesBackHasItsConflictsResolvedAlike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b", "c")
		part(t, c, "before")
		put(t, c.Node("a"), "carts", "k", "right")
		put(t, c.Node("b"), "carts", "k", "left")
		c.Net().Cut([]string{"a"}, []string{"b"}, []string{"c"})
		c.Pass(2 * time.Second)
		for _, gone := range []string{"a", "c"} {
			require.NoError(t, c.Node("b").Forget(t.Context(), gone))
		}
		c.Pass(5 * time.Second)
		c.Converge()
		c.Pass(5 * time.Second)
		everywhere(t, c, "k", "before>left,right")
	})
}

func TestConflictWhoseBaseNobodyHasIsResolvedWithoutIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b")
		told, all := forkedDeltas(t)
		for _, name := range c.Names() {
			require.NoError(t, engine.Give(c.Node(name).Engine, "carts", "k", told...))
		}
		require.Equal(t, kv.Unavailable, get(t, c.Node("a"), "k").State)
		c.Pass(10 * time.Second)
		everywhere(t, c, "k", "?>left,right")
		require.NoError(t, engine.Give(c.Node("b").Engine, "carts", "k", all))
		require.Equal(t, "before>left,right", string(get(t, c.Node("b"), "k").Value), "once it is there")
	})
}

func TestBaseThatNobodyHadIsAskedForAgainWhenAMemberComes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b")
		told, all := forkedDeltas(t)
		isolate(c)
		require.NoError(t, engine.Give(c.Node("a").Engine, "carts", "k", told...))
		require.NoError(t, engine.Give(c.Node("b").Engine, "carts", "k", told...))
		require.NoError(t, engine.Give(c.Node("b").Engine, "carts", "k", all))
		c.Pass(10 * time.Second)
		require.Equal(t, "?>left,right", string(get(t, c.Node("a"), "k").Value))
		require.Equal(t, "before>left,right", string(get(t, c.Node("b"), "k").Value))
		c.Converge()
		c.Await("all nodes to show the same", func() bool {
			return string(get(t, c.Node("a"), "k").Value) == "before>left,right"
		})
	})
}

func TestMemberThatWasDownHasTheBasesOfWhatItMissed(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b", "c")
		part(t, c, "before")
		for i := range 9 {
			put(t, c.Node("b"), "carts", "k", "b"+strconv.Itoa(i))
			put(t, c.Node("c"), "carts", "k", "c"+strconv.Itoa(i))
		}
		read := token(t, c.Node("c"), "carts", "k")
		put(t, c.Node("b"), "carts", "k", "quick")
		c.Converge()
		c.Pass(time.Minute)
		put(t, c.Node("a"), "carts", "k", "slow", kv.WithContext(read))
		require.Equal(t, "c8>quick,slow", string(get(t, c.Node("a"), "k").Value), "at once")
		everywhere(t, c, "k", "c8>quick,slow")
	})
}

func TestHugeValuesWrittenOftenDuringASplitStillArrive(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b")
		part(t, c, "before")
		huge := strings.Repeat("x", kv.MaxValueBytes)
		for i := range 10 {
			value := strconv.Itoa(i) + huge[1:]
			_, err := c.Node("a").Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte(value)}}, kv.WithAck(kv.AckLocal))
			require.NoError(t, err)
		}
		c.Converge()
		require.Equal(t, byte('9'), get(t, c.Node("b"), "k").Value[0])
	})
}

// TestPeopleWhoEditForAMinuteAreMergedWithWhatTheyRead has 100 people who each save a minute after
// they have read, alongside up to 1,000 writes a second. Meanwhile others change each edited key
// three times.
func TestPeopleWhoEditForAMinuteAreMergedWithWhatTheyRead(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		const people = 100
		writes := testsize.Pick(200, 1000)
		c := open(t, "base", "a", "b")
		reads := make([]string, people)
		for i := range reads {
			put(t, c.Node("a"), "carts", strconv.Itoa(i), "read")
		}
		c.Pass(5 * time.Second)
		for i := range reads {
			reads[i] = token(t, c.Node("a"), "carts", strconv.Itoa(i))
		}
		for second := range 60 {
			batch := make([]kv.KV, writes)
			for i := range batch {
				batch[i] = kv.KV{Key: strconv.Itoa(i), Value: []byte(strconv.Itoa(second))}
				if i < people && second%20 != 0 {
					batch[i].Key = strconv.Itoa(writes + i)
				}
			}
			write(t, c.Node("b"), batch...)
			c.Pass(time.Second)
		}
		for i, read := range reads {
			put(t, c.Node("a"), "carts", strconv.Itoa(i), "saved", kv.WithContext(read))
		}
		c.Pass(5 * time.Second)
		for i := range reads {
			everywhere(t, c, strconv.Itoa(i), "read>40,saved")
		}
	})
}

// write stores entries of carts at one node.
func write(t *testing.T, n *enginetest.Node, kvs ...kv.KV) kv.Written {
	t.Helper()
	w, err := n.Put(t.Context(), "carts", kvs, kv.WithAck(kv.AckLocal))
	require.NoError(t, err)
	return w
}

func TestTwoSavesWithOneReadAreMergedUpToTenMinutesLater(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, late := range []time.Duration{time.Second, time.Minute, 10 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			c := open(t, "base", "a", "b")
			put(t, c.Node("a"), "carts", "k", "before")
			c.Pass(5 * time.Second)
			read := token(t, c.Node("a"), "carts", "k")
			put(t, c.Node("a"), "carts", "k", "first", kv.WithContext(read))
			c.Pass(late)
			put(t, c.Node("b"), "carts", "k", "second", kv.WithContext(read))
			c.Pass(5 * time.Second)
			everywhere(t, c, "k", "before>first,second")
		})
	}
}

// TestSaveIsMergedWithWhatWasReadBeforeItsNodeMissedMuch cuts the editor's node off twice, each
// time for more versions than an ancestry lists.
func TestSaveIsMergedWithWhatWasReadBeforeItsNodeMissedMuch(t *testing.T) {
	testsize.SkipUnderRace(t)
	for before := range 3 { // versions between the read and the first cut
		synctest.Test(t, func(t *testing.T) {
			c := open(t, "base", "a", "b", "c")
			overwrite := func(times int) {
				for i := range times {
					put(t, c.Node("b"), "carts", "k", strconv.Itoa(i), kv.WithAck(kv.AckLocal))
				}
				c.Pass(5 * time.Second)
			}
			put(t, c.Node("a"), "carts", "k", "read")
			c.Pass(5 * time.Second)
			read := token(t, c.Node("a"), "carts", "k")
			overwrite(before)
			for range 2 {
				c.Net().Cut([]string{"a"}, []string{"b", "c"})
				c.Pass(5 * time.Second)
				overwrite(20)
				c.Converge()
				c.Pass(time.Minute)
			}
			put(t, c.Node("a"), "carts", "k", "saved", kv.WithContext(read))
			c.Pass(5 * time.Second)
			everywhere(t, c, "k", "read>19,saved")
		})
	}
}

func TestBurstOfLargeValuesIsPrunedAtTheNextTick(t *testing.T) {
	testBurstIsPruned(t, kv.TableOptions{}, "a", "b")
	testBurstIsPruned(t, kv.TableOptions{}, "a")
	testBurstIsPruned(t, kv.TableOptions{Local: true}, "a")
}

func testBurstIsPruned(t *testing.T, o kv.TableOptions, names ...string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		const room = 256 << 10
		c := enginetest.NewCluster(t, 1)
		for _, name := range names {
			c.Start(name, func(cfg *engine.Config) { cfg.LateBytes = room })
			require.NoError(t, c.Node(name).AwaitReady(t.Context()))
		}
		_, err := c.Node("a").CreateTable(t.Context(), "carts", o)
		require.NoError(t, err)
		for overwritten := range 4 {
			put(t, c.Node("a"), "carts", "k", strings.Repeat(strconv.Itoa(overwritten), room/8))
			c.Pass(2 * engine.TickInterval)
			for _, name := range c.Names() { // only pruning updates the gauge
				require.GreaterOrEqual(t, c.Node(name).Stats().LateBytes, int64(overwritten*room/8), name)
			}
		}
	})
}

// TestValuesForLateWritersHaveTheirBound checks that the oldest values are evicted, and that
// conflicts based on them are known to lack their base.
func TestValuesForLateWritersHaveTheirBound(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		const room = 256 << 10
		c := enginetest.NewCluster(t, 1)
		for _, name := range []string{"a", "b"} {
			c.Start(name, func(cfg *engine.Config) { cfg.LateBytes = room })
			require.NoError(t, c.Node(name).AwaitReady(t.Context()))
		}
		create(t, c.Node("a"), "carts", "base")
		reads := map[string]string{}
		most := int64(0)
		for i := range 100 {
			for _, key := range []string{"old", "new"} {
				if i == 0 && key == "old" || i == 99 && key == "new" {
					put(t, c.Node("a"), "carts", key, "read")
					reads[key] = token(t, c.Node("a"), "carts", key)
					put(t, c.Node("a"), "carts", key, "changed")
				}
			}
			for j := range 10 {
				put(t, c.Node("a"), "carts", strconv.Itoa(j), strconv.Itoa(i)+strings.Repeat("x", 1000))
			}
			c.Pass(time.Second)
			for _, name := range c.Names() {
				most = max(most, c.Node(name).Stats().LateBytes)
			}
		}
		require.LessOrEqual(t, most, int64(room))
		require.Greater(t, most, int64(room/2), "it is used")
		for key, read := range reads {
			put(t, c.Node("a"), "carts", key, "saved", kv.WithContext(read))
		}
		c.Pass(10 * time.Second)
		everywhere(t, c, "old", "?>changed,saved")
		everywhere(t, c, "new", "read>changed,saved")
		c.Pass(10 * time.Minute)
		for _, name := range c.Names() {
			require.Zero(t, c.Node(name).Stats().LateBytes)
		}
	})
}

func TestHandlerIsToldThatAKeyIsNewOnEverySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b")
		isolate(c)
		put(t, c.Node("a"), "carts", "k", "left")
		put(t, c.Node("b"), "carts", "k", "right")
		put(t, c.Node("b"), "carts", "k", "right again")
		c.Converge()
		c.Pass(5 * time.Second)
		everywhere(t, c, "k", "+>left,right again")
		entry := get(t, c.Node("b"), "k")
		require.True(t, entry.New)
		conflicts, err := c.Node("b").Conflicts(t.Context())
		require.NoError(t, err)
		require.True(t, conflicts[0].New)

		kv := entry.KV()
		kv.Key = "copy"
		write(t, c.Node("a"), kv)
		c.Pass(time.Second)
		everywhere(t, c, "copy", "+>left,right again")
	})
}

func TestManyPeopleWhoEditOneDocumentAreMergedWithWhatTheyRead(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "base", "a", "b", "c")
		put(t, c.Node("a"), "carts", "k", "read")
		c.Pass(5 * time.Second)
		read := token(t, c.Node("b"), "carts", "k")
		for i := range 3 {
			put(t, c.Node("b"), "carts", "k", strconv.Itoa(i))
			c.Pass(10 * time.Second)
		}
		want := []string{"read>2"}
		for i := range 20 {
			value := strconv.Itoa(30 + i)
			put(t, c.Node(c.Names()[i%3]), "carts", "k", value, kv.WithContext(read))
			c.Pass(time.Second)
			want = append(want, value)
			everywhere(t, c, "k", strings.Join(want, ","))
		}
	})
}

func TestLimitOnOverwrittenValuesAppliesHoweverFastTheyCome(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		const room = 64 << 10
		c := enginetest.NewCluster(t, 1)
		a := c.Start("a", func(cfg *engine.Config) { cfg.LateBytes = room })
		create(t, a, "carts", "")
		for i := range testsize.Pick(20_000, 80_000) {
			require.NoError(t, a.Set(t.Context(), "carts", strconv.Itoa(i/2), []byte{byte(i)}))
		}
		c.Pass(1100 * time.Millisecond)
		require.Positive(t, a.Stats().LateBytes)
		require.LessOrEqual(t, a.Stats().LateBytes, int64(room))
	})
}
