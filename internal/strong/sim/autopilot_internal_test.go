package sim

import (
	"flag"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/seats"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

//nolint:gochecknoglobals // a flag of the test binary.
var autopilotSeeds = flag.Uint64("stewards", testsize.Pick[uint64](1, 10), "number of histories in which the autopilot changes the voters")

// The autopilot's timeouts.
const (
	long  = 20 * time.Second
	short = 4 * time.Second
)

// withAutopilots runs a scenario in which every node has an autopilot. The first few nodes
// bootstrap the groups.
func withAutopilots(t *testing.T, seed uint64, initial, nodes int, script func(*scenario)) {
	t.Helper()
	w := newWorld(seed, nil)
	s := &scenario{w, operator{w: w}, t}
	w.run(func() {
		for range initial {
			w.addNode(strong.Config{}).start()
		}
		s.begin(shard.Rules{})
		for range nodes - initial {
			w.addNode(strong.Config{}).start()
		}
		for _, n := range w.nodes {
			w.spawn(func() { s.runAutopilot(n) })
		}
		script(s)
	})
	require.NoError(t, w.err, "seed %d", seed)
}

// runAutopilot runs a new autopilot for each process of a node.
func (s *scenario) runAutopilot(n *node) {
	for ; ; s.sleep(250 * ms) {
		autopilot := seats.NewAutopilot(seats.Timeouts{Long: long, Short: short})
		for p := n.process; p.isUp; s.sleep(250 * ms) {
			autopilot.SetSites(s.sites)
			autopilot.See(p.Now(), s.presentAt(n))
			for _, id := range shards() {
				if next, ok := autopilot.Next(p.core.Status(), id); ok {
					_ = clientWithTimeout(n, id, time.Second).Reseat(s.t.Context(), next) // the next round tries again
				}
			}
		}
	}
}

func (s *scenario) presentAt(n *node) (all []seats.Node) {
	for _, m := range s.nodes {
		if m.isUp && (m == n || s.net.links[m.index][n.index].cut <= s.now) {
			all = append(all, seats.Node{Address: m.core.Status().Address, IsVolatile: m.config.IsVolatile})
		}
	}
	return all
}

// vote reports whether each of the named nodes knows that exactly their current disks are the
// voters of all groups.
func (s *scenario) vote(names string) bool {
	for _, name := range names {
		for _, id := range shards() {
			at := s.named(string(name)).status(id)
			if !at.Roster.IsSettled() || len(at.Roster.Voters) != len(names) || !at.Roster.Votes(at.ID) {
				return false
			}
		}
	}
	return true
}

func (s *scenario) awaitVoters(names string, d time.Duration) {
	if !s.within(d, func() bool { return s.vote(names) }) {
		s.fail("%s do not vote: %+v", names, s.named(names).status(strong.Data).Roster)
	}
}

func (s *scenario) keepVoters(names string, d time.Duration) {
	if s.within(d, func() bool { return len(s.named(names).status(strong.Data).Roster.Outgoing) > 0 }) || !s.vote(names) {
		s.fail("%s do not stay the voters", names)
	}
}

func (s *scenario) choose(present []seats.Node, names ...string) {
	req, err := seats.Choose(s.leader().status(strong.Data).Roster, present, names)
	require.NoError(s.t, err)
	require.NoError(s.t, s.leader().client().Reseat(s.t.Context(), req))
}

func TestShortLivedNodesNeverBecomeVoters(t *testing.T) {
	t.Parallel()
	withAutopilots(t, 1, 1, 3, func(s *scenario) {
		for range 3 {
			s.keepVoters("a", long/2)
			require.Equal(t, "a", s.get(s.named("c"), "hello"))
			s.net.isolate(s.named("a"), 2*short)
			s.put(s.named("a"), "alone", "yes")
			s.sleep(2 * short)
		}
		s.awaitVoters("abc", long+short)
	})
}

func TestVotersGrowToAnOddNumberOfDisks(t *testing.T) {
	t.Parallel()
	withAutopilots(t, 1, 1, 5, func(s *scenario) {
		s.named("b").config.IsVolatile = true
		s.awaitVoters("acd", long+short)
		s.keepVoters("acd", long)
	})
}

func TestChosenVotersAreReplacedLateAndDoNotGrow(t *testing.T) {
	t.Parallel()
	withAutopilots(t, 1, 1, 5, func(s *scenario) {
		s.choose(s.presentAt(s.leader()), "e", "d", "c", "c")
		s.awaitVoters("cde", short)
		s.keepVoters("cde", 2*long)
		s.named("e").crash()
		s.keepVoters("cde", long-time.Second)
		s.awaitVoters("acd", short)
		s.named("e").start()
		s.choose(nil)
		s.awaitVoters("abcde", long+short)
	})
}

func TestAbsentVoterKeepsItsSeatIfNobodyCanTakeIt(t *testing.T) {
	t.Parallel()
	withAutopilots(t, 1, 3, 3, func(s *scenario) {
		s.named("c").crash()
		s.keepVoters("abc", 2*long)
	})
}

func TestChangeThatWaitsForAnAbsentNodeIsCancelled(t *testing.T) {
	t.Parallel()
	withAutopilots(t, 1, 3, 4, func(s *scenario) {
		present := s.presentAt(s.leader())
		s.named("d").crash()
		s.choose(present, "a", "b", "d")
		require.False(t, s.vote("abc"))
		s.awaitVoters("abc", 2*short)
	})
}

func TestAutopilotLosesNoWriteWhileDisksAndNodesAreReplacedUnderFaults(t *testing.T) {
	t.Parallel()
	for seed := range *autopilotSeeds {
		withAutopilots(t, seed, 1, 4, func(s *scenario) {
			faults := &injector{w: s.world, allowed: AllFaults()}
			faults.setFaultRates()
			var written []string
			writer := s.spawn(func() {
				for i := 0; !faults.isOver; i++ {
					if s.sleep(100 * ms); s.tryPut(pick(s.world, s.nodes...), strconv.Itoa(i), "v") == nil {
						written = append(written, strconv.Itoa(i))
					}
				}
			})
			voters := s.storm("abc", "abd", "acd")
			s.named(voters).swapDisk(store.NewMemory(), false)
			voters = s.storm("abc", "abd", "acd", "bcd")
			s.named(voters[1:]).crash()
			others := string(slices.DeleteFunc([]byte("abcd"), func(name byte) bool { return name == voters[1] }))
			s.awaitVoters(others, 2*long)
			faults.end()
			s.join(writer)
			require.Greater(t, len(written), 50, "seed %d", seed)
			for _, name := range written {
				require.Equal(t, "v", s.get(s.named(others), name), "seed %d", seed)
			}
		})
	}
}

// storm injects faults around the time of a change, and returns which of the given sets of voters
// results.
func (s *scenario) storm(outcomes ...string) string {
	s.sleep(s.upTo(long))
	faults := &injector{w: s.world, allowed: AllFaults()}
	s.after(long/2, func() { faults.isOver = true })
	faults.run()
	s.sleep(2 * maxOutage)
	if !s.within(2*long, func() bool { return slices.ContainsFunc(outcomes, s.vote) }) {
		s.fail("none of %v vote", outcomes)
	}
	return outcomes[max(slices.IndexFunc(outcomes, s.vote), 0)]
}
