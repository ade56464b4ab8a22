package history

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

const (
	adviceToSave = "save the value that you want instead"
	isYjsTyping  = "it is typing in a field of Yjs, on which later typing depends: go back with the provider's revertTo instead"
)

// Role says what a write counts as.
type Role uint8

// The roles.
const (
	// AsUndo is the undo of the edits that its ID names.
	AsUndo Role = iota
	// FromHistory is an ordinary edit that brings back a part of the value of Undo.Edit.
	FromHistory
	// AsClient is an ordinary edit that has only what its client has sent.
	AsClient
)

// Undo is a write that takes edits back.
type Undo struct {
	// Edit is one of them. Its values may be missing.
	Edit *Edit
	// ID is the write ID. Decide may still set it, and Role.
	ID   ID
	Role Role
	// IsSpliced says that the result may have a part that no merge has put there, such as a restored line of an order. The
	// engine then brings its derived fields up to date. Decide may still set it.
	IsSpliced bool
	// Needs are the edits that must have arrived at this node.
	Needs []*Head
	// Decide returns what to write, or nil.
	Decide decision
}

type decision func(Shown, Handler) (*Result, error)

// Shown is what readers get for a key, upgraded to Shape.
type Shown struct {
	Value

	Shape   Shape
	Expires time.Time
	// Conflict is set if the key has siblings that are not merged.
	Conflict kv.State
}

// Result is what an undo writes.
type Result struct {
	Value

	// ResetsExpiry gives the key the table's time to live. Otherwise it keeps its expiry time.
	ResetsExpiry bool
}

// Undo implements [kv.HistoryStore].
func (s *Service) Undo(ctx context.Context, table, key, id string) (kv.Undone, error) {
	unlock, err := s.lockKey(ctx, table, key)
	if err != nil {
		return kv.Undone{}, err
	}
	defer unlock()
	q, err := s.newQuery(ctx, table)
	if err != nil {
		return kv.Undone{}, err
	}
	defer s.lockIfReachable(ctx, q.table, key)()
	e, err := q.edit(ctx, key, id)
	if errors.Is(err, kv.ErrNotFound) && q.table.IsErased(key, 0, 0) {
		err = reword.As(fmt.Sprintf("erased: key %.64q has been erased, and has had no edit %s since: an erasure cannot be undone", key, id), kv.ErrErased)
	}
	if err == nil {
		err = q.checkUndo(ctx, e)
	}
	if err != nil {
		return kv.Undone{}, err
	}
	acked, err := s.writeUndo(ctx, q.table, e)
	if errors.Is(err, kv.ErrInvalidValue) {
		err = fmt.Errorf("the undo would write a value that the table now refuses, so %s: %w", adviceToSave, err)
	}
	if err != nil {
		return kv.Undone{}, err
	}
	return kv.Undone{ID: e.ID.OfUndo().String(), Acked: acked}, nil
}

func (s *Service) writeUndo(ctx context.Context, t *Table, e *Edit) (acked int, _ error) {
	shape, err := s.engine.Shape(ctx, t, e.Key)
	if err != nil {
		return 0, err
	}
	isUpgraded := shape.upgrade(e)
	if s.needsReplay(ctx, t, e) {
		return s.undoByReplay(ctx, t, e)
	}
	if isConversion := isUpgraded && e.base().isEquivalent(e.value()); isConversion && !e.ShortensLife {
		return 0, e.Refuse(fmt.Sprintf("it has only converted the document to the shape %d, and a change of shape is no change", shape.Number))
	}
	if t.RemovalsWin {
		if acked, hasRemoved, err := s.undoRemoving(ctx, t, e); hasRemoved {
			return acked, err
		}
	}
	decide := s.store.newBatch().open(t, e.Key).guardAfterGoingBack(e, e.decideUndo)
	return s.engine.Undo(ctx, t, &Undo{Edit: e, ID: e.ID.OfUndo(), Needs: []*Head{&e.Head}, Decide: decide})
}

// needsReplay reports whether inverting an edit is not enough to undo it.
func (s *Service) needsReplay(ctx context.Context, t *Table, e *Edit) bool {
	k := s.store.newBatch().open(t, e.Key)
	if k.isExpiry(&e.Head) {
		return s.engine.IsAbsent(ctx, t, e.Key) && k.mayHaveExpiredWithSiblings(ctx, e)
	}
	return k.needsReplayToRedo(ctx, e)
}

// lockKey keeps two undos at this node from both finding an edit in effect, and subtracting it twice.
func (s *Service) lockKey(ctx context.Context, table, key string) (unlock func(), _ error) {
	return s.undoing.Take(ctx, table+"\x00"+key)
}

func (e *Edit) decideUndo(shown Shown, handler Handler) (*Result, error) {
	if err := e.checkResolved(shown); err != nil {
		return nil, err
	}
	resetsExpiry := e.ShortensLife && e.Expires == shown.Expires.UnixMilli()
	if resetsExpiry && e.keepsValue() {
		return &Result{shown.Value, true}, nil
	}
	undone, err := Revert(e, shown.Value, handler)
	return &Result{undone, resetsExpiry}, err
}

func (e *Edit) checkResolved(shown Shown) error {
	if shown.Conflict != "" {
		return e.Refuse(fmt.Sprintf("the key has a conflict that is %s: resolve that first", shown.Conflict))
	}
	return nil
}

// checkUndo refuses what the key's history speaks against.
func (q *query) checkUndo(ctx context.Context, e *Edit) error {
	// IsUndone is not enough, since a member may have the undo without the edit.
	undos, _, err := q.find(ctx, e.Key, e.ID.OfUndo().String())
	switch {
	case err != nil:
		return err
	case e.IsVoid:
		return e.Refuse(hasLostWhole)
	case len(undos) > 0 && undos[0].BulkUndo != ID{} && e.BulkUndo == ID{}:
		return e.Refuse("it has been undone and redone before: undo its group instead")
	case len(undos) > 0:
		return e.Refuse(fmt.Sprintf("it is already undone, by edit %.8s: to redo it, undo that", undos[0].ID))
	case e.BulkUndo != ID{}:
		return e.Refuse(fmt.Sprintf("it is already undone together with others, by edit %.8s: to redo them, undo that", e.BulkUndo))
	case len(q.missing) > 0 && !q.isComplete:
		// A sale is undone while this node is down. It returns, gets the key's value, and is cut off before it has copied
		// the undo's entry. Another undo would add the sale back twice.
		return q.errIncomplete()
	case q.created > e.Accepted:
		return e.Refuse("the key has been created again since: " + adviceToSave)
	case q.evicted > e.Accepted:
		// A sale is undone while a member is down. The others evict both entries, and it returns with that of the sale.
		return e.Refuse("a full history has lost later edits, which may have undone it: " + adviceToSave)
	case e.HasBase() && addsYjsUpdate(e.Base, e.Value):
		return e.Refuse(isYjsTyping)
	case e.LacksBase:
		return e.Refuse("no node knows what its author had read: " + adviceToSave)
	case e.Kind == Deleted:
		return q.checkLastDelete(ctx, e)
	}
	return nil
}

// checkLastDelete refuses to put back an outdated value. Ben's delete of 100 loses against a sale, and Anna then deletes the 99.
func (q *query) checkLastDelete(ctx context.Context, e *Edit) error {
	if !q.service.engine.IsAbsent(ctx, q.table, e.Key) {
		return nil
	}
	deletes, _, err := q.trash(ctx, request{Op: opTrash, Key: []byte(e.Key), Limit: 1})
	if err != nil {
		return err
	}
	for _, last := range deletes {
		if string(last.Key) == e.Key && last.ID != e.ID && last.Read > e.Read {
			return e.Refuse(fmt.Sprintf("edit %.8s has deleted a newer value: undo that", last.ID))
		}
	}
	return nil
}

func (q *query) errIncomplete() error {
	return reword.As(fmt.Sprintf("not ready: this node may lack a part of the key's history, and cannot reach %s: "+
		"try at another node, or when they are back", strings.Join(q.missing, ", ")), kv.ErrNotReady)
}

// Refuse returns the error for an edit that cannot be undone.
func (e *Edit) Refuse(reason string) error {
	if e.action != "" {
		return reword.As(fmt.Sprintf("conflict: cannot %s key %.64q: %s", e.action, e.Key, reason), kv.ErrConflict)
	}
	return reword.As(fmt.Sprintf("conflict: edit %.8s of key %.64q cannot be undone: %s", e.ID, e.Key, reason), kv.ErrConflict)
}
