package member

// Foreign groups.
//
// Two sets of nodes that cannot see each other may each bootstrap their own groups, with different
// origins. When they meet, Raft cannot merge them. Each keeps running, and the nodes notice the
// other through its hellos.
//
// The group with more voters, or on a tie the lower origin, is dominant. On the nodes of the other
// group, a table name that both have fails with kv.ErrTwoGroups, so that one name never has two
// answers. The clash ends when an operator has the smaller group's tables adopted (adoption.go), or
// forgets the nodes of the larger one.

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

var _ tables.NameChecker = gate{}

func (g gate) CheckName(table string) error {
	if dominant := g.m.dominant.Load(); dominant != nil && slices.Contains(dominant.tables, table) {
		return reword.As("a larger group of voters has a table of this name: "+g.m.network.adviceAbout(dominant), kv.ErrTwoGroups)
	}
	return nil
}

// NoteMembers tells the slot which nodes are members of the cluster. A silent node of a foreign
// group that is no longer listed has been forgotten, so its last hello is discarded.
func (s *Slot) NoteMembers(names []string) {
	n := s.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for name, p := range n.peers {
		switch {
		case slices.Contains(names, name):
			p.wasMember = true
			n.peers[name] = p
		case p.wasMember && !p.isPresent() && p.isForeignTo(&n.own):
			delete(n.peers, name)
			delete(n.names, p.id)
		}
	}
}

// hasMajority reports whether another group can accept writes, based on hellos: enough of its
// nodes are connected, and one of them knows a leader. The count alone would mistake learners for
// voters.
func (n *network) hasMajority(other *hello) bool {
	nodes := slices.DeleteFunc(n.all(), func(h hello) bool { return h.group() != other.group() })
	return slices.ContainsFunc(nodes, func(h hello) bool {
		return h.weight > 0 && len(nodes) > h.weight/2 && !slices.Contains(h.adopted, noLeader)
	})
}

// adviceAbout tells the operator how to resolve the clash with a group that this node must yield
// to.
func (n *network) adviceAbout(other *hello) string {
	if n.hasMajority(other) {
		return "run 'kvnode cluster adopt' at this node"
	}
	return n.adviceWithoutMajority(other)
}

func (n *network) adviceWithoutMajority(other *hello) string {
	group := "the other group"
	if nodes := n.nodesOf(other); len(nodes) > 0 {
		group += " (" + strings.Join(nodes, ", ") + ")"
	}
	const join = "start or reconnect its voters, and then adopt; if they are gone permanently, see docs/operations/recovery.md#recover-from-a-lost-majority"
	if n.all()[0].weight == 0 { // this node's group cannot continue
		return group + " has no majority: " + join
	}
	return group + " has no majority: if it is obsolete, stop its nodes, 'kvnode cluster forget' them, and move the directory 'consistent' out of their data directories; otherwise " + join
}

// nodesOf names the nodes whose latest hello showed a replica of a group, including nodes that are
// silent now.
func (n *network) nodesOf(other *hello) (names []string) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for name, p := range n.peers {
		if p.group() == other.group() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// foreignNodes names the connected nodes that belong to independently bootstrapped groups.
func (n *network) foreignNodes() (names []string) {
	all := n.all()
	for _, h := range all {
		if h.isForeignTo(&all[0]) {
			names = append(names, h.Node)
		}
	}
	slices.Sort(names)
	return names
}

// yieldsTo reports whether h's tables must be adopted by other's group.
func (h *hello) yieldsTo(other *hello) bool {
	return other.outweighs(h) || h.isOrphaned && other.succeeds(h)
}

// succeeds reports whether h serves a later generation of other's groups.
func (h *hello) succeeds(other *hello) bool {
	return h.origin == other.origin && h.logEnd.Generation > other.logEnd.Generation && h.weight > 0
}

// hearsRecovered reports whether a present node serves a recovered generation of an origin.
func (n *network) hearsRecovered(origin uint64) bool {
	return slices.ContainsFunc(n.all(), func(h hello) bool { return h.succeeds(&hello{origin: origin}) })
}

// dominant returns the latest hello from a foreign group that outweighs ours, or nil. If no node of
// such a group has been heard, it makes up a hello from the group's table directory, so that the
// group's table names stay reserved while it is unreachable.
func (n *network) dominant() (latest *hello) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	var found peer
	heard := map[uint64]bool{}
	for _, p := range n.peers {
		heard[p.origin] = heard[p.origin] || p.isPresent() && len(p.tables) > 0
		if p.outweighs(&n.own) && len(p.tables) > 0 && p.heard.After(found.heard) {
			found, latest = p, &p.hello
		}
	}
	for _, c := range n.directories {
		h := hello{origin: c.Origin, logEnd: shard.LogPosition{Generation: shard.Generation(c.Generation)}, weight: c.Voters, tables: c.Names}
		if latest == nil && !heard[c.Origin] && h.outweighs(&n.own) {
			latest = &h
		}
	}
	return latest
}

func (n *network) hasHeardOfAdoption(of strong.Status) bool {
	all := n.all()
	return slices.ContainsFunc(all, func(h hello) bool { return h.isIncompatibleWith(&all[0]) && slices.Contains(h.adopted, labelOf(of)) })
}

// whoIsToAdopt returns the error for an adoption that was started on the wrong node, or when there
// is no other group.
func (n *network) whoIsToAdopt() error {
	all := n.all()
	for _, h := range all {
		if h.yieldsTo(&all[0]) {
			return fmt.Errorf("%w: this node's tables stay as they are: run this at node %s, whose tables are to be adopted", kv.ErrUnsupported, h.Node)
		}
	}
	return fmt.Errorf("%w: this node hears no other group of voters, so there is nothing to adopt", kv.ErrUnsupported)
}

// A hello is heard only while its sender is reachable. A table directory gives the same facts about
// a whole group (its voters and its table names), and is stored in the cluster's catalogue, so it
// remains known when the group is not reachable.

// Census returns the table directory of the local replica, and whether this node is the leader. The
// origin is 0 if there is no replica.
func (m *Member) Census(ctx context.Context) (c backend.TableDirectory, leads bool) {
	names, err := m.Names(kv.WithCallOptions(ctx, kv.CallOptions{Local: true, Report: func(b kv.VersionInfo) { c.Version = b.Version }}))
	if err != nil {
		return backend.TableDirectory{}, false
	}
	status, _ := m.status(ctx) // on error the origin stays 0
	data := status.Shards[strong.Data]
	c.Origin, c.Generation = data.Group.Origin, uint64(data.Group.Generation)
	c.Names, c.Voters = names, m.weight(status)
	return c, data.Leads()
}

// Recall replaces the slot's list of known table directories.
func (s *Slot) Recall(all []backend.TableDirectory) {
	s.network.mu.Lock()
	s.network.directories = all
	s.network.mu.Unlock()
	if m := s.Member(); m != nil {
		m.dominant.Store(m.network.dominant())
	}
}

// IsExtinct reports whether all the named nodes are present, and no present node has a replica of
// the group.
func (s *Slot) IsExtinct(g backend.Group, nodes []string) bool {
	all := s.network.all()
	return areAmong(nodes, all) && !slices.ContainsFunc(all, func(h hello) bool { return h.group() == g })
}

func (h *hello) group() backend.Group {
	return backend.Group{Origin: h.origin, Generation: uint64(h.logEnd.Generation)}
}

func (n *network) hasDirectories() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return len(n.directories) > 0
}
