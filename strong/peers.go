package strong

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
)

func (a Arrived) applyTo(c *Core) {
	if !c.isActive() {
		return
	}
	f := &c.arrival
	clear(f.parts)
	f.parts = f.parts[:0]
	if err := codec.Decode(a.Payload, f.code); err != nil {
		c.emit(Unreadable, fmt.Errorf("frame from %s: %w", a.From, err))
		return
	}
	if f.toDisk != 0 && f.toDisk != c.host.Address.Disc {
		return
	}
	from := shard.Address{Node: a.From, Disc: f.from.disk}
	switch c.disks.observe(from, f.from, f.recentStarts()) {
	case peerUnverified:
		return
	case peerOutdated:
		if f.recentStarts() != nil && !slices.ContainsFunc(f.parts, func(p part) bool { return p.kind == refusalPart }) {
			c.outbox.add(from, LaneQuick, c.greeting()) // a copy may not know our incarnation
			c.outbox.add(from, LaneQuick, &part{kind: refusalPart, refused: f.from.start})
		}
		return
	case peerRestarted:
		c.mustGreet = true
	case peerKnown:
	}
	for i := 0; i < len(f.parts) && c.isActive(); i++ {
		c.handlePart(from, f.from.start, &f.parts[i])
	}
}

func (c *Core) handlePart(from shard.Address, start uint64, p *part) {
	switch p.kind {
	case messagePart:
		c.deliver(from, &p.message)
	case greetingPart:
		for _, g := range c.groups {
			if g.replica != nil {
				g.replica.Hear(shard.Greeting{From: from, Start: start, Wall: p.greeting.wall, Reports: p.greeting.reports})
			}
		}
		c.maybeSupersede(p.greeting.reports)
	case refusalPart:
		if p.refused == c.host.Start { // otherwise it refers to a delayed frame from an earlier incarnation
			c.disks.markAsCopy()
		}
	case bootstrapPart:
		c.bootstrap.receive(from, p.bootstrap)
	}
}

// deliver passes a message to its replica. The first snapshot chunk creates the replica.
func (c *Core) deliver(from shard.Address, m *shard.Message) {
	if !isKnown(m.Group.Shard) {
		return
	}
	g := c.group(m.Group.Shard)
	if g.replica == nil && m.IsSnapshot() && c.bootstrap.join(m.Group.Origin) {
		g.replica = shard.Empty(&c.host, m.Group)
	}
	if g.replica == nil {
		return
	}
	if g.replica.Receive(from, m); errors.Is(g.replica.Err(), shard.ErrLostEntries) {
		c.disks.markAsCopy()
	}
}

// greet sends a greeting to the members of all groups and to every node heard from recently. The
// latter matters to a node that has no replica yet, and so knows no members.
func (c *Core) greet() {
	c.mustGreet = false
	all := c.disks.present()
	for _, g := range c.groups {
		for _, m := range g.status().Roster.Members {
			if m.Disc != c.host.Address.Disc && !slices.Contains(all, m.Address) {
				all = append(all, m.Address)
			}
		}
	}
	hello := c.greeting()
	for _, to := range all {
		c.outbox.add(to, LaneQuick, hello)
	}
}

func (c *Core) greeting() *part {
	hello := &greeting{recentStarts: c.disks.own.recentStarts, wall: c.host.Now.Wall}
	for _, g := range c.groups {
		if g.replica != nil {
			hello.reports = append(hello.reports, g.replica.Report())
		}
	}
	return &part{kind: greetingPart, greeting: hello}
}
