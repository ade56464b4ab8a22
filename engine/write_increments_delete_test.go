package engine_test

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

func TestDeleteRemovesOnlyTheIncrementsThatItHasSeen(t *testing.T) {
	for name, run := range map[string]struct {
		options                       kv.TableOptions
		isPut, hasContext, bothDelete bool
	}{
		"counted up to 100": {},
		"put to 100":        {isPut: true},
		"with a context":    {hasContext: true},
		"on both sides":     {bothDelete: true},
		"visible deletes":   {options: kv.TableOptions{Deletes: kv.VisibleDeletes}},
		"a time to live":    {options: kv.TableOptions{TTL: "1h"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWith(t, run.options)
				a, b := c.Node("a"), c.Node("b")
				if run.isPut {
					put(t, a, "carts", "k", "100")
				} else {
					incr(t, a, "k", 100)
				}
				for range 2 { // the second round deletes counts that have a delete behind them
					isolate(c)
					var opts []kv.WriteOption
					if run.hasContext {
						opts = append(opts, kv.WithContext(token(t, a, "carts", "k")))
					}
					remove(t, a, "k", opts...)
					if run.bothDelete {
						remove(t, b, "k")
					}
					c.Pass(time.Minute)
					require.EqualValues(t, 3, incr(t, a, "k", 3))
					incr(t, b, "k", 5)
					heal(c)
					everywhere(t, c, "k", "8")
					require.EqualValues(t, 100, incr(t, c.Node("c"), "k", 92))
				}
			})
		})
	}
}

func TestDeletedPutStillConflictsWithTheIncrementsThatItHasOverwritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		a := c.Node("a")
		incr(t, a, "k", 100)
		isolate(c)
		put(t, a, "carts", "k", "0")
		remove(t, a, "k")
		incr(t, a, "k", 3)
		incr(t, c.Node("b"), "k", 5)
		heal(c)
		read := get(t, c.Node("c"), "k")
		require.Equal(t, kv.Kept, read.State, "the 100 must not be added to the 3")
		require.ElementsMatch(t, []string{"3", "105"}, []string{string(read.Siblings[0].Value), string(read.Siblings[1].Value)})
	})
}

func TestDeletedCounterStartsANewPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{TTL: "20s"})
		incr(t, c.Node("a"), "k", 100)
		isolate(c)
		incr(t, c.Node("b"), "k", 5)
		remove(t, c.Node("a"), "k")
		c.Pass(19 * time.Second)
		incr(t, c.Node("a"), "k", 3)
		heal(c)
		everywhere(t, c, "k", "3")
	})
}

func TestDeleteOfOneSiblingLeavesTheOtherAsItIs(t *testing.T) {
	for _, deleted := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, kv.TableOptions{})
			isolate(c)
			put(t, c.Node("a"), "carts", "k", "a")
			put(t, c.Node("b"), "carts", "k", "b")
			read := token(t, c.Node(deleted), "carts", "k")
			heal(c)
			remove(t, c.Node("c"), "k", kv.WithContext(read))
			c.Converge()
			everywhere(t, c, "k", map[string]string{"a": "b", "b": "a"}[deleted])
		})
	}
}

// do runs commands such as "put 0; del; incr 3" on the key k.
func do(t *testing.T, n *enginetest.Node, commands string) {
	t.Helper()
	for command := range strings.SplitSeq(commands, "; ") {
		switch verb, number, _ := strings.Cut(command, " "); verb {
		case "put":
			put(t, n, "carts", "k", number)
		case "del":
			remove(t, n, "k")
		case "incr":
			by, err := strconv.ParseInt(number, 10, 64)
			require.NoError(t, err)
			incr(t, n, "k", by)
		}
	}
}

func TestDeletedPutDoesNotConflictWithIncrements(t *testing.T) {
	for name, run := range map[string]struct{ before, ours, theirs string }{
		"an absent key":      {"", "put 0; del; incr 3", "incr 5"},
		"a reset":            {"put 100", "put 0; del; incr 3", "del; incr 5"},
		"a reset of counts":  {"put 99; incr 1", "put 0; del; incr 3", "del; incr 5"},
		"a put on each side": {"", "put 1; incr 1; del; incr 3", "put 2; del; incr 5"},
	} {
		for _, handler := range []string{"", "lww", "max"} {
			t.Run(name+"/"+handler, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := openWith(t, kv.TableOptions{})
					if handler != "" {
						install(t, c.Node("a"), handler, "latest")
						activate(t, c.Node("a"), handler)
					}
					do(t, c.Node("a"), run.before)
					isolate(c)
					do(t, c.Node("b"), run.theirs)
					do(t, c.Node("a"), run.ours)
					heal(c)
					everywhere(t, c, "k", "8")
					require.Zero(t, info(t, c.Node("c"), "carts").Undecided)
					require.EqualValues(t, 9, incr(t, c.Node("c"), "k", 1))
				})
			})
		}
	}
}

func TestPutThatIsDeletedOnOneSideAndExpiresOnTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{TTL: "20s"})
		part(t, c, "100")
		remove(t, c.Node("a"), "k")
		c.Pass(time.Minute)
		incr(t, c.Node("a"), "k", 3)
		incr(t, c.Node("b"), "k", 5)
		heal(c)
		everywhere(t, c, "k", "8")
	})
}

// counterModel is a counter, or what one side of a network split has done to it.
type counterModel struct {
	// number leaves out what both sides had, if this is a side.
	number int64
	// isFromPut is set while it counts from a put, which for a side is one of its own.
	isFromPut, isDeleted bool
	// hasRemoved is set by a put or a delete, and hasPut by a put.
	hasRemoved, hasPut bool
}

// step runs a random command.
func (m *counterModel) step(t *testing.T, n *enginetest.Node, random *rand.Rand) {
	t.Helper()
	number := 1 + random.Int64N(1_000_000)
	verb := []string{"put", "del", "del", "incr", "incr", "incr"}[random.IntN(6)]
	switch verb {
	case "put":
		*m = counterModel{number: number, isFromPut: true, hasRemoved: true, hasPut: true}
	case "del":
		*m = counterModel{isDeleted: true, hasRemoved: true, hasPut: m.hasPut}
	case "incr":
		m.number, m.isDeleted = m.number+number, false
	}
	do(t, n, verb+" "+strconv.FormatInt(number, 10))
}

// merge returns the counter after a split. It reports false for a conflict.
func (m *counterModel) merge(a, b counterModel) (_ counterModel, ok bool) {
	if !a.hasRemoved {
		a, b = b, a
	}
	sum := a.number + b.number
	// A put keeps no counts, so a delete after it cannot remove what the other side continues.
	if keepsOld := !a.hasRemoved || a.hasPut && !b.hasRemoved; keepsOld {
		isConflict := a.isFromPut || a.hasPut && m.isFromPut && !a.isDeleted
		return counterModel{number: m.number + sum, isFromPut: m.isFromPut}, !isConflict
	}
	isFromPut := a.isFromPut || b.isFromPut
	return counterModel{number: sum, isFromPut: isFromPut}, !isFromPut || a.isDeleted || b.isDeleted
}

func TestRandomPutsDeletesAndIncrementsOnTwoSides(t *testing.T) {
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			c, random := openWith(t, kv.TableOptions{}), rand.New(rand.NewPCG(seed, 0))
			var model counterModel
			for round := range 40 {
				isolate(c)
				var a, b counterModel
				for range 1 + random.IntN(4) {
					a.step(t, c.Node("a"), random)
					b.step(t, c.Node("b"), random)
				}
				heal(c)
				next, ok := model.merge(a, b)
				if !ok {
					require.Equal(t, kv.Kept, get(t, c.Node("c"), "k").State, "seed %d, round %d: %+v, %+v, %+v", seed, round, model, a, b)
					next = counterModel{number: 100, isFromPut: true}
					put(t, c.Node("c"), "carts", "k", "100")
					c.Converge()
				}
				for _, name := range c.Names() {
					require.Equal(t, next.number, incr(t, c.Node(name), "k", 0), "seed %d, round %d: %+v, %+v, %+v", seed, round, model, a, b)
				}
				model = next
			}
		})
	}
}

func TestDeleteAloneRemovesWhatItHasSeen(t *testing.T) {
	for _, before := range []string{"put 100", "incr 100"} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, kv.TableOptions{TTL: "1h"})
			do(t, c.Node("a"), before)
			isolate(c)
			remove(t, c.Node("a"), "k")
			incr(t, c.Node("b"), "k", 5)
			expires := get(t, c.Node("b"), "k").Expires
			watches := []watching{watch(t, c.Node("a"), kv.Pattern{}), watch(t, c.Node("b"), kv.Pattern{})}
			heal(c)
			c.Pass(time.Minute) // long enough to reap a tombstone
			everywhere(t, c, "k", "5")
			for _, w := range watches {
				w.next("k=5")
			}
			for _, name := range c.Names() {
				var scanned []string
				for e, err := range c.Node(name).Match(t.Context(), "carts", kv.Pattern{}) {
					require.NoError(t, err)
					require.Equal(t, expires, e.Expires)
					scanned = append(scanned, string(e.Value))
				}
				require.Equal(t, []string{"5"}, scanned)
			}
			require.Zero(t, info(t, c.Node("c"), "carts").Undecided)
			require.Zero(t, c.Count(engine.EventConflict))

			restored := fresh(t, 2)
			restore(t, restored, backUp(t, c.Node("c")))
			require.EqualValues(t, 6, incr(t, restored, "k", 1))
			require.EqualValues(t, 6, incr(t, c.Node("c"), "k", 1))
			c.Pass(time.Hour)
			require.EqualValues(t, 1, incr(t, c.Node("c"), "k", 1))
		})
	}
}

func TestDeleteOfACounterLosesToANewTimeToLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		part(t, c, "100")
		remove(t, c.Node("a"), "k")
		_, err := c.Node("b").Expire(t.Context(), "carts", "k", time.Hour)
		require.NoError(t, err)
		heal(c)
		everywhere(t, c, "k", "100")
	})
}

func TestRenamedTableGetsTheSumOfIncrements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, "", "a", "b", "c"), t.Context()
		a, b := c.Node("a"), c.Node("b")
		create(t, b, "bank", "")
		add := func(at, key string, by int64) {
			_, err := c.Node(at).Incr(ctx, "bank", key, by)
			require.NoError(t, err)
		}
		add("b", "deleted", 100)
		add("b", "late", 100)
		isolate(c)
		_, err := a.Delete(ctx, "bank", []string{"deleted"})
		require.NoError(t, err)
		add("b", "deleted", 5)
		add("a", "both", 3)
		add("b", "both", 5)
		heal(c)

		c.Net().Cut([]string{"c"}, []string{"a", "b"})
		c.Pass(2 * time.Second)
		add("c", "late", 5)
		require.NoError(t, a.NoteCensus(ctx, tableDirectory(1, "bank")))
		require.NoError(t, a.Displace(ctx, "bank", confirmed))
		require.NoError(t, a.MoveDisplaced(ctx))
		heal(c)
		require.NoError(t, a.MoveDisplaced(ctx))
		for key, want := range map[string]string{"deleted": "5", "both": "8", "late": "105"} {
			moved, err := b.Get(ctx, "bank.b", key)
			require.NoError(t, err)
			require.Equal(t, want, string(moved.Value), key)
			require.True(t, key == "late" || moved.State == kv.Single, key)
		}
	})
}

func TestDropSetsAsideTheSumOfIncrements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDropRig(t)
		incr(t, r.Node("b"), "k", 100)
		isolate(r.Cluster)
		r.Net().Cut([]string{"b"}, []string{"c"})
		r.Pass(2 * time.Second)
		remove(t, r.Node("b"), "k")
		incr(t, r.Node("c"), "k", 5)
		r.Net().Heal()
		isolate(r.Cluster)
		r.Pass(10 * time.Second)
		drop(t, r.Node("a"))
		heal(r.Cluster)
		require.Equal(t, []string{`{"key":"k","value":"5"}`}, r.setAside("b"))
	})
}
