package sharding

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxClusterShards bounds the shards of all tables together, and with them the inventories.
	maxClusterShards = 1024
	// manualTimeout is how long a split or merge by hand is waited for, if the caller sets no deadline.
	manualTimeout = time.Minute
)

var errTooManyShards = fmt.Errorf("%w: a cluster has at most %d shards: drop a sharded table, or lower its --shards", kv.ErrUnsupported, maxClusterShards)

// CheckRoom returns an error if the cluster may not have another shard.
func (c *Cluster) CheckRoom() error {
	if len(c.shards.Load().all) >= maxClusterShards {
		return errTooManyShards
	}
	return nil
}

// Create creates the first shard of a table, and returns the table's ID. Nothing is routed to that
// shard until the main shard has the ID. If it gets another one, the shard retires.
func (c *Cluster) Create(ctx context.Context, t Definition) (uint64, error) {
	return c.create(ctx, t, 0)
}

// CreateSuccessor is like Create, for a table that will replace one that still accepts writes.
func (c *Cluster) CreateSuccessor(ctx context.Context, t Definition) (uint64, error) {
	return c.create(ctx, t, VersionLead)
}

func (c *Cluster) create(ctx context.Context, t Definition, lead shard.Version) (uint64, error) {
	t.ID = c.cfg.Random() | 1
	version, err := c.nextVersion(ctx)
	if err == nil {
		_, err = c.createShard(ctx, Descriptor{Table: t, IsServing: true}, state{}, version+lead, c.initialSeats(ctx, t))
	}
	return t.ID, err
}

// initialSeats chooses the nodes of a new shard. The other nodes start their hosts with the cluster's
// first sharded table, so it gives them a moment.
func (c *Cluster) initialSeats(ctx context.Context, t Definition) []shard.Seat {
	m, _ := c.await(ctx, 3*time.Second, func(m *shardMap) bool { // a node that is late gets its copies later
		p := c.newPlanner(m)
		return !slices.ContainsFunc(p.Voters, func(name string) bool {
			return slices.Contains(p.Peers, name) && !slices.ContainsFunc(p.disks, func(d disk) bool { return d.Node == name && m.node(d.Disc) != nil })
		})
	})
	return c.newPlanner(m).fill(t.ID, nil)
}

// createShard bootstraps a group on this disk, and waits until it has the given seats.
func (c *Cluster) createShard(ctx context.Context, d Descriptor, s state, version shard.Version, seats []shard.Seat) (shard.ID, error) {
	if len(seats) == 0 {
		return 0, reword.As("no node with --data and free space can take a shard yet: see 'kvnode cluster health'", kv.ErrNotReady)
	}
	rows := []shard.CopiedRow{{Write: d.write(), Version: FirstVersion}, {Write: s.write(), Version: FirstVersion}}
	reply := c.node.Call(ctx, strong.Call{Timeout: strong.DefaultTimeout, Command: &multiraft.Command{
		Op: multiraft.Create, Rules: c.cfg.Rules, Initial: &shard.Adjustment{Rows: rows, Serves: d.servedSpans(), MinVersion: version},
	}})
	if reply.Err != nil {
		return 0, reply.Err
	}
	id, seating := reply.Survey.Created, shard.Seating{Epoch: 1, Seats: seats}
	err := strong.Client{Node: c.node, Shard: id}.Reseat(ctx, seating)
	if err == nil {
		_, err = c.await(ctx, seatTimeout, func(m *shardMap) bool {
			s := m.byID[id]
			return s != nil && s.config().Epoch > seating.Epoch && s.config().IsSettled()
		})
	}
	if err != nil {
		c.retire(ctx, id) // nothing refers to it yet
		return 0, reword.As("a new shard has not reached "+describeSeats(seats)+": "+err.Error(), kv.ErrNotReady)
	}
	return id, nil
}

// Alter writes a table's definition into the descriptors of all its shards, except those that have a
// later one. It proceeds by key, and waits where a range is fenced. Since an activation keeps the later
// definition of two shards, no key that it has passed is served under the old one again. After a drop, it
// raises the main shard's version above theirs.
func (c *Cluster) Alter(ctx context.Context, t Definition) error {
	err := c.eachShard(ctx, t, func(s *snapshot) error { return s.define(ctx, t) })
	if err != nil || t.Revision != Dropped {
		return err
	}
	return c.raiseMainAbove(ctx, t)
}

// eachShard visits the shards that serve a table's keys, in key order. If visit returns ErrMisplaced, it
// is repeated for those keys.
func (c *Cluster) eachShard(ctx context.Context, t Definition, visit func(*snapshot) error) error {
	for from := ""; ; {
		at := Position{Key: from}
		err := c.Route(ctx, &t, at, func(h *Shard, _ backend.Range) error {
			return c.inspect(ctx, h.ID, func(s *snapshot) error {
				if from = s.Range.To; !s.Serves(at) || s.isSuspended {
					return ErrMisplaced
				}
				return visit(s)
			})
		})
		if err != nil || from == "" {
			return err
		}
	}
}

// define does not depend on the state, which changes all the time during a copy.
func (s *snapshot) define(ctx context.Context, t Definition) error {
	d := s.Descriptor
	if d.Table, d.Change = newer(t, d.Table), (RangeChange{}); d.Table == s.Table {
		return nil
	}
	err := s.client.Control(ctx, []shard.Read{{Key: DescriptorKey, Version: s.descriptorVersion}}, &shard.Adjustment{}, d.write())
	if errors.Is(err, kv.ErrConflict) {
		return ErrMisplaced
	}
	return err
}

// RetireOrphans deletes the shards of earlier tables with this name, which a recovery of the main shard
// has lost.
func (c *Cluster) RetireOrphans(ctx context.Context, name string) error {
	m, recent := c.shards.Load(), c.mainState.Load()
	if !slices.ContainsFunc(m.all, func(s *info) bool { return s.Table.Name == name && recent.hasLost(s) }) {
		return nil
	}
	main, err := c.confirmedMain(ctx) // afterwards, so that it has every table whose shards have keys
	for i := 0; err == nil && i < len(m.all); i++ {
		if s := m.all[i]; s.Table.Name == name && slices.ContainsFunc(m.byTable[s.Table.ID], main.hasLost) {
			c.retire(ctx, s.id)
		}
	}
	return err
}

func (main *mainState) hasLost(s *info) bool {
	return !main.has(s.Table) && s.Table.Revision != Dropped && s.size.Keys > 0
}

// Split makes the start of a key's group a boundary. It does nothing if that is one already.
func (c *Cluster) Split(ctx context.Context, t *Table, key string) error {
	cut := GroupOf(key, t.Separator).From
	return c.handOverByHand(ctx, t, cut, func(s *info, all []*info) (h handover, err error) {
		switch {
		case s.Range.From == cut:
			return h, nil
		case countShards(all).most >= t.Policy.Max:
			return h, fmt.Errorf("%w: the table has its maximum of %d shards: raise that with 'kvnode table alter %s --shards'", kv.ErrUnsupported, t.Policy.Max, t.Name)
		}
		return handover{source: s, cut: cut}, c.CheckRoom()
	})
}

// Merge joins a key's shard to its left neighbour.
func (c *Cluster) Merge(ctx context.Context, t *Table, key string) error {
	return c.handOverByHand(ctx, t, key, func(s *info, all []*info) (h handover, err error) {
		left := owner(all, Position{s.Range.From, true})
		switch {
		case s.Range.From == "":
			return h, fmt.Errorf("%w: key %.64q is in the first shard, which has no left neighbour: name a key of a later shard", kv.ErrUnsupported, key)
		case left == nil:
			return h, c.errUnserved(&t.Definition, Position{s.Range.From, true})
		case countShards(all).least <= t.Policy.Min:
			return h, fmt.Errorf("%w: the table has its minimum of %d shards: lower that with 'kvnode table alter %s --shards'", kv.ErrUnsupported, t.Policy.Min, t.Name)
		}
		return handover{source: s, into: left}, nil
	})
}

// handOverByHand starts the handover that choose returns for a key's shard, if any, and waits for it.
func (c *Cluster) handOverByHand(ctx context.Context, t *Table, key string, choose func(*info, []*info) (handover, error)) error {
	var h handover
	at := Position{Key: key}
	_, _ = c.freshMap(ctx) // an old map only causes a retry
	err := c.Route(ctx, &t.Definition, at, func(*Shard, backend.Range) (err error) {
		all := c.shards.Load().byTable[t.ID]
		s := owner(all, at)
		if s == nil {
			return ErrMisplaced
		}
		if h, err = choose(s, all); err != nil || h.source == nil {
			return err
		}
		if err := h.checkReady(); err != nil {
			return err
		}
		return c.begin(ctx, &h)
	})
	if err != nil || h.source == nil {
		return err
	}
	return c.awaitHandover(ctx, h)
}

// awaitHandover waits until the source has finished with an offer, and reports how.
func (c *Cluster) awaitHandover(ctx context.Context, h handover) error {
	for b := c.newBackoff(ctx, manualTimeout); b.wait(ctx); {
		var now summary
		err := c.inspect(ctx, h.source.id, func(s *snapshot) error {
			now = s.summary
			return nil
		})
		switch {
		case errors.Is(err, multiraft.ErrRetired), errors.Is(err, kv.ErrClosed):
			b.deadline = 0
		case err != nil, now.offer == h.offer && now.phase != idle:
		case now.Table.Revision == Dropped:
			return kv.ErrNoTable
		case now.Epoch == h.source.Epoch:
			return reword.As("the shards are unchanged: the handover was withdrawn, and the log of the shard's leader says why; try again", kv.ErrNotReady)
		default:
			return nil
		}
	}
	return reword.As("the handover has begun, and continues in the background: see 'kvnode table shards "+h.source.Table.Name+"'", kv.ErrOutcomeUnknown)
}
