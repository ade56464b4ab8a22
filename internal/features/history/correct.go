package history

// Ben sells one of 100. Anna undoes all his edits at one node, while Eve undoes that row at another. The two writes have
// different IDs, so the merge adds both, and gives 101. No lock can prevent that during a network split.
//
// So a node marks a key on disk whenever it stores a further undo of it, and checks the key in the background. If two undos
// share an edit, and may not have seen each other, it replays the history. If a sum differs, it writes a correction. That
// is an edit without a user, whose ID follows from the undos, so it counts once if several nodes make it.

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

// maxCheckPause bounds the pause after a failed check, which doubles with each failure.
const maxCheckPause = time.Minute

// uncheckedUndos has the log numbers of the first and the last undo of a key that have not been checked.
type uncheckedUndos struct {
	_           struct{} `cbor:",toarray"`
	First, Last uint64
	// Failed is when the last check has failed, in Unix milliseconds. The next one waits for Pause.
	Failed int64
	Pause  time.Duration
}

// isDue is also true after the clock has jumped back.
func (u uncheckedUndos) isDue(now time.Time) bool {
	return now.Sub(time.UnixMilli(u.Failed)).Abs() >= u.Pause
}

func (u uncheckedUndos) afterFailure(now time.Time) uncheckedUndos {
	u.Failed, u.Pause = now.UnixMilli(), wait.NextPause(u.Pause, interval, maxCheckPause)
	return u
}

// removeMarkForCheck is for a key without entries. The row has its name, which may have been erased.
func (k *keyHistory) removeMarkForCheck() {
	row := k.table.ID.row(uncheckedTag, k.key)
	if _, isMarked := get[uncheckedUndos](k.b, row); isMarked {
		k.b.remove(row)
	}
}

// maybeMarkForCheck must be called before the summary counts the edit. Single undos alone need no check, because those of
// one edit have one ID.
func (k *keyHistory) maybeMarkForCheck(h *Head, number uint64) {
	isFurtherUndo := h.IsUndo && k.HasUndos && !h.IsFromBackup()
	if !isFurtherUndo || !h.IsBulk && !k.HasBulkUndos {
		return
	}
	row := k.table.ID.row(uncheckedTag, k.key)
	unchecked, isMarked := get[uncheckedUndos](k.b, row)
	if !isMarked {
		unchecked.First = number
	}
	unchecked.Last = number
	k.b.put(row, unchecked)
}

func (s *Service) correctAll(ctx context.Context) (failures error) {
	for _, t := range s.engine.Tables() {
		for after := ""; ctx.Err() == nil; {
			b := s.store.newBatch()
			keys, marks := keysAfter[uncheckedUndos](b, t.ID, uncheckedTag, "", after)
			failures = errors.Join(failures, b.err)
			if len(keys) == 0 {
				break
			}
			failures = errors.Join(failures, s.correctKeys(ctx, t, keys, marks))
			after = keys[len(keys)-1]
		}
	}
	return failures
}

// correctKeys checks some keys, and removes their marks. A key keeps its mark if a later attempt may succeed.
func (s *Service) correctKeys(ctx context.Context, t *Table, keys []string, marks []uncheckedUndos) (failures error) {
	checked := map[string]uncheckedUndos{}
	var failed []string
	for i, key := range keys {
		if !marks[i].isDue(t.Now) {
			continue
		}
		switch err := s.correct(ctx, t, key, marks[i].First); {
		case err == nil:
			checked[key] = marks[i]
		case errors.Is(err, errBusy), errors.Is(err, kv.ErrNotReady):
			// The key is being edited, or some of its edits are on their way.
			failed = append(failed, key)
		case isRefusalOfKey(err):
			checked[key] = marks[i]
			s.store.report(fmt.Errorf("check key %.64q of table %s, from which two nodes may have taken the same edit: %w", key, t.Name, err))
		default:
			failed = append(failed, key)
			failures = fmt.Errorf("correct the undos of table %s: %w", t.Name, err)
		}
	}
	return errors.Join(failures, s.store.update(t.ID, func(b *batch) {
		for key, mark := range checked {
			if now, _ := get[uncheckedUndos](b, t.ID.row(uncheckedTag, key)); now == mark {
				b.remove(t.ID.row(uncheckedTag, key))
			}
		}
		for _, key := range failed {
			if mark, isMarked := get[uncheckedUndos](b, t.ID.row(uncheckedTag, key)); isMarked {
				b.put(t.ID.row(uncheckedTag, key), mark.afterFailure(t.Now))
			}
		}
	}))
}

// correct checks the undos of a key from a log number on.
func (s *Service) correct(ctx context.Context, t *Table, key string, from uint64) error {
	if k := s.store.newBatch().open(t, key); newCorrection(ctx, k, from) == nil {
		return k.b.err
	}
	u, err := s.newKeyReplays(ctx, t)
	if err != nil {
		return err
	}
	unlock, err := s.lockKey(ctx, t.Name, key)
	if err != nil {
		return err
	}
	defer unlock()
	return u.retryIfBusy(ctx, func() error {
		k := s.store.newBatch().open(t, key)
		r := newCorrection(ctx, k, from)
		if r == nil {
			return k.b.err
		}
		_, err := u.write(ctx, r, r.decideCorrection)
		return err
	})
}

// firstDoubtfulUndo returns the earliest undo from a log number on that another may have missed, or that may have missed
// another. It returns nil if there is none.
func (k *keyHistory) firstDoubtfulUndo(from uint64) *item {
	all := slices.DeleteFunc(k.items(), func(it *item) bool { return !it.IsUndo || !k.keeps(&it.Head) })
	if !slices.ContainsFunc(all, func(it *item) bool { return it.Actor != all[0].Actor }) {
		return nil // one node makes one undo of a key at a time
	}
	bulkUndos := k.bulkUndos()
	for i, undo := range all {
		if undo.number < from {
			continue
		}
		isCorrected := slices.ContainsFunc(all[i+1:], func(later *item) bool { return later.number > undo.number && later.isCorrection(k.key) })
		// A node stores what it has seen before what it does. So the node that has made the later of two concurrent undos stores
		// them in the wrong order, unless the other has arrived just before its write, which is then not current.
		isOvertaken := slices.ContainsFunc(all[i+1:], func(later *item) bool { return later.number < undo.number })
		if !isCorrected && (isOvertaken || !undo.IsCurrent || k.mayHaveMissedBulkUndo(undo, bulkUndos, len(all))) {
			return undo
		}
	}
	return nil
}

// mayHaveMissedBulkUndo is for a single undo, whose node reads the history before the value, or has no history of its own.
func (k *keyHistory) mayHaveMissedBulkUndo(undo *item, bulkUndos spans, numUndos int) bool {
	target, found := k.head(undo.ID.undone())
	isRedoAmongOthers := target.IsUndo && numUndos > 2
	return found && (isRedoAmongOthers || bulkUndos.covering(k.key, &target) != ID{})
}

// newCorrection returns a replay that drops only undos and their edits, or nil if no edit can have been taken twice.
func newCorrection(ctx context.Context, k *keyHistory, from uint64) *replay {
	doubtful := k.firstDoubtfulUndo(from)
	if doubtful == nil {
		return nil
	}
	r := emptyReplay(ctx, k)
	first, isKept := r.indexOf[doubtful.ID]
	if !isKept {
		return nil // it has just been removed
	}
	r.first, r.newest = first, &Edit{Head: doubtful.Head, Key: k.key}
	r.span.isCorrection = true
	r.dropUndos()
	if knowsItsEdits := r.isDropped[doubtful.ID]; knowsItsEdits && len(r.partialUndos) == 0 && len(r.sharedEdits()) == 0 {
		return nil
	}
	r.id = r.idOfCorrection()
	return r
}

// idOfCorrection is the same at all nodes that know the same undos, and differs from those of earlier corrections.
func (r *replay) idOfCorrection() ID {
	s := span{from: tickOf(r.heads[r.first].Accepted), isCorrection: true}
	s.to = s.from
	for _, h := range r.heads[r.first:] {
		if h.IsUndo {
			s.author = uint16(xxh3.Hash(binary.BigEndian.AppendUint16(h.ID[:], s.author)))
			s.to = tickOf(h.Accepted)
		}
	}
	return s.id(r.k.key)
}

func (r *replay) decideCorrection(shown Shown, handler Handler) (*Result, error) {
	if shown.Conflict != "" {
		return nil, nil // a person will choose the value
	}
	if !r.isDropped[r.heads[r.first].ID] && !r.isDropped[r.newest.ID] {
		return nil, r.newest.Refuse(isIncomplete) // the history lacks what that undo has taken back
	}
	replayed, isUnchanged, err := r.run(shown, handler)
	switch {
	case err != nil:
		return nil, err
	case r.isAmbiguous:
		return nil, reversal{edit: r.newest}.refuseAt(r.overlaps)
	case isUnchanged, !shown.Exists, !replayed.Exists:
		return nil, nil
	}
	corrected, err := r.withSumsOf(replayed.Value, shown.Value)
	if err != nil || corrected.isEquivalent(shown.Value) {
		return nil, err
	}
	if err := r.checkCorrected(placesOf(shown.Bytes, corrected.Bytes)); err != nil {
		return nil, err
	}
	return &Result{Value: corrected}, nil
}

// withSumsOf returns the key's value with the sums of the replayed one, and nothing else of that. Only the handler knows
// what is a sum: a place at which a change counts twice if both sides have made it. From 101 to 100, that gives 99. The
// step from 100 to 99 is then the correction, and lacks a price that both sides have set alike.
func (r *replay) withSumsOf(replayed, shown Value) (Value, error) {
	twice, _, err := r.handler(replayed, replayed, shown)
	if err != nil || twice.isEquivalent(replayed) {
		return shown, err
	}
	return reversal{edit: r.newest, handler: r.handler}.merge(shown, twice, replayed)
}

// checkCorrected refuses a correction of a sum that no shared edit has changed, or at which the replay had to choose.
func (r *replay) checkCorrected(changed []string) error {
	doubtful := r.placesBeyond(changed, r.withTaken(r.sharedEdits()...))
	for _, place := range r.overlaps {
		if len(changed) == 0 || touchesAny(place, changed) {
			doubtful = append(doubtful, place)
		}
	}
	if len(doubtful) > 0 {
		return reversal{edit: r.newest}.refuseAt(doubtful)
	}
	return nil
}
