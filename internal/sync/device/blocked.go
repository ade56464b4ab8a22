package device

// Readers see a blocked write merged with the copy; see package queue. The follower names the keys that have changed,
// and each step passes them on.

import (
	"sync"

	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
)

// maxCopyChanges limits the keys and tables that are collected between two steps. Beyond it, all count as changed.
const maxCopyChanges = 1024

// copyChanges collects the changes of the copy for the next step.
type copyChanges struct {
	mu      sync.Mutex // guards the fields below
	changes []follower.Change
	size    int
}

func (c *copyChanges) add(changes []follower.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, change := range changes {
		c.size += 1 + len(change.Keys)
		if change.IsReplaced || c.size > maxCopyChanges {
			c.changes = []follower.Change{{IsReplaced: true}}
			c.size = maxCopyChanges
			return
		}
		c.changes = append(c.changes, change)
	}
}

// passTo tells a queue of the changes, and forgets them. The step must take its snapshot afterwards.
func (c *copyChanges) passTo(q *queue.Queue) {
	c.mu.Lock()
	changes := c.changes
	c.changes, c.size = nil, 0
	c.mu.Unlock()
	for _, change := range changes {
		if change.IsReplaced {
			q.NoteCopyReplaced()
		}
		for _, key := range change.Keys {
			q.NoteCopyChanged(queue.Key{Table: change.Table, Key: key})
		}
	}
}

// mergeBlocked returns the changes that bring the merges of the blocked writes up to date.
func (s *step) mergeBlocked() queue.Changes {
	return s.queue.MergeBlocked(func(key queue.Key) (queue.Copy, queue.Handler) {
		return s.copied(key), func(sides queue.Sides) (queue.Merged, bool) {
			merged, isMerged := s.handlerOf(key)(sides)
			return merged, isMerged && !merged.IsApproximate // a correction may store the result
		}
	})
}

func (s *step) handlerOf(key queue.Key) queue.Handler {
	return func(sides queue.Sides) (queue.Merged, bool) {
		if s.merge == nil {
			return queue.Merged{}, false
		}
		return s.merge(s.snapshot.Access(key.Table), key.Key, sides)
	}
}
