package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// The oracle of erasures.
//
// It looks at no creation time. It asks a node only whether it has heard of an erasure, and follows the writes by the
// documents, each of which lists those that it contains. Relative to an erasure, a write is:
//
//   - "earlier" if the erasing node had it, or if it is an edit of a value that contains an earlier write;
//   - "later" if it has created the key at a node that knew of the erasure, or is an edit of only later writes;
//   - otherwise concurrent, and may be kept or removed.
//
// A node that knows of an erasure neither stores nor shows an earlier write. At the end all nodes know of it, unless
// those that did have lost their data. A write that is later than all erasures is neither refused as erased nor lost.

const (
	countErasedAtStart = "history whose tables are erased at the start"
	countErasure       = "erasure of a key"
	countErasedRefusal = "write that is refused as erased"
	countErasedUnaware = "edit of an erased value at a node that does not know it"
	countLaterEdit     = "edit after an erasure that must count at the end"
)

// erasedKey is what the oracle knows of a key of erasedTable. writes has the indexes of its edits.
type erasedKey struct {
	editedKey

	writes   []*lateWrite
	erasures []*erasure
}

// erasure is one erasure of a key, alone or by a prefix.
type erasure struct {
	// mark is the result of LatestErasure from which a node knows of it.
	mark    int64
	seen    []*lateWrite
	holders []editHolder
}

// lateWrite is a write of erasedTable, through all its attempts.
type lateWrite struct {
	*edit

	of             *erasedKey
	writer         int
	number         uint64
	due, firstSent time.Time
	// contained are the writes in the value that was read.
	contained []*lateWrite
	dots      []clock.Dot
	// known are the erasures that all nodes which have stored it knew of by then.
	known []*erasure
}

func (k *erasedKey) heldAt(n *node) engine.Held {
	held, _ := n.driver.Held(erasedTable, k.name) // it is empty if the node lacks the table
	return held
}

func (k *erasedKey) writesIn(d document) []*lateWrite {
	return slices.DeleteFunc(slices.Clone(k.writes), func(w *lateWrite) bool { return d.contribution(w.index).times == 0 })
}

// storedAt returns the writes that have reached a node, including deleted ones.
func (k *erasedKey) storedAt(n *node) []*lateWrite {
	held := k.heldAt(n)
	return slices.DeleteFunc(slices.Clone(k.writes), func(w *lateWrite) bool { return !slices.ContainsFunc(w.dots, held.Got) })
}

func (k *erasedKey) knownAt(n *node) []*erasure {
	latest := n.driver.LatestErasure(erasedTable, k.name)
	return slices.DeleteFunc(slices.Clone(k.erasures), func(e *erasure) bool { return e.mark > latest })
}

// earlierThan returns the writes that are earlier than one of the erasures.
func (k *erasedKey) earlierThan(erasures []*erasure) map[*lateWrite]bool {
	earlier := map[*lateWrite]bool{}
	for _, e := range erasures {
		for _, w := range e.seen {
			earlier[w] = true
		}
	}
	for _, w := range k.writes {
		// A creation whose answer was lost is repeated at a node that has never had it. That is a new creation.
		isCreatedAgain := w.value == nil && len(w.dots) > 1
		earlier[w] = earlier[w] && !isCreatedAgain || slices.ContainsFunc(w.contained, func(c *lateWrite) bool { return earlier[c] })
	}
	return earlier
}

// laterThanAll returns the writes that are later than all erasures so far.
func (k *erasedKey) laterThanAll() map[*lateWrite]bool {
	later := map[*lateWrite]bool{}
	for _, w := range k.writes {
		if w.value == nil {
			later[w] = len(w.known) == len(k.erasures)
		} else {
			later[w] = len(w.contained) > 0 && !slices.ContainsFunc(w.contained, func(c *lateWrite) bool { return !later[c] })
		}
	}
	return later
}

// hasSeveralClusters reports whether a cluster has begun separately. Marks need not remove anything after that.
func (x *editors) hasSeveralClusters() bool {
	return x.exceptions&standaloneNode != 0 || x.w.counts[CountRebuild] > 0
}

// mayRefuseAsErased reports whether a client may have read a value in a cluster that lacks the marks from the start.
func (x *editors) mayRefuseAsErased() bool {
	return x.w.counts[countErasedAtStart] > 0 && x.hasSeveralClusters()
}

// mayBlockAsErased adds that a device has no creation time for a creation that it has discarded, or deleted before sending it.
func (s *devices) mayBlockAsErased(key queue.Key) bool {
	isDiscardedCreation := func(c *change) bool { return (c.hasDiverged || c.isCancelled) && c.value == nil }
	return s.x.mayRefuseAsErased() || s.w.counts[countErasedAtStart] > 0 && slices.ContainsFunc(s.changes[key], isDiscardedCreation)
}

func (n *node) asEditHolder() editHolder {
	return editHolder{name: n.name, memory: n.memory, reopened: n.reopened}
}

func (s *erasers) noteErasure(n *node, k *erasedKey, seen []*lateWrite) {
	s.w.counts[countErasure]++
	e := &erasure{mark: n.driver.LatestErasure(erasedTable, k.name), seen: seen, holders: []editHolder{n.asEditHolder()}}
	k.erasures = append(k.erasures, e)
	s.w.note("%s has erased %s with the mark %d", n.name, k.name, e.mark)
}

// noteAttempt records and checks the version that a node has just made of a write, if any.
func (s *erasers) noteAttempt(n *node, w *lateWrite, before engine.Held) {
	k := w.of
	for _, v := range k.heldAt(n).Versions {
		isNew := v.Dot.Actor == n.actor && v.Dot.Counter > before.Made(n.actor)
		if !isNew || !bytes.Equal(v.Value, w.written) {
			continue
		}
		known := k.knownAt(n)
		s.w.note("%s stores %v as %v, knows of %d erasures, siblings %s", n.name, w, v.Dot, len(known), n.siblings(erasedTable, k.name))
		if len(w.dots) == 0 {
			w.known = slices.Clone(known)
		}
		w.dots = append(w.dots, v.Dot)
		w.known = slices.DeleteFunc(w.known, func(e *erasure) bool { return !slices.Contains(known, e) })
		switch {
		case w.isDelete(), s.x.hasSeveralClusters():
		case k.earlierThan(known)[w]:
			s.w.fail("%s stores %v, although it knows that its value is erased", n.name, w)
		case k.earlierThan(k.erasures)[w]:
			s.w.counts[countErasedUnaware]++
		}
	}
}

func (s *erasers) checkAnswer(n *node, w *lateWrite, err error) {
	switch {
	case err == nil:
		for _, m := range s.w.up() {
			if slices.ContainsFunc(w.dots, w.of.heldAt(m).Got) {
				w.holders = append(w.holders, m.asEditHolder())
			}
		}
	case errors.Is(err, kv.ErrErased):
		s.w.counts[countErasedRefusal]++
		if w.value == nil || w.of.laterThanAll()[w] && !s.x.hasSeveralClusters() {
			s.w.fail("%s refuses %v as erased, although it has nothing from before an erasure", n.name, w)
		}
	case !errors.Is(err, kv.ErrNotAcknowledged):
		s.x.checkRefusal(w.key, err)
	}
}

// read reads a key, and checks that the node shows nothing that it knows to be erased.
func (s *erasers) read(n *node, k *erasedKey) (entry kv.Entry) {
	err := n.invoke("get "+k.name, func(ctx context.Context, e *engine.Engine) (err error) {
		entry, err = e.Get(ctx, erasedTable, k.name)
		return err
	}, nil)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		s.w.fail("%s reads %s: %w", n.name, k.name, err)
	}
	s.w.note("%s shows %s as %s, siblings %s", n.name, k.name, entry.State, n.siblings(erasedTable, k.name))
	n.checkNotFailed(erasedTable, k.name, entry)
	known := k.knownAt(n)
	for _, e := range known {
		if !slices.Contains(e.holders, n.asEditHolder()) {
			e.holders = append(e.holders, n.asEditHolder())
		}
	}
	earlier := k.earlierThan(known)
	for _, w := range k.writesIn(shown(entry)) {
		if earlier[w] && !s.x.hasSeveralClusters() {
			s.w.fail("%s shows %v, although it knows that its value is erased", n.name, w)
		}
	}
	return entry
}

func (s *erasers) checkFinal(n *node, k *erasedKey) {
	entry := s.read(n, k)
	for end := s.w.now.Add(quietPeriod); entry.State == kv.Unavailable && s.w.now.Before(end); entry = s.read(n, k) {
		s.w.run(250 * time.Millisecond)
	}
	mayBeFailed := s.w.hasLostData() || s.x.hasSeveralClusters()
	if !isResolved(entry) && (entry.State != kv.Failed || !mayBeFailed) {
		s.w.fail("%s shows %s as %s at the end (%s), siblings %s", n.name, k.name, entry.State, entry.Reason, n.siblings(erasedTable, k.name))
	}
	for _, e := range k.erasures {
		mustBeKnown := s.x.isDurable(&edit{holders: e.holders}) && !s.x.hasSeveralClusters()
		if mustBeKnown && !slices.Contains(k.knownAt(n), e) {
			s.w.fail("%s does not know of the erasure of %s with the mark %d", n.name, k.name, e.mark)
		}
	}
	s.checkLaterEdits(n, k, shown(entry))
}

// checkLaterEdits checks that a document has the durable edits since the last erasure that nobody has deleted.
func (s *erasers) checkLaterEdits(n *node, k *erasedKey, d document) {
	later := k.laterThanAll()
	for _, w := range k.writes {
		deletes := func(other *lateWrite) bool { return other.isDelete() && slices.Contains(other.contained, w) }
		if w.isDelete() || !later[w] || !s.x.isDurable(w.edit) || slices.ContainsFunc(k.writes, deletes) {
			continue
		}
		if len(k.erasures) > 0 {
			s.w.counts[countLaterEdit]++
		}
		if d.contribution(w.index).times == 0 {
			s.w.fail("%s lacks %v, which is later than all erasures", n.name, w)
		}
	}
}

// lacksStartMark reports whether a node does not know the erasure from the start, because it has begun again without
// its data while the members that know it were away. Nothing shows that its values are not erased ones from a backup.
func (n *node) lacksStartMark(table, key string) bool {
	return n.w.counts[countErasedAtStart] > 0 && n.driver.LatestErasure(table, key) == 0
}
