package member

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
)

// Health says how the copy here is; nil while nobody has founded any and nothing is wrong. It waits
// for no other node.
func (m *Member) Health(ctx context.Context) *kv.CopyStatus {
	ctx, cancel := context.WithTimeout(ctx, presence)
	defer cancel()
	status, err := m.node.Status(ctx)
	if err != nil {
		return &kv.CopyStatus{Problem: "they do not answer: " + err.Error()}
	}
	if status.Err == nil && !m.IsFounded() {
		return nil
	}
	return healthOf(status)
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
	case data.Applied == 0:
		h.Problem = "this node has no copy"
	case h.Leader == "":
		h.Problem = "this node reaches no majority of the voters"
	}
	return h
}
