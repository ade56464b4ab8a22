package tables

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

// raiseTimeout is how long a new feature waits for a group to raise its release, as a new group does
// shortly after its bootstrap. raiseInterval is how often it looks.
const raiseTimeout, raiseInterval = 3 * time.Second, 20 * time.Millisecond

// checkRelease returns kv.ErrOldMembers if a replica might not understand a table with these
// options. The meta group stores its record, and the data group its writes.
func (s *Store) checkRelease(ctx context.Context, o kv.TableOptions) error {
	switch {
	case !o.Shards.IsZero():
		return s.enableShards(ctx)
	case o.Type == kv.Bag:
		return awaitRaise(ctx, "bags", (*shard.View).AllowsHiddenTables, s.meta, s.data)
	case o.WatchPrevious:
		return awaitRaise(ctx, "watch_previous", (*shard.View).AllowsPrevious, s.meta, s.data)
	}
	return nil
}

// awaitRaise returns kv.ErrOldMembers unless the groups soon allow a feature.
func awaitRaise(ctx context.Context, feature string, allows func(*shard.View) bool, groups ...strong.Client) error {
	for _, c := range groups {
		switch isAllowed, err := awaitView(ctx, c, allows); {
		case err != nil:
			return err
		case !isAllowed:
			return fmt.Errorf("%s: %w (all nodes with a copy of the strong tables must first be up together with this release)", feature, kv.ErrOldMembers)
		}
	}
	return nil
}

func awaitView(ctx context.Context, c strong.Client, allows func(*shard.View) bool) (bool, error) {
	for end := c.Node.Now() + raiseTimeout; c.Node.Now() < end; {
		view, _, err := c.View(ctx, strong.Read{})
		if err != nil {
			return false, err
		}
		isAllowed := allows(view)
		if view.Close(); isAllowed {
			return true, nil
		}
		pause(ctx, c)
	}
	return false, nil
}

// pause waits a moment on the node's own clock, by asking for a version that never comes. It reports
// whether the node is still running.
func pause(ctx context.Context, c strong.Client) bool {
	reply := c.Node.Call(ctx, strong.Call{Shard: c.Shard, Timeout: raiseInterval, Read: strong.Read{Local: true, AtLeast: math.MaxUint64}})
	return errors.Is(reply.Err, kv.ErrNoQuorum)
}
