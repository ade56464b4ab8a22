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

// link is a value from which older ones can be made: as it is stored, and whole.
type link struct {
	stored Value
	whole  []byte
	// root is the whole value at the end of its chain, and depth counts the patches up to there.
	root  []byte
	depth int
}

func wholeLink(v Value) link { return link{stored: v, whole: v.Bytes, root: v.Bytes} }

// linkTo returns a value as a patch against this one if that is worth it, and otherwise whole.
func (l link) linkTo(v Value) link {
	if v = v.whole(); !v.isLarge() {
		return wholeLink(v)
	}
	if l.depth == maxChain {
		l = wholeLink(Value{Bytes: l.root})
	}
	p := patch.Make(l.whole, v.Bytes, patch.XXH3)
	if p == nil {
		return wholeLink(v)
	}
	stored := &patched{source: l.stored.Bytes, prior: l.stored.patched, patch: p, size: int64(len(v.Bytes))}
	return link{stored: Value{patched: stored}, whole: v.Bytes, root: l.root, depth: l.depth + 1}
}

// rebase makes all patches of a history again, from the newest record to the oldest. No value is then made from
// an older one, or from one whose record is gone.
func (s *Store) rebase(h *history, versions []Version) {
	c := h.compaction
	if c == nil || len(h.records) == 0 {
		return
	}
	before := h.memory()
	c.source, c.isRebased = newestLargeValue(versions), true
	// successors has a link for the records that are yet to come. One whose successor is gone gets the last link.
	successors, last := map[clock.Dot]link{}, wholeLink(Value{Bytes: c.source})
	for _, r := range slices.SortedFunc(slices.Values(h.records), func(a, b *Record) int { return byAge(b, a) }) {
		next, hasSuccessor := successors[r.Dot]
		if !hasSuccessor {
			next = last
		}
		delete(successors, r.Dot)
		if next = h.rebaseRecord(r, next, hasDot(versions, r.Dot)); next.whole == nil {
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
func (h *history) rebaseRecord(r *Record, next link, isVersion bool) link {
	r.isCompacted = !isVersion
	if r.Value.isLarge() {
		if isVersion {
			next = wholeLink(r.Value.whole())
		} else {
			next = next.linkTo(r.Value)
		}
		r.Value = next.stored
	}
	if r.Base.isLarge() && !h.hasBaseInParent(r) {
		next = next.linkTo(r.Base)
		r.Base = next.stored
	}
	return next
}
