package history

// The version of an edit is the key's value with that edit, and all that are listed below it. A listing is in the order in
// which people made their edits. Ben adds a card offline on Monday, Anna votes on Tuesday, and Ben delivers on Wednesday. No
// node has ever had Tuesday's version, and Anna's value lacks the card. So a version is replayed, from the last value that had
// all earlier edits and no later one.

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

const (
	asOfFormat   = "%x-%d"
	adviceToList = "list the history again"
)

var _ kv.VersionStore = (*Service)(nil)

// Version implements [kv.VersionStore].
func (s *Service) Version(ctx context.Context, table, key string, q kv.VersionQuery) (value []byte, _ error) {
	err := s.withVersion(ctx, table, key, q, func(version Value, _ Shown) *Result {
		if version.Exists {
			value = append([]byte{}, version.Bytes...)
		}
		return nil
	})
	return value, err
}

// GoBack implements [kv.VersionStore].
func (s *Service) GoBack(ctx context.Context, table, key string, q kv.VersionQuery) (changed bool, _ error) {
	t, err := s.engine.Table(ctx, table)
	if err != nil {
		return false, err
	}
	unlock, err := s.lockWithMajority(ctx, t, key)
	if err != nil {
		return false, err
	}
	defer unlock()
	err = s.withVersion(ctx, table, key, q, func(version Value, shown Shown) *Result {
		changed = !version.isEquivalent(shown.Value) || shown.Conflict != ""
		if !changed {
			return nil
		}
		return &Result{Value: version}
	})
	return changed && err == nil, err
}

// withVersion computes a version, and writes what decide returns, as an edit of the value that the replay has been checked against.
func (s *Service) withVersion(ctx context.Context, table, key string, asked kv.VersionQuery, decide func(Value, Shown) *Result) error {
	q, err := s.newQuery(ctx, table)
	if err != nil {
		return err
	}
	e, err := q.edit(ctx, key, asked.ID)
	if err != nil {
		return err
	}
	e.action = "compute that version of"
	asOf, err := q.parseAsOf(asked.AsOf, e)
	if err != nil {
		return err
	}
	u, err := s.newKeyReplays(ctx, q.table)
	if err != nil {
		return err
	}
	_, err = u.rewrite(ctx, key, func(r *replay) (*Undo, error) {
		if _, isKept := r.indexOf[e.ID]; !isKept && !e.IsVoid {
			return nil, e.Refuse(isIncomplete)
		}
		undo := &Undo{Edit: e, ID: wentBack.newID(nil, rand.Text()), Role: FromHistory, Needs: r.latestHeads()}
		undo.Decide = func(shown Shown, _ Handler) (*Result, error) {
			version, err := r.versionAt(versionBounds{e.Position, asked.Before, asOf}, shown)
			if err != nil {
				return nil, err
			}
			isNewReturn := func(h *Head) bool { return h.Accepted > asOf && wentBack.isOn(h.ID) }
			if slices.ContainsFunc(r.heads, isNewReturn) && !version.isEquivalent(shown.Value) {
				return nil, e.Refuse("somebody has gone back to another version meanwhile: " + adviceToList)
			}
			return decide(version, shown), nil
		}
		return undo, nil
	})
	return err
}

func (r *replay) latestHeads() []*Head { return r.heads[max(len(r.heads)-minLeadIn, 0):] }

// asOf returns kv.HistoryPage.AsOf. It has the number of missing members, whose edits are older than the list, but not in it.
func (q *query) asOf(lastAccepted clock.Timestamp) string {
	return fmt.Sprintf(asOfFormat, uint64(max(lastAccepted, clock.TimestampOf(q.table.Now))), len(q.missing))
}

// parseAsOf refuses a list that cannot be compared with the present one. e is the edit that was chosen from it.
func (q *query) parseAsOf(text string, e *Edit) (clock.Timestamp, error) {
	if text == "" {
		return clock.MaxTimestamp, nil
	}
	var asOf uint64
	var numMissing int
	switch _, err := fmt.Sscanf(text, asOfFormat, &asOf, &numMissing); {
	case err != nil:
		return 0, fmt.Errorf("%w: %.40q is not the 'as_of' of a page of the history", kv.ErrBadToken, text)
	case len(q.missing) < numMissing:
		return 0, e.Refuse("the list has lacked the edits of a member that is back: " + adviceToList)
	case e.Accepted > clock.Timestamp(asOf):
		return 0, e.Refuse("that edit is newer than 'as_of': " + adviceToList)
	}
	return clock.Timestamp(asOf), nil
}

// versionBounds is a kv.VersionQuery.
type versionBounds struct {
	at     Position
	before bool
	asOf   clock.Timestamp
}

func (b versionBounds) excludes(h *Head) bool {
	if h.ID == b.at.ID {
		return b.before
	}
	return h.compare(b.at) < 0
}

// isUnseen reports whether an edit stays only because it was not in the caller's list. If somebody else has gone back
// meanwhile, that does not stay, since it would take the same edits back again.
func (b versionBounds) isUnseen(h *Head) bool {
	return b.excludes(h) && h.Accepted > b.asOf && !wentBack.isOn(h.ID)
}

// versionAt drops the edits that are listed above one.
func (r *replay) versionAt(b versionBounds, shown Shown) (Value, error) {
	for _, h := range r.heads {
		r.isDropped[h.ID] = b.excludes(h) && !b.isUnseen(h)
	}
	r.first = slices.IndexFunc(r.heads, func(h *Head) bool { return !r.stays(h) })
	if r.first < 0 && shown.Conflict == "" {
		return shown.Value, nil
	}
	if r.first < 0 {
		r.first = len(r.heads)
	}
	next, err := r.beginVersion()
	if err != nil {
		return Value{}, err
	}
	for i := next; i < len(r.heads); i++ {
		h := r.heads[i]
		if !r.stays(h) {
			continue
		}
		r.overlaps = nil
		if err := r.addToVersion(i, r.heads[max(next-1, 0)]); err != nil {
			return Value{}, err
		}
		if b.isUnseen(h) && !r.hasMergedCleanly(h) {
			return Value{}, r.newest.Refuse(fmt.Sprintf("edit %.8s was made after the list, and depends on what would be taken back: %s", h.ID, adviceToList))
		}
	}
	return r.value, nil
}

// hasMergedCleanly is for the edit that has just been applied. An undo or a restore may refer to edits that are dropped.
func (r *replay) hasMergedCleanly(h *Head) bool {
	return len(r.overlaps) == 0 && r.value.Exists && !h.IsUndo && !h.ID.isRestore()
}

// beginVersion sets a value that the key really has had, and returns the index of the first edit that it lacks.
func (r *replay) beginVersion() (next int, _ error) {
	// The base of the first dropped edit is best, since it has the earlier ones as they were really merged. But a full
	// history may have lost an edit just before it.
	isBaseExact := r.first < len(r.heads) && r.heads[r.first].IsCurrent && !r.hasLossAfter(r.heads[max(r.first-1, 0)])
	at := r.first
	if !isBaseExact {
		at = max(lastIndexFunc(r.heads[:r.first], func(h *Head) bool { return h.IsCurrent }), 0)
	}
	e, err := r.load(at)
	switch {
	case err != nil:
		return 0, err
	case e.IsCurrent && r.stays(&e.Head):
		r.set(e.base()) // after a delete, that is the last value
		r.set(e.value())
		return at + 1, nil
	case e.LacksBase, r.hasLossAfter(&e.Head):
		return 0, r.newest.Refuse(isIncomplete)
	}
	if at > 0 && !e.HasBase() {
		deleted, err := r.load(at - 1)
		if err != nil {
			return 0, err
		}
		r.set(deleted.base())
	}
	r.set(e.base())
	return at, nil
}

func lastIndexFunc(heads []*Head, matches func(*Head) bool) int {
	for i, h := range slices.Backward(heads) {
		if matches(h) {
			return i
		}
	}
	return -1
}

func (r *replay) hasLossAfter(h *Head) bool {
	return r.k.hasLoss(func(l loss) bool { return l.Latest > h.Accepted })
}

// addToVersion applies the edit at an index. start is the edit at which the replay has begun.
func (r *replay) addToVersion(i int, start *Head) error {
	e, err := r.load(i)
	switch {
	case err != nil:
		return err
	case e.LacksBase, r.hasLossAfter(start):
		return r.newest.Refuse(isIncomplete)
	case e.Kind == Changed:
		return r.apply(e)
	case e.base().isEquivalent(r.value):
		r.set(e.value())
		return nil
	case e.Kind == Restored, !r.value.Exists && e.Kind == Deleted:
		return nil // somebody else has done the same
	}
	return r.merge(e, "")
}
