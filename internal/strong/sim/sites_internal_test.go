package sim

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/internal/sites/sitestest"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// setSites divides the nodes into sites, which are listed like "ab cd e" and named after their first nodes.
func (w *world) setSites(groups string) {
	w.sites = map[string]string{}
	for site := range strings.FieldsSeq(groups) {
		for _, name := range site {
			w.sites[string(name)] = site[:1]
		}
	}
}

// withSites runs a scenario in which every node has an autopilot, and a table has two shards.
func withSites(t *testing.T, groups string, script func(context.Context, *shardScenario)) {
	t.Helper()
	withNodes(t, make([]strong.Config, len(strings.ReplaceAll(groups, " ", ""))), func(base *scenario) {
		ctx := t.Context()
		base.setSites(groups)
		base.bootstrap(ctx, shard.Rules{}, base.nodes[0])
		base.converge()
		for _, n := range base.nodes {
			base.spawn(func() { base.runAutopilot(n) })
		}
		delays := sharddelay.Delays{Cooldown: time.Hour, LoadWindow: time.Minute, Retire: 10 * time.Second, Long: long, Short: short}
		c := startShardCluster(ctx, base.world, sharding.Config{Delays: delays})
		s := &shardScenario{base, c, c.all[0]}
		require.NoError(t, s.store().CreateTable(ctx, shardedTable, kv.TableOptions{Shards: kv.ShardPolicy{Max: 4}}))
		s.sleep(time.Second)
		s.split(ctx, "x")
		script(ctx, s)
	})
}

// majorities returns the sites that have the majorities of the main shard and of the two others.
func (s *shardScenario) majorities(ctx context.Context) string {
	var main strings.Builder
	configuration := s.via.status(strong.Data).Roster
	for _, m := range configuration.Members {
		if configuration.Votes(m.ID) {
			main.WriteString(m.Node)
		}
	}
	all := []string{sitestest.Majority(s.sites, main.String())}
	shards, _ := s.store().Shards(ctx, shardedTable) // the caller tries again
	for _, x := range shards {
		var voters strings.Builder
		for _, c := range x.Copies {
			voters.WriteString(c.Node)
		}
		if all = append(all, sitestest.Majority(s.sites, voters.String())); x.Activity+x.Problem != "" {
			return "moving"
		}
	}
	return strings.Join(all, " ")
}

func (s *shardScenario) awaitMajorities(ctx context.Context, site string, d time.Duration) {
	s.t.Helper()
	want := site + " " + site + " " + site
	s.within(d, func() bool {
		s.sleep(time.Second)
		return s.majorities(ctx) == want
	})
	require.Equal(s.t, want, s.majorities(ctx))
}

// writeWithout stops some nodes, and writes to the main shard and to the others.
func (s *shardScenario) writeWithout(ctx context.Context, nodes string) {
	s.t.Helper()
	for _, name := range nodes {
		s.named(string(name)).crash()
	}
	require.NoError(s.t, s.store().CreateTable(ctx, "without-"+nodes, kv.TableOptions{}))
	s.set(ctx, "a="+nodes+" x="+nodes)
}

func (s *shardScenario) startAll() {
	for _, n := range s.nodes {
		n.start()
	}
}

func TestFirstVotersAreSpreadOverTheSites(t *testing.T) {
	t.Parallel()
	for groups, voters := range map[string]string{"abc d e": "ade", "ab cd e": "abcde"} {
		withNodes(t, make([]strong.Config, 5), func(s *scenario) {
			s.setSites(groups)
			s.bootstrap(t.Context(), shard.Rules{}, s.nodes[0])
			require.Len(t, s.seats, 5)
			for _, seat := range s.seats {
				require.Equal(t, strings.Contains(voters, seat.Node), seat.Votes, groups)
			}
		})
	}
}

func TestAnyOfThreeSitesMayBeLostAndGetsItsSeatsBack(t *testing.T) {
	t.Parallel()
	withSites(t, "abc d e", func(ctx context.Context, s *shardScenario) {
		require.True(t, s.vote("ade"), "five voters would give one site a majority")
		s.awaitMajorities(ctx, "none", 0)
		s.writeWithout(ctx, "e")
		s.awaitMajorities(ctx, "a", 2*long)
		s.startAll()
		s.awaitMajorities(ctx, "none", 2*long)
		s.via = s.cluster.all[4]
		s.writeWithout(ctx, "abc")
		require.Equal(t, "a=abc x=abc", s.dump(ctx))
	})
}

func TestShardsFollowTheMajorityOfTheVotersAndChangesOfSites(t *testing.T) {
	t.Parallel()
	withSites(t, "ab cd", func(ctx context.Context, s *shardScenario) {
		s.awaitMajorities(ctx, "a", 0)
		s.choose(s.presentAt(s.leader()), "a", "c", "d")
		s.awaitMajorities(ctx, "c", long)
		s.via = s.cluster.all[2]
		s.writeWithout(ctx, "ab")
		s.startAll()
		s.choose(nil)
		s.setSites("a b cd")
		s.awaitMajorities(ctx, "none", 2*long)
		require.Equal(t, "a=ab x=ab", s.dump(ctx))
	})
}

func TestShardHistoriesWithSitesThatChange(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	t.Parallel()
	for seed := range uint64(8) {
		w := newWorld(seed, nil)
		w.run(func() {
			change := func() { w.setSites(pick(w, "ab cde", "ace bd", "ab cd e", "a b cde", "abcde")) }
			change()
			w.after(w.upTo(shardFaultTime), change)
			newHistory(w, Options{Nodes: 5}).playShards(context.WithoutCancel(t.Context()))
		})
		require.NoError(t, w.err, "seed %d", seed)
	}
}

func TestStallsBetweenDistantSitesCauseNoElection(t *testing.T) {
	t.Parallel()
	cluster(t, 3, strong.Config{RoundTrip: new(func() time.Duration { return 200 * ms })}, func(s *scenario) {
		s.net.latency = 100 * ms // in each direction, give or take half
		terms := len(s.ledTerms)
		for end := s.now + testsize.Pick(time.Minute, 4*time.Minute); s.now < end; s.sleep(s.upTo(3 * time.Second)) {
			stalled := pick(s.world, s.nodes...)
			for _, other := range s.nodes {
				s.hold(stalled, other, 1500*ms)
				s.hold(other, stalled, 1500*ms)
			}
			s.sleep(1500 * ms)
			s.put(pick(s.world, s.nodes...), "k", "v")
		}
		require.Len(t, s.ledTerms, terms)

		leader, other := s.leader(), s.follower(0)
		s.net.isolate(leader, time.Minute)
		require.True(t, s.within(15*time.Second, func() bool { return s.tryPut(other, "k", "v") == nil }))
		require.True(t, s.within(5*time.Second, func() bool { return !leader.status(strong.Data).Leads() }))
	})
}

func TestLeaderWithALongTimeoutKeepsFollowersWithAShortOne(t *testing.T) {
	t.Parallel()
	var slow *node
	configs := make([]strong.Config, 3)
	for i := range configs {
		configs[i].RoundTrip = new(func() time.Duration {
			if slow != nil && slow.index == i {
				return time.Second
			}
			return 0
		})
	}
	withNodes(t, configs, func(s *scenario) {
		s.begin(shard.Rules{})
		terms := len(s.ledTerms)
		slow = s.leader()
		s.sleep(20 * time.Second)
		require.Len(t, s.ledTerms, terms)
	})
}
