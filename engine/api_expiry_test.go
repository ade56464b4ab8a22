package engine_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

const gone = "(key not found)"

// skewed is a cluster with the table carts in which the clock of a is wrong.
func skewed(t *testing.T, by time.Duration) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	c.Start("a", func(cfg *engine.Config) { cfg.Now = func() time.Time { return time.Now().Add(by) } })
	c.StartAll("b", "c")
	create(t, c.Node("a"), "carts", "")
	c.Pass(2 * time.Second)
	return c
}

// openWithDiskAtA starts a and b with the table carts, which a stores on its disk.
func openWithDiskAtA(t *testing.T, o kv.TableOptions) (*enginetest.Cluster, *enginetest.Disk) {
	t.Helper()
	c, disk := enginetest.NewCluster(t, 1), &enginetest.Disk{}
	c.Start("a", disk.Use)
	c.StartAll("b")
	o.Storage = kv.OnDisk
	_, err := c.Node("a").CreateTable(t.Context(), "carts", o)
	require.NoError(t, err)
	c.Pass(2 * time.Second)
	return c, disk
}

// restartOnlyA leaves a node that has heard no other clock, and so cannot delete the keys from before.
func restartOnlyA(t *testing.T, c *enginetest.Cluster, change ...func(*engine.Config)) *enginetest.Node {
	t.Helper()
	c.Crash("a")
	c.Crash("b")
	a := c.Start("a", change...)
	require.NoError(t, a.AwaitReady(t.Context()))
	return a
}

func TestOneWrongClockNeitherExpiresNorProlongsASession(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, by := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
		for _, sides := range [][2][]string{{}, {{"a"}, {"b", "c"}}, {{"a", "b"}, {"c"}}} {
			synctest.Test(t, func(t *testing.T) {
				c := skewed(t, by)
				for _, name := range c.Names() {
					put(t, c.Node(name), "carts", name, "session", kv.WithTTL(5*time.Second))
				}
				c.Net().Cut(sides[0], sides[1])
				c.Pass(4900 * time.Millisecond)
				for _, name := range c.Names() {
					everywhere(t, c, name, "session")
					require.InDelta(t, 100, get(t, c.Node(name), "a").TTL.Milliseconds(), 20)
				}
				c.Pass(200 * time.Millisecond)
				for _, name := range c.Names() {
					everywhere(t, c, name, gone)
					require.Zero(t, info(t, c.Node(name), "carts").Keys)
				}
				c.Converge()
				c.Await("nothing is left", func() bool { return engine.NumHeld(c.Node("a").Engine, "carts") == 0 })
			})
		}
	}
}

func TestExpiredKeysAreFreedWithoutAMajorityAndOnTime(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, by := range []time.Duration{0, 24 * time.Hour, -24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c := skewed(t, by)
			a := c.Node("a")
			put(t, c.Node("b"), "carts", "long", "session", kv.WithTTL(time.Minute))
			isolate(c)
			put(t, a, "carts", "short", "session", kv.WithTTL(500*time.Millisecond))
			c.Pass(time.Second)
			require.Equal(t, 1, engine.NumHeld(a.Engine, "carts"))
			require.Equal(t, 1, info(t, a, "carts").Expiring)
			c.Pass(time.Minute)
			require.Zero(t, engine.NumHeld(a.Engine, "carts"))
			require.EqualValues(t, 2, info(t, a, "carts").Counts.Expired)
		})
	}
}

func TestNodeThatHasHeardNoOtherClockFreesOnlyWhatItHasWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := openWithDiskAtA(t, kv.TableOptions{})
		put(t, c.Node("a"), "carts", "before", "session", kv.WithTTL(time.Hour))
		a := restartOnlyA(t, c, disk.Use, func(cfg *engine.Config) { cfg.Now = func() time.Time { return time.Now().Add(24 * time.Hour) } })
		put(t, a, "carts", "short", "session", kv.WithTTL(500*time.Millisecond))
		put(t, a, "carts", "long", "session", kv.WithTTL(3*time.Second))
		c.Pass(time.Second)
		require.Equal(t, 2, engine.NumHeld(a.Engine, "carts"))
		c.Pass(3 * time.Second)
		require.Equal(t, 1, engine.NumHeld(a.Engine, "carts"))
		require.EqualValues(t, 2, info(t, a, "carts").Counts.Expired)
	})
}

func TestNodeThatHasHeardNoOtherClockKeepsKeysWhoseExpiryTimeItWasGiven(t *testing.T) {
	const day = 24 * time.Hour
	run := func(t *testing.T, a *enginetest.Node, command ...string) {
		t.Helper()
		b := redis.Batch{Commands: resp.AppendCommand(nil, command...), Writes: true}
		require.NoError(t, engine.RedisTables(a.Engine).Run(t.Context(), "carts", &b, &redis.Result{}))
	}
	putUntil := func(t *testing.T, a *enginetest.Node, left time.Duration) {
		t.Helper()
		_, err := a.Put(t.Context(), "carts", []kv.KV{{Key: "k", Expires: time.Now().Add(left)}})
		require.NoError(t, err)
	}
	soon := func() string { return strconv.FormatInt(time.Now().Add(day+5*time.Second).Unix(), 10) }
	for name, tt := range map[string]struct {
		kind  kv.TableType
		write func(t *testing.T, a *enginetest.Node)
		want  int
	}{
		"past by its clock":   {"", func(t *testing.T, a *enginetest.Node) { t.Helper(); putUntil(t, a, time.Hour) }, 1},
		"future by its clock": {"", func(t *testing.T, a *enginetest.Node) { t.Helper(); putUntil(t, a, day+5*time.Second) }, 1},
		"kept by an increment": {"", func(t *testing.T, a *enginetest.Node) {
			t.Helper()
			_, err := a.Incr(t.Context(), "carts", "k", 1)
			require.NoError(t, err)
		}, 1},
		"EXAT":     {kv.Redis, func(t *testing.T, a *enginetest.Node) { t.Helper(); run(t, a, "SET", "k", "v", "EXAT", soon()) }, 1},
		"EXPIREAT": {kv.Redis, func(t *testing.T, a *enginetest.Node) { t.Helper(); run(t, a, "EXPIREAT", "k", soon()) }, 1},
		"INCR":     {kv.Redis, func(t *testing.T, a *enginetest.Node) { t.Helper(); run(t, a, "INCR", "k") }, 1},
		"EX":       {kv.Redis, func(t *testing.T, a *enginetest.Node) { t.Helper(); run(t, a, "SET", "k", "v", "EX", "5") }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, disk := openWithDiskAtA(t, kv.TableOptions{Type: tt.kind})
				put(t, c.Node("a"), "carts", "k", "1", kv.WithTTL(day+40*time.Second))
				a := restartOnlyA(t, c, disk.Use, func(cfg *engine.Config) { cfg.Now = func() time.Time { return time.Now().Add(day) } })
				tt.write(t, a)
				c.Pass(time.Minute)
				require.Equal(t, tt.want, engine.NumHeld(a.Engine, "carts"))
			})
		})
	}
}

func TestExpiredKeyIsAbsentBeforeItIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := openWithDiskAtA(t, kv.TableOptions{TTL: "3s"})
		a := c.Node("a")
		for _, key := range []string{"claimed", "counted", "changed", "put"} {
			put(t, a, "carts", key, "7")
		}
		read := token(t, a, "carts", "changed")
		a = restartOnlyA(t, c, disk.Use)
		c.Pass(4 * time.Second)
		require.Equal(t, 4, engine.NumHeld(a.Engine, "carts"))
		for e, err := range a.Match(t.Context(), "carts", kv.Pattern{}) {
			require.Fail(t, "a key that has ended is matched", "%s %v", e.Key, err)
		}

		require.ErrorIs(t, tryPut(t.Context(), a, "changed", "8", kv.IfUnchanged(read)), kv.ErrConflict)
		_, err := a.Persist(t.Context(), "carts", "changed")
		require.ErrorIs(t, err, kv.ErrNotFound)
		put(t, a, "carts", "claimed", "8", kv.IfAbsent())
		require.EqualValues(t, 1, incr(t, a, "counted", 1))
		require.False(t, write(t, a, kv.KV{Key: "put"}).Previous[0].Exists())
	})
}

func TestSameValueWithAnotherExpiryTimeIsAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		put(t, c.Node("a"), "carts", "k", "same")
		for range 3 {
			put(t, c.Node("a"), "carts", "k", "same", kv.WithTTL(time.Second))
			c.Pass(700 * time.Millisecond)
			require.Positive(t, get(t, c.Node("b"), "k").TTL)
		}
		put(t, c.Node("a"), "carts", "k", "same")
		c.Pass(time.Second)
		everywhere(t, c, "k", "same")
	})
}

func TestWriteBesideAnExpirySurvivesAndMeetsNoDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Deletes: kv.VisibleDeletes, TTL: "3s"})
		part(t, c, "session")
		_, err := c.Node("a").Persist(t.Context(), "carts", "k")
		require.NoError(t, err)
		c.Await("the others have deleted it", func() bool { return engine.NumHeld(c.Node("b").Engine, "carts") == 0 })
		c.Converge()
		everywhere(t, c, "k", "session")
		require.Len(t, get(t, c.Node("c"), "k").Siblings, 1)
	})
}

func TestKeyExpiresWithTheLastOfItsVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		a := c.Node("a")
		for key, ttl := range map[string]time.Duration{"later": 3 * time.Second, "stays": kv.Forever} {
			read := kv.WithContext(token(t, a, "carts", key))
			put(t, a, "carts", key, "long", read, kv.WithTTL(ttl))
			put(t, a, "carts", key, "short", read, kv.WithTTL(time.Second))
		}
		c.Pass(2 * time.Second)
		require.Len(t, get(t, c.Node("b"), "later").Siblings, 2)
		c.Pass(2 * time.Second)
		everywhere(t, c, "later", gone)
		_, err := c.Node("b").Expire(t.Context(), "carts", "stays", time.Second)
		require.NoError(t, err)
		require.Len(t, get(t, a, "stays").Siblings, 2, "nobody has decided them")
		c.Pass(2 * time.Second)
		everywhere(t, c, "stays", gone)
	})
}

func TestCountingUpdatingAndSettlingProlongNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{TTL: "1h", Unresolved: kv.LWW})
		a := c.Node("a")
		fork(t, a, "k", "1", "2")
		end := get(t, a, "k").Expires
		c.Pass(time.Second)
		_, err := a.Settle(t.Context(), "carts")
		require.NoError(t, err)
		incr(t, a, "k", 1, kv.WithTTL(2*time.Hour))
		_, err = a.Update(t.Context(), "carts", "k", addOne)
		require.NoError(t, err)
		require.Equal(t, end, get(t, c.Node("b"), "k").Expires)

		put(t, a, "carts", "k", "1", kv.WithTTL(kv.Forever))
		incr(t, a, "k", 1)
		require.True(t, get(t, a, "k").Persistent)
		incr(t, a, "k", 1, kv.WithTTL(time.Minute))
		require.InDelta(t, 60, get(t, a, "k").TTL.Seconds(), 1)
		require.ErrorIs(t, tryPut(t.Context(), a, "k", "1", kv.WithTTL(0)), kv.ErrBadTTL)
	})
}

func TestWatchersSeeKeysEndAlsoInLocalTables(t *testing.T) {
	for _, local := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := openWith(t, kv.TableOptions{TTL: "1s", Local: local})
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			for _, name := range c.Names() {
				put(t, c.Node(name), "carts", "k", "v")
				for change, err := range c.Node(name).Watch(ctx, "carts", kv.Pattern{}) {
					require.NoError(t, err)
					require.True(t, change.Deleted)
					break
				}
			}
		})
	}
}

func TestDeletingKeepsUpWithWritersOfKeysThatEnd(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		batch := make([]kv.KV, 1000)
		for round := range 20 {
			for i := range batch {
				batch[i].Key = fmt.Sprint(round, i)
			}
			_, err := c.Node("a").Put(t.Context(), "carts", batch, kv.WithTTL(100*time.Millisecond))
			require.NoError(t, err)
			c.Pass(engine.TickInterval)
			require.LessOrEqual(t, engine.NumHeld(c.Node("a").Engine, "carts"), 5*len(batch))
		}
	})
}

func TestExpiryTimesComeBackFromBackupsAndExports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{TTL: "60m"})
		a := c.Node("a")
		fork(t, a, "siblings", "1", "2")
		put(t, a, "carts", "ends", "v", kv.WithTTL(time.Minute))
		put(t, a, "carts", "stays", "v", kv.WithTTL(kv.Forever))
		put(t, a, "carts", "ended", "v", kv.WithTTL(time.Second))
		backup := backUp(t, a)
		c.Pass(2 * time.Second)

		restored, imported := fresh(t, 2), fresh(t, 3)
		require.Equal(t, 1, restore(t, restored, backup).Tables[0].Expired)
		options := info(t, restored, "carts").Options
		require.EqualValues(t, "1h", options.TTL)
		_, err := imported.CreateTable(t.Context(), "carts", options)
		require.NoError(t, err)
		for _, key := range []string{"siblings", "ends", "stays"} {
			was := get(t, a, key)
			write(t, imported, was.KV())
			require.Equal(t, was.Expires, get(t, restored, key).Expires, key)
			require.Equal(t, was.Expires, get(t, imported, key).Expires, key)
		}
	})
}

func TestKeysOnDiskExpireAfterAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := enginetest.NewCluster(t, 1), &enginetest.Disk{}
		_, err := c.Start("a", disk.Use).CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk, TTL: "5s"})
		require.NoError(t, err)
		incr(t, c.Node("a"), "k", 1)
		end := get(t, c.Node("a"), "k").Expires
		c.Crash("a")
		require.Equal(t, end, get(t, c.Start("a", disk.Use), "k").Expires)
		c.Pass(6 * time.Second)
		require.Zero(t, engine.NumHeld(c.Node("a").Engine, "carts"))
	})
}

func TestOrderAndTimeToLiveChangeOnBothSidesOfASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{TTL: "1h"})
		part(t, c, "from before")
		for name, o := range map[string]kv.TableOptions{"a": {TTL: kv.NoTTL}, "b": {Order: kv.HomeOrder}} {
			_, err := c.Node(name).AlterTable(t.Context(), "carts", o)
			require.NoError(t, err)
		}
		c.Converge()
		again, err := c.Node("c").CreateTable(t.Context(), "carts", kv.TableOptions{TTL: kv.NoTTL})
		require.NoError(t, err)
		require.Equal(t, kv.HomeOrder, again.Options.Order)
		put(t, c.Node("c"), "carts", "l", "from now")
		require.Zero(t, get(t, c.Node("a"), "l").TTL)
		require.Positive(t, get(t, c.Node("a"), "k").TTL)
	})
}

func TestTimeToLiveBeginsWhenTheHomeDecides(t *testing.T) {
	for _, verb := range []string{"incr", "absent"} {
		t.Run(verb, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openWith(t, kv.TableOptions{TTL: "1s", Ack: kv.AckOne})
				key := homedAt(t, c, "a")
				c.Crash("c")
				got := make([]bool, 6)
				together(c, 6, func(i int, n *enginetest.Node) error {
					if verb == "incr" {
						r, err := n.Incr(t.Context(), "carts", key, 1)
						got[i] = err == nil && r.Number == 1
					} else {
						got[i] = tryPut(t.Context(), n, key, strconv.Itoa(i), kv.IfAbsent()) == nil
					}
					return nil
				})
				require.Equal(t, 1, strings.Count(fmt.Sprint(got), "true"))
			})
		})
	}
}

func TestNodeThatHasHeardTwoClocksTakesTheTimeOfOneThatHasHeardThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := skewed(t, -24*time.Hour)
		c.Crash("c")
		c.Crash("b")
		b := c.Start("b")
		c.Pass(15 * time.Second)
		put(t, b, "carts", "k", "session", kv.WithTTL(time.Hour))
		c.Start("c")
		c.Pass(5 * time.Second)
		require.Equal(t, 1, engine.NumHeld(b.Engine, "carts"))
	})
}

func TestDeletingKeepsUpWithBurstsOfKeysThatEnd(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a")
		batch := make([]kv.KV, 10000)
		var held []int
		for round := range 3 {
			for j := range 2 {
				for i := range batch {
					batch[i].Key = fmt.Sprint(round, j, i)
				}
				_, err := c.Node("a").Put(t.Context(), "carts", batch, kv.WithTTL(100*time.Millisecond))
				require.NoError(t, err)
			}
			c.Pass(time.Second)
			held = append(held, engine.NumHeld(c.Node("a").Engine, "carts"))
		}
		require.Less(t, held[2], 20000, "%v", held)
	})
}
