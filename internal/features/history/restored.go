package history

// The edits since a restore, which the recovery of a lost entry replays (package lost). A replay would discard any edit
// that is missing, so a history notes whether it goes back to the restore, and which keys have lost an entry since.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// Bounds on the result of SinceRestore.
const maxReplayedEdits, maxReplayedBytes = 1024, 32 << 20

// ErrIncomplete means that some edits since the restore may be missing, or that there are too many.
var ErrIncomplete = errors.New("the history does not have all edits since the restore")

// NoteRestore records that a history has begun with the restore of its table.
func (s *Store) NoteRestore(id TableID) error {
	return s.update(id, func(b *batch) { b.totals[id].IsRestored = true })
}

// Reaches reports whether the table's period goes back to a backup from the given time.
func (t *Table) Reaches(backup clock.Timestamp) bool { return !t.isTooOld(backup) }

// SinceRestore returns a key's edits since the restore of a backup from the given time, oldest first, and the time of the
// newest edit in that backup. It needs all members.
func (s *Service) SinceRestore(ctx context.Context, table, key string, backup clock.Timestamp) (_ []Edit, newest clock.Timestamp, _ error) {
	q, err := s.newQuery(ctx, table)
	if err != nil {
		return nil, 0, err
	}
	if !q.table.Reaches(backup) {
		return nil, 0, ErrIncomplete
	}
	heads, err := q.wholeList(ctx, key)
	if err != nil {
		return nil, 0, err
	}
	deliveries := map[ID]string{}
	for _, h := range heads {
		isRestoredValue := h.LacksBase && h.Device == "" && h.Time <= backup // see maybeAddPrevious
		switch {
		case h.IsVoid:
			// It has not changed the key.
		case h.IsFromBackup(), isRestoredValue:
			newest = max(newest, h.Time)
		default:
			deliveries[h.ID] = cmp.Or(deliveries[h.ID], h.Delivery)
		}
	}
	edits, err := q.fetchAll(ctx, key, deliveries)
	return edits, newest, err
}

// wholeList returns what all members have for a key, including duplicates.
func (q *query) wholeList(ctx context.Context, key string) (all []sentEdit, _ error) {
	r := request{Op: opList, Key: []byte(key), Limit: kv.MaxHistoryLimit}
	for range maxRounds {
		answers, err := q.ask(ctx, r)
		if err != nil {
			return nil, err
		}
		isRestored := slices.ContainsFunc(answers, func(a response) bool { return a.IsRestored })
		hasGap := slices.ContainsFunc(answers, func(a response) bool { return a.HasGap })
		if !isRestored || hasGap || len(q.missing) > 0 {
			break
		}
		edits, end := mergePages(answers, byPosition)
		all = append(all, edits...)
		if end == nil {
			return all, nil
		}
		r.After = end.encode()
	}
	return nil, ErrIncomplete
}

// fetchAll returns some edits with their values and the given deliveries, oldest first.
func (q *query) fetchAll(ctx context.Context, key string, deliveries map[ID]string) (all []Edit, _ error) {
	if len(deliveries) > maxReplayedEdits {
		return nil, ErrIncomplete
	}
	size, local := 0, q.service.store.newBatch().open(q.table, key)
	for id, delivery := range deliveries {
		e, isLocal := local.edit(id)
		if !isLocal || e.LacksBase {
			fetched, err := q.edit(ctx, key, id.String())
			if err != nil {
				return nil, errors.Join(ErrIncomplete, err)
			}
			e = *fetched
		}
		size += len(e.Base) + len(e.Value)
		if size > maxReplayedBytes {
			return nil, ErrIncomplete
		}
		e.Delivery = delivery
		all = append(all, e)
	}
	slices.SortFunc(all, func(a, b Edit) int { return a.compareAcceptance(b.Position) })
	return all, nil
}
