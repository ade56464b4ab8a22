package engine

// What network splits, restarts and sites do to Redis values, on the cluster of redis_sim_internal_test.go.

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// do runs commands, again for as long as they are refused, and returns their replies.
func (c *simClient) do(commands ...string) []string {
	for {
		err := c.submit(commands...)
		if !errors.Is(err, kv.ErrOverloaded) && !errors.Is(err, kv.ErrNotReady) {
			c.w.check(promiseMerged, err == nil, "%s cannot run %q: %v", c.n.name, commands, err)
			return scalarsOf(c.result.Replies)
		}
		c.sleep(100 * time.Millisecond)
	}
}

func (n *simNode) do(commands ...string) (replies string) {
	n.w.asClient(n, func(c *simClient) { replies = strings.Join(c.do(commands...), " ") })
	return replies
}

// restart stops a node gracefully, and returns its next incarnation once that serves.
func (n *simNode) restart() *simNode {
	next := n.w.start(n.name, n.disk, n.stop())
	n.w.await("the node serves again", next.servesTable)
	return next
}

func (n *simNode) storedBytes(key string) (size int) {
	for _, v := range n.core.shared.store.tables[simTable].siblings(key) {
		size += len(v.Value)
	}
	return size
}

// cutOff separates some nodes from the others, and returns once all have noticed.
func (w *simWorld) cutOff(isInside func(*simNode) bool) {
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if isInside(a) && !isInside(b) {
				w.cutBothWays(a, b, 1000*time.Hour)
			}
		}
	}
	w.run(3 * time.Second)
}

func (w *simWorld) heal() {
	clear(w.cutUntil)
	w.await("the nodes agree", w.isConverged)
}

func (w *simWorld) awaitCleanup() {
	w.await("the garbage is gone", func() bool { return w.nodes[0].isClean() && w.isConverged() })
}

func TestRestartsDuringASplitLoseNoIncrementAndReviveNoMember(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		work := []string{"INCR n", "HINCRBY h n 1", "SADD s busy"}
		home.do("SADD s removed")
		home = home.restart()
		home.do(work...)
		w.cutOff(func(n *simNode) bool { return n == other })
		home.do("SREM s removed")
		for range 36 {
			other.do(work...)
			home = home.restart()
			home.do(work...)
		}
		w.heal()
		require.Equal(w.t, "73 73 busy", other.do("GET n", "HGET h n", "SMEMBERS s"))

		w.run(3 * time.Second)
		for _, key := range []string{"n", "h", "s"} {
			require.Greater(w.t, home.storedBytes(key), 1400, key)
		}
		home.do(work...)
		for _, key := range []string{"n", "s"} {
			require.Less(w.t, home.storedBytes(key), 1200, "%s keeps the incarnations after the heal", key)
		}
		require.Equal(w.t, "74 74 busy", other.do("GET n", "HGET h n", "SMEMBERS s"))
	})
}

func TestDeleteSparesAKeyThatTheOtherSideCreatedButEndsASession(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisScenario(t, func(w *simWorld, home, other *simNode) {
		home.do("HSET session user ann", "HSET session2 user bob", "INCRBY reset 9")
		w.cutOff(func(n *simNode) bool { return n == other })
		other.do("HSET cart tea 1", "HSET cart2 tea 1", "SET zero 0", "INCR zero", "HSETNX h n 0", "HINCRBY h n 1", "SET reset 0", "INCR reset")
		home.do("HSET cart jam 1", "HSET cart2 jam 1", "MSET zero 0", "INCR zero", "HSETNX h n 0", "HINCRBY h n 1")
		home.do("DEL cart session")
		w.asClient(home, func(c *simClient) {
			_, err := home.engine.Delete(c.newCall(), simTable, []string{"cart2", "session2"})
			require.NoError(w.t, err)
			_, err = home.engine.Put(c.newCall(), simTable, []kv.KV{{Key: "reset", Value: []byte("0")}})
			require.NoError(w.t, err)
		})
		other.do("HSET session seen 1", "HSET session2 seen 1")
		w.heal()
		const want = "tea 1 tea 1 0 2 2 1"
		reads := []string{"HGETALL cart", "HGETALL cart2", "EXISTS session session2", "GET zero", "HGET h n", "GET reset"}
		require.Equal(w.t, want, home.do(reads...))
		w.awaitCleanup()
		require.Equal(w.t, want, other.do(reads...))
	})
}

// runSites starts two sites of some nodes each, 100 ms apart, with a table whose scope is the site.
func runSites(t *testing.T, seed, nodesPerSite int, scenario func(w *simWorld)) {
	t.Helper()
	runSitesWith(t, simProfile{isLossless: true}, seed, nodesPerSite, scenario)
}

func runSitesWith(t *testing.T, p simProfile, seed, nodesPerSite int, scenario func(w *simWorld)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w, sites := newSimWorld(t, seed, p, map[string]int{}), map[string]string{}
		defer w.close()
		w.configure = func(cfg *Config) {
			sites[cfg.Name] = orDefault(sites[cfg.Name], []string{"eu", "us"}[len(sites)%2])
			cfg.Site = sites[cfg.Name]
		}
		for range 2 * nodesPerSite {
			w.startNew(20)
		}
		w.await("all are ready", w.isConverged)
		w.createTable(kv.TableOptions{Type: kv.Redis, Scope: kv.SiteScope})
		for from := range sites {
			for to := range sites {
				if sites[from] != sites[to] {
					w.slowUntil[simLink{from, to}] = 1000 * time.Hour
				}
			}
		}
		scenario(w)
	})
}

func (n *simNode) isInEurope() bool { return n.core.shared.cfg.Site == "eu" }

// drainLedger is what the clients of two sites have been told. Only one site drains.
type drainLedger struct {
	increments, drained int
	// members counts each member up when it is added, and down when it is drained.
	members map[string]int
}

func (l *drainLedger) work(c *simClient) {
	if c.sleep(c.w.upTo(100 * time.Millisecond)); c.n.isInEurope() && c.w.chance(0.2) {
		l.drain(c)
		return
	}
	member := c.w.unique("member")
	c.do("INCR n", "SADD s "+member, "HSET h "+member+" x")
	l.increments++
	l.members[member] += 2
}

func (l *drainLedger) drain(c *simClient) {
	replies := c.do([]string{"GETDEL n", "GETSET n 0"}[c.w.rand.IntN(2)], "SMEMBERS s", "HKEYS h", "DEL s h")
	l.drained += sumOfReplies(replies[0])
	for _, member := range replies[1 : len(replies)-1] {
		l.members[member]--
	}
}

func TestTwoSitesCountWhileOneDrains(t *testing.T) {
	testsize.SkipUnderRace(t)
	for seed := range testsize.Pick(1, 3) {
		runSites(t, seed, 2, func(w *simWorld) {
			l := drainLedger{members: map[string]int{}}
			faults := []func(){w.heal, w.heal, func() { w.cutOff((*simNode).isInEurope) }, func() { w.run(5 * time.Second) }}
			for round := range testsize.Pick(12, 60) {
				for _, n := range w.nodes {
					w.numWorking++
					n.spawn(func(task *simTask) {
						for range 6 {
							l.work(&simClient{simTask: task})
						}
						w.numWorking--
					})
				}
				w.await("the clients are done", func() bool { return w.numWorking == 0 })
				if w.nodes[0].restart(); round%3 == 1 {
					faults[w.rand.IntN(len(faults))]()
				}
			}
			w.heal()
			require.Less(w.t, w.nodes[0].storedBytes("n"), 6000)
			w.asClient(w.nodes[0], l.drain)
			require.Equal(w.t, l.increments, l.drained, "seed %d", seed)
			for member, left := range l.members {
				require.Zero(w.t, left, "seed %d: %s", seed, member)
			}
			w.nodes[0].do("DEL n")
			w.awaitCleanup()
			require.Empty(w.t, w.nodes[0].storedKeys())
		})
	}
}

func TestEmptyValueStaysUntilTheOtherSitesConcurrentWriteHasArrived(t *testing.T) {
	testsize.SkipUnderRace(t)
	runSites(t, 1, 1, func(w *simWorld) {
		eu, us := w.nodes[0], w.nodes[1]
		eu.do("INCRBY n 5", "SADD s old")
		w.heal()
		w.dropped = frameMutations
		us.do("INCR n", "SADD s new")
		w.dropped = frameChunk // so repair does not deliver them either
		eu.do("DEL n s")
		w.run(8 * time.Second)
		w.dropped = 0
		w.heal()
		require.Equal(w.t, "1 new", eu.do("GET n", "SMEMBERS s"))
	})
}

func TestOnlyMergesThatDiscardSomethingReachTheJournalOfASite(t *testing.T) {
	testsize.SkipUnderRace(t)
	runSites(t, 1, 1, func(w *simWorld) {
		w.cutOff((*simNode).isInEurope)
		for _, n := range w.nodes {
			n.do("INCR n", fmt.Sprintf("HSET cart %s 1", n.name), "SET motto "+n.name)
		}
		w.heal()
		conflicts := w.nodes[0].core.shared.listed(kv.JournalOptions{})
		require.Len(w.t, conflicts, 1)
		require.Equal(w.t, "motto", conflicts[0].Key)
		require.GreaterOrEqual(w.t, w.nodes[0].core.shared.store.tables[simTable].counts.routineMerges.Load(), uint64(2))
	})
}
