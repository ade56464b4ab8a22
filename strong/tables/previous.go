package tables

// Tables with the option WatchPrevious.
//
// Every write to such a table sets shard.Write.RecordsPrevious, and a watcher passes on what the
// change log has. Only the deletes of Tidy do not set it, since nobody watches a dropped table.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

const (
	// raiseTimeout is how long the creation of such a table waits for a group to raise its release,
	// as a new group does shortly after its bootstrap. raiseInterval is how often it looks.
	raiseTimeout, raiseInterval = 3 * time.Second, 20 * time.Millisecond
	// previousBatchBytes replaces batchBytes for such a table, so that the change log has room for
	// all values that a batch deletes, even if the last one has the maximum size.
	previousBatchBytes = 4 << 20
)

// checkRelease returns kv.ErrOldMembers if a replica might not understand a table with these
// options. The meta group stores its record, and the data group its writes.
func (s *Store) checkRelease(ctx context.Context, o kv.TableOptions) error {
	if !o.WatchPrevious {
		return nil
	}
	if err := awaitRaise(ctx, s.meta); err != nil {
		return err
	}
	return awaitRaise(ctx, s.data)
}

func awaitRaise(ctx context.Context, c strong.Client) error {
	for end := c.Node.Now() + raiseTimeout; c.Node.Now() < end; {
		view, _, err := c.View(ctx, strong.Read{})
		if err != nil {
			return err
		}
		isAllowed, next := view.AllowsPrevious(), strong.Read{Local: true, AtLeast: view.Version() + 1}
		if view.Close(); isAllowed {
			return nil
		}
		// This read is only a pause, on the node's own clock.
		if reply := c.Node.Call(ctx, strong.Call{Shard: c.Shard, Timeout: raiseInterval, Read: next}); reply.Err == nil {
			reply.View.Close()
		}
	}
	return fmt.Errorf("watch_previous: %w (all nodes with a copy of the strong tables must first be up together with this release)", kv.ErrOldMembers)
}

// previousOf returns the value that a change replaced, or nil if it was not recorded.
func previousOf(e shard.Entry) *kv.PreviousValue {
	p := e.Previous
	switch {
	case p == nil:
		return nil
	case p.IsAbsent || p.IsOmitted:
		return &kv.PreviousValue{Absent: p.IsAbsent, Omitted: p.IsOmitted}
	case p.Value == nil:
		return &kv.PreviousValue{Value: []byte{}}
	}
	return &kv.PreviousValue{Value: p.Value}
}

// HasWatchPrevious reports whether one of the tables has that option; see archive.Head.
func (b *Backup) HasWatchPrevious() bool {
	return slices.ContainsFunc(b.tables, func(t record) bool { return t.options.WatchPrevious })
}
