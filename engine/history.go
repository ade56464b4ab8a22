package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Tables with the option History.
//
// Package history keeps their edits. A replica logs each edit that it accepts or receives. The persister takes that log
// together with the partition's other changes, and the goroutine that writes the batch turns it into entries
// (disk.go). The step thus computes no patch, and never reads the disk. What package history needs of the
// engine is in api_history.go.

// keepsHistory reports whether the table has the option History.
func (t *table) keepsHistory() bool { return kinds.HasHistory(t.options) }

// checkHistoryOption refuses a history that a new or altered table could not keep. current is the table's handler so far,
// and mode the one that is asked for.
func (sh *sharedState) checkHistoryOption(o kv.TableOptions, plugin string, current catalogue.Handler, mode kv.MergeMode) error {
	if !kinds.HasHistory(o) {
		return nil
	}
	own, _ := sh.builtin(plugin)
	p, err := sh.moduleToActivate(plugin)
	if err != nil { // a built-in handler is installed later
		p = catalogue.Plugin{Name: plugin, ThreeWay: own.ThreeWay}
	}
	o.Storage = sh.storageOf(o)
	return kinds.CheckHistory(o, sh.modeFor(o, p, current, mode) == kv.MergeThreeWay)
}

// historyOf describes a table to package history.
func (sh *sharedState) historyOf(t *table) *history.Table {
	period, _ := t.options.History.Duration() // it was checked when it was set
	now := timeOf(sh.time())
	return &history.Table{
		Name: t.name, ID: sh.store.historyID(t), Period: period, IsReplicated: t.isReplicated(), HasTTL: ttlOf(t, kv.WriteOptions{}) != kv.Forever,
		Now: now, Earliest: sh.retentionTime(now, period), IsTimeUnchecked: sh.isClockUnchecked(),
		IsErased: func(key string, creation int64, accepted clock.Timestamp) bool {
			return sh.isEditErased(t, key, creation, accepted)
		},
	}
}

// isEditErased reports whether an erasure applies to an edit of a value that was created at the given time.
func (sh *sharedState) isEditErased(t *table, key string, creation int64, accepted clock.Timestamp) bool {
	// A mark that removes no versions, as after a restore, leaves values with an old creation time. Their later
	// edits are not erased.
	erased, created := sh.erased(t, key), erasure.Time(creation)
	return created < erased.Removing.Time || max(created, erasureTimeOf(accepted)) < erased.Latest
}

func (s *store) historyID(t *table) history.TableID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return history.NewTableID(t.name, t.epoch, s.facts.HistoryCleared(t.name, t.epoch))
}

// historyEdit converts a logged edit.
func (sh *sharedState) historyEdit(t *table, l *replica.LoggedEdit) history.Edit {
	e := sh.editOfRecord(l)
	e.Delivery = l.Delivery()
	e.IsCurrent = !l.IsLate()
	setExpiry(t, &e, l.NewExpiry())
	if v := l.Previous(); v != nil {
		known := merge.Record{Version: v.ForMerge(), Base: merge.Value{Kind: merge.Unknown}}
		e.Previous = new(sh.editOfRecord(&replica.LoggedEdit{Record: known, Key: l.Key}))
		setExpiry(t, e.Previous, v.Ends)
	}
	if l.Sent() != nil {
		setSent(&e, l)
	}
	return e
}

// setSent adds the edit that the client of a rebased write has sent.
func setSent(e *history.Edit, l *replica.LoggedEdit) {
	sent := l.Sent()
	e.Sent = &history.Sent{LacksBase: sent.Base.Kind == merge.Missing}
	e.SentBase, e.SentValue = sent.Base.Bytes, sent.Value.Bytes
	switch {
	case sent.Value.Kind == merge.Absent:
		e.Sent.Kind = history.Deleted
	case sent.Base.Kind == merge.Absent:
		e.Sent.Kind = history.Created
	}
	if l.IsVoid() {
		// An entry needs a stored edit, and any will do that changes nothing. This one takes no further room.
		e.Base, e.Value = e.SentBase, e.SentBase
		e.IsUndo = false
	}
}

// setExpiry tells an expiry time that an end user has chosen from one that the table or an operator has.
func setExpiry(t *table, e *history.Edit, ends replica.Instant) {
	if ends.IsNever() {
		return
	}
	ttl := ttlOf(t, kv.WriteOptions{})
	maxDelay := min(ttl/2, time.Minute) // from applying the table's time to live until the commit
	isEarly := ttl == kv.Forever || timeOf(ends).Sub(e.Accepted.Time()) < ttl-maxDelay
	e.Expires = ends.UnixMilli()
	e.ShortensLife = isEarly && caller.IsEndUser(e.User)
}

func (sh *sharedState) editOfRecord(l *replica.LoggedEdit) history.Edit {
	e := history.Edit{
		Key: l.Key, Base: l.Base.Bytes, Value: l.Value.Bytes,
		Time: l.Time(), Accepted: l.Stamp, ID: history.ID(l.ID),
		Actor: l.Dot.Actor.Bytes(), Counter: l.Dot.Counter, User: sh.userOf(l.Version),
		LacksBase: l.Base.Kind == merge.Missing || l.Base.Kind == merge.Unknown,
	}
	role := merge.NotesOf(l.Version).Mark()
	e.IsUndo = role == merge.Undo
	if created := merge.ProvenanceOf(l.Version).Created(); created != erasure.LongAgo {
		e.Creation = int64(created)
	}
	if l.ID == (merge.ID{}) {
		e.ID = history.IDOfDot(l.Dot, l.Stamp)
	}
	if author := publicAuthor(l.Author); author != nil {
		e.Device = author.Device
	}
	switch {
	case l.Value.Kind == merge.Expired:
		e.Kind = history.Expired
	case l.Value.Kind == merge.Absent:
		e.Kind, e.Read, e.Parents = history.Deleted, l.Read, l.Parents
	case l.Base.Kind == merge.Absent && role != merge.NoRole:
		e.Kind = history.Restored
	case l.Base.Kind == merge.Absent:
		e.Kind = history.Created
	default:
		e.Read = merge.TimeOfBase(l.Version)
	}
	return e
}

// keepLastValue makes the tombstones that a write leaves keep the key's last value.
func (sh *sharedState) keepLastValue(t *table, w *replica.Write) {
	edit := editOf(w)
	edit.KeepsLast, edit.Last = true, nil
	isLateEdit := w.Context != nil && edit.Base.Kind != merge.Absent && t.lacksValue(w.Key)
	if isLateEdit || w.Settles && w.Delete {
		edit.Last, edit.LastTime = sh.lastValue(t, w.Key)
	}
}

// lastValue returns what this node's history has as the last value of an absent key, or nil, and its time. It reads the
// disk, and the key's partition must not be locked.
func (sh *sharedState) lastValue(t *table, key string) ([]byte, clock.Timestamp) {
	return sh.history.LastValue(sh.historyOf(t), key, sh.unwrittenEditsOf(t, key))
}

// unwrittenEditsOf returns the edits of a key that may not be on disk yet. The key's partition must not be locked.
func (sh *sharedState) unwrittenEditsOf(t *table, key string) (unwritten []history.Edit) {
	// An edit moves from the log to the queue and then to the disk, so they are read in that order.
	p := t.partition(key)
	newest := loggedEdits{p: p}
	p.view(func(r *replica.Replica) { newest.edits = r.LoggedEdits() })
	for _, logged := range append(sh.store.unwrittenEdits.all(), newest) {
		if logged.p != p {
			continue
		}
		for i := range logged.edits {
			if logged.edits[i].Key == key {
				unwritten = append(unwritten, sh.historyEdit(t, &logged.edits[i]))
			}
		}
	}
	return unwritten
}

// loggedEdits is what was taken from the edit log of one partition.
type loggedEdits struct {
	p     *partition
	edits []replica.LoggedEdit
}

// editQueue has the edits of the disk batch in progress. Its lock is taken after all others.
type editQueue struct {
	mu     sync.Mutex
	queued []loggedEdits
}

func (q *editQueue) add(p *partition, edits []replica.LoggedEdit) {
	if len(edits) > 0 {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.queued = append(q.queued, loggedEdits{p, edits})
	}
}

func (q *editQueue) all() []loggedEdits {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.queued)
}

func (q *editQueue) removeFirst(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queued = slices.Delete(q.queued, 0, n)
}

// historyStamper implements history.Stamper for one undo.
type historyStamper struct {
	listChanges func(*history.Edit) ([]fieldstamp.Change, error)
	handler     func(history.Stamps) history.Handler
}

func (s historySource) Stamper(ctx context.Context, h *history.Table, undone *history.Edit) history.Stamper {
	sh := s.e.shared
	t, err := sh.store.table(h.Name)
	if err != nil || !t.writesStamps() {
		return nil
	}
	handler := sh.stampHandler(ctx, t)
	if handler == nil {
		return nil
	}
	return historyStamper{
		handler: func(stamps history.Stamps) history.Handler { return s.e.undoHandler(ctx, t, undone, stamps) },
		listChanges: func(e *history.Edit) ([]fieldstamp.Change, error) {
			return sh.checkerOf(ctx, t).listChanges(ctx, handler, e.Key, e.Base, e.Value)
		},
	}
}

func (s historyStamper) Handler(stamps history.Stamps) history.Handler { return s.handler(stamps) }

func (s historyStamper) StampsOf(e *history.Edit) (fieldstamp.List, error) {
	changes, err := s.listChanges(e)
	switch {
	case errors.Is(err, fieldstamp.ErrNotListed):
		return "", nil
	case err != nil:
		return "", err
	}
	// The history has only the first attempt at a write, but a replay must have the doubts that the nodes have had.
	earliest := e.Time
	if e.Read != 0 && e.Device == "" {
		earliest = merge.EarliestAttempt(e.Read, e.Accepted, 0)
	}
	var stamps fieldstamp.Union
	stamps.AddEdit(changes, e.Time, earliest)
	return stamps.List(), nil
}
