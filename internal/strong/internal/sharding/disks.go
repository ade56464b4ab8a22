package sharding

// The list of disks.
//
// The main shard lists every store that may have copies of shards. A store gets none before it is
// listed. So a recovery knows whose answer it needs, even about a shard of which no copy is reachable.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// This package's tables in the main shard, which package tables leaves free. Their numbers are stored
// on disk.
const (
	diskTable shard.Table = 9 // disk ID: disk
	// markerTable has "enabled" once the nodes are to run their hosts. The version of "repair"
	// identifies the latest repair.
	markerTable shard.Table = 10
)

// drainTimeout applies if the caller sets no deadline. It is below the command line's own timeout.
const drainTimeout = 20 * time.Second

// ErrLostDisk means that a recovery has continued without this node's store of shards.
var ErrLostDisk = errors.New("the sharded tables were recovered without this node's copies")

type diskStatus uint8

// The statuses of a disk. Their numbers are stored on disk.
const (
	usable  diskStatus = iota
	leaving            // its copies are moved away, until its node is started again
	lost               // it must never take part again
)

// disk is one element of the list.
type disk struct {
	shard.Address

	status diskStatus
	// version is that of its row, or 0 if it has none yet.
	version shard.Version
}

func (d *disk) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&d.Disc)
	codec.Bytes(c, &d.Node)
	codec.Number(c, &d.status)
}

func (d *disk) unchanged() []shard.Read {
	return []shard.Read{{Key: diskTable.Key(strconv.FormatUint(d.Disc, 10)), Version: d.version}}
}

func (c *Cluster) saveDisk(ctx context.Context, d disk) error {
	_, err := c.main.Write(ctx, d.unchanged(), shard.Write{Key: d.unchanged()[0].Key, Value: codec.Encode(d.code)})
	return err
}

func readDisks(main *shard.View) (all []disk, unreadable error) {
	err := main.Scan(diskTable.Span(), store.Ascending, func(e shard.Entry) bool {
		d := disk{version: e.Version}
		unreadable = codec.Decode(e.Value, d.code)
		all = append(all, d)
		return unreadable == nil
	})
	return all, cmp.Or(err, unreadable)
}

func lostDisks(all []disk) (ids []uint64) {
	for _, d := range all {
		if d.status == lost {
			ids = append(ids, d.Disc)
		}
	}
	return ids
}

// Enable makes every node start a host of sharded tables.
func Enable(ctx context.Context, main strong.Client) error {
	_, err := main.Write(ctx, nil, shard.Write{Key: markerTable.Key("enabled"), Value: []byte{format}})
	return err
}

// HostConfig returns the configuration of a node's host of sharded tables, given a view of its main
// shard. It is nil until some node has called Enable.
func HostConfig(main *shard.View) (*multiraft.Config, error) {
	if e, err := main.Get(markerTable.Key("enabled")); err != nil || e.Version == 0 {
		return nil, err
	}
	disks, err := readDisks(main)
	return &multiraft.Config{Origin: main.Origin(), Lost: lostDisks(disks), Summarize: summarize, Prefetch: DescriptorKey}, err
}

// maybeRegister lists this node's disk. A disk that was leaving before this process began is usable again.
func (c *Cluster) maybeRegister(ctx context.Context, main *mainState, self shard.Address) {
	d := first(main.disks, func(d disk) bool { return d.Disc == self.Disc })
	switch {
	case c.cfg.IsVolatile && !slices.Contains(main.Voters, self.Node):
	case d.Address != self || !c.hasRegistered.Load():
		c.spawn("register", func() error { return c.register(ctx, self) })
	}
}

// register does not trust the local replica, which may have missed that the disk is leaving.
func (c *Cluster) register(ctx context.Context, self shard.Address) error {
	main, err := c.confirmedMain(ctx)
	if err != nil {
		return err
	}
	d := first(main.disks, func(d disk) bool { return d.Disc == self.Disc })
	if d.status != lost && (d.Address != self || d.status == leaving && !c.hasRegistered.Load()) {
		err = c.saveDisk(ctx, disk{Address: self, version: d.version})
	}
	c.hasRegistered.CompareAndSwap(false, err == nil)
	return err
}

// confirmedMain reads the main shard linearizably.
func (c *Cluster) confirmedMain(ctx context.Context) (*mainState, error) {
	view, _, err := c.main.View(ctx, strong.Read{})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	return c.readMain(view, c.mainState.Load().Environment)
}

// numCopies returns how many shards of the existing tables have a copy on one of the disks.
func (m *shardMap) numCopies(main *mainState, disks ...disk) int {
	return count(m.all, func(s *info) bool {
		isNeeded := s.IsServing || s.phase == fenced || s.phase == receiving && s.hasLeader()
		return isNeeded && main.has(s.Table) && slices.ContainsFunc(disks, func(d disk) bool { return s.hasMember(d.Disc) })
	})
}

// HasCopies reports whether a node is believed to have copies of shards.
func (c *Cluster) HasCopies(node string) bool {
	main := c.mainState.Load()
	disks := main.disksOf(node)
	return len(disks) > 0 && (c.shards.Load().numCopies(main, disks...) > 0 || !c.areAllAvailable())
}

func (main *mainState) disksOf(node string) []disk {
	return filter(main.disks, func(d disk) bool { return d.Node == node && d.status != lost })
}

// Drain moves a node's copies to other nodes, and keeps it from getting new ones until it is started
// again. At the deadline it returns how many are left, with kv.ErrOutcomeUnknown; the moves continue.
func (c *Cluster) Drain(ctx context.Context, node string) (left int, err error) {
	if c.cfg.IsVolatile && len(c.mainState.Load().disksOf(node)) == 0 {
		return 0, nil
	}
	return c.drain(ctx, node, 1)
}

func (c *Cluster) drain(ctx context.Context, node string, mainVoters int) (left int, err error) {
	main, err := c.markLeaving(ctx, node, mainVoters)
	if err != nil || len(main.disksOf(node)) == 0 {
		return 0, err
	}
	var refusal error
	_, err = c.await(ctx, remaining(ctx, drainTimeout), func(m *shardMap) bool {
		if left = m.numCopies(main, main.disksOf(node)...); left > 0 {
			refusal = c.newPlanner(m).checkSuccessors(node, 1) // the other nodes may be leaving too
		}
		return refusal != nil || left == 0 && c.areAllAvailable()
	})
	if errors.Is(err, errTimeout) {
		text := fmt.Sprintf("%s still has copies of %d shards, which move as soon as other nodes are connected and have room: "+
			"see 'kvnode table shards', and repeat this command until it succeeds", node, left)
		err = reword.As(text, kv.ErrOutcomeUnknown)
	}
	return left, cmp.Or(refusal, err)
}

// Remove is like Drain, but refuses to leave the shards with fewer nodes than the main shard has voters.
// Only a node that leaves by itself may do that, because it then gives up its vote too. The caller
// counts the voters, because they may have changed since the latest Step.
func (c *Cluster) Remove(ctx context.Context, node string, mainVoters int) error {
	_, err := c.drain(ctx, node, mainVoters)
	return err
}

// markLeaving is conditional on all disks, so that concurrent calls do not count on each other's nodes.
func (c *Cluster) markLeaving(ctx context.Context, node string, mainVoters int) (*mainState, error) {
	for {
		main, err := c.confirmedMain(ctx)
		if err != nil {
			return nil, err
		}
		var unchanged []shard.Read
		var writes []shard.Write
		for _, d := range main.disks {
			if unchanged = append(unchanged, d.unchanged()...); d.Node == node && d.status == usable {
				d.status = leaving
				writes = append(writes, shard.Write{Key: d.unchanged()[0].Key, Value: codec.Encode(d.code)})
			}
		}
		if err = c.checkDrain(ctx, main, node, mainVoters); err == nil && len(writes) > 0 {
			_, err = c.main.Write(ctx, unchanged, writes...)
		}
		if !errors.Is(err, kv.ErrConflict) {
			return main, err
		}
	}
}

func (c *Cluster) checkDrain(ctx context.Context, main *mainState, node string, mainVoters int) error {
	if !c.HasCopies(node) {
		return nil
	}
	m, _ := c.await(ctx, confirmTimeout, func(*shardMap) bool { return c.areAllAvailable() }) // the next line has the reason
	if problems := c.Health().Unavailable; len(problems) > 0 {
		return fmt.Errorf("%w: %s", kv.ErrNoQuorum, problems[0])
	}
	needed := 1
	if slices.Contains(main.Peers, node) {
		needed = min(mainVoters, numCopies)
	}
	return newPlanner(main, m, c.history.Load(), c.cfg.Delays).checkSuccessors(node, needed)
}

func (p *planner) checkSuccessors(node string, needed int) error {
	if n := count(p.usable, func(d disk) bool { return d.Node != node }); n < needed {
		return fmt.Errorf("%w: too few other nodes can take the shards of %s (%d of %d), not counting those that are down, full or being removed: "+
			"start a node with --data first", kv.ErrUnsupported, node, n, needed)
	}
	return nil
}

// removeUnusedDisks drops the disks that have no copies and are not expected back, so that a later
// recovery does not ask for them. One that does come back registers again.
func (c *Cluster) removeUnusedDisks(ctx context.Context, p *planner) error {
	for _, d := range p.disks {
		isSuperseded := slices.ContainsFunc(p.usable, func(other disk) bool { return other.Node == d.Node })
		isGone := p.shards.node(d.Disc) == nil && (d.status == leaving || isSuperseded || p.history.absentFor(d.Disc) >= p.delays.Long)
		if isGone && d.status != lost && p.shards.numCopies(p.mainState, d) == 0 && c.areAllAvailable() {
			_, err := c.main.Write(ctx, d.unchanged(), shard.Write{Key: d.unchanged()[0].Key, Delete: true})
			return err
		}
	}
	return nil
}
