package sharding

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/strong/internal/sites/sitestest"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// plannerIn returns a planner like base, for other shards, sites and voters of the main shard.
func plannerIn(base *planner, m *shardMap, siteOf map[string]string, mainVoters string) *planner {
	main := *base.mainState
	main.Sites, main.Voters = siteOf, strings.Split(mainVoters, "")
	return newPlanner(&main, m, base.history, base.delays)
}

func namesOf(seats []shard.Seat) string { return strings.ReplaceAll(describeSeats(seats), ", ", "") }

// makeMoves applies the planner's moves to the voters of some shards, until there are none. The first
// voter of each shard leads it.
func makeMoves(t *testing.T, base *planner, connected string, shards []string, siteOf map[string]string, mainVoters string) {
	t.Helper()
	for range 8 * len(shards) {
		next, ok := plannerIn(base, mapOf(connected, shards...), siteOf, mainVoters).nextMove()
		if !ok {
			return
		}
		voters := &shards[next.shard.id-1]
		if next.seats == nil {
			*voters = next.leader.Node + strings.ReplaceAll(*voters, next.leader.Node, "")
			continue
		}
		*voters = namesOf(next.seats)
		if len(*voters) != numCopies || len(strings.Trim(*voters, connected)) > 1 {
			t.Fatalf("a shard moves to %s, while %s are connected", *voters, connected)
		}
	}
	t.Fatalf("the shards %v in the sites %v keep moving", shards, siteOf)
}

func checkSpread(t *testing.T, connected, voters string, siteOf map[string]string, mainVoters string) {
	t.Helper()
	sizes, main := sitestest.Count(siteOf, connected), sitestest.Majority(siteOf, mainVoters)
	isSpread := len(sitestest.Count(siteOf, voters)) == min(len(sizes), numCopies) && strings.Trim(voters, connected) == ""
	if !isSpread || len(sizes) == 2 && sizes[main] >= 2 && sitestest.Majority(siteOf, voters) != main {
		t.Fatalf("a shard is at %s, with the sites %v and the voters %s", voters, siteOf, mainVoters)
	}
}

func TestShardsSettleSpreadOverTheSitesFromAnyStart(t *testing.T) {
	t.Parallel()
	const nodes = "abcde"
	base, triples := plannerAfter(10*time.Minute, mapOf(nodes), kv.ShardPolicy{}), sitestest.Subsets(nodes, 3)
	for siteOf := range sitestest.Assignments(nodes) {
		for _, mainVoters := range triples {
			checkSpread(t, nodes, namesOf(plannerIn(base, mapOf(nodes), siteOf, mainVoters).fill(1, nil)), siteOf, mainVoters)
			for _, start := range triples[:testsize.Pick(1, len(triples))] { // the others differ only in the order of the nodes
				shards := []string{start, start, "abc"}
				makeMoves(t, base, nodes, shards, siteOf, mainVoters)
				for _, voters := range shards {
					checkSpread(t, nodes, voters, siteOf, mainVoters)
				}
			}
		}
	}
}

func TestCopiesAreEvenedOutWithinTheirSites(t *testing.T) {
	t.Parallel()
	siteOf := map[string]string{"c": "eu", "d": "eu", "e": "us"}
	shards := slices.Repeat([]string{"ace"}, 4)
	makeMoves(t, plannerAfter(10*time.Minute, mapOf("abcde"), kv.ShardPolicy{}), "abcde", shards, siteOf, "ace")
	require.Equal(t, "aabbccddeeee", string(slices.Sorted(slices.Values([]byte(strings.Join(shards, ""))))))
}

func TestACopyStaysInItsSiteIfItCan(t *testing.T) {
	t.Parallel()
	siteOf := map[string]string{"b": "eu", "c": "us", "d": "asia", "e": "us"}
	m := mapOf("abde", "abc")
	_, moves := plannerIn(plannerAfter(10*time.Minute-time.Second, m, kv.ShardPolicy{}), m, siteOf, "abd").nextMove()
	require.False(t, moves)
	next, _ := plannerIn(plannerAfter(10*time.Minute, m, kv.ShardPolicy{}), m, siteOf, "abd").nextMove()
	require.Equal(t, "abe", namesOf(next.seats))
}
