package sharding

// Waking watchers.
//
// A watch follows every shard of its table, and most of them have no copy on its node. If each watcher
// polled each shard, idle watchers would cost as much as busy ones. Instead a node runs one poller for
// each watched shard. It reads which keys have changed, wakes the watchers of those keys, and tells the
// others how much of the change log they may skip. It also notices when the shard is unreachable.
//
// Invariant: a relevant change is never skipped, but a wake-up may be spurious.

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// A poller checks that its shard has a majority when it has seen no change for pollTimeout, and
// then waits for confirmTimeout, which allows for an election.
const pollTimeout, confirmTimeout = 2 * time.Second, 3 * time.Second

type pollers struct {
	mu   sync.Mutex // guards byID, and the fields of all pollers and interests
	byID map[shard.ID]*poller
}

type poller struct {
	interests []*interest
	// version is how far the poller has read, and err why it cannot continue for now.
	version shard.Version
	err     error
}

// interest is one watcher's part of a poller.
type interest struct {
	owner  *Subscription
	poller *poller
	// No relevant change lies after last, up to the poller's version, or in (skipFrom, skipTo].
	last, skipFrom, skipTo shard.Version
	// isTouched says that last has risen since the watcher asked.
	isTouched bool
}

// Subscription tells one watcher which shards have changes for it. It is not safe for concurrent use.
type Subscription struct {
	cluster   *Cluster
	keys      shard.Span
	wake      chan struct{}
	interests map[shard.ID]*interest
}

// Subscribe returns a subscription to some rows, and to the descriptors. The caller must close it.
func (c *Cluster) Subscribe(keys shard.Span) *Subscription {
	return &Subscription{cluster: c, keys: keys, wake: make(chan struct{}, 1), interests: map[shard.ID]*interest{}}
}

// Next takes the version up to which the watcher has read a shard. It returns the version to which it
// may skip, and one that it must then read up to, if that is greater. The first call for a shard starts
// following it.
func (s *Subscription) Next(ctx context.Context, id shard.ID, at shard.Version) (from, to shard.Version, err error) {
	ps := &s.cluster.pollers
	ps.mu.Lock()
	defer ps.mu.Unlock()
	in := s.interests[id]
	if in == nil {
		in = s.followLocked(context.WithoutCancel(ctx), id)
	}
	if in.isTouched = false; at >= in.skipFrom {
		at = max(at, in.skipTo)
	}
	if at >= in.last {
		at = max(at, in.poller.version)
	}
	return at, in.last, in.poller.err
}

func (s *Subscription) followLocked(ctx context.Context, id shard.ID) *interest {
	c := s.cluster
	p := c.pollers.byID[id]
	if p == nil {
		p = new(poller)
		c.pollers.byID[id] = p
		if !c.spawn(p, func() error { return c.poll(ctx, id, p) }) {
			p.err = kv.ErrClosed
		}
	}
	in := &interest{owner: s, poller: p, last: p.version}
	p.interests, s.interests[id] = append(p.interests, in), in
	return in
}

// Wait returns when Next may have changes, or after a timeout.
func (s *Subscription) Wait(ctx context.Context, timeout time.Duration) {
	s.cluster.cfg.Scheduler.Await(ctx, s.wake, timeout)
}

// Forget stops following a shard.
func (s *Subscription) Forget(id shard.ID) {
	s.cluster.pollers.mu.Lock()
	defer s.cluster.pollers.mu.Unlock()
	if in := s.interests[id]; in != nil {
		in.poller.interests = slices.DeleteFunc(in.poller.interests, func(other *interest) bool { return other == in })
		delete(s.interests, id)
	}
}

// Close stops following all shards.
func (s *Subscription) Close() {
	for id := range s.interests {
		s.Forget(id)
	}
}

// poll runs until nobody follows the shard, or it cannot be followed any more.
func (c *Cluster) poll(ctx context.Context, id shard.ID, p *poller) error {
	for at := shard.Version(0); ; {
		n := c.awaitChanges(ctx, id, at)
		if at = n.version; !c.pollers.publish(id, p, n) {
			return n.err
		}
	}
}

// pollResult is what has happened in a shard up to a version. If isComplete is false, any key may have changed.
type pollResult struct {
	version    shard.Version
	changed    []shard.Read
	isComplete bool
	err        error
}

func (c *Cluster) awaitChanges(ctx context.Context, id shard.ID, after shard.Version) pollResult {
	n := pollResult{version: after, isComplete: true}
	reply := strong.CallShard(ctx, c.node, strong.Call{Shard: id, Timeout: pollTimeout, Read: strong.Read{Local: true, AtLeast: after + 1}})
	if view := reply.View; view != nil {
		defer view.Close()
		n.version = view.Version()
		n.isComplete = after != 0 && view.ChangedKeys(after, func(e shard.Entry) bool {
			n.changed = append(n.changed, shard.Read{Key: e.Key, Version: e.Version})
			return true
		}) == nil
		return n
	}
	if reply = c.node.Call(ctx, strong.Call{Shard: id, Timeout: confirmTimeout}); reply.View != nil {
		reply.View.Close()
	}
	n.err = c.explain(id, reply.Err)
	return n
}

// publish passes a result to a poller's watchers, and reports whether the poller continues.
func (ps *pollers) publish(id shard.ID, p *poller, n pollResult) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p.version, p.err = n.version, n.err
	for _, in := range p.interests {
		if in.take(n); in.isTouched || n.err != nil {
			select {
			case in.owner.wake <- struct{}{}:
			default:
			}
		}
	}
	continues := len(p.interests) > 0 && (n.err == nil || errors.Is(n.err, kv.ErrNoQuorum))
	if !continues {
		delete(ps.byID, id)
	}
	return continues
}

func (in *interest) take(n pollResult) {
	if !n.isComplete {
		in.last, in.isTouched = n.version, true
		return
	}
	for _, change := range n.changed {
		if change.Key != DescriptorKey && !in.owner.keys.Has(change.Key) {
			continue
		}
		if !in.isTouched {
			in.skipFrom, in.skipTo = in.last, change.Version-1
		}
		in.last, in.isTouched = change.Version, true
	}
}
