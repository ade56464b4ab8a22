package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/lineage"
	"github.com/kvnode/kvnode/internal/model/faultmodel"
)

// Old machines after a restore.
//
// An operator restores a backup onto new machines, and later an old machine starts again with its disk. The two sides
// recognize that by the lineage in their hellos, and never become peers; package lineage says why. An empty node that
// hears both sides joins the restored one. The old node stops if it is starting, and its own cluster has no ready member. Otherwise
// that cluster may be the one in use, or have data that are only in memory, so the node continues and reports the problem.

// replacement describes a cluster that was restored from a backup of this one.
type replacement struct {
	// node is the name of one of its nodes.
	node                  string
	firstHeard, lastHeard time.Time
}

func (r replacement) err() error {
	return fmt.Errorf("the cluster of %s was restored from a backup of the data that this node has, %s", r.node, faultmodel.TwoLineages)
}

// lineage returns the lineage for this node's hellos.
func (sh *sharedState) lineage() lineage.Lineage {
	secrets := sh.store.secrets()
	if len(secrets) == 0 {
		return lineage.Lineage{}
	}
	ancestors := catalogue.AncestorsOf(sh.codec.Codec, sh.store.catalogue.versions(catalogue.KeyAncestors))
	if isNeverRestored := ancestors.Time == 0; isNeverRestored {
		return lineage.New(originsOf(secrets), nil, 0) // its ancestors are standalone nodes that have joined it
	}
	return lineage.New(originsOf(secrets), ancestors.Origins, ancestors.Time)
}

// checkLineage returns an error if the sender's cluster has replaced this one, or the reverse.
func (m *membership) checkLineage(h hello) error {
	ours := m.shared.lineage()
	if h.Lineage.Replaces(ours) {
		m.noteReplacement(h.Name)
		return m.replacement.err()
	}
	// The peers count too. An empty node would otherwise copy from both sides before their next hellos, and so unite them.
	replacesSender := func(p *peer) bool { return p.hello.Lineage.Replaces(h.Lineage) }
	if ours.Replaces(h.Lineage) || slices.ContainsFunc(m.sorted, replacesSender) {
		return fmt.Errorf("%w: this cluster was restored from a backup of the data that %s has, %s", errForeign, h.Name, faultmodel.TwoLineages)
	}
	for _, p := range slices.Clone(m.sorted) {
		if p.actor != h.Actor && h.Lineage.Replaces(p.hello.Lineage) {
			m.removePeer(p)
		}
	}
	return nil
}

func (m *membership) noteReplacement(node string) {
	if m.replacement.node == "" {
		m.replacement = replacement{node: node, firstHeard: m.now}
		m.publish()
	}
	m.replacement.lastHeard = m.now
}

// expireReplacement ends the report once the restored cluster is gone, as after a trial of a backup.
func (m *membership) expireReplacement() {
	if m.replacement.node != "" && m.now.Sub(m.replacement.lastHeard) > 2*helloEvery*m.shared.cfg.HelloInterval {
		m.replacement = replacement{}
		m.publish()
	}
}

// isReplaced reports whether this node has just started with the data of a cluster that has been replaced.
func (b *boot) isReplaced() bool {
	return b.members.replacement.node != "" && b.shared.cfg.Restarts == 0 && !b.anyMayDonate()
}

// stopAsReplaced stops this node once it has had time to hear from its own cluster.
func (b *boot) stopAsReplaced() {
	if r := b.members.replacement; !b.stopped && b.now.Sub(r.firstHeard) >= minLivePeerWait {
		b.members.stopPermanently(r.err())
	}
}
