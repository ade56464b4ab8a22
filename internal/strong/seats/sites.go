package seats

// Sites.
//
// Package sites says how the voters should be spread. Votes move for that reason only while every voter
// is present, and only to learners that have been present for the Long timeout. So a short outage of a
// site moves nothing, and a site that returns gets its votes back once it has proved stable.
//
// Voters that an operator has named stay where they are, and a successor from the same site keeps that
// choice. If a vote has to leave its site, the choice ends, since nothing else would bring the vote back.

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

// SetSites tells the autopilot the site of each node, by name. It is for internal use.
func (ap *Autopilot) SetSites(siteOf map[string]string) { ap.sites = siteOf }

// successorOf returns the first of the successors that is in a voter's site, or else the first one in
// a site with the fewest voters.
func (p *plan) successorOf(voter shard.Address, successors []Node) shard.Address {
	voters := p.voters()
	rank := func(n Node) int {
		if site := p.sites[n.Node]; site != p.sites[voter.Node] {
			return p.sites.Count(voters, site)
		}
		return -1
	}
	return slices.MinFunc(successors, func(a, b Node) int { return cmp.Compare(rank(a), rank(b)) }).Address
}

// spread chooses the voters among the current ones and some learners, unless a voter is absent. It reports
// whether these nodes are enough to be spread. previous decides which of two sites has the majority.
func (p *plan) spread(learners []Node, previous []shard.Address) bool {
	candidates := p.voters()
	isComplete := !slices.ContainsFunc(candidates, func(a shard.Address) bool {
		return !slices.ContainsFunc(p.present, func(n Node) bool { return n.Address == a })
	})
	for _, n := range learners {
		candidates = append(candidates, n.Address)
	}
	chosen := p.sites.Voters(candidates, previous)
	if chosen != nil && isComplete {
		for _, a := range candidates {
			p.seat(a).Votes = slices.Contains(chosen, a)
		}
	}
	return chosen != nil
}
