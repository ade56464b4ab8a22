package member

import (
	"context"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/kv"
)

// CatchUp returns once FeedView shows everything that was committed before the call. It fails at once without a leader.
func (m *Member) CatchUp(ctx context.Context) error {
	if !m.HasLeader() { // which may be slightly stale
		status, _ := m.status(ctx) // on error it knows none
		if status.Shards[strong.Data].Reign.Leader == 0 {
			return kv.ErrNoQuorum
		}
	}
	return m.awaitRead(ctx, strong.Call{})
}

// Sync returns once a crash can no longer take back what FeedView has shown.
func (m *Member) Sync(ctx context.Context) error {
	return m.awaitRead(ctx, strong.Call{Read: strong.Read{Local: true}}.Synced())
}

func (m *Member) awaitRead(ctx context.Context, call strong.Call) error {
	call.Shard = strong.Data
	reply := gate{m}.Call(ctx, call)
	if reply.Err == nil {
		reply.View.Close()
	}
	return reply.Err
}
