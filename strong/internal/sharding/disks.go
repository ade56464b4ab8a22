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

	"github.com/kvnode/kvnode/internal/reword"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/internal/multiraft"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// This package's tables in the main shard, which package tables leaves free. Their numbers are stored
// on disk.
const (
	diskTable shard.Table = 9 // disk ID: disk
	// markerTable has "enabled" once the nodes are to run their hosts. The version of "repair"
	// identifies the latest repair.
	markerTable shard.Table = 10
)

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
	main, err := c.confirmedMain(ctx)
	if err != nil {
		return 0, err
	}
	disks := main.disksOf(node)
	if err := c.checkDrain(ctx, node); err != nil || len(disks) == 0 {
		return 0, err
	}
	for _, d := range disks {
		d.status = leaving
		if err := c.saveDisk(ctx, d); err != nil {
			return 0, err
		}
	}
	var refusal error
	_, err = c.await(ctx, remaining(ctx, manualTimeout), func(m *shardMap) bool {
		if left = m.numCopies(main, disks...); left > 0 {
			refusal = c.checkSuccessor(m, node) // the other nodes may be leaving too
		}
		return refusal != nil || left == 0 && c.areAllAvailable()
	})
	if errors.Is(err, errTimeout) {
		err = reword.As(fmt.Sprintf("%s still has copies of %d shards, which are being moved: repeat this command until it succeeds", node, left), kv.ErrOutcomeUnknown)
	}
	return left, cmp.Or(refusal, err)
}

func (c *Cluster) checkDrain(ctx context.Context, node string) error {
	if !c.HasCopies(node) {
		return nil
	}
	m, _ := c.await(ctx, confirmTimeout, func(*shardMap) bool { return c.areAllAvailable() }) // the next line has the reason
	if problems := c.Health().Unavailable; len(problems) > 0 {
		return fmt.Errorf("%w: %s", kv.ErrNoQuorum, problems[0])
	}
	return c.checkSuccessor(m, node)
}

func (c *Cluster) checkSuccessor(m *shardMap, node string) error {
	if !slices.ContainsFunc(c.newPlanner(m).usable, func(d disk) bool { return d.Node != node }) {
		return fmt.Errorf("%w: no other node can take the shards of %s: add a node with --data", kv.ErrUnsupported, node)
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
