package engine

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/faultmodel"
	"github.com/kvnode/kvnode/kv"
)

// Bootstrapping a cluster.
//
// An empty node that finds no member cannot know whether a cluster exists. It could serve anyway
// (member_standalone.go). But if it is a member that has lost its disk during a network split, applications then create its
// keys again, and a three-way table later adds the two creations up.
//
// A node with a disk is therefore told how many nodes bootstrap the cluster, as with bootstrap_expect in Consul. It then needs
// one of two things before it serves for the first time:
//
//   - It has copied everything from a ready member. The node record says whether it has, so a copy that a crash
//     interrupts does not count. A node with such a partial copy knows that a cluster exists, and only waits.
//   - That many nodes are connected, and all are empty. The one that would perform a cold start then begins the cluster.
//     It is not a quorum until another node has joined it.
//
// Nodes without disks serve without such evidence, so after an outage they may be ready and empty. A copy from a cluster
// in which no member has had a disk therefore counts only once the expected number of nodes is connected.

// SetBootstrapExpect sets the number of empty nodes that bootstrap a cluster. With 0, any empty node may.
func (c *Config) SetBootstrapExpect(nodes int) {
	c.bootstrapExpect = func() int { return nodes }
}

// DeriveBootstrapExpect is SetBootstrapExpect for a number that may fall. The function must not block.
func (c *Config) DeriveBootstrapExpect(nodes func() int) { c.bootstrapExpect = nodes }

// JoinOthers says that the operator has named other nodes, so that this one knows what it may lack if it serves alone.
func (c *Config) JoinOthers() { c.joinsOthers = true }

func (sh *sharedState) expectedNodes() int {
	if sh.cfg.bootstrapExpect == nil {
		return 0
	}
	return sh.cfg.bootstrapExpect()
}

// awaitsFirstSync reports whether this node needs a donor, or enough empty peers.
func (b *boot) awaitsFirstSync() bool { return b.needsFirstSync && b.shared.expectedNodes() > 0 }

// hasPartialCopy reports whether this node must complete the copy of a cluster's data that it has begun.
func (b *boot) hasPartialCopy() bool {
	return b.awaitsFirstSync() && !b.shared.store.catalogue.isBlank()
}

// mayServeWithoutDonor reports whether this node may serve alone, or perform a cold start. If a peer has any data, that
// one outranks an empty node, so only the number of peers matters here.
func (b *boot) mayServeWithoutDonor() bool {
	if !b.awaitsFirstSync() {
		return true
	}
	return !b.hasPartialCopy() && !b.awaitsMoreNodes()
}

// awaitsMoreNodes reports whether the cluster's data may be at a node that this empty one expects, and has not met.
func (b *boot) awaitsMoreNodes() bool {
	return b.awaitsFirstSync() && 1+len(b.members.sorted) < b.shared.expectedNodes()
}

// awaitsMemberWithDisk reports whether neither the peers nor what this node has copied from them show a member with a disk.
func (b *boot) awaitsMemberWithDisk() bool {
	isReadyWithDisk := func(p *peer) bool { return p.hello.Ready && p.hello.HasDisk }
	return b.awaitsMoreNodes() && !b.shared.store.knowsOfDisk() && !slices.ContainsFunc(b.members.sorted, isReadyWithDisk)
}

// describeWait says why this node cannot become ready with its present peers. It returns "" if it can.
func (b *boot) describeWait() string {
	mayLead := func(p *peer) bool { return p.joinRank().state != noState && !p.hello.HasPartialCopy }
	hasPartialCopy := func(p *peer) bool { return p.hello.HasPartialCopy }
	isReady := func(p *peer) bool { return p.hello.Ready }
	switch {
	case b.awaitsMemberWithDisk() && slices.ContainsFunc(b.members.sorted, isReady):
		return fmt.Sprintf("it is empty, and has found no member with a disk and only %d of the %d nodes that it expects (--join, --bootstrap-expect): "+
			"start the other nodes, or repair the network", 1+len(b.members.sorted), b.shared.expectedNodes())
	case !b.awaitsFirstSync() || slices.ContainsFunc(b.members.sorted, mayLead):
		return ""
	case b.hasPartialCopy() || slices.ContainsFunc(b.members.sorted, hasPartialCopy):
		return "it reaches no member that has all of the cluster's data: start one, or repair the network"
	case b.mayServeWithoutDonor():
		return ""
	}
	return fmt.Sprintf("it is empty, and has found no member and only %d of the %d nodes that start a new cluster (--join, --bootstrap-expect): "+
		"start the other nodes, or repair the network", 1+len(b.members.sorted), b.shared.expectedNodes())
}

// errNotReady returns ErrNotReady, with the reason if this node waits for others.
func (sh *sharedState) errNotReady() error {
	if why := sh.published.Load().waiting; why != "" {
		return reword.As("node not ready: "+why, kv.ErrNotReady)
	}
	return kv.ErrNotReady
}

// reportWait logs each new reason for waiting, once the other nodes have had time to start.
func (b *boot) reportWait() {
	why := b.describeWait()
	if why != "" && why != b.reportedWait && b.now.Sub(b.started) >= b.firstPeerWait() {
		b.reportedWait = why
		b.shared.report(Event{Kind: faultmodel.WaitEvent, Attrs: []slog.Attr{slog.String("reason", why)}})
	}
}

// checkHasSecondMember refuses a write at the level quorum if this node expects other members, and none has joined it.
// If its disk were lost, they would bootstrap another cluster without that write.
func (sh *sharedState) checkHasSecondMember(t *table, level kv.AckLevel) error {
	needsOthers := level == kv.AckQuorum && sh.expectedNodes() > 1 && t.isReplicated()
	if !needsOthers || len(sh.published.Load().known) > 1 {
		return nil
	}
	return fmt.Errorf("%w: this node expects a cluster of %d, so ack level quorum needs a second member, and none has joined: "+
		"start the other nodes, or remove --join and --bootstrap-expect from a single server", kv.ErrNoQuorum, sh.expectedNodes())
}

// foundNobody is what the errors of a node say for which hasFoundNobody is true.
const foundNobody = "this node started empty and has found none of the nodes in --join, so it may lack the cluster's data: " +
	"use another node, correct --join, or repair the network"

// hasFoundNobody reports whether this node serves alone, although it was meant to join others.
func (sh *sharedState) hasFoundNobody() bool {
	v := sh.published.Load()
	return sh.cfg.joinsOthers && v.ready && v.isStandalone && len(v.peers) == 0
}

// errFoundNobody refuses a write that refers to a table which such a node does not know. The write is probably right, and
// must wait for the cluster. If it were accepted as an old write, its base would count twice.
func errFoundNobody() error { return reword.As("node not ready: "+foundNobody, kv.ErrNotReady) }

// explainNoTable keeps users from creating a table again that the cluster has.
func (sh *sharedState) explainNoTable(err error) error {
	if sh.hasFoundNobody() {
		return fmt.Errorf("%w (%s)", err, foundNobody)
	}
	return err
}
