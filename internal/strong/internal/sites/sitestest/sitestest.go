// Package sitestest enumerates small clusters, for tests of placement.
package sitestest

import (
	"iter"
	"maps"
	"strconv"
)

// Assignments yields every way to divide some nodes into sites, apart from the names of the sites. Each
// letter is a node. The first one is always in the default site.
func Assignments(nodes string) iter.Seq[map[string]string] {
	return func(yield func(map[string]string) bool) { assign(nodes, 0, map[string]string{}, yield) }
}

func assign(nodes string, numSites int, siteOf map[string]string, yield func(map[string]string) bool) bool {
	if nodes == "" {
		return yield(siteOf)
	}
	for site := range numSites + 1 {
		next := maps.Clone(siteOf)
		if site > 0 {
			next[nodes[:1]] = strconv.Itoa(site)
		}
		if !assign(nodes[1:], max(numSites, site+1), next, yield) {
			return false
		}
	}
	return true
}

// Subsets returns all sets of one of the given sizes.
func Subsets(nodes string, sizes ...int) (all []string) {
	for bits := range 1 << len(nodes) {
		var set []byte
		for i := range len(nodes) {
			if bits>>i&1 == 1 {
				set = append(set, nodes[i])
			}
		}
		for _, size := range sizes {
			if len(set) == size {
				all = append(all, string(set))
			}
		}
	}
	return all
}

// Count returns how many of the nodes each site has.
func Count(siteOf map[string]string, nodes string) map[string]int {
	counts := map[string]int{}
	for _, node := range nodes {
		counts[siteOf[string(node)]]++
	}
	return counts
}

// Majority returns the site that has most of the nodes, or "none".
func Majority(siteOf map[string]string, nodes string) string {
	for site, n := range Count(siteOf, nodes) {
		if 2*n > len(nodes) {
			return site
		}
	}
	return "none"
}
