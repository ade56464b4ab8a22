package tables

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// raiseTimeout is how long a new feature waits for a group to raise its level, as a new group does
// shortly after its bootstrap. raiseInterval is how often it looks.
const raiseTimeout, raiseInterval = 3 * time.Second, 20 * time.Millisecond

// slowRaiseTimeout applies instead of raiseTimeout while no member is known to be too old.
const slowRaiseTimeout = 10 * time.Second

// checkLevel returns kv.ErrOldMembers if a replica might not understand a table with these
// options. The meta group stores its record, and the data group its writes.
func (s *Store) checkLevel(ctx context.Context, o kv.TableOptions) error {
	switch {
	case kinds.Has(o, kinds.KeyRanges):
		return s.enableShards(ctx)
	case kinds.Has(o, kinds.ManyValues):
		return awaitRaise(ctx, "bags", (*shard.View).AllowsHiddenTables, s.meta, s.data)
	case o.WatchPrevious:
		return awaitRaise(ctx, "watch_previous", (*shard.View).AllowsPrevious, s.meta, s.data)
	}
	return nil
}

// awaitRaise waits until the groups allow a feature. It returns kv.ErrOldMembers if a member is too old
// for that, and kv.ErrNotReady if one is merely down or slow.
func awaitRaise(ctx context.Context, feature string, allows func(*shard.View) bool, groups ...strong.Client) error {
	for _, c := range groups {
		if err := awaitGroupRaise(ctx, c, feature, allows); err != nil {
			return err
		}
	}
	return nil
}

func awaitGroupRaise(ctx context.Context, c strong.Client, feature string, allows func(*shard.View) bool) error {
	const advice = "all nodes with a copy of the strong tables must first be up together with this release"
	for began := c.Node.Now(); ; pause(ctx, c) {
		waited := c.Node.Now() - began // before the read, since a slow one returns an old state
		reply := c.Node.Call(ctx, strong.Call{Shard: c.Shard})
		if reply.Err != nil {
			return reply.Err
		}
		isAllowed := allows(reply.View)
		switch reply.View.Close(); {
		case isAllowed:
			return nil
		case waited >= raiseTimeout && !reply.MayRaise:
			return fmt.Errorf("%s: %w (%s)", feature, kv.ErrOldMembers, advice)
		case waited >= slowRaiseTimeout:
			return reword.As(feature+": a member has not reported its release in time ("+advice+"): see 'kvnode cluster health'", kv.ErrNotReady)
		}
	}
}

// pause waits a moment on the node's own clock, by asking for a version that never comes. It reports
// whether the node is still running.
func pause(ctx context.Context, c strong.Client) bool {
	reply := c.Node.Call(ctx, strong.Call{Shard: c.Shard, Timeout: raiseInterval, Read: strong.Read{Local: true, AtLeast: math.MaxUint64}})
	return errors.Is(reply.Err, kv.ErrNoQuorum)
}
