package sharding

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// orReconnect does not suggest a recovery outright, because the nodes may only be cut off.
const orReconnect = ", or repair the network; if they are gone permanently, see docs/operations/recovery.md#recover-lost-shards"

// publishTimeout is how long health waits for a table to appear in a main shard that was once recovered.
// It allows for a creation that times out and is repeated by another node.
const publishTimeout = 3 * seatTimeout

// Shards describes the shards of a table, after asking the connected nodes.
func (c *Cluster) Shards(ctx context.Context, t *Table) (all []kv.Shard) {
	m, _ := c.freshMap(ctx) // a node that does not answer is shown as it last was
	p := c.newPlanner(m)
	for _, at := range tiles(m.byTable[t.ID]) {
		x := kv.Shard{From: at.keys.From, To: at.keys.To, Copies: []kv.ShardCopy{}, Problem: cmp.Or(m.whyUnavailable(at), c.whyAtRisk(at))}
		if s := at.owner; s != nil {
			x.ID, x.Keys, x.Bytes, x.Load = FormatID(s.id), at.size().Keys, at.size().Bytes, s.loadOver(c.cfg.Delays.LoadWindow)
			x.Copies, x.Activity = s.copies(), cmp.Or(m.describeHandover(s), p.describeMove(s), p.describeExcess(t, s))
		}
		all = append(all, x)
	}
	return all
}

// Size estimates the size of a table without asking any node.
func (c *Cluster) Size(table uint64) (sum shard.Size) {
	for _, t := range tiles(c.shards.Load().byTable[table]) {
		sum.Keys, sum.Bytes = sum.Keys+t.size().Keys, sum.Bytes+t.size().Bytes
	}
	return sum
}

func (t tile) size() shard.Size {
	switch s := t.owner; {
	case s == nil:
		return shard.Size{}
	case t.isFenced():
		return shard.Size{Keys: s.size.Keys + s.unserved.Keys, Bytes: s.size.Bytes + s.unserved.Bytes}
	default:
		return s.size
	}
}

// isFenced reports whether some of the keys are between a fence and an activation.
func (t tile) isFenced() bool { return t.owner.phase == fenced && t.keys.Has(t.owner.moving.From) }

func (t tile) name(table string) string {
	if t.owner == nil {
		return fmt.Sprintf("a shard of table %s (%s)", table, describeRange(t.keys))
	}
	return fmt.Sprintf("shard %s of table %s (%s)", FormatID(t.owner.id), table, describeRange(t.keys))
}

func (s *info) copies() (all []kv.ShardCopy) {
	for _, m := range s.config().Members {
		all = append(all, kv.ShardCopy{Node: m.Node, Votes: s.config().Votes(m.ID), Leads: m.Disc == s.leader.Disc, Connected: s.replicaOf(m.ID) != nil})
	}
	slices.SortStableFunc(all, func(a, b kv.ShardCopy) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

// String implements fmt.Stringer.
func (c cause) String() string {
	return [...]string{
		byOperator: "an operator asked for it",
		byKeys:     "the shard is above its limit of keys",
		byBytes:    "the shard is above its limit of bytes",
		byLoad:     "the shard is above its limit of load",
		byLowUse:   "both shards together are below half of every limit",
		byMaximum:  "the table has more shards than its maximum",
	}[c]
}

func (m *shardMap) describeHandover(s *info) string {
	progress := ""
	if to := m.byID[s.peer]; to != nil && to.phase == receiving {
		progress = fmt.Sprintf(" (%d keys copied)", to.unserved.Keys)
		if s.phase == fenced {
			progress = " (the last step, for which requests wait)"
		}
	}
	switch {
	case s.phase == splitting:
		return "preparing a split, because " + s.cause.String()
	case s.isSource() && s.isMerging():
		return fmt.Sprintf("merging into its left neighbour%s, because %s", progress, s.cause)
	case s.isSource():
		return fmt.Sprintf("splitting at %.64q%s, because %s", s.moving.From, progress, s.cause)
	case s.phase == receiving:
		return "receiving the keys of its right neighbour"
	case s.phase == cleaning:
		return "deleting the keys that it no longer serves"
	}
	return ""
}

func (p *planner) describeMove(s *info) string {
	if s.config().IsSettled() {
		return ""
	}
	why := "to even out the nodes"
	switch {
	case slices.ContainsFunc(s.config().Members, func(m shard.Member) bool { return p.isLeaving(m.Disc) }):
		why = "because a node is being removed"
	case len(s.fullVoters(p.mainState)) > 0:
		why = "because a disk is full"
	case len(s.config().Voters) < numCopies || len(s.absentVoters()) > 0:
		why = "because it lacks a copy"
	case p.risk(s.config().Seating().Seats) < p.risk(presentVoters(s.config())):
		why = "to spread its copies over the sites"
	}
	return "moving to " + describeSeats(s.config().Seating().Seats) + ", " + why
}

// describeExcess says why a shard that is above a limit is not being split.
func (p *planner) describeExcess(t *Table, s *info) string {
	switch use, why := p.use(t.Policy, s); {
	case use <= 1:
		return ""
	case s.size.Keys <= 1 || s.cause != byOperator:
		return why.String() + ", but cannot split, because all its keys are in one key group"
	case countShards(p.shards.byTable[t.ID]).most >= t.Policy.Max:
		return why.String() + ", but the table has its maximum of shards, counting the splits in progress"
	case len(s.fullVoters(p.mainState)) > 0 || !s.isComplete() || !p.canReceive(s, s.size.Bytes/2):
		return why.String() + ", and splits when all its voters are connected and have room for the moving keys"
	default:
		return why.String() + ", and splits soon"
	}
}

func describeSeats(seats []shard.Seat) string {
	var names []string
	for _, s := range seats {
		names = append(names, s.Node)
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

func describeRecovered(r kv.RecoveredRange) string {
	keys := describeRange(backend.Range{From: r.From, To: r.To})
	if r.Node == "" {
		return keys + " are lost"
	}
	return keys + " continue from the copy at " + r.Node
}

func (s *info) absentVoters() (seats []shard.Seat) {
	for _, m := range s.config().Members {
		if s.config().Votes(m.ID) && s.replicaOf(m.ID) == nil {
			seats = append(seats, m.Seat)
		}
	}
	return seats
}

// whyUnavailable returns why some keys of a range cannot be used, with a next step, or "".
func (m *shardMap) whyUnavailable(t tile) string {
	switch s := t.owner; {
	case s == nil:
		return "no connected node has a copy: start the nodes that are down" + orReconnect
	case !s.hasMajority():
		return "it has no majority without its copies at " + describeSeats(s.absentVoters()) + ": start those nodes" + orReconnect
	case s.isSuspended, s.repair != 0 && t.isFenced():
		return "its recovery is unfinished: unless that is still running, repeat 'kvnode cluster recover'"
	case !s.hasLeader():
		return "it has no leader yet: try again"
	case t.isFenced() && (m.byID[s.peer] == nil || !m.byID[s.peer].hasMajority()):
		return "it is handing keys to shard " + FormatID(s.peer) + ", which has no majority: start the nodes that are down" + orReconnect
	}
	return ""
}

// whyAtRisk returns why it is not safe to take any one node down, or "". A cluster whose main shard
// has fewer than three voters never tolerates that, and is only expected to have all its voters up.
func (c *Cluster) whyAtRisk(t tile) string {
	s := t.owner
	if s == nil {
		return ""
	}
	due := c.history.Load().due(s)
	switch spare := s.spareVotes(func(r *multiraft.Replica) bool { return r.Reach.Index >= due }); {
	case s.repair != 0:
		return "a recovery has stopped its splits and merges: unless that is still running, repeat 'kvnode cluster recover'"
	case spare > 0:
		return ""
	case len(s.absentVoters()) > 0:
		return "it lacks its copy at " + describeSeats(s.absentVoters()) + ": start that node, or 'kvnode cluster forget' it"
	case len(s.config().Voters) >= numCopies:
		return "a copy is still catching up: wait before you stop a node"
	case len(c.mainState.Load().Voters) >= numCopies:
		return "it has fewer than three voters: wait until its copies are made, which needs three nodes that have free space and are not being removed"
	}
	return ""
}

// IsAvailable reports whether all keys of a table are believed to be usable.
func (c *Cluster) IsAvailable(table uint64) bool {
	m := c.shards.Load()
	return !slices.ContainsFunc(tiles(m.byTable[table]), func(t tile) bool { return m.whyUnavailable(t) != "" })
}

func (c *Cluster) areAllAvailable() bool {
	return !slices.ContainsFunc(c.mainState.Load().tables, func(t Table) bool { return !c.IsAvailable(t.ID) })
}

// Health describes what is wrong with any shard. It asks no node.
func (c *Cluster) Health() *kv.ShardHealth {
	h, m, main := new(kv.ShardHealth), c.shards.Load(), c.mainState.Load()
	for _, t := range main.tables {
		all := tiles(m.byTable[t.ID])
		if problem := firstProblem(t.Name, all, m.whyUnavailable); problem != "" {
			h.Unavailable = append(h.Unavailable, problem)
		} else if problem := firstProblem(t.Name, all, c.whyAtRisk); problem != "" {
			h.AtRisk = append(h.AtRisk, problem)
		}
	}
	for _, s := range c.newShardsAtRisk(m, main) {
		text := "a shard of the new table " + s.Table.Name + " lacks a copy: wait until the table has been created and this node has caught up"
		if !slices.Contains(h.AtRisk, text) {
			h.AtRisk = append(h.AtRisk, text)
		}
	}
	for _, s := range m.all {
		text := "the shards of table " + s.Table.Name + " are kept on disk, but a recovery has lost the table itself: " +
			"to delete them, create and drop a strong table of that name, and then restore it from a backup"
		if c.isOrphaned(main, s) && !slices.Contains(h.Orphaned, text) {
			h.Orphaned = append(h.Orphaned, text)
		}
	}
	h.IsLeaving = first(main.disks, func(d disk) bool { return d.Disc == m.self().Disc }).status == leaving
	return h
}

// newShardsAtRisk returns the shards that cannot lose a node, and whose table may yet appear in main: it
// is not published yet, or the local replica of the main shard is behind.
func (c *Cluster) newShardsAtRisk(m *shardMap, main *mainState) []*info {
	return filter(m.all, func(s *info) bool {
		keys, hasClaim := s.claim()
		isUnused := s.Table.IsStaged() && s.size.Keys == 0 // its restore may have died while creating it
		return hasClaim && !isUnused && c.awaitsTable(main, s) && cmp.Or(m.whyUnavailable(tile{keys, s}), c.whyAtRisk(tile{keys, s})) != ""
	})
}

// awaitsTable reports whether a shard's table may yet appear in main. A table that a recovery has lost
// differs from a new one only in its age. Its shards get no new copies, so waiting would never end.
func (c *Cluster) awaitsTable(main *mainState, s *info) bool {
	if main.has(s.Table) || main.replaced[s.Table.ID] {
		return false
	}
	return !main.wasRecovered || !c.isOrphaned(main, s) && c.history.Load().unchangedFor(s) < publishTimeout
}

func (c *Cluster) isOrphaned(main *mainState, s *info) bool {
	isAbandoned := s.Table.IsStaged() && main.replaced[s.Table.ID] // it is about to retire
	return main.hasLost(s) && !isAbandoned && c.history.Load().unchangedFor(s) >= dropDelay
}

func firstProblem(table string, all []tile, why func(tile) string) string {
	switch all = filter(all, func(t tile) bool { return why(t) != "" }); len(all) {
	case 0:
		return ""
	case 1:
		return all[0].name(table) + ": " + why(all[0])
	default:
		return fmt.Sprintf("%s, and %d more: %s", all[0].name(table), len(all)-1, why(all[0]))
	}
}

// Stats counts shards as one node sees them.
type Stats struct {
	// Shards counts the ranges of all tables. Unavailable and AtRisk are as in kv.ShardHealth.
	Shards, Unavailable, AtRisk int
	// Copies counts those of which this node has a copy, and Leaderships those that it leads.
	Copies, Leaderships int
}

// Stats asks no node.
func (c *Cluster) Stats() (s Stats) {
	m, main := c.shards.Load(), c.mainState.Load()
	s.AtRisk = len(c.newShardsAtRisk(m, main))
	for _, t := range main.tables {
		all := tiles(m.byTable[t.ID])
		s.Shards += len(all)
		s.Unavailable += count(all, func(t tile) bool { return m.whyUnavailable(t) != "" })
		s.AtRisk += count(all, func(t tile) bool { return c.whyAtRisk(t) != "" })
		s.Copies += count(all, func(t tile) bool { return t.owner != nil && t.owner.hasMember(m.self().Disc) })
		s.Leaderships += count(all, func(t tile) bool { return t.owner != nil && t.owner.leader == m.self() })
	}
	return s
}
