package registry

import (
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// countsOf returns the number of replicas of each other member that could take more.
func countsOf(members []kv.Member, reports map[string]report) (counts []int) {
	for _, m := range members {
		if !m.Self && m.Connected && m.Ready && m.HTTP != "" {
			counts = append(counts, len(reports[m.Incarnation.String()].replicas))
		}
	}
	return counts
}

// hasTooMany reports whether a core should give up a replica: it has more than the mean, and two more
// than some other core. Moves end when no two cores differ by more than one. A threshold above the
// mean would not achieve that: with two, it would accept 3, 3 and 0 replicas.
func hasTooMany(own int, others []int) bool {
	sum := 0
	for _, n := range others {
		sum += n
	}
	return own*len(others) > sum && own >= slices.Min(others)+2
}
