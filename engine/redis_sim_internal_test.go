package engine

// A deterministic simulation of a Redis table.
//
// Real engines run on a virtual clock, network and disks. Clients and the effect runBatches are
// coroutines, so a slow script can be suspended between its reads and its commit while its node keeps
// stepping. The oracle of package sim follows single writes. This one checks what Redis clients are told:
//
//   - Always: a batch is applied at most once, and never after a definite error. A client reads its own
//     writes, and is answered in time. In the end the nodes agree, counters and sets have all acknowledged
//     changes, and no garbage is left.
//   - Unless the network splits or a node crashes: an INCR sees all that were acknowledged before it began.
//   - While no running node is suspected either: there is one grant, a lock has one holder, the replies to
//     INCR are unique, and transfers keep their sum.
//   - If nodes only stop gracefully: no client is left in doubt.
//
// With a handler of whole values (redis_whole_sim_internal_test.go), a number that clients read and write back has
// all their changes too, and no command fails with CONFLICT.
//
// To replay a history: go test ./engine -run NAME -redis.first SEED -redis.histories 1 -redis.trace

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/replaytest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

var (
	seedFirst = flag.Int("redis.first", 1, "the seed of the first history of a Redis table")
	seedCount = flag.Int("redis.histories", 0, "the number of histories of a Redis table in each test")
	seedTrace = flag.Bool("redis.trace", false, "print each history of a Redis table")
)

// simPromise is how much clients can rely on. Each includes those before it.
type simPromise int

const (
	promiseMerged simPromise = iota
	promiseOrdered
	promiseExclusive
	promiseCertain
)

// simProfile is one kind of history.
type simProfile struct {
	promise    simPromise
	isLossless bool
	// largeBytes, unless it is 0, replaces redis.LargeBytes.
	largeBytes int
	// isWhole gives the table the handler simMerger, with kv.MergeWhole.
	isWhole bool
	faults  []func(*simWorld)
	// expected lists what must happen at least once in two histories, besides what all profiles expect.
	expected []string
}

func TestRedisHistoriesWhileNodesJoinAndLeave(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 80, simProfile{
		promise:  promiseExclusive,
		faults:   []func(*simWorld){(*simWorld).join, (*simWorld).join, (*simWorld).resign, (*simWorld).pauseBriefly},
		expected: []string{"join", "resignation", "short pause", "lost frame", "stale batch"},
	})
}

// A node that stops sends its last writes only once. If those frames are lost, it has crashed.
func TestRedisHistoriesWhileNodesRestart(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 10, simProfile{
		promise: promiseExclusive, isLossless: true,
		faults:   []func(*simWorld){(*simWorld).join, (*simWorld).restart, (*simWorld).restart, (*simWorld).pauseBriefly},
		expected: []string{"join", "restart", "short pause"},
	})
}

func TestRedisHistoriesWithGracefulStopsLeaveNoClientInDoubt(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 10, simProfile{
		promise: promiseCertain, isLossless: true,
		faults:   []func(*simWorld){(*simWorld).finishAndRestart},
		expected: []string{"graceful stop"},
	})
}

func TestRedisHistoriesWithLongPauses(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 10, simProfile{
		promise:  promiseOrdered,
		faults:   []func(*simWorld){(*simWorld).join, (*simWorld).pauseLong},
		expected: []string{"join", "long pause", "lost frame", "in doubt"},
	})
}

func TestRedisHistoriesWithCrashes(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 10, simProfile{
		faults:   []func(*simWorld){(*simWorld).join, (*simWorld).crash, (*simWorld).crash, (*simWorld).restart},
		expected: []string{"join", "crash", "restart", "lost frame", "in doubt"},
	})
}

func TestRedisHistoriesWithNetworkSplits(t *testing.T) {
	testsize.SkipUnderRace(t)
	runRedisHistories(t, 20, splitProfile())
}

func splitProfile() simProfile {
	return simProfile{
		faults: []func(*simWorld){
			(*simWorld).join, (*simWorld).split, (*simWorld).cutOneWay, (*simWorld).pauseLong, (*simWorld).restart, (*simWorld).crashWithDisk,
		},
		expected: []string{"join", "network split", "one-way cut", "long pause", "restart", "lost frame", "in doubt", "siblings", "garbage"},
	}
}

func TestRedisSeedReplays(t *testing.T) {
	testsize.SkipUnderRace(t)
	replaytest.Check(t, func(seed uint64, trace io.Writer) {
		runRedisHistory(t, int(seed), splitProfile(), map[string]int{}, trace)
	})
}

func runRedisHistories(t *testing.T, full int, p simProfile) {
	t.Helper()
	histories, counts := cmp.Or(*seedCount, testsize.Pick(1, full)), map[string]int{}
	for i := range histories {
		runRedisHistory(t, *seedFirst+i, p, counts, nil)
	}
	t.Log(counts)
	always := []string{"delayed frame", "duplicated frame", "slow script", "lock taken", "lock refused", "transfer", "aborted transfer", "removed member"}
	for _, what := range append(always, p.expected...) {
		require.GreaterOrEqual(t, counts[what], histories/2, "too rare: %s", what)
	}
	require.GreaterOrEqual(t, counts["disk write"], histories/3)
	require.LessOrEqual(t, counts["disconnected by chance"], 1+histories/10)
	require.Greater(t, counts["acknowledged"], 2*(counts["in doubt"]+counts["refused"]))
}

func runRedisHistory(t *testing.T, seed int, p simProfile, counts map[string]int, trace io.Writer) {
	t.Helper()
	t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { // stops the real clock, by which contexts have their deadlines
			w := newSimWorld(t, seed, p, counts)
			defer w.close()
			w.out = cmp.Or(trace, w.out)
			w.startCluster()
			w.injectFaults()
			w.checkEnd()
		})
	})
}
