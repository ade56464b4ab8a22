package ledger

import (
	"iter"
	"maps"
	"math"
	"slices"
)

// lookLocked checks the siblings that a client was shown, and returns their writes.
func (l *Ledger) lookLocked(p Place, where string, values []string) []*Write {
	if len(values) > 1 {
		l.counts.Conflicts++
	}
	var writes []*Write
	for _, value := range values {
		w := l.values[value]
		switch {
		case w == nil || w.Place != p || w.Deleted:
			l.failLocked(p, "%s shows %.40q, which nobody wrote there", where, value)
			continue
		case w.outcome == Refused:
			l.failLocked(p, "%s shows %s, which was refused: %s", where, w.ID, w)
		case w.gone:
			l.failLocked(p, "%s shows %s again, which all nodes had replaced or deleted before", where, w.ID)
		}
		w.shown = true
		writes = append(writes, w)
	}
	covered := covers(writes, certain)
	for _, w := range writes {
		if _, ok := covered[w]; ok {
			l.failLocked(p, "%s shows %s as a sibling of a version that replaced it: %v", where, w.ID, values)
		}
	}
	return writes
}

// checkUnchangedLocked checks that a conditional write replaced nothing that its client cannot have
// seen.
func (l *Ledger) checkUnchangedLocked(w *Write, held []*Write) {
	for _, v := range held {
		if v.begun > w.Read.begun && !slices.Contains(w.Read.seen, v) {
			l.failLocked(w.Place, "the conditional write %s was taken, although the node held %s, which began after the client had read", w.ID, v.ID)
		}
	}
}

// Checkpoint checks the data on which all nodes agree, and discards finished history. The argument
// maps every existing key to its values. No client may be active.
func (l *Ledger) Checkpoint(held map[Place][]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts.Checkpoints++
	l.counts.Keys += len(held)
	for p := range held {
		if _, ok := l.histories[p]; !ok {
			l.failLocked(p, "all nodes hold %.40q, which nobody wrote there", held[p])
		}
	}
	for p, s := range l.histories {
		found := l.lookLocked(p, "every node", held[p])
		l.checkLostLocked(p, s.writes, found)
		l.checkReplacedLocked(p, s.writes, found)
		l.checkReadsLocked(p, s)
		l.noteRevivedLocked(s, found)
	}
	for p, s := range l.histories {
		l.compactLocked(s, held[p])
	}
	l.losses = slices.DeleteFunc(l.losses, func(loss lossOf) bool { return loss.ended > 0 })
}

// survivesLocked reports whether a write is durable: it is on disk, or more nodes had it than have
// lost their memory since it began. See the package comment for destroyed nodes.
func (l *Ledger) survivesLocked(w *Write) bool {
	lost := l.lostSinceLocked(w.begun)
	if w.outcome == Written && lost < w.acked {
		return true
	}
	i := slices.IndexFunc(l.losses, func(loss lossOf) bool { return len(loss.destroyed) > 0 && loss.isAfter(w.begun) })
	if i < 0 {
		return w.persisted
	}
	destroyed := l.losses[i].destroyed
	isElsewhere := w.IsRemote || w.Receiver != "" && !slices.Contains(destroyed, w.Receiver)
	return w.isConfirmed && isElsewhere && lost == len(destroyed)
}

// checkLostLocked checks that no durable write is lost. A write may be missing only if a delete, or
// a write that still exists, may have replaced it.
func (l *Ledger) checkLostLocked(p Place, writes, held []*Write) {
	excused := excusedBy(held, writes, math.MaxInt)
	for _, w := range writes {
		_, ok := excused[w]
		if !ok && !w.Deleted && !slices.Contains(held, w) && l.survivesLocked(w) {
			l.failLocked(p, "%s is lost: %d nodes had it, nothing that is there replaces it, and no delete did", w.ID, w.acked)
		}
	}
}

// checkReplacedLocked checks that no version exists that a durable write replaced.
func (l *Ledger) checkReplacedLocked(p Place, writes, held []*Write) {
	for _, w := range writes {
		if len(held) == 0 || !l.survivesLocked(w) {
			continue
		}
		replaced := covers([]*Write{w}, certain)
		for _, v := range held {
			if _, ok := replaced[v]; ok {
				l.failLocked(p, "every node shows %s, which %s has replaced or deleted: that was acknowledged by %d nodes", v.ID, w.ID, w.acked)
			}
		}
	}
}

// checkReadsLocked checks that each read returned the writes that its node had acknowledged. A
// write may be missing only if it may have been replaced by the time the read ended.
func (l *Ledger) checkReadsLocked(p Place, s *keyHistory) {
	for _, r := range s.reads {
		if len(r.must) == 0 || l.lostSinceLocked(r.begun) > 0 {
			continue
		}
		excused := excusedBy(r.seen, s.writes, r.ended)
		for _, w := range r.must {
			if _, ok := excused[w]; !ok && !slices.Contains(r.seen, w) {
				l.failLocked(p, "%s shows %v, and not %s, which was acknowledged there", r.where, idsOf(r.seen), w.ID)
			}
		}
	}
}

// noteRevivedLocked records, for each read, the surviving writes that its reader may have seen as
// replaced.
func (l *Ledger) noteRevivedLocked(s *keyHistory, held []*Write) {
	for _, r := range s.reads {
		for _, w := range held {
			if w.begun > r.ended || slices.Contains(r.seen, w) {
				continue
			}
			if _, ok := excusedBy(r.seen, s.writes, r.ended)[w]; ok {
				r.revived = append(r.revived, w)
			}
		}
	}
}

func idsOf(writes []*Write) []string {
	out := make([]string, len(writes))
	for i, w := range writes {
		out[i] = w.ID
	}
	return out
}

// excusedBy returns the writes that may have been replaced by logical time t, either by the shown
// writes or by a delete. A blind write (see Write.blind) may have replaced any write that began
// before it ended.
func excusedBy(shown, writes []*Write, t int) map[*Write]struct{} {
	begun := func(w *Write) bool { return w.begun <= t }
	roots := slices.Clone(shown)
	for _, w := range writes {
		if w.Deleted && w.outcome != Refused && begun(w) {
			roots = append(roots, w)
		}
	}
	excused := covers(roots, begun)
	horizon := blindUntil(slices.Values(roots), begun)
	for grows := true; grows; {
		before := len(excused)
		horizon = max(horizon, blindUntil(maps.Keys(excused), begun))
		for _, w := range writes {
			if w.begun < horizon {
				excused[w] = struct{}{}
			}
		}
		grows = len(excused) > before
	}
	for _, w := range slices.AppendSeq(roots, maps.Keys(excused)) {
		for _, gone := range w.revived() {
			excused[gone] = struct{}{}
		}
	}
	return excused
}

func (w *Write) revived() []*Write {
	if w.Read == nil {
		return nil
	}
	return w.Read.revived
}

// blindUntil returns the latest end time of the blind writes that the predicate accepts.
func blindUntil(writes iter.Seq[*Write], counts func(*Write) bool) int {
	end := 0
	for w := range writes {
		if w.blind && counts(w) {
			end = max(end, w.ended)
		}
	}
	return end
}

// certain reports whether it is known what w replaced.
func certain(w *Write) bool { return !w.blind }

// covers returns all writes that the given ones replaced, directly or transitively. It follows only
// the writes that the predicate accepts.
func covers(writes []*Write, through func(*Write) bool) map[*Write]struct{} {
	covered := map[*Write]struct{}{}
	var visit func(w *Write)
	visit = func(w *Write) {
		if !through(w) {
			return
		}
		for _, s := range w.seen {
			if _, ok := covered[s]; !ok {
				covered[s] = struct{}{}
				visit(s)
			}
		}
	}
	for _, w := range writes {
		visit(w)
	}
	return covered
}

// compactLocked resets a key's history at a checkpoint: a write that is present is now on all
// nodes, and one that is absent must never reappear. A write with an unknown outcome is kept for
// one more checkpoint, because a node may still be about to apply it.
func (l *Ledger) compactLocked(s *keyHistory, held []string) {
	var next []*Write
	for _, w := range s.writes {
		switch {
		case slices.Contains(held, w.ID):
			w.outcome, w.acked, w.begun, w.blind = Written, len(l.nodes), l.tickLocked(), false
			w.persisted = l.onDisk
			next = append(next, w)
		case w.outcome == Unknown && !w.missedOnce:
			w.missedOnce = true
			next = append(next, w)
		case w.outcome != Refused:
			w.gone = true
		}
		w.seen = nil // no longer needed
	}
	*s = keyHistory{writes: next, visible: map[string][]*Write{}}
}
