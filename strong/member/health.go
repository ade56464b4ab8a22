package member

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
)

// Health says how the copy here is; nil while nobody has founded any and nothing is wrong. It waits
// for no other node.
func (s *Slot) Health(ctx context.Context) *kv.CopyStatus {
	if failure := s.failure.Load(); failure != nil {
		return &kv.CopyStatus{Problem: "they have stopped, and are tried again every few seconds: " + (*failure).Error()}
	}
	if s.network.space.isWaiting.Load() {
		return &kv.CopyStatus{Problem: waitsForRoom}
	}
	m := s.Member()
	if m == nil {
		return nil
	}
	h := m.health(ctx)
	if labels, _ := s.savedLabels(); len(labels) > 0 { // a folder that cannot be read shows otherwise
		h = cmp.Or(h, &kv.CopyStatus{})
		h.Problem = "an adoption is not over: unless it is under way, repeat 'kvnode cluster adopt' at this node"
	}
	return h
}

func (m *Member) health(ctx context.Context) *kv.CopyStatus {
	ctx, cancel := context.WithTimeout(ctx, presence)
	defer cancel()
	status, err := m.status(ctx)
	if err != nil {
		return &kv.CopyStatus{Problem: "they do not answer: " + err.Error()}
	}
	if status.Err == nil && !m.hasGroups() {
		return nil
	}
	h := healthOf(status)
	if h.Problem == "" && (m.rival.Load() != nil || m.lineage.Load().IsCeded) {
		h.Problem = "another group of voters has others: run 'kvnode cluster adopt' at this node"
	}
	return h
}

func healthOf(status strong.Status) *kv.CopyStatus {
	meta, data := status.Shards[strong.Meta], status.Shards[strong.Data]
	h := &kv.CopyStatus{Version: uint64(data.Version)}
	for _, member := range data.Roster.Members {
		if member.ID == data.Reign.Leader {
			h.Leader = member.Node
		}
	}
	switch err := cmp.Or(status.Err, data.Err, meta.Err); {
	case err != nil:
		h.Leader, h.Problem = "", "they have stopped: "+err.Error()
	case status.Standing == strong.Stranded:
		h.Leader, h.Problem = "", "they were recovered without this node's copy: run 'kvnode cluster adopt' at this node"
	case data.Applied == 0:
		h.Problem = "this node has no copy"
	case h.Leader == "":
		h.Problem = "this node reaches no majority of the voters: start them, or see 'kvnode cluster recover' if they are gone for good"
	}
	return h
}
