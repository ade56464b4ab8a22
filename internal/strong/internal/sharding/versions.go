package sharding

// Keeping versions from falling when a table's name passes to other Raft groups.
//
// Each group counts its own versions, but a name outlives its groups: a table is dropped and created
// again with or without shards, or its shards are lost and replaced. Fencing tokens and ETags need the
// successor to continue above the predecessor, whatever the wall clock says. The main shard's version
// carries that knowledge from one to the other:
//
//   - A table's first shard, and each one that replaces a lost shard, starts above the main shard.
//   - Whenever shards jump ahead, at their creation or in a repair, the main shard is raised first. They
//     then lead it by far less than versionGap, which a repair adds if they are lost.
//   - A drop raises the main shard above the table's shards before it is published.

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// VersionLead is how far ahead a table starts if its predecessor may assign further versions. At
// 100,000 transactions a second, that one needs a week to catch up.
const VersionLead = 1 << 36

// RaiseMain raises the version of the main shard to at least v, and returns the resulting lower bound.
// The group's views must report AllowsShards.
func RaiseMain(ctx context.Context, main strong.Client, v shard.Version) (shard.Version, error) {
	view, _, err := main.View(ctx, strong.Read{})
	if err != nil {
		return 0, err
	}
	current := view.Version()
	if view.Close(); current >= v {
		return current, nil
	}
	return v, main.Control(ctx, nil, &shard.Adjustment{MinVersion: v}, shard.Write{Key: markerTable.Key("raised"), Delete: true})
}

// HighestVersion returns a recent version of the shard that is furthest ahead, or 0 if there is none.
func (c *Cluster) HighestVersion() (highest shard.Version) {
	for _, s := range c.shards.Load().all {
		highest = max(highest, s.status.Version)
	}
	return highest
}

// Raise raises the versions of all shards of a table to at least v. Call RaiseMain first.
func (c *Cluster) Raise(ctx context.Context, t Definition, v shard.Version) error {
	return c.eachShard(ctx, t, func(s *snapshot) error {
		if s.view.Version() >= v {
			return nil
		}
		d := s.Descriptor
		d.Change = RangeChange{}
		err := s.control(ctx, &shard.Adjustment{MinVersion: v}, d.write())
		if errors.Is(err, kv.ErrConflict) {
			return ErrMisplaced
		}
		return err
	})
}

// nextVersion returns a version for new shards, which the main shard has reached. It includes the wall
// clock, because the main shard does not know the tables that an earlier release has dropped.
func (c *Cluster) nextVersion(ctx context.Context) (shard.Version, error) {
	reply := c.node.Call(ctx, strong.Call{Timeout: strong.DefaultTimeout, Command: &multiraft.Command{Op: multiraft.Look}})
	if reply.Err != nil {
		return 0, reply.Err
	}
	return RaiseMain(ctx, c.main, max(reply.Survey.Wall.FirstVersion(), c.HighestVersion()))
}

// raiseMainAbove raises the main shard above the shards of a table that accept no more writes.
func (c *Cluster) raiseMainAbove(ctx context.Context, t Definition) error {
	var highest shard.Version
	err := c.eachShard(ctx, t, func(s *snapshot) error {
		highest = max(highest, s.view.Version())
		return nil
	})
	if err == nil {
		_, err = RaiseMain(ctx, c.main, highest)
	}
	return err
}
