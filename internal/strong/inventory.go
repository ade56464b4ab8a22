package strong

// Inventories.
//
// Twice a second, and whenever one of its groups changes its leader, members or keys, each host of
// sharded tables sends the others a list of its replicas. These inventories are the directory of the
// shards: they say where to send a call, and package sharding routes, plans and reports by them.
//
// An inventory is only a hint, since it may be out of date. A recovery needs more, and so starts a
// round: every node answers with an inventory that it has made after the round began.

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// inventoryTicks is the interval between inventories.
const inventoryTicks = 5

// inventories holds the local inventory, and the latest one of each peer.
type inventories struct {
	multi *multi
	own   *multiraft.Inventory
	peers []peerInventory
	note  []byte
	// sequence counts the inventories that this node has sent, and round the rounds that it has started.
	sequence, round uint64
	mustSend        bool
}

type peerInventory struct {
	*inventoryMessage

	start   uint64
	arrived time.Duration
}

// inventoryMessage carries an inventory. Its Round refers to the receiver's incarnation roundOf.
type inventoryMessage struct {
	multiraft.Inventory

	sequence, ownRound, roundOf uint64
	// leaderless lists the groups for which the sender knows no leader. They may have retired.
	leaderless []uint64
}

func (*inventoryMessage) kind() multiKind { return inventoryKind }

func (v *inventoryMessage) code(c *codec.Coder) {
	c.Numbers(&v.sequence, &v.ownRound, &v.roundOf, &v.Round)
	c.NumberList(&v.leaderless)
	v.Code(c)
}

func (v *inventoryMessage) handle(m *multi, from sender, _ shard.ID) {
	if v.Address = from.Address; v.roundOf != m.core.host.Start {
		v.Round = 0
	}
	if !m.inventories.accept(peerInventory{v, from.start, m.core.host.Now.Mono}) {
		return
	}
	for i := range v.Replicas {
		if g := m.core.findGroup(v.Replicas[i].Group.Shard); g != nil {
			if g.replica != nil {
				g.replica.DeleteIfObsolete(&v.Replicas[i].Status)
			}
			g.isIdle = g.isIdle && g.hasLeader() // its calls may now have somewhere to go
		}
	}
	for _, id := range v.leaderless {
		m.tellIfRetired(from.Address, shard.ID(id))
	}
}

// accept stores a peer's inventory, unless a later one has overtaken it.
func (vs *inventories) accept(next peerInventory) bool {
	last := vs.of(next.Disc)
	switch {
	case last == nil:
		vs.peers, vs.mustSend = append(vs.peers, next), true
		return true
	case last.start == next.start && last.sequence >= next.sequence:
		return false
	}
	vs.mustSend = vs.mustSend || last.start != next.start || last.ownRound != next.ownRound
	*last = next
	return true
}

func (vs *inventories) of(disk uint64) *peerInventory {
	if i := slices.IndexFunc(vs.peers, func(p peerInventory) bool { return p.Disc == disk }); i >= 0 {
		return &vs.peers[i]
	}
	return nil
}

func (vs *inventories) tick() {
	c := vs.multi.core
	vs.mustSend = vs.mustSend || c.ticks%inventoryTicks == 0
	vs.peers = slices.DeleteFunc(vs.peers, func(p peerInventory) bool {
		return !c.disks.isUp(p.Disc) || c.host.Now.Mono-p.arrived > presenceTimeout
	})
}

// refresh starts a round.
func (vs *inventories) refresh() { vs.round, vs.own, vs.mustSend = vs.round+1, nil, true }

func (vs *inventories) all() []*multiraft.Inventory {
	if vs.own == nil {
		vs.own = vs.take()
	}
	all := []*multiraft.Inventory{vs.own}
	for _, p := range vs.peers {
		all = append(all, &p.Inventory)
	}
	return all
}

// advance sends the inventory if it is due. It skips peers that are silent, so that a node whose
// messages do not arrive here stops relying on this one.
func (vs *inventories) advance() {
	c := vs.multi.core
	if vs.mustSend = vs.mustSend || len(c.host.Events) > 0; !vs.mustSend || !c.isActive() {
		return
	}
	vs.own, vs.mustSend = vs.take(), false
	vs.sequence++
	v := inventoryMessage{Inventory: *vs.own, sequence: vs.sequence, ownRound: vs.round, leaderless: vs.leaderless()}
	for _, to := range c.disks.present() {
		v.Round, v.roundOf = 0, 0
		if p := vs.of(to.Disc); p != nil {
			v.Round, v.roundOf = p.ownRound, p.start
		}
		if c.disks.isUp(to.Disc) {
			vs.multi.send(to, LaneQuick, 0, &v)
		}
	}
}

func (vs *inventories) take() *multiraft.Inventory {
	c := vs.multi.core
	v := &multiraft.Inventory{Address: c.host.Address, Round: vs.round, Note: vs.note}
	v.Replicas = make([]multiraft.Replica, 0, c.host.NumReplicas)
	for _, g := range c.groups {
		if !g.isServing() {
			v.IsIncomplete = v.IsIncomplete || g.replica != nil && g.replica.IsRestarting()
			continue
		}
		s := g.status()
		if s.Version != g.summarized {
			view := g.replica.View()
			g.summary, g.summarized = vs.multi.Summarize(view), s.Version
			view.Close()
		}
		v.Replicas = append(v.Replicas, multiraft.Replica{Status: s, Summary: g.summary})
	}
	return v
}

func (vs *inventories) leaderless() (ids []uint64) {
	for _, g := range vs.multi.core.groups {
		if g.hasLeader() {
			continue
		}
		if _, r := vs.bestReplica(g.id); r == nil || r.Reign.Leader == 0 {
			ids = append(ids, uint64(g.id))
		}
	}
	return ids
}

// bestReplica returns the replica on another node that is most likely to serve a call, or nil.
func (vs *inventories) bestReplica(id shard.ID) (at shard.Address, best *multiraft.Replica) {
	for i := range vs.peers {
		if r := vs.peers[i].find(id); r != nil && (best == nil || isBetter(&r.Status, &best.Status)) {
			at, best = vs.peers[i].Address, r
		}
	}
	return at, best
}

func isBetter(a, b *shard.Status) bool {
	order := cmp.Or(
		cmp.Compare(a.Group.Generation, b.Group.Generation),
		cmp.Compare(min(a.Reign.Leader, 1), min(b.Reign.Leader, 1)),
		cmp.Compare(a.Reign.Term, b.Reign.Term),
	)
	return order > 0 || order == 0 && a.Leads()
}

// find returns the peer's replica of a shard, or nil. The peer may be nil.
func (p *peerInventory) find(id shard.ID) *multiraft.Replica {
	if p == nil {
		return nil
	}
	if i, ok := sort.Find(len(p.Replicas), func(i int) int { return cmp.Compare(id, p.Replicas[i].Group.Shard) }); ok {
		return &p.Replicas[i]
	}
	return nil
}

// greetingFor returns a greeting that reports only the groups that a disk has too, or should have.
func (vs *inventories) greetingFor(disk uint64) *part {
	its := vs.of(disk)
	return vs.multi.core.greetingAbout(func(g *group) bool {
		return its.find(g.id) != nil || slices.ContainsFunc(g.status().Roster.Members, func(m shard.Member) bool { return m.Disc == disk })
	})
}
