package torture

import (
	"maps"
	"strings"
)

// shardFlags shortens the delays of sharded tables. A node that is down for the length of an outage
// then loses its copies to other nodes, and emptied shards retire during the run.
func shardFlags() []string {
	return []string{"--test-shard-delays", "cooldown=2s,retire=30s,long=4s,short=2s"}
}

// The names under which changes of shards are counted.
const (
	countSplits    = "splits"
	countMerges    = "merges"
	countMoves     = "moves"
	countWithdrawn = "splits and merges withdrawn"
)

// shardChangeOf returns the change of shards that a log line reports, if any.
func shardChangeOf(line string) (string, bool) {
	_, attributes, ok := strings.Cut(line, `msg="sharded tables"`)
	if !ok {
		return "", false
	}
	names := map[string]string{"split": countSplits, "merged": countMerges, "moving": countMoves, "withdrawn": countWithdrawn}
	name, ok := names[field(attributes, "event")]
	return name, ok
}

// shardChanges counts the changes of shards that the nodes have logged.
func (c *cluster) shardChanges() map[string]int {
	counts := map[string]int{countSplits: 0, countMerges: 0, countMoves: 0}
	for _, n := range c.nodes {
		n.mu.Lock()
		for _, name := range n.shardChanges {
			counts[name]++
		}
		n.mu.Unlock()
	}
	return counts
}

// shardCounts returns Report.Shards.
func (r *run) shardCounts(w strongWorkloads) map[string]int {
	counts := r.cluster.shardChanges()
	maps.Copy(counts, w.sharded.Counts())
	return counts
}

// lacks returns what has happened too rarely for the checks to be meaningful. One split and one merge
// in the whole run suffice, since the faults of an episode may prevent them all.
func (r *run) lacks(w strongWorkloads) []string {
	all, changes := w.plain.Lacks(), r.cluster.shardChanges()
	for _, what := range w.sharded.Lacks() {
		all = append(all, what+" in the sharded table")
	}
	for _, what := range []string{countSplits, countMerges} {
		if changes[what] == 0 {
			all = append(all, "shard "+what)
		}
	}
	return all
}
