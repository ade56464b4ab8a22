package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// editArrivalTimeout is how long an undo waits for its edit, which the history may have got from another member.
const editArrivalTimeout = 2 * time.Second

var errEditAhead = reword.As("not ready: the edit has not arrived at this node: try again, or at another node", kv.ErrNotReady)

// HistorySource returns the engine as package history sees it, and a channel that is closed once any table has had a
// history.
func (e *Engine) HistorySource() (_ history.Engine, inUse <-chan struct{}) {
	return historySource{e: e, cluster: contentSource{e: e, store: e.shared.store}}, e.shared.store.historyInUse
}

// historySource implements history.Engine.
type historySource struct {
	e       *Engine
	cluster contentSource
}

func (s historySource) Store() *history.Store    { return s.e.shared.history }
func (s historySource) Ready() bool              { return s.cluster.Ready() }
func (s historySource) Done() <-chan struct{}    { return s.e.Done() }
func (s historySource) Members() []source.Member { return s.cluster.Members() }

func (s historySource) Tables() (all []*history.Table) {
	for _, t := range s.e.shared.store.tablesWhere((*table).keepsHistory) {
		all = append(all, s.e.shared.historyOf(t))
	}
	return all
}

func (s historySource) Table(ctx context.Context, name string) (*history.Table, error) {
	t, err := s.e.readable(ctx, name)
	if err != nil {
		return nil, err
	}
	if !t.keepsHistory() {
		return nil, kinds.RefuseHistory(name)
	}
	hasLogged := false
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) { hasLogged = hasLogged || len(r.LoggedEdits()) > 0 })
	}
	if hasLogged || len(s.e.shared.store.unwrittenEdits.all()) > 0 {
		if err := s.sync(ctx); err != nil {
			return nil, err
		}
	}
	h := s.e.shared.historyOf(t)
	handler, _ := s.e.shared.store.handler(t)
	h.RemovalsWin = handler.RemovalsWin()
	h.MergedAt = s.e.shared.restoreTime(mergeEvent(t))
	return h, nil
}

func (s historySource) AwaitEdits(ctx context.Context, h *history.Table, key string) error {
	t, err := s.e.shared.store.table(h.Name)
	if err != nil || len(s.e.shared.unwrittenEditsOf(t, key)) == 0 {
		return err
	}
	return s.sync(ctx)
}

// sync ignores a failed disk, because the members can still answer.
func (s historySource) sync(ctx context.Context) error {
	if err := s.cluster.Sync(ctx); !errors.Is(err, errDiskFailed) {
		return err
	}
	return nil
}

func (s historySource) ThreeWayTable(ctx context.Context, name string) (_ *history.Table, hasHistory bool, _ error) {
	t, err := s.e.readable(ctx, name)
	switch {
	case err != nil:
		return nil, false, err
	case t.mergeMode() != kv.MergeThreeWay || t.ordersAtHome():
		return nil, false, kinds.RefuseSave(name)
	case !t.keepsHistory():
		return s.e.shared.historyOf(t), false, nil
	}
	h, err := s.Table(ctx, name)
	return h, true, err
}

func (s historySource) Read(ctx context.Context, h *history.Table, key string) history.Value {
	t, err := s.e.shared.store.table(h.Name)
	if err != nil {
		return history.Value{}
	}
	shown := s.e.read(ctx, t, key)
	return history.Value{Bytes: shown.Value, Exists: shown.Exists()}
}

func (s historySource) Shape(ctx context.Context, h *history.Table, key string) (history.Shape, error) {
	t, err := s.e.shared.store.table(h.Name)
	if err != nil {
		return history.Shape{}, err
	}
	return s.e.shared.shapeForHistory(ctx, t, key)
}

func (s historySource) State(h *history.Table) history.State {
	sh := s.e.shared
	t, err := sh.store.table(h.Name)
	if err != nil {
		return history.State{}
	}
	state := history.State{Erasures: sh.store.marks.Version(), HasRoom: sh.store.hasDisk() && sh.published.Load().diskState == 0}
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) {
			state.DataBytes += r.Bytes()
			state.Gaps += r.NumEditGaps()
		})
	}
	return state
}

func (s historySource) Erasures(h *history.Table, since uint64) []erasure.Named {
	t, err := s.e.shared.store.table(h.Name)
	if err != nil {
		return nil
	}
	return s.e.shared.store.marks.Since(s.e.shared.markTable(t), since)
}

func (s historySource) IsAbsent(ctx context.Context, h *history.Table, key string) bool {
	t, err := s.e.shared.store.table(h.Name)
	if err != nil {
		return false
	}
	// An expired key is not in the trash, although readers find no value.
	versions := t.partition(key).versions(key)
	return replica.IsAbsent(versions) || len(versions) > 1 && s.e.readNow(ctx, t, key).Deleted
}

func (s historySource) Undo(ctx context.Context, h *history.Table, u *history.Undo) (acked int, _ error) {
	sh := s.e.shared
	t, err := s.e.routedTable(ctx, h.Name)
	if err != nil {
		return 0, err
	}
	if sh.store.historyID(t) != h.ID || t.mergeMode() != kv.MergeThreeWay {
		return 0, fmt.Errorf("%w: table %s is no longer the three-way table that the edit was made in", kv.ErrUnsupported, t.name)
	}
	err = s.cluster.poll(ctx, editArrivalTimeout, func() (isFinal bool, _ error) {
		isAhead := func(edit *history.Head) bool { return sh.isEditAhead(t, u.Edit.Key, edit) }
		if !slices.ContainsFunc(u.Needs, isAhead) {
			return true, nil
		}
		return false, errEditAhead
	})
	if err != nil {
		return 0, err
	}
	return s.e.undo(ctx, t, u)
}

func (s historySource) Origins(h *history.Table) (origins []uint64) {
	t, err := s.e.shared.store.table(h.Name)
	secrets := s.e.shared.store.secrets()
	if err != nil || len(secrets) == 0 { // the table has just been dropped, or the node is not ready
		return []uint64{0}
	}
	for _, secret := range secrets {
		origins = append(origins, t.idWith(secret))
	}
	return origins
}

func (s historySource) IsAhead(h *history.Table, edit *history.Edit) bool {
	t, err := s.e.shared.store.table(h.Name)
	return err == nil && s.e.shared.isEditAhead(t, edit.Key, &edit.Head)
}

func (s historySource) MayBeRebasedElsewhere(h *history.Table, edit *history.Edit) bool {
	t, err := s.e.shared.store.table(h.Name)
	if err != nil || edit.IsFromBackup() || edit.Dot().Actor == s.e.shared.cfg.Actor {
		return false
	}
	return t.checks.isActive.Load() || t.schema != nil || caller.IsEndUser(edit.User)
}

// isEditAhead reports whether the history has got an edit from another member before the table has.
func (sh *sharedState) isEditAhead(t *table, key string, edit *history.Head) bool {
	if !t.isReplicated() || edit.IsFromBackup() {
		return false
	}
	return !sh.hasApplied(t.partition(key), edit.Dot()) && !sh.isOfForgottenActor(edit)
}

// hasApplied reports whether a write has arrived, perhaps under the dot of a forgotten member's successor.
func (sh *sharedState) hasApplied(p *partition, d clock.Dot) bool {
	if rec, isFinal := sh.store.finals.load().find(d.Actor); isFinal && isLostIn(p, rec, d) {
		return sh.hasApplied(p, clock.Dot{Actor: sh.successorActor(rec), Counter: d.Counter})
	}
	return p.entry(d.Actor).Has(d.Counter) || sh.store.isRetired(d.Actor)
}

// isOfForgottenActor reports whether an edit has outlived the record of its actor's retirement. Only its age tells it from
// the edit of an actor that this node has yet to hear of.
func (sh *sharedState) isOfForgottenActor(edit *history.Head) bool {
	_, isFinal := sh.store.finals.load().find(edit.Dot().Actor)
	isUnknown := !isFinal && sh.store.catalogue.entry(edit.Dot().Actor).IsEmpty()
	return isUnknown && timeOf(sh.time()).Sub(edit.Accepted.Time()) > time.Hour
}

// undo writes the result of an undo, as an edit of what this node shows.
func (e *Engine) undo(ctx context.Context, t *table, u *history.Undo) (acked int, _ error) {
	edit := u.Edit
	shape, err := e.shared.shapeForHistory(ctx, t, edit.Key)
	if err != nil {
		return 0, err
	}
	shown := e.read(ctx, t, edit.Key)
	now := history.Shown{Bytes: shape.Of(shown.Value), Exists: shown.Exists(), Shape: shape, Expires: shown.Expires}
	if len(shown.Siblings) > 1 && !isDecided(shown) {
		now.Conflict = shown.State
	}
	undone, err := u.Decide(now, e.undoHandler(ctx, t, edit, history.Stamps{EditTime: edit.Time}))
	if err != nil || undone == nil {
		return 0, err
	}
	if undone.Exists {
		undone.Bytes, err = e.withDerivedFields(ctx, t, u, now.Value, undone.Bytes)
		if err != nil {
			return 0, err
		}
		if err := cmp.Or(checkValue(edit.Key, undone.Bytes), caller.AdmitValue(ctx, len(undone.Bytes))); err != nil {
			return 0, err
		}
	}
	return e.writeUndone(ctx, t, u, &shown, undone)
}

func (e *Engine) writeUndone(ctx context.Context, t *table, u *history.Undo, shown *kv.Entry, undone *history.Result) (acked int, _ error) {
	edit := u.Edit
	ws := []replica.Write{{Key: edit.Key, Value: undone.Bytes, Delete: !undone.Exists, IsForced: true, Ends: instantAt(shown.Expires)}}
	w, o := &ws[0], kv.WriteOptions{Context: shown.Context, Base: &shown.Value}
	if !shown.Exists() {
		o.Base = nil
	}
	if !shown.Exists() || undone.ResetsExpiry {
		w.Ends = replica.Instant{}
		e.shared.applyTTL(t, ws, []kv.KV{{Key: w.Key}}, o)
	}
	if err := e.useContext(t, w, o); err != nil {
		return 0, err
	}
	editOf(w).ID = merge.ID(u.ID)
	noteReturn(w, u)
	if u.Role == history.AsUndo {
		w.Edit.Mark, w.Edit.PutsBack = merge.Undo, !shown.Exists()
	}
	if u.Role != history.AsClient {
		// The write brings back a part of the edited value, so any erasure of that value applies to it too.
		w.BaseCreated = e.shared.erased(t, w.Key).Shown(max(erasure.Time(edit.Creation), erasure.LongAgo))
	}
	if err := e.checkWrites(ctx, t, ws, kv.WriteOptions{}); err != nil {
		return 0, err
	}
	written, err := e.writeTo(ctx, t, ws, operationFor(t, o).withRepair(ctx, t))
	return written.Acked, err
}

// undoHandler returns the table's handler. A trap only refuses the undo, since nothing has been stored.
func (e *Engine) undoHandler(ctx context.Context, t *table, edit *history.Edit, stamps history.Stamps) history.Handler {
	return func(older, newer, base history.Value) (history.Value, []string, error) {
		version := func(v history.Value, n uint64) replica.Version {
			return replica.Version{Dot: clock.Dot{Actor: e.shared.cfg.Actor, Counter: n}, Stamp: stamps.EditTime + clock.Timestamp(n), Value: v.Bytes, Deleted: !v.Exists}
		}
		verdict, err := e.callHandler(ctx, t, edit.Key, []replica.Version{version(older, 2), version(newer, 3)}, version(base, 1), stamps)
		_, isTrap := asTrap(err)
		isMerged := verdict.Kind == kv.VerdictValue || verdict.Kind == kv.VerdictDelete
		switch {
		case isTrap:
			return history.Value{}, nil, edit.Refuse(err.Error())
		case err != nil:
			return history.Value{}, nil, err
		case len(verdict.Overlaps) == 0 && (!isMerged || verdict.NumOverlaps > 0):
			return history.Value{}, nil, edit.Refuse(fmt.Sprintf("the handler does not merge that with the other edits (%.200s): "+
				"save the value that you want instead", cmp.Or(verdict.Reason, string(verdict.Kind))))
		}
		return history.Value{Bytes: verdict.Value, Exists: verdict.Kind == kv.VerdictValue}, verdict.Overlaps, nil
	}
}

// callHandler runs the table's handler once, at the expense of an end user.
func (e *Engine) callHandler(ctx context.Context, t *table, key string, versions []replica.Version, base replica.Version, stamps history.Stamps) (Verdict, error) {
	handler, hasHandler := e.shared.store.handler(t)
	if !hasHandler || handler.Disabled {
		return Verdict{}, kv.ErrNoHandler
	}
	loaded, err := e.shared.loader.load(ctx, handler)
	if err != nil {
		return Verdict{}, err
	}
	checker := e.shared.checkerOf(ctx, t)
	endTurn, err := checker.takeTurn(ctx)
	if err != nil {
		return Verdict{}, err
	}
	defer endTurn()
	origin := (&mergeCall{base: base}).origin()
	verdict, err := runHandler(ctx, withStamps(loaded, stamps.List, stamps.EditSide), key, versions, origin.given(), origin.isNew)
	if trap, isTrap := asTrap(err); isTrap {
		verdict.Fuel = trap.Fuel
	}
	checker.charge(time.Duration(verdict.Fuel / fuelPerNanosecond))
	return verdict, err
}
