package history

// The version of an edit is the key's value with that edit, and all that are listed below it. A listing is in the order in
// which people made their edits. Ben adds a card offline on Monday, Anna votes on Tuesday, and Ben delivers on Wednesday. No
// node has ever had Tuesday's version, and Anna's value lacks the card. So a version is replayed, from the last value that had
// all earlier edits and no later one.

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/kvnode/kvnode/kv"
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
	unlock, err := s.lockKey(ctx, table, key)
	if err != nil {
		return false, err
	}
	defer unlock()
	err = s.withVersion(ctx, table, key, q, func(version Value, shown Shown) *Result {
		if changed = !version.isEquivalent(shown.Value) || shown.Conflict != ""; !changed {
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
	u, err := s.newKeyReplays(ctx, q.table)
	if err != nil {
		return err
	}
	_, err = u.rewrite(ctx, key, func(r *replay) (*Undo, error) {
		if _, isKept := r.indexOf[e.ID]; !isKept {
			return nil, e.Refuse(isIncomplete)
		}
		undo := &Undo{Edit: e, Role: FromHistory, Needs: r.heads[max(len(r.heads)-minLeadIn, 0):]}
		_, _ = rand.Read(undo.ID[:]) // it never fails
		undo.Decide = func(shown Shown, _ Handler) (*Result, error) {
			version, err := r.versionAt(e, asked.Before, shown)
			if err != nil {
				return nil, err
			}
			return decide(version, shown), nil
		}
		return undo, nil
	})
	return err
}

// versionAt drops the edits that are listed above one, and with before that one too.
func (r *replay) versionAt(e *Edit, before bool, shown Shown) (Value, error) {
	for _, h := range r.heads {
		r.isDropped[h.ID] = h.compare(e.Position) < 0 && h.ID != e.ID || before && h.ID == e.ID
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
		if !r.stays(r.heads[i]) {
			continue
		}
		if err := r.addToVersion(i, r.heads[max(next-1, 0)]); err != nil {
			return Value{}, err
		}
	}
	return r.value, nil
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
