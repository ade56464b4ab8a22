package health

import (
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// assessShards evaluates a member's view of the sharded tables. An unavailable range only degrades the
// member, which still serves all other keys. Orphaned shards do not make it unsafe to stop a node.
func (h *Member) assessShards(s *kv.ReplicaStatus) {
	if s == nil || s.Shards == nil {
		return
	}
	for _, problem := range slices.Concat(s.Shards.Unavailable, s.Shards.AtRisk) {
		h.waitFor(problem)
	}
	h.Notes = append(h.Notes, s.Shards.Orphaned...)
	if s.Shards.IsLeaving {
		h.Notes = append(h.Notes, "it is being removed, and is moving its shards to other nodes: finish with 'kvnode cluster forget', or restart it to cancel")
	}
}
