package engine

// What a node can say about the files that browsers have cached from a content table. Package lost has the overview.

import (
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// IsErased reports whether a mark applies to a key or prefix in any of some tables.
func (e *Engine) IsErased(tables []string, key string) bool {
	return slices.ContainsFunc(tables, func(table string) bool { return e.shared.store.marks.Lookup(table, key).Latest != 0 })
}

func (e *Engine) checkLostFile(ctx context.Context, entry *lost.Entry) (lost.Answer, error) {
	sh := e.shared
	if sh.isDroppedForRestore(entry.Table) || sh.awaitsFiles(entry.Table) {
		return lost.Answer{Verdict: lost.Undecided}, nil
	}
	t, err := e.readable(ctx, entry.Table)
	_, isKnown := sh.store.tableFact(entry.Table)
	switch {
	case errors.Is(err, kv.ErrNoTable) && isKnown: // it was dropped
		return lost.Answer{Verdict: lost.Gone}, nil
	case errors.Is(err, kv.ErrNoTable): // it is newer than the backup, or still to be restored
		return lost.Answer{Verdict: lost.Lost}, nil
	case err != nil:
		return lost.Answer{}, err
	case sh.isErasedOrExpired(t, entry):
		return lost.Answer{Verdict: lost.Gone}, nil
	}
	verdict := sh.verdictOfUpload(t, entry)
	// A second restore has a backup that is newer than the file, and lacks it only because of the first.
	staysLost := verdict == lost.Replaced && entry.IsLost
	if verdict != lost.Lost && !staysLost {
		return lost.Answer{Verdict: verdict}, nil
	}
	return lost.CompareFile(entry, sh.uploadTime(t, entry), sh.recoveryOfFile(t, entry.Key)), nil
}

func (sh *sharedState) isErasedOrExpired(t *table, entry *lost.Entry) bool {
	isErased := max(erasure.Time(readinfo.Of(entry.Context).Created), erasure.LongAgo) < sh.erased(t, string(entry.Key)).Latest
	hasExpired := entry.Expires != 0 && entry.Expires <= sh.time().UnixMilli()
	return isErased || hasExpired
}

// verdictOfUpload says whether the table has lost the write of a file, whatever its key has now.
func (sh *sharedState) verdictOfUpload(t *table, entry *lost.Entry) lost.Verdict {
	backupAt := sh.restoreTime(backupEvent(t))
	if !kinds.Has(t.options, kinds.References) || entry.EditedAt < backupAt {
		return lost.Replaced
	}
	if _, err := sh.readEdited(t, string(entry.Key), entry.Context); err == nil {
		verdict, _ := sh.compareWithClock(&lostKey{table: t}, entry)
		return verdict
	}
	switch {
	case backupAt != 0:
		return lost.Lost
	case t.epoch > 0: // the table was dropped, and created again
		return lost.Gone
	case sh.hasRestoreTimes(): // the backup lacked the table, so the operator has created it
		return lost.Lost
	}
	return lost.Replaced
}

// uploadTime returns the time of the newest file under an entry's key, or 0 if there is none.
func (sh *sharedState) uploadTime(t *table, entry *lost.Entry) (at int64) {
	key := string(entry.Key)
	for _, v := range sh.unexpired(t, t.partition(key).versions(key)) {
		if !v.Deleted {
			at = max(at, v.Stamp.Time().UnixMilli())
		}
	}
	return at
}

// confirmFile follows the upload by which a browser has recovered a file.
func (e *Engine) confirmFile(ctx context.Context, entry *lost.Entry) (lost.Verdict, error) {
	sh := e.shared
	t, err := e.readable(ctx, entry.Table)
	switch {
	case err != nil:
		return "", err
	case sh.isErasedOrExpired(t, entry):
		return lost.Gone, nil
	case sh.verdictOfUpload(t, entry) != lost.Lost:
		return lost.Present, nil
	}
	// The upload may have gone to another node, and not have arrived here yet.
	at := max(sh.uploadTime(t, entry), sh.time().UnixMilli())
	return lost.Present, sh.noteRecoveredFile(lost.RecoveredFile{Key: fileKey(t, entry.Key), EditedAt: entry.EditedAt, RecoveredAt: at})
}
