package sim

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// checkBase checks the base of siblings, the common ancestor that a handler gets for a three-way
// merge. It must be their true ancestor, and the same on every node at all times. A node may
// temporarily not know the base, if it discarded the ancestry while the writer of a sibling was not
// one of its members; see checkBases.
func (n *node) checkBase(s *story, siblings []replica.Version) {
	if len(siblings) < 2 {
		return
	}
	n.checkOrigin(s, siblings)
	base := replica.Base(siblings)
	if err := s.CheckBase(siblings, base); err != nil {
		n.noteStory(s)
		n.w.fail("base at %s of %w", n.name, err)
	}
	of, is := fmt.Sprint(s.ID, ghost.Name(siblings)), clock.Dot{}
	switch {
	case isUnknown(base):
		n.w.counts[CountBaseUnknown]++
		return
	case base == nil && len(s.Bases(siblings)) == 1:
		n.w.counts[CountBaseForgotten]++
	case base != nil && base.Lacks:
		n.w.counts[CountBaseLacking]++
		is = base.Dot
	case base != nil:
		n.w.counts[CountBase]++
		is = base.Dot
	}
	was, known := n.w.bases[of]
	if known && was != is {
		n.w.fail("%s has for %s the base %v, elsewhere it was %v", n.name, of, is, was)
	}
	n.w.bases[of] = is
}

// isUnknown reports whether base is the placeholder for an ancestry that this node has forgotten.
func isUnknown(base *replica.Ancestor) bool { return base != nil && base.Lacks && base.Dot.IsZero() }

// origin is a result of replica.Origin: the base of siblings, or the certainty that there is none.
type origin struct {
	base   clock.Dot
	isNone bool
}

// checkOrigin is like checkBase, but checks replica.Origin, whose result handlers get.
func (n *node) checkOrigin(s *story, siblings []replica.Version) {
	base, isSure := replica.Origin(siblings)
	if err := s.CheckOrigin(siblings, base, isSure); err != nil {
		n.noteStory(s)
		n.w.fail("origin at %s of %w", n.name, err)
	}
	of, is := fmt.Sprint(s.ID, ghost.Name(siblings)), origin{isNone: base == nil && isSure}
	if isUnknown(base) {
		return
	}
	if base != nil {
		is.base = base.Dot
	}
	was, known := n.w.origins[of]
	switch {
	case known && was != is:
		n.w.fail("%s has for %s the origin %v, elsewhere it was %v", n.name, of, is, was)
	case known:
	case is.isNone:
		n.w.counts[CountNew]++
	case base != nil && replica.Base(siblings) == nil:
		n.w.counts[CountLateBase]++
	case base == nil && len(s.Bases(siblings)) == 1:
		n.w.counts[CountOriginUnknown]++
	}
	n.w.origins[of] = is
}

// checkBases checks that, for every conflict with a handler, all nodes know the base if any does.
func (w *world) checkBases() {
	for _, table := range slices.DeleteFunc(tables(), isLocal) {
		for _, key := range keys() {
			knows := map[bool]string{}
			for _, n := range w.staying() {
				if siblings := n.conflictVersions(table, key); len(siblings) > 1 {
					base, _ := replica.Origin(siblings)
					knows[!isUnknown(base)] = n.name
				}
			}
			if len(knows) > 1 {
				w.fail("%s knows the base of %s/%s, and %s does not", knows[true], table, key, knows[false])
			}
		}
	}
}

// conflictVersions returns a key's visible versions if they differ and the table has a handler.
func (n *node) conflictVersions(table, key string) []replica.Version {
	if n.w.err != nil || n.table(table).Active == nil {
		return nil
	}
	held, err := n.driver.Held(table, key)
	shown := n.shownOf(table, held.Versions)
	if err != nil || !slices.ContainsFunc(shown, func(v replica.Version) bool { return !v.Equals(shown[0]) }) {
		return nil
	}
	return shown
}

// shownOf returns the versions that readers see, in canonical order. Tombstones are omitted if
// there is nothing else, or if the table hides deletes.
func (n *node) shownOf(table string, versions []replica.Version) []replica.Version {
	isHidden := func(v replica.Version) bool { return v.Deleted && !n.isVisible(table) }
	shown := slices.DeleteFunc(replica.Canonical(versions), isHidden)
	if replica.IsAbsent(shown) {
		return nil
	}
	return shown
}
