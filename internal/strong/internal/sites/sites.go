// Package sites decides how the voters of the main Raft groups are spread over sites. A site is a set
// of nodes that can fail together, and a group survives its loss if the other sites have a majority.
//
//   - With three sites or more, no site has a majority. If five voters cannot be placed like that,
//     there are three.
//   - With two sites, one has the majority whatever is done. It keeps it for as long as it has two
//     nodes, so that operators can rely on which site may be lost. Shards follow it.
//   - Otherwise the sites have as nearly equal numbers of voters as their sizes allow.
//
// The package is pure. The bootstrap and package seats apply it.
package sites

import (
	"slices"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

// Map gives the site of each node by name. The nodes that it lacks are in the default site, so a nil
// Map is a cluster without sites.
type Map map[string]string

// Count returns how many of the nodes are in a site.
func (m Map) Count(nodes []shard.Address, site string) (n int) {
	for _, a := range nodes {
		if m[a.Node] == site {
			n++
		}
	}
	return n
}

// Largest returns the site with the most nodes, and their number. On a tie, the earlier node decides.
func (m Map) Largest(nodes []shard.Address) (site string, size int) {
	for _, a := range nodes {
		if n := m.Count(nodes, m[a.Node]); n > size {
			site, size = m[a.Node], n
		}
	}
	return site, size
}

// Majority returns the site that has a majority of the voters, if there is one.
func (m Map) Majority(voters []shard.Address) (site string, ok bool) {
	site, size := m.Largest(voters)
	return site, 2*size > len(voters)
}

// Voters chooses three or five voters among the candidates, and prefers the earlier ones. So voters
// that come first, and are spread well, are chosen again. previous are the voters so far.
//
// It returns nil if there is nothing to spread: the candidates are in one site, or fewer than three.
func (m Map) Voters(candidates, previous []shard.Address) []shard.Address {
	var names []string
	for _, a := range candidates {
		if !slices.Contains(names, m[a.Node]) {
			names = append(names, m[a.Node])
		}
	}
	switch {
	case len(names) < 2 || len(candidates) < 3:
		return nil
	case len(names) == 2:
		return m.votersInTwoSites(candidates, previous)
	}
	five := m.inTurn(candidates, 5)
	if _, hasMajority := m.Majority(five); len(five) == 5 && !hasMajority {
		return five
	}
	return m.inTurn(candidates, 3)
}

func (m Map) votersInTwoSites(candidates, previous []shard.Address) []shard.Address {
	main, ok := m.Majority(previous)
	if !ok || len(previous) < 3 || m.Count(candidates, main) < 2 {
		main, _ = m.Largest(candidates)
	}
	inMain := slices.DeleteFunc(slices.Clone(candidates), func(a shard.Address) bool { return m[a.Node] != main })
	others := slices.DeleteFunc(slices.Clone(candidates), func(a shard.Address) bool { return m[a.Node] == main })
	if len(inMain) >= 3 && len(candidates) >= 5 {
		return m.inTurn(slices.Concat(inMain, others), 5)
	}
	return m.inTurn(slices.Concat(inMain, others), 3)
}

// inTurn takes up to n candidates: one from each site, then a second from each, and so on.
func (m Map) inTurn(candidates []shard.Address, n int) (chosen []shard.Address) {
	for round := range n {
		for i, a := range candidates {
			if len(chosen) < n && m.Count(candidates[:i], m[a.Node]) == round {
				chosen = append(chosen, a)
			}
		}
	}
	return chosen
}
