package engine_test

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

const (
	// smallLimit has a share of 4 MiB, or about 400 values of fillBytes, and a reserve of 1 MiB.
	smallLimit = 8 << 20
	fillBytes  = 10_000
)

// limited is a cluster whose nodes have memory limits, with the table "t".
type limited struct {
	*enginetest.Cluster

	t      *testing.T
	limits map[string]*memlimit.Limit
}

// openLimited starts the nodes a, b and so on with the given limits.
func openLimited(t *testing.T, o kv.TableOptions, limits ...int64) *limited {
	t.Helper()
	c := &limited{Cluster: enginetest.NewCluster(t, 1), t: t, limits: map[string]*memlimit.Limit{}}
	for i, limit := range limits {
		require.NoError(t, c.start(string(rune('a'+i)), limit).AwaitReady(t.Context()))
	}
	_, err := c.Node("a").CreateTable(t.Context(), "t", o)
	require.NoError(t, err)
	c.Converge()
	return c
}

func (c *limited) start(name string, limit int64) *enginetest.Node {
	c.limits[name] = memlimit.New(limit)
	return c.Start(name, func(cfg *engine.Config) { cfg.Memory = c.limits[name] })
}

func (c *limited) put(node, key string, size int) error {
	return c.Node(node).Set(c.t.Context(), "t", key, bytes.Repeat([]byte(node), size))
}

// write puts n keys with a prefix at a, and returns them.
func (c *limited) write(prefix string, n int) (keys []string) {
	c.t.Helper()
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
		require.NoError(c.t, c.put("a", keys[i], fillBytes))
	}
	return keys
}

// fill puts keys until one is refused, and returns the others.
func (c *limited) fill(node string) (keys []string) {
	c.t.Helper()
	for {
		key := fmt.Sprint(node, len(keys))
		if err := c.put(node, key, fillBytes); err != nil {
			require.ErrorIs(c.t, err, kv.ErrMemoryFull)
			return keys
		}
		keys = append(keys, key)
		require.Less(c.t, len(keys), 2000, "no write is refused")
	}
}

func (c *limited) remove(node string, keys []string) {
	c.t.Helper()
	for batch := range slices.Chunk(keys, 50) {
		_, err := c.Node(node).Delete(c.t.Context(), "t", batch)
		require.NoError(c.t, err)
	}
}

// member returns what one node knows of another.
func (c *limited) member(at, name string) kv.Member {
	c.t.Helper()
	all, err := c.Node(at).Members(c.t.Context())
	require.NoError(c.t, err)
	if i := slices.IndexFunc(all, func(m kv.Member) bool { return m.Name == name }); i >= 0 {
		return all[i]
	}
	return kv.Member{}
}

func (c *limited) awaitExhausted(at, name string) {
	c.t.Helper()
	c.Await(name+" is exhausted", func() bool { return c.member(at, name).MemoryExhausted })
}

func (c *limited) requireAcceptsSoon(node string) {
	c.t.Helper()
	require.Less(c.t, c.Await("a write is accepted", func() bool { return c.put(node, "again", fillBytes) == nil }), 10*time.Second)
}

// requireStaysStalled checks that the nodes stay within their reserves, and do not transfer data in vain.
func (c *limited) requireStaysStalled() {
	c.t.Helper()
	sent := func() (n uint64) {
		for _, name := range c.Names() {
			n += c.Node(name).SentBytes()
		}
		return n
	}
	c.Pass(5 * time.Second)
	before := sent()
	c.Pass(20 * time.Second)
	require.Less(c.t, sent()-before, uint64(256<<10))
	for name, l := range c.limits {
		require.LessOrEqual(c.t, l.Refresh(), l.DataShareWithReserve(), name)
	}
}

func TestFullMemberMakesAllNodesRefuseEveryWriteThatAddsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openLimited(t, kv.TableOptions{}, 0, smallLimit, 0), t.Context()
		a := c.Node("a")
		for name, o := range map[string]kv.TableOptions{"home": {Order: kv.HomeOrder}, "local": {Local: true}, "redis": {Type: kv.Redis}} {
			_, err := a.CreateTable(ctx, name, o)
			require.NoError(t, err)
		}
		keys := c.fill("a")
		require.InDelta(t, smallLimit/2, c.limits["b"].Refresh(), 100<<10)
		require.GreaterOrEqual(t, c.limits["b"].Refresh(), int64(smallLimit/2), "nothing is refused below the share")
		var backup bytes.Buffer
		require.NoError(t, a.Backup(ctx, &backup))

		for _, name := range c.Names() {
			n := c.Node(name)
			require.True(t, c.member(name, "b").MemoryFull)
			require.False(t, c.member(name, "b").MemoryExhausted || c.member(name, "a").MemoryFull)
			refused := map[string]error{"set": c.put(name, "new", 1), "growth": c.put(name, keys[0], fillBytes+1)}
			_, refused["batch"] = n.Put(ctx, "t", []kv.KV{{Key: keys[0]}, {Key: "new"}})
			_, refused["sibling"] = n.Put(ctx, "t", []kv.KV{{Key: keys[0], Siblings: []kv.Version{{Value: make([]byte, fillBytes)}, {Value: []byte("x")}}}})
			_, refused["home"] = n.Put(ctx, "home", []kv.KV{{Key: "new"}})
			_, refused["redis"] = n.Put(ctx, "redis", []kv.KV{{Key: "new", Value: []byte("v")}})
			_, refused["incr"] = n.Incr(ctx, "t", "new", 1)
			_, refused["update"] = n.Update(ctx, "t", "new", func(kv.Entry) ([]byte, error) { return []byte("v"), nil })
			_, refused["index"] = n.AddIndex(ctx, "t", kv.Index{Field: "name"})
			_, refused["restore"] = n.Restore(ctx, bytes.NewReader(backup.Bytes()), func(o *kv.RestoreOptions) { o.Mode = kv.RestoreMerge })
			for verb, err := range refused {
				require.ErrorIs(t, err, kv.ErrMemoryFull, "%s at %s", verb, name)
				require.ErrorContains(t, err, "(at b): delete keys", "%s at %s", verb, name)
			}
			require.Equal(t, name == "b", n.Set(ctx, "local", "new", nil) != nil, "a local table depends only on its node")
		}
		require.Equal(t, len(keys), info(t, a, "t").Keys)

		require.NoError(t, c.put("c", keys[1], fillBytes), "an overwrite that does not enlarge its key")
		_, err := a.Expire(ctx, "t", keys[2], time.Hour)
		require.NoError(t, err)
		_, err = a.CreateTable(ctx, "other", kv.TableOptions{})
		require.NoError(t, err)
		c.remove("c", keys[:50])
		c.requireAcceptsSoon("a")
	})
}

func TestConflictIsResolvedWhileMemoryIsExhausted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openLimited(t, kv.TableOptions{}, smallLimit, smallLimit)
		isolate(c.Cluster)
		c.Pass(3 * time.Second)
		require.NoError(t, c.put("a", "k", fillBytes))
		require.NoError(t, c.put("b", "k", fillBytes))
		c.Converge()
		for _, l := range c.limits {
			l.Track(memlimit.Content, func() int64 { return 2 * smallLimit })
		}
		c.awaitExhausted("a", "b")

		require.NoError(t, c.put("a", "k", 2*fillBytes))
		require.Equal(t, strings.Repeat("a", 2*fillBytes), c.Node("b").Value(t.Context(), "t", "k"))
		require.ErrorIs(t, c.put("b", "k", 2*fillBytes), kv.ErrMemoryFull, "the old value would be kept")
	})
}

func TestConcurrentLargeWritesDoNotOvershoot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openLimited(t, kv.TableOptions{}, smallLimit)
		a, value := c.Node("a"), make([]byte, 400<<10)
		var writers sync.WaitGroup
		for i := range 64 {
			writers.Go(func() { _ = a.Set(t.Context(), "t", strconv.Itoa(i), value) })
		}
		writers.Wait()
		require.InDelta(t, smallLimit/2, c.limits["a"].Refresh(), smallLimit/16)

		require.NoError(t, a.ClearTable(t.Context(), "t"))
		require.ErrorContains(t, c.put("a", "huge", 5<<20), "this write needs about 6 MiB, and a has 3 MiB left")
	})
}

func TestDeletesFreeMemoryWhileAMemberIsDown(t *testing.T) {
	testsize.SkipUnderRace(t)
	for name, is := range map[string]struct {
		deletes    kv.Deletes
		hasHandler bool
	}{
		"hidden":  {},
		"visible": {deletes: kv.VisibleDeletes},
		// A table with a handler keeps its overwritten values, but not its deleted ones.
		"visible, with a handler": {deletes: kv.VisibleDeletes, hasHandler: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openLimited(t, kv.TableOptions{Deletes: is.deletes}, smallLimit, smallLimit, smallLimit)
				if is.hasHandler {
					_, err := c.Node("a").InstallPlugin(t.Context(), "t", []byte("latest"), kv.Limits{})
					require.NoError(t, err)
				}
				c.Crash("c")
				c.Pass(3 * time.Second)
				keys := c.fill("a")
				c.Pass(10 * time.Second)

				c.remove("b", keys[:len(keys)/2])
				c.requireAcceptsSoon("a")
				c.write("more", len(keys)/8)
			})
		})
	}
}

func TestBothSidesOfASplitFillUp(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	for name, getOut := range map[string]func(c *limited, ofA, ofB []string) (keysLeft int){
		"raise the limits": func(c *limited, ofA, ofB []string) int {
			c.limits["a"].Set(4 * smallLimit)
			c.limits["b"].Set(4 * smallLimit)
			return len(ofA) + len(ofB)
		},
		"delete keys": func(c *limited, ofA, ofB []string) int {
			c.remove("a", ofA[50:])
			c.remove("b", ofB[200:])
			return 250
		},
		"drop the table": func(c *limited, _, _ []string) int {
			require.NoError(c.t, c.Node("b").DropTable(c.t.Context(), "t"))
			_, err := c.Node("b").CreateTable(c.t.Context(), "t", kv.TableOptions{})
			require.NoError(c.t, err)
			return 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openLimited(t, kv.TableOptions{}, smallLimit, smallLimit)
				isolate(c.Cluster)
				c.Pass(3 * time.Second)
				ofA, ofB := c.fill("a"), c.fill("b")
				c.Net().Heal()
				c.awaitExhausted("a", "b")
				c.awaitExhausted("b", "a")
				c.requireStaysStalled()
				require.ErrorContains(t, c.Node("a").Backup(t.Context(), new(bytes.Buffer)), "no memory for what it lacks")

				left := getOut(c, ofA, ofB)
				c.requireAcceptsSoon("a")
				c.Converge()
				require.Equal(t, left+1, info(t, c.Node("b"), "t").Keys)
			})
		})
	}
}

// redisDelete sends one DEL, and checks that it has found all keys.
func (c *limited) redisDelete(node string, keys []string) {
	c.t.Helper()
	b, result := redis.Batch{Commands: resp.AppendCommand(nil, append([]string{"DEL"}, keys...)...), Writes: true}, redis.Result{}
	require.NoError(c.t, engine.RedisTables(c.Node(node).Engine).Run(c.t.Context(), "t", &b, &result))
	require.Equal(c.t, fmt.Sprintf(":%d\r\n", len(keys)), string(result.Replies))
}

func TestDeleteThroughAHomeRemovesKeysThatOnlyTheClientsNodeHas(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	clearTable := func(c *limited, node string, _ []string) {
		require.NoError(c.t, c.Node(node).ClearTable(c.t.Context(), "t"))
	}
	oneByOne := func(c *limited, node string, keys []string) {
		for _, key := range keys {
			c.redisDelete(node, []string{key})
		}
	}
	ifExists := func(c *limited, node string, keys []string) {
		for _, key := range keys {
			_, err := c.Node(node).Delete(c.t.Context(), "t", []string{key}, func(o *kv.WriteOptions) { o.Exists = new(true) })
			require.NoError(c.t, err)
		}
	}
	for name, tt := range map[string]struct {
		options kv.TableOptions
		remove  func(c *limited, node string, keys []string)
	}{
		"DEL":          {kv.TableOptions{Type: kv.Redis}, oneByOne},
		"FLUSHDB":      {kv.TableOptions{Type: kv.Redis}, clearTable},
		"order home":   {kv.TableOptions{Order: kv.HomeOrder}, (*limited).remove},
		"clear":        {kv.TableOptions{Order: kv.HomeOrder}, clearTable},
		"conditionals": {kv.TableOptions{}, ifExists},
	} {
		for _, order := range [][]string{{"a", "b"}, {"b", "a"}} {
			t.Run(name+" at "+order[0], func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := openLimited(t, tt.options, smallLimit, smallLimit)
					isolate(c.Cluster)
					c.Pass(3 * time.Second)
					keys := map[string][]string{"a": c.fill("a"), "b": c.fill("b")}
					c.Net().Heal()
					c.awaitExhausted("a", "b")
					c.awaitExhausted("b", "a")
					c.Pass(time.Second)

					for _, node := range order {
						tt.remove(c, node, slices.DeleteFunc(keys[node], func(key string) bool {
							_, err := c.Node(node).Get(t.Context(), "t", key)
							return err != nil // the other node has cleared it
						}))
					}
					c.requireAcceptsSoon("a")
					c.Converge()
					require.Equal(t, 1, info(t, c.Node("b"), "t").Keys)
				})
			})
		}
	}
}

func TestMemberWithRoomBecomesTheHomeInsteadOfOneThatLacksData(t *testing.T) {
	for small, limits := range map[string][]int64{"a": {smallLimit, 0}, "b": {0, smallLimit}} {
		synctest.Test(t, func(t *testing.T) {
			c, large := openLimited(t, kv.TableOptions{Type: kv.Redis}, limits...), map[string]string{"a": "b", "b": "a"}[small]
			isolate(c.Cluster)
			c.Pass(3 * time.Second)
			var keys []string
			for i := range 1000 {
				keys = append(keys, strconv.Itoa(i))
				require.NoError(t, c.put(large, keys[i], fillBytes))
			}
			c.Net().Heal()
			c.awaitExhausted(large, small)
			c.Pass(time.Second)
			for _, name := range c.Names() {
				require.Equal(t, large, info(t, c.Node(name), "t").Home)
			}
			c.redisDelete(small, keys[:400])
			c.redisDelete(large, keys[400:])
			c.requireAcceptsSoon(small)
		})
	}
}

func TestExhaustedNodeCatchesUpWithDeletesThatItHasMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openLimited(t, kv.TableOptions{}, 0, smallLimit)
		old := c.write("old", 350)
		isolate(c.Cluster)
		c.Pass(3 * time.Second)
		added := c.write("new", 700)
		c.Net().Heal()
		c.awaitExhausted("a", "b")
		c.requireStaysStalled()

		isolate(c.Cluster)
		c.Pass(3 * time.Second)
		c.remove("a", slices.Concat(old, added[:400]))
		c.Net().Heal()
		require.Less(t, c.Await("b has room", func() bool { return !c.member("b", "b").MemoryFull }), 10*time.Second)
		c.Converge()
		require.Equal(t, 300, info(t, c.Node("b"), "t").Keys)
	})
}

func TestExhaustedNodeAcknowledgesNothingThatItSkips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openLimited(t, kv.TableOptions{}, 0, smallLimit)
		require.ErrorIs(t, c.put("a", "large", 6<<20), kv.ErrNotAcknowledged)
		require.Zero(t, info(t, c.Node("b"), "t").Keys)
		require.True(t, c.member("a", "b").MemoryExhausted)

		c.remove("a", []string{"large"})
		c.requireAcceptsSoon("a")
	})
}

func TestNodeThatIsTooSmallJoinsOnceThereIsRoom(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openLimited(t, kv.TableOptions{}, 0)
		keys := c.write("k", 1000)
		b := c.start("b", smallLimit)
		c.awaitExhausted("a", "b")
		c.requireStaysStalled()
		require.False(t, b.Ready())
		require.ErrorIs(t, c.put("a", "new", 1), kv.ErrMemoryFull)

		c.remove("a", keys[300:])
		c.requireAcceptsSoon("a")
		c.Await("b is ready", b.Ready)
		require.Equal(t, 301, info(t, b, "t").Keys)
	})
}

func TestStandaloneNodeTakesOnlyWhatFitsBesideItsOwnData(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openLimited(t, kv.TableOptions{}, 0, 0)
		theirs := c.write("k", 380)
		c.Net().Cut([]string{"c"}, []string{"a", "b"})
		limit := memlimit.New(smallLimit)
		alone := c.Start("c", func(cfg *engine.Config) { cfg.Memory, cfg.ExpectPeers = limit, false })
		require.NoError(t, alone.AwaitReady(t.Context()))
		create(t, alone, "t", "")
		own := c.fill("c")

		c.Net().Heal()
		c.awaitExhausted("a", "c")
		c.Pass(5 * time.Second)
		require.False(t, c.Node("c").Ready())
		require.LessOrEqual(t, limit.Refresh(), limit.DataShareWithReserve())

		c.remove("a", theirs[20:])
		c.Await("c is ready", func() bool { return c.Node("c").Ready() })
		c.Converge()
		require.Equal(t, 20+len(own), info(t, c.Node("a"), "t").Keys)
	})
}

func TestNodeRestartsWithDataAboveItsLimit(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openLimited(t, kv.TableOptions{}, 0, 0)
		keys := c.write("k", 1000)
		before := c.limits["b"].Refresh()
		c.limits["b"].Set(smallLimit)
		require.NoError(t, c.Restart("b").AwaitReady(t.Context()))
		c.awaitExhausted("a", "b")
		require.InEpsilon(t, before, c.limits["b"].Refresh(), 0.05, "the earlier incarnation is not counted")

		c.remove("b", keys[100:])
		c.requireAcceptsSoon("b")
		c.Crash("b")
		require.Zero(t, c.limits["b"].Refresh())
	})
}

func TestRestoreIsRefusedBeforeItDropsAnything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, replace := openLimited(t, kv.TableOptions{}, smallLimit, smallLimit), func(o *kv.RestoreOptions) { o.Mode = kv.RestoreReplace }
		a, keys := c.Node("a"), c.fill("a")
		var backup bytes.Buffer
		require.NoError(t, a.Backup(t.Context(), &backup))
		_, err := a.Restore(t.Context(), bytes.NewReader(backup.Bytes()), replace)
		require.NoError(t, err, "the backup of a full cluster fits into that cluster")

		c.remove("a", keys[10:])
		c.limits["a"].Set(smallLimit / 2)
		_, err = a.Restore(t.Context(), bytes.NewReader(backup.Bytes()), replace)
		require.ErrorIs(t, err, kv.ErrMemoryFull)
		require.Equal(t, 10, info(t, a, "t").Keys)
	})
}

func TestIndexIsCountedAndBuiltOnlyIfItFits(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openLimited(t, kv.TableOptions{}, 0, 0), t.Context()
		elements := make([]string, 200)
		for i := range elements {
			elements[i] = strconv.Itoa(i)
		}
		for i := range 400 {
			require.NoError(t, c.Node("a").Set(ctx, "t", fmt.Sprint("key", i), []byte(`{"tags":[`+strings.Join(elements, ",")+`]}`)))
		}
		b, each := c.Node("b"), kv.Index{Field: "tags", Each: true}
		c.limits["b"].Set(smallLimit / 2)
		c.Pass(time.Second)
		_, err := b.AddIndex(ctx, "t", each)
		require.ErrorContains(t, err, "the index needs about")

		_, err = c.Node("a").AddIndex(ctx, "t", each)
		require.NoError(t, err)
		c.Pass(time.Second)
		require.True(t, c.member("a", "b").MemoryFull)
		require.False(t, info(t, b, "t").Indexes[0].Ready)
		require.InEpsilon(t, c.limits["b"].DataShareWithReserve(), c.limits["b"].Refresh(), 0.02)

		c.limits["b"].Set(4 * smallLimit)
		c.requireAcceptsSoon("a")
		c.Pass(time.Second)
		require.True(t, info(t, b, "t").Indexes[0].Ready)
		require.InEpsilon(t, info(t, b, "t").Indexes[0].Bytes, c.limits["b"].Usage()[memlimit.Indexes], 0.01)
	})
}

func TestLogForAnAbsentMemberIsBoundedForTheNode(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openLimited(t, kv.TableOptions{}, memlimit.MinBytes, 0, 0)
		c.Net().Cut([]string{"c"}, []string{"a", "b"})
		c.Pass(3 * time.Second)
		kvs := make([]kv.KV, 14_000)
		for i := range kvs {
			kvs[i].Key = fmt.Sprintf("%01000d", i)
		}
		for batch := range slices.Chunk(kvs, 1000) {
			_, err := c.Node("a").Put(t.Context(), "t", batch)
			require.NoError(t, err)
		}
		c.Pass(time.Second)
		watchHistory := c.limits["a"].Scale(changes.MaxBytes)
		require.InEpsilon(t, memlimit.MinBytes/32+watchHistory, c.limits["a"].Usage()[memlimit.Caches], 0.05)
		require.Greater(t, c.limits["b"].Usage()[memlimit.Caches], int64(24<<20), "without a limit")

		c.Converge()
		require.Equal(t, len(kvs), info(t, c.Node("c"), "t").Keys)
	})
}
