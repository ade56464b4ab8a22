package strong

// Greetings, and the detection of copied disks.
//
// A member of a Raft group is a disk (a data directory with a random ID), not a node name. Every
// few ticks each node sends a greeting to the others. It carries the node's wall clock and a status
// report for each replica, and doubles as a liveness signal.
//
// Raft is unsafe if a member forgets its votes or log entries, which is what happens when a node is
// started from an old copy of its data directory. To detect that, a disk counts its starts and
// draws a random number for each, and every frame names the incarnation that sent it. Each node
// durably remembers the latest incarnation of every other disk:
//
//   - Frames from a new incarnation are dropped until it greets. The greeting lists the random
//     numbers of the disk's recent starts, which shows whether it descends from the known
//     incarnation.
//   - A sender that does not descend from it gets a refusal. It then durably marks itself as a
//     copy, and stops with ErrCopiedDisk.
//
// This catches any copy made before the disk's latest start. A copy made since then looks like the
// disk after a crash. It is caught only if a leader still remembers that the disk acknowledged
// entries which it now lacks (shard.ErrLostEntries).

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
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
	status := peerOutdated // a disk that a recovery has excluded must stop, just like a copy
	if !c.multi.isLost(from.Disc) {
		status = c.disks.observe(from, f.from, f.recentStarts())
	}
	switch status {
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
	case multiPart:
		if c.multi != nil && p.multi.origin == c.multi.Origin {
			p.multi.body.handle(c.multi, sender{from, start}, p.multi.shard)
		}
	}
}

// deliver passes a message to its replica. The first snapshot chunk creates the replica.
func (c *Core) deliver(from shard.Address, m *shard.Message) {
	if c.multi == nil && !isKnown(m.Group.Shard) || c.multi != nil && c.multi.tellIfRetired(from, m.Group.Shard) {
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
	var hello *part
	for _, to := range all {
		if c.multi != nil {
			hello = c.multi.inventories.greetingFor(to.Disc)
		} else if hello == nil {
			hello = c.greeting()
		}
		c.outbox.add(to, LaneQuick, hello)
	}
}

func (c *Core) greeting() *part { return c.greetingAbout(func(*group) bool { return true }) }

func (c *Core) greetingAbout(isReported func(*group) bool) *part {
	hello := &greeting{recentStarts: c.disks.own.recentStarts, wall: c.host.Now.Wall}
	for _, g := range c.groups {
		if g.replica != nil && isReported(g) {
			hello.reports = append(hello.reports, g.replica.Report())
		}
	}
	return &part{kind: greetingPart, greeting: hello}
}

// The keys of the node's own rows in the store.
const (
	disksRow     = "nd"
	bootstrapRow = "nb"
)

const (
	// maxRecentStarts is how many of its latest starts a disk remembers.
	maxRecentStarts = 8
	// presenceTimeout is how long a peer counts as present, and is greeted, after its last frame.
	presenceTimeout = 2 * time.Second
)

// incarnation identifies one start of a node: its disk, how often that disk has been started, and a
// random number drawn for this start.
type incarnation struct{ disk, count, start uint64 }

func (s *incarnation) code(c *codec.Coder) { c.Numbers(&s.disk, &s.count, &s.start) }

// diskTracker remembers the identity of the local disk and the latest incarnation of every other
// disk, in order to detect copies.
type diskTracker struct {
	host *shard.Host
	own  struct {
		disk, count  uint64
		recentStarts []uint64 // the random numbers of the latest starts, newest first
		isCopy       bool
	}
	peers []peer
	// started completes once this incarnation is durable, and markedAsCopy once isCopy is.
	started, markedAsCopy store.Ticket
}

type peer struct {
	incarnation
	node  string // empty until a frame arrives from it
	heard time.Duration
}

// peerStatus classifies the incarnation that sent a frame.
type peerStatus int

const (
	peerKnown      peerStatus = iota
	peerRestarted             // a new disk, or a valid successor of the known incarnation
	peerUnverified            // a new incarnation that has not sent a greeting yet
	peerOutdated              // an earlier incarnation, or a copy
)

func (d *diskTracker) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&d.own.disk, &d.own.count)
	c.NumberList(&d.own.recentStarts)
	c.Bool(&d.own.isCopy)
	codec.List(c, &d.peers, (*peer).code)
}

func (d *diskTracker) start() error {
	h := d.host
	d.own.disk = randomID(h.Rand)
	if err := loadRow(h.Disc, disksRow, d.code); err != nil {
		return err
	}
	if d.own.isCopy {
		return ErrCopiedDisk
	}
	h.Address.Disc, h.Start = d.own.disk, randomID(h.Rand)
	d.own.count++
	d.own.recentStarts = slices.Insert(d.own.recentStarts[:min(len(d.own.recentStarts), maxRecentStarts-1)], 0, h.Start)
	d.started = d.save()
	return nil
}

func (d *diskTracker) incarnation() incarnation {
	return incarnation{d.own.disk, d.own.count, d.host.Start}
}

// observe classifies the sender of a frame, and records its incarnation if that is valid.
func (d *diskTracker) observe(from shard.Address, s incarnation, recentStarts []uint64) peerStatus {
	met := peer{s, from.Node, d.host.Now.Mono}
	switch i := slices.IndexFunc(d.peers, func(p peer) bool { return p.disk == s.disk }); {
	case s.disk == d.own.disk: // the other nodes decide which of the two is the copy
		return peerUnverified
	case i < 0:
		d.peers = append(d.peers, met)
	case d.peers[i].incarnation == s:
		d.peers[i] = met
		return peerKnown
	case !s.follows(d.peers[i].incarnation, recentStarts):
		return peerOutdated
	case recentStarts == nil:
		return peerUnverified
	default:
		d.peers[i] = met
	}
	d.save()
	return peerRestarted
}

// follows reports whether s can be a later start of the same disk as known. Comparing the counts
// alone would accept a copy that has been restarted often enough.
func (s *incarnation) follows(known incarnation, recentStarts []uint64) bool {
	back := s.count - known.count
	return s.count > known.count && (back >= uint64(len(recentStarts)) || recentStarts[back] == known.start)
}

// markAsCopy durably records that the local disk is a copy, so that further restarts cannot make it
// pass as the original.
func (d *diskTracker) markAsCopy() {
	d.own.isCopy = true
	d.markedAsCopy = d.save()
}

func (d *diskTracker) present() (all []shard.Address) {
	for _, p := range d.peers {
		if p.node != "" && d.host.Now.Mono-p.heard < presenceTimeout {
			all = append(all, shard.Address{Node: p.node, Disc: p.disk})
		}
	}
	return all
}

// isUp is stricter than being present: the disk has missed only a few greetings.
func (d *diskTracker) isUp(disk uint64) bool {
	return slices.ContainsFunc(d.peers, func(p peer) bool {
		return p.disk == disk && p.node != "" && d.host.Now.Mono-p.heard < presenceTimeout/2
	})
}

func (d *diskTracker) counts() map[uint64]uint64 {
	counts := map[uint64]uint64{d.own.disk: d.own.count}
	for _, p := range d.peers {
		counts[p.disk] = p.count
	}
	return counts
}

func (d *diskTracker) save() store.Ticket { return saveRow(d.host.Disc, disksRow, d.code) }

func saveRow(disk *store.Buffer, key string, fields func(*codec.Coder)) store.Ticket {
	disk.Queue(store.Op{Key: key, Value: codec.Encode(fields)})
	return disk.Sync()
}

// loadRow decodes a row. If the row does not exist, the fields are left unchanged.
func loadRow(disk *store.Buffer, key string, fields func(*codec.Coder)) error {
	row, err := disk.Get(key)
	if row != nil {
		err = codec.Decode(row, fields)
	}
	if err != nil {
		return fmt.Errorf("row %q: %w", key, err)
	}
	return nil
}
