package member

import (
	"context"

	"github.com/kvnode/kvnode/internal/base/private"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/kv"
)

// privateMember has the methods that only this module calls.
type (
	privateMember struct{ Owner *Member }
	memberMethods = private.Methods[privateMember]
)

var _ = Member{}.memberMethods // only other packages use it, through private.Of

// CatchUp returns once FeedView shows everything that was committed before the call. It fails at once without a leader.
func (w privateMember) CatchUp(ctx context.Context) error {
	if !w.Owner.HasLeader() { // which may be slightly stale
		status, _ := w.Owner.status(ctx) // on error it knows none
		if status.Shards[strong.Data].Reign.Leader == 0 {
			return kv.ErrNoQuorum
		}
	}
	return w.awaitRead(ctx, strong.Call{})
}

// Sync returns once a crash can no longer take back what FeedView has shown.
func (w privateMember) Sync(ctx context.Context) error {
	return w.awaitRead(ctx, private.Of(strong.Call{Read: strong.Read{Local: true}}).Synced())
}

func (w privateMember) awaitRead(ctx context.Context, call strong.Call) error {
	call.Shard = strong.Data
	reply := gate{w.Owner}.Call(ctx, call)
	if reply.Err == nil {
		reply.View.Close()
	}
	return reply.Err
}
