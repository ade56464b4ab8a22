package strong

// Hosting the groups of sharded tables.
//
// A node runs those groups in a second Core, with its own store. That core has any number of groups,
// and most of them have no replica on this node. It adds three things to an ordinary one:
//
//   - inventory.go: each node tells the others which replicas it has.
//   - remote_views.go and remote_writes.go: a call that the local replica cannot serve goes through
//     another node's.
//   - This file: groups are created and retired, and a step visits only those that have work.
//
// A retired group leaves a tombstone on every node that knew it. A node that hears of the group
// again says so, which retires it on nodes that were down.

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// retiredRows is the prefix of the tombstones of retired groups.
const retiredRows = "nr"

// multi is the part of a Core that only the host of sharded tables has.
type multi struct {
	multiraft.Config

	core        *Core
	inventories inventories
	viewClient  viewClient
	viewServer  viewServer
	numSurveys  uint64
}

func newMulti(c *Core, cfg multiraft.Config) (*multi, error) {
	if !c.bootstrap.join(cfg.Origin) {
		return nil, multiraft.ErrOtherOrigin
	}
	m := &multi{Config: cfg, core: c}
	m.inventories, m.viewClient = inventories{multi: m}, viewClient{multi: m}
	m.viewServer = newViewServer(m)
	return m, nil
}

func (m *multi) isLost(disk uint64) bool { return m != nil && slices.Contains(m.Lost, disk) }

func (m *multi) tick() {
	c := m.core
	c.groups = slices.DeleteFunc(c.groups, (*group).isUnused)
	c.host.NumReplicas, c.host.Clients = 0, c.host.Clients[:0]
	for _, g := range c.groups {
		if g.isIdle = false; g.isServing() {
			c.host.NumReplicas++
		}
	}
	for _, p := range c.disks.peers {
		if c.disks.isUp(p.disk) {
			c.host.Clients = append(c.host.Clients, p.start)
		}
	}
	m.inventories.tick()
	m.viewClient.tick()
	m.viewServer.tick()
}

// advance advances the groups that have work.
func (m *multi) advance() {
	c := m.core
	for _, g := range c.groups {
		if g.isIdle {
			continue
		}
		g.advance(c.isActive())
		if c.isActive() && !g.hasLeader() {
			m.callRemotely(g)
		}
		m.answerRelayed(g)
		g.isIdle = !g.hasPaused && (g.replica == nil || g.replica.IsIdle())
	}
	m.viewServer.sendReplies()
	m.inventories.advance()
}

// callRemotely sends a group's waiting calls to the best replica on another node.
func (m *multi) callRemotely(g *group) {
	to, best := m.inventories.bestReplica(g.id)
	if best == nil {
		return
	}
	s := best.Status
	s.Reign.Leader = to.Disc // calls are resent as soon as another node takes over
	m.viewClient.open(g, to, s.Reign)
	if best.Reign.Leader != 0 {
		g.writes.send(relay{m, g.id, to}, &s, m.core.host.Now.Mono)
	}
}

func (m *multi) execute(id shard.ID, cmd *multiraft.Command) Reply {
	m.numSurveys++
	c, survey := m.core, multiraft.NewSurvey(m.numSurveys, m.core.host.Now.Wall)
	switch cmd.Op {
	case multiraft.Look:
	case multiraft.Refresh:
		m.inventories.refresh()
	case multiraft.Update:
		m.Lost, m.inventories.note = cmd.Lost, cmd.Note
		m.greetAbsent(cmd.Peers)
	case multiraft.Create:
		survey.Created = max(shard.ID(randomID(c.host.Rand)), shard.FirstSharded)
		if err := m.create(survey.Created, cmd); err != nil {
			return Reply{Err: err}
		}
	case multiraft.Retire:
		m.retire(id)
	case multiraft.Recover, multiraft.TransferLeadership:
		if o := (&order{cmd.Op, cmd.To.Disc, cmd.Generation}); cmd.At.Disc == c.host.Address.Disc {
			o.handle(m, sender{}, id)
		} else {
			m.send(cmd.At, LaneQuick, id, o)
		}
	}
	survey.Inventories = m.inventories.all()
	return Reply{Survey: survey}
}

func (m *multi) greetAbsent(nodes []string) {
	c, present := m.core, m.core.disks.present()
	for _, node := range nodes {
		if node != c.host.Address.Node && !slices.ContainsFunc(present, func(a shard.Address) bool { return a.Node == node }) {
			c.outbox.add(shard.Address{Node: node}, LaneQuick, c.greeting())
		}
	}
}

func (m *multi) create(id shard.ID, cmd *multiraft.Command) (err error) {
	m.core.group(id).replica, err = shard.Create(&m.core.host, shard.Group{Origin: m.Origin, Shard: id}, cmd.Rules, cmd.Initial)
	return err
}

func retiredRow(id shard.ID) string { return fmt.Sprintf("%s%016x", retiredRows, uint64(id)) }

func (m *multi) isRetired(id shard.ID) bool {
	if m.core.findGroup(id) != nil {
		return false
	}
	row, err := m.core.host.Disc.Get(retiredRow(id))
	m.core.host.Disc.Fail(err)
	return row != nil || id < shard.FirstSharded
}

func (m *multi) retire(id shard.ID) {
	c := m.core
	c.host.Disc.Set(retiredRow(id), []byte{format})
	g := c.findGroup(id)
	if g == nil {
		return
	}
	if g.abandon(allWaiters, multiraft.ErrRetired); g.replica != nil {
		g.replica.Delete()
	}
	c.groups = slices.DeleteFunc(c.groups, func(other *group) bool { return other == g })
}

// tellIfRetired reports whether a group that a peer has mentioned has retired, and tells it so.
func (m *multi) tellIfRetired(to shard.Address, id shard.ID) bool {
	isRetired := m.isRetired(id)
	if isRetired {
		m.send(to, LaneQuick, id, &order{op: multiraft.Retire})
	}
	return isRetired
}

// servingGroup returns a group if its local replica is serving, and otherwise nil.
func (m *multi) servingGroup(id shard.ID) *group {
	if g := m.core.findGroup(id); g == nil || !g.isServing() {
		return nil
	}
	return m.core.group(id)
}

// order is a command for another disk.
type order struct {
	op         multiraft.Op
	toDisk     uint64
	generation shard.Generation
}

func (*order) kind() multiKind { return orderKind }

func (o *order) code(c *codec.Coder) {
	codec.Number(c, &o.op)
	c.Numbers(&o.toDisk)
	codec.Number(c, &o.generation)
}

func (o *order) handle(m *multi, _ sender, id shard.ID) {
	switch g := m.servingGroup(id); {
	case o.op == multiraft.Retire:
		m.retire(id)
	case g == nil:
	case o.op == multiraft.TransferLeadership:
		g.replica.TransferLeadership(shard.Address{Disc: o.toDisk})
	case o.op == multiraft.Recover && !g.hasLeader() && g.status().Group.Generation == o.generation:
		g.replica.Refound(o.generation.Next(m.core.host.Rand))
	}
}
