package engine

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/lostread"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// Puts whose read is lost, so that their key is absent although nobody has deleted it; see merge/lost_value.go.

// numLost returns how many of some writes to a key the cluster has lost.
func (sh *sharedState) numLost(t *table, key string, writes []clock.Dot) (n int) {
	for _, d := range writes {
		if sh.hasLost(t, key, d) || sh.wasRetiredWithout(t, key, d) {
			n++
		}
	}
	return n
}

// isWholeReadLost reports whether a client has read some versions, and all of them are lost.
func (sh *sharedState) isWholeReadLost(t *table, key string, parents []clock.Dot) bool {
	return len(parents) > 0 && sh.numLost(t, key, parents) == len(parents)
}

// noteIfValueLost calls noteLostValue for a put of an absent key whose whole read is lost.
func (sh *sharedState) noteIfValueLost(t *table, w *replica.Write, seen *replica.Precondition) {
	isPutOfAbsentKey := !w.Delete && t.lacksValue(w.Key)
	if isPutOfAbsentKey && sh.isWholeReadLost(t, w.Key, parentsOf(seen)) {
		t.noteLostValue(w.Key, editOf(w), seen)
	}
}

// noteLostValue tells the edit of a put that all it has read is lost, unless this node knows of a later value of the key.
// seen is that read, and is empty if it was made in a predecessor of the table.
func (t *table) noteLostValue(key string, e *merge.Edit, seen *replica.Precondition) {
	hasSeen := func(d clock.Dot) bool { return seen.Context.Covers(d) || seen.Over.Covers(d) }
	isPartial := seen.IsPartial || seen.Edit != nil && seen.Edit.Read == merge.PartialRead
	hasReadSoleVersion := !isPartial && len(parentsOf(seen)) == 1
	t.partition(key).view(func(r *replica.Replica) {
		if last, _, ok := r.Edits().LastOverwritten(key); ok && !hasSeen(last) {
			// The office deletes a stock after a restore, and a device delivers a sale from before. The tombstone may be gone.
			return
		}
		// Somebody deletes a stock and creates it again, and only the creation is lost. That delete does not concern its reader.
		var earlierDeletes []clock.Dot
		for _, v := range r.Get(key) {
			if v.Deleted && hasReadSoleVersion && hasSeen(v.Dot) {
				earlierDeletes = append(earlierDeletes, v.Dot)
			}
		}
		merge.NoteLostValue(e, earlierDeletes)
	})
}

// Repetitions of lost writes that a reader's edit has brought back; package lostread has the overview.

const mayBeInLostRead = "a node may have lost an earlier attempt after somebody had read it, and their edit may have brought it back: "

var (
	errPushInLostRead = reword.As(mayBeInLostRead+"look at the key, and retry or discard the write", errDiverged)
	errPutInLostRead  = reword.As("not acknowledged: "+mayBeInLostRead+"read the key, and make the edit again if it is missing", kv.ErrNotAcknowledged)
)

// isPutOfRead reports whether a write is a put that merges count as a change of what its client has read.
func isPutOfRead(w *replica.Write) bool {
	if w.Edit == nil {
		return false
	}
	isUnconditionalPut := !w.Delete && w.If == nil
	hasRead := w.Context != nil || w.Edit.Read == merge.PartialRead
	return isUnconditionalPut && hasRead
}

// versionsRead returns the parents of such a put, including those that were left out as lost.
func versionsRead(w *replica.Write) []clock.Dot {
	return slices.Concat(parentsOfWrite(w), merge.LostParents(w.Edit))
}

// noteLostRead is called before a write, and notes the lost versions that it would bring back.
func (sh *sharedState) noteLostRead(t *table, w *replica.Write) error {
	// The cluster has no value of a lost version, so the client must have sent it.
	if !isPutOfRead(w) || !w.Edit.IsBaseBorrowed {
		return nil
	}
	if !replica.IsAbsent(sh.unexpired(t, t.partition(w.Key).versions(w.Key))) {
		return nil
	}
	key := lostread.KeyOf(t.name, w.Key)
	for _, d := range versionsRead(w) {
		note := lostread.Note{Key: key, Origin: d.Actor.Origin(), Counter: d.Counter, At: sh.time().UnixMilli()}
		if !sh.wasFinalizedWithout(t, w.Key, d) || sh.lostReadsOf(key).Has(note) {
			continue
		}
		if err := sh.addLostRead(note); err != nil {
			return err
		}
	}
	return nil
}

// noteReadOfEarlierTable is called before an absent key gets an edit of a value that is no version of it.
//
// A device sells one of 100, and misses the answer. Anna's device reads the 99, and sells ten. The operator restores a backup
// without the key, which then gets her whole value, 89. The first device must not sell its one again.
func (sh *sharedState) noteReadOfEarlierTable(t *table, key, context string) error {
	mayHaveEarlierTable := t.options.AcceptOldWrites || sh.wasRestored(t)
	if !mayHaveEarlierTable || !sh.store.understands(level17) {
		return nil
	}
	note := lostread.Note{Key: lostread.KeyOf(t.name, key), At: sh.time().UnixMilli()}
	if newest := readinfo.Of(context).Time; newest != 0 {
		// Anna has read the key on Monday, so her value cannot contain a sale of Tuesday.
		note.At = min(note.At, newest+1)
	}
	return sh.addLostRead(note)
}

func (sh *sharedState) addLostRead(note lostread.Note) error {
	_, events, err := sh.decideCatalogue(note.Key.RecordKey(), sh.stamp(), func(held []replica.Version) ([]byte, error) {
		return sh.codec.Encode(sh.lostReadsIn(held).With(note)), nil
	})
	sh.report(events...)
	return err
}

// mayRepeatLostRead reports whether a write is a repetition, and a noted version may contain its first attempt.
func (sh *sharedState) mayRepeatLostRead(r *writeRequest, w *replica.Write) bool {
	if !isPutOfRead(w) {
		return false
	}
	madeAt := r.repeatsEditAt
	if w.Edit.RetryAge > 0 {
		madeAt = sh.time().UnixMilli() - w.Edit.RetryAge
	}
	if madeAt == 0 {
		return false
	}
	key := lostread.KeyOf(r.table.name, w.Key)
	return sh.lostReadsOf(key).MayContain(key, lostread.Repetition{MadeAt: madeAt, ReadAt: r.repeatsReadAt, Read: versionsRead(w)})
}

// checkLostReadLocked refuses such a write, unless it will count once. An examined write is applied to what the key shows.
func (t *table) checkLostReadLocked(w *replica.Write, isExamined bool) error {
	rep := t.partition(w.Key).rep
	var values []clock.Dot
	for _, v := range rep.Get(w.Key) {
		if !v.Deleted {
			values = append(values, v.Dot)
		}
	}
	// The key was absent after the loss, so this is an edit of something later, such as Anna's second sale.
	editsPresentValue := slices.ContainsFunc(parentsOfWrite(w), func(d clock.Dot) bool { return slices.Contains(values, d) })
	switch {
	case len(values) == 0, editsPresentValue, !rep.Edits().FindAttempt(w.Key, w.Edit.ID).IsZero():
		return nil
	case !isExamined && rep.Edits().PrecedesReaders(w.Key, values, w.Edit):
		return nil
	case w.Receipt != nil:
		return errPushInLostRead
	}
	return errPutInLostRead
}

func (sh *sharedState) lostReadsOf(key lostread.Key) lostread.List {
	return sh.lostReadsIn(sh.store.catalogue.versions(key.RecordKey()))
}

func (sh *sharedState) lostReadsIn(versions []replica.Version) (all lostread.List) {
	for _, v := range versions {
		if list, err := record.Decode[lostread.List](sh.codec.Codec, v.Value); err == nil {
			all = append(all, list...)
		}
	}
	return all
}
