package engine

import (
	"encoding/binary"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// A restored version normally has no record. But a merging restore may bring back a deleted key that an absent
// member has edited meanwhile, and without a record the two could not be merged. So it writes such a key as a
// put does.

// undoesDelete reports whether a restore brings back a key without a value whose delete some member may lack. A key
// without a tombstone does not count: an absent member may have created it, and that creation would count twice.
func (o *restoration) undoesDelete(t *table, held, saved []replica.Version) bool {
	isMergingEdits := o.asked.Mode == kv.RestoreMerge && t.mergeMode() == kv.MergeThreeWay
	return isMergingEdits && len(held) > 0 && len(saved) == 1 && !saved[0].Deleted
}

// recreateLocked creates a deleted key with a version from a backup. The ID is derived from that version, so
// it counts once if operators restore it on both sides of a network split.
func (o *restoration) recreateLocked(t *table, key string, saved replica.Version) (replica.Written, error) {
	rep := t.partition(key).rep
	rep.Edits().NoteLostIDs() // as in Replica.Restore
	edit := &merge.Edit{Writer: merge.ConditionalClient, Waived: merge.AllObstacles}
	id := hash128(append(binary.BigEndian.AppendUint64([]byte(key), uint64(saved.Stamp)), saved.Value...))
	if isFirst := rep.Edits().FindAttempt(key, id).IsZero(); isFirst { // otherwise the key has been deleted again
		edit.ID = id
	}
	t.noteGivenExpiry(key, saved.Ends)
	ws := []replica.Write{{Key: key, Value: saved.Value, Ends: saved.Ends, Anew: true, EditTime: instantAt(saved.Stamp.Time()), Edit: edit}}
	o.shared.stampWrites(t, ws)
	return rep.Write(ws[0]) //nolint:wrapcheck // the caller adds the key
}
