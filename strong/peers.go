package strong

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
)

func (a Arrived) enter(c *Core) {
	if !c.takesPart() {
		return
	}
	f := &c.arrival
	clear(f.parts)
	f.parts = f.parts[:0]
	if err := codec.Decode(a.Payload, f.code); err != nil {
		c.tell(Unreadable, fmt.Errorf("frame from %s: %w", a.From, err))
		return
	}
	if f.toDisc != 0 && f.toDisc != c.host.Address.Disc {
		return
	}
	from := shard.Address{Node: a.From, Disc: f.from.disc}
	switch c.discs.meet(from, f.from, f.lineage()) {
	case unproven:
		return
	case outdated:
		if f.lineage() != nil && !slices.ContainsFunc(f.parts, func(p part) bool { return p.kind == refusalPart }) {
			c.post.add(from, LaneQuick, c.greeting()) // a copy may not know this start
			c.post.add(from, LaneQuick, &part{kind: refusalPart, refused: f.from.start})
		}
		return
	case restarted:
		c.mustGreet = true
	case familiar:
	}
	for i := 0; i < len(f.parts) && c.takesPart(); i++ {
		c.take(from, f.from.start, &f.parts[i])
	}
}

func (c *Core) take(from shard.Address, start uint64, p *part) {
	switch p.kind {
	case messagePart:
		c.deliver(from, &p.message)
	case greetingPart:
		for _, g := range c.groups {
			if g.replica != nil {
				g.replica.Hear(shard.Greeting{From: from, Start: start, Wall: p.greeting.wall, Reports: p.greeting.reports})
			}
		}
		c.maybeYield(p.greeting.reports)
	case refusalPart:
		if p.refused == c.host.Start { // else it is about a late frame of an earlier start
			c.discs.condemn()
		}
	case notePart:
		c.birth.take(from, p.note)
	}
}

func (c *Core) deliver(from shard.Address, m *shard.Message) {
	if !isKnown(m.Group.Shard) {
		return
	}
	g := c.group(m.Group.Shard)
	if g.replica == nil && m.IsSnapshot() && c.birth.join(m.Group.Origin) {
		g.replica = shard.Empty(&c.host, m.Group)
	}
	if g.replica == nil {
		return
	}
	if g.replica.Receive(from, m); errors.Is(g.replica.Err(), shard.ErrLostEntries) {
		c.discs.condemn()
	}
}

// greet greets the members of all groups, and whoever has spoken lately: a node that has no replica
// yet knows no members.
func (c *Core) greet() {
	c.mustGreet = false
	all := c.discs.present()
	for _, g := range c.groups {
		for _, m := range g.status().Roster.Members {
			if m.Disc != c.host.Address.Disc && !slices.Contains(all, m.Address) {
				all = append(all, m.Address)
			}
		}
	}
	hello := c.greeting()
	for _, to := range all {
		c.post.add(to, LaneQuick, hello)
	}
}

func (c *Core) greeting() *part {
	hello := &greeting{lineage: c.discs.own.lineage, wall: c.host.Now.Wall}
	for _, g := range c.groups {
		if g.replica != nil {
			hello.reports = append(hello.reports, g.replica.Report())
		}
	}
	return &part{kind: greetingPart, greeting: hello}
}
