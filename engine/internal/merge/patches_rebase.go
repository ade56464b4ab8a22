package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/patch"
)

const (
	// maxRebased is the length up to which a history is rebased after each change, if it is going to stay.
	maxRebased = 32
	// maxChain bounds the patches that one value needs.
	maxChain = 32
	// bytesPerVisit is how much of a history is rebased in the time that Collect takes to visit another one.
	bytesPerVisit = 4 << 10
)

func (h *history) needsRebase() bool {
	return h.compaction != nil && !h.compaction.isRebased && len(h.records) > 0 && len(h.records) <= maxRebased
}

// Rebase does that part of Collect which only saves memory, with the same arguments. It is for a node that may not
// collect yet, because it is still catching up.
func (s *Store) Rebase(limit int, versionsOf func(key string) []Version) {
	if !s.mayNeedRebase {
		return
	}
	for _, h := range s.due {
		if !h.needsRebase() {
			continue
		}
		s.rebase(h, versionsOf(h.key))
		if limit -= 1 + int(h.bytes/bytesPerVisit); limit <= 0 {
			return
		}
	}
	s.mayNeedRebase = false
}

// valueName names the value or the base of a record. The zero name stands for the root of a chain.
type valueName struct {
	dot    clock.Dot
	isBase bool
}

type valuePair struct{ source, result valueName }

// link is a value from which older ones can be made.
type link struct {
	name valueName
	// stored is the value as it is stored from now on, and former as it was before the rebase.
	stored, former Value
	// expanded is the whole value if a patch has needed that, and otherwise equal to stored.
	expanded Value
	// root is the whole value at the end of its chain, and depth counts the patches up to there.
	root  []byte
	depth int
}

func wholeLink(name valueName, v Value) link {
	return link{name: name, stored: v, former: v, expanded: v, root: v.Bytes}
}

// patchedLink returns the link of v, which the patch p makes from this value.
func (l link) patchedLink(name valueName, v Value, p []byte) link {
	stored := Value{patched: &patched{source: l.stored.Bytes, prior: l.stored.patched, patch: p, size: v.size()}}
	return link{name: name, stored: stored, former: v, expanded: stored, root: l.root, depth: l.depth + 1}
}

// rebasePass is one rebase of a history. An edit changes only the newest links of a chain, so a pass keeps what the one
// before has found for the others. Comparing all values again would cost up to maxRebased times as much.
type rebasePass struct {
	history *history
	// unrelatedBefore is compaction.unrelated as the last pass has left it.
	unrelatedBefore []valuePair
}

// rebase makes each value of a history a patch against its successor, from the newest record to the oldest. No value is
// then made from an older one, or from one whose record is gone.
func (s *Store) rebase(h *history, versions []Version) {
	c := h.compaction
	if c == nil || len(h.records) == 0 {
		return
	}
	before, pass := h.memory(), rebasePass{history: h, unrelatedBefore: c.unrelated}
	c.unrelated = nil
	c.source, c.isRebased = newestLargeValue(versions), true
	// successors has a link for the records that are yet to come. One whose successor is gone gets the last link.
	successors, last := map[clock.Dot]link{}, wholeLink(valueName{}, Value{Bytes: c.source})
	for _, r := range slices.SortedFunc(slices.Values(h.records), func(a, b *Record) int { return byAge(b, a) }) {
		next, hasSuccessor := successors[r.Dot]
		if !hasSuccessor {
			next = last
		}
		delete(successors, r.Dot)
		if next = pass.rebaseRecord(r, next, hasDot(versions, r.Dot)); !next.stored.isLarge() {
			continue
		}
		last = next
		for _, d := range append(slices.Clip(r.Parents), r.Start) {
			if p := h.find(d); p != nil && byAge(p, r) < 0 {
				successors[d] = next
			}
		}
	}
	h.endPass(versions)
	s.count(h, h.memory()-before)
}

// rebaseRecord makes a record's value from that of its successor, and its base from that. It returns the link from which
// the parents are best made.
func (pass rebasePass) rebaseRecord(r *Record, next link, isVersion bool) link {
	r.isCompacted = !isVersion
	if r.Value.isLarge() {
		if isVersion {
			next = wholeLink(valueName{dot: r.Dot}, r.Value.whole())
		} else {
			next = pass.link(next, valueName{dot: r.Dot}, r.Value)
		}
		r.Value = next.stored
	}
	if r.Base.isLarge() && !pass.history.hasBaseInParent(r) {
		next = pass.link(next, valueName{dot: r.Dot, isBase: true}, r.Base)
		r.Base = next.stored
	}
	return next
}

// link returns v as a patch against source if that is worth it, and otherwise whole.
func (pass rebasePass) link(source link, name valueName, v Value) link {
	if source.depth == maxChain {
		source = wholeLink(valueName{}, Value{Bytes: source.root})
	}
	if v.isPatchOf(source.former) {
		return source.patchedLink(name, v, v.patched.patch)
	}
	whole, pair := v.whole(), valuePair{source: source.name, result: name}
	if !slices.Contains(pass.unrelatedBefore, pair) {
		if p := patch.Make(source.expanded.whole().Bytes, whole.Bytes, patch.XXH3); p != nil {
			l := source.patchedLink(name, v, p)
			l.expanded = whole
			return l
		}
	}
	if h := pass.history; len(h.records) <= maxRebased { // a longer one is rebased only to free memory, or after an erasure
		h.compaction.unrelated = append(h.compaction.unrelated, pair)
	}
	return wholeLink(name, whole)
}

// isPatchOf reports whether v is stored as a patch that applies to source.
func (v *Value) isPatchOf(source Value) bool {
	switch {
	case v.patched == nil:
		return false
	case source.patched != nil:
		return v.patched.prior == source.patched
	default:
		return isSameMemory(v.patched.source, source.Bytes)
	}
}
