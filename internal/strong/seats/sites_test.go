package seats_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sites/sitestest"
	"github.com/kvnode/kvnode/internal/strong/seats"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// longRounds is the Long timeout, in rounds of one second.
const longRounds = 3

// group is a Raft group that makes each change at once. Its nodes are letters.
type group struct {
	t         *testing.T
	autopilot *seats.Autopilot
	siteOf    map[string]string
	config    shard.Configuration
	now       time.Duration
}

func newGroup(t *testing.T, siteOf map[string]string, nodes, voters string) *group {
	t.Helper()
	g := &group{t: t, autopilot: seats.NewAutopilot(seats.Timeouts{Long: longRounds * time.Second, Short: time.Second}), siteOf: siteOf}
	var seating shard.Seating
	for _, n := range nodesOf(nodes) {
		seating.Seats = append(seating.Seats, shard.Seat{Address: n.Address, Votes: strings.Contains(voters, n.Node)})
	}
	g.adopt(seating)
	g.autopilot.SetSites(siteOf)
	return g
}

func nodesOf(names string) (all []seats.Node) {
	for _, name := range names {
		all = append(all, seats.Node{Node: string(name), Disc: uint64(name)})
	}
	return all
}

func (g *group) adopt(s shard.Seating) {
	g.config = shard.Configuration{IsFixed: s.IsFixed}
	for _, seat := range s.Seats {
		if g.config.Members = append(g.config.Members, shard.Member{Seat: seat, ID: seat.Disc}); seat.Votes {
			g.config.Voters = append(g.config.Voters, seat.Disc)
		} else {
			g.config.Learners = append(g.config.Learners, seat.Disc)
		}
	}
}

func (g *group) voters() string {
	var names []byte
	for _, id := range slices.Sorted(slices.Values(g.config.Voters)) {
		names = append(names, byte(id))
	}
	return string(names)
}

func (g *group) check(holds bool, rule string) {
	if !holds {
		g.t.Fatalf("%s: voters %s in the sites %v", rule, g.voters(), g.siteOf)
	}
}

func keep(names string, isKept func(name string) bool) string {
	return strings.Join(slices.DeleteFunc(strings.Split(names, ""), func(name string) bool { return !isKept(name) }), "")
}

func (g *group) hasMajority(present string) bool {
	return 2*len(keep(g.voters(), func(name string) bool { return strings.Contains(present, name) })) > len(g.voters())
}

// run lets some rounds pass, and returns how many of them have changed the seats.
func (g *group) run(rounds int, present string) (numChanges int) {
	for range rounds {
		g.now += time.Second
		g.autopilot.See(g.now, nodesOf(present))
		leader := shard.Status{ID: 1, Reign: shard.Leadership{Leader: 1}, Roster: g.config}
		if next, ok := g.autopilot.Next(strong.Status{Shards: map[shard.ID]shard.Status{strong.Data: leader}}, strong.Data); ok {
			g.adopt(next)
			g.check(g.hasMajority(present), "a change keeps a majority")
			numChanges++
		}
	}
	return numChanges
}

// settle waits for the changes, and checks that the result is final and is spread over the sites.
func (g *group) settle(present string) {
	g.run(longRounds+3, present)
	g.check(g.run(2, present) == 0, "the seats settle")
	sizes, votes := sitestest.Count(g.siteOf, present), sitestest.Count(g.siteOf, g.voters())
	if len(sizes) < 2 || len(present) < 3 || strings.Trim(g.voters(), present) != "" {
		return
	}
	roomForFive := 0
	for site, size := range sizes {
		roomForFive += min(size, 2)
		for _, n := range votes {
			g.check(votes[site] == size || votes[site] >= n-1, "the voters are spread evenly")
		}
	}
	majority := sitestest.Majority(g.siteOf, g.voters())
	g.check(len(sizes) == 2 || majority == "none", "none of three sites has a majority")
	wanted := 3
	if len(sizes) > 2 && roomForFive >= 5 || len(sizes) == 2 && sizes[majority] >= 3 && len(present) >= 5 {
		wanted = 5
	}
	g.check(len(g.voters()) == wanted, fmt.Sprint("there are ", wanted, " voters"))
}

// lose makes some nodes absent for a short time, and then for long, after which they return.
func (g *group) lose(nodes string, isLost func(name string) bool) {
	rest := keep(nodes, func(name string) bool { return !isLost(name) })
	if !g.hasMajority(rest) {
		return
	}
	g.check(g.run(longRounds-1, rest) == 0, "a short outage moves nothing")
	g.settle(rest)
	away := g.voters()
	g.run(longRounds, nodes)
	g.check(keep(g.voters(), isLost) == keep(away, isLost), "a node that returns must first prove stable")
	g.settle(nodes)
}

func TestVotersSettleSpreadOverTheSitesFromAnyStart(t *testing.T) {
	t.Parallel()
	for size := 3; size <= testsize.Pick(5, 6); size++ {
		nodes := "abcdef"[:size]
		for siteOf := range sitestest.Assignments(nodes) {
			for _, voters := range sitestest.Subsets(nodes, 1, 2, 3, 4, 5) {
				g := newGroup(t, siteOf, nodes, voters)
				g.settle(nodes)
				if before := sitestest.Majority(siteOf, voters); len(sitestest.Count(siteOf, nodes)) == 2 && len(voters) >= 3 && before != "none" {
					g.check(sitestest.Majority(siteOf, g.voters()) == before, "the majority stays in the site of "+voters)
				}
			}
		}
	}
}

func TestSeatsMoveBackWhenASiteOrNodeReturns(t *testing.T) {
	t.Parallel()
	nodes := testsize.Pick("abcde", "abcdefg")
	for siteOf := range sitestest.Assignments(nodes) {
		g, sizes := newGroup(t, siteOf, nodes, "a"), sitestest.Count(siteOf, nodes)
		g.settle(nodes)
		before := sitestest.Majority(siteOf, g.voters())
		for lost := range strings.SplitSeq(nodes, "") {
			g.lose(nodes, func(name string) bool { return name == lost })
			g.lose(nodes, func(name string) bool { return siteOf[name] == siteOf[lost] })
			g.check(len(sizes) != 2 || sitestest.Majority(siteOf, g.voters()) == before, "the majority stays in its site")
		}
	}
}

// sitesOf returns the sites of nodes that are listed like "ab cd e".
func sitesOf(groups string) map[string]string {
	siteOf := map[string]string{}
	for site := range strings.FieldsSeq(groups) {
		for _, name := range site {
			siteOf[string(name)] = site
		}
	}
	return siteOf
}

func TestNamedVotersStayUntilAVoteMustLeaveItsSite(t *testing.T) {
	t.Parallel()
	g := newGroup(t, sitesOf("abc def"), "abcdef", "abd")
	chosen, err := seats.Choose(g.config, nodesOf("abcdef"), []string{"a", "d", "e"})
	require.NoError(t, err)
	g.adopt(chosen)
	require.Zero(t, g.run(2*longRounds, "abcdef"))
	g.run(2*longRounds, "abcdf")
	require.Equal(t, "adf", g.voters(), "the successor is from the same site")
	require.True(t, g.config.IsFixed)

	g.run(2*longRounds, "def")
	require.Equal(t, "def", g.voters())
	g.settle("abcdef")
	require.Equal(t, "abdef", g.voters())
}

func TestRemovedVoterLeavesTheSitesSpread(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ sites, voters, want string }{
		{"ab ce df", "acd", "acf"},
		{"abc fd e", "abdef", "aef"}, // a, b and c would be a majority
		{"abd cef", "abcde", "abc"},  // c, e and f would be one
	} {
		g := newGroup(t, sitesOf(c.sites), "abcdef", c.voters)
		next, err := seats.WithoutInSites(g.config, nodesOf("abcef"), "d", g.siteOf)
		require.NoError(t, err)
		g.adopt(next)
		require.Equal(t, c.want, g.voters(), c.sites)
	}
}
