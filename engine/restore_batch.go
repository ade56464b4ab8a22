package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Writing the keys of a restore, in batches.

// restoreTimeout is how long the members may take to acknowledge one restored batch.
const restoreTimeout = time.Minute

// target returns the table that gets the keys of the current one in the backup.
func (o *restoration) target() (*table, error) {
	if t := o.current.staged; t != nil {
		if t.parts[0].isClosed.Load() {
			return nil, errStagingDiscarded
		}
		return t, nil
	}
	t, err := o.shared.store.table(o.current.Name)
	if err != nil || !t.understandsValuesOf(o.current.Options) || kinds.Has(o.current.Options, kinds.References) && !t.hasReferences() {
		return nil, fmt.Errorf("it was dropped meanwhile: %w", kv.ErrNoTable) // another kind of table may have the name
	}
	return t, nil
}

// add appends a key to the batch, unless that would change nothing. A write without siblings stands for a key
// of which only the receipts are restored.
func (o *restoration) add(ctx context.Context, e *archive.Entry) error {
	w, count := restoredWrite(*e), &o.current.count
	switch t, err := o.target(); {
	case err != nil, len(e.Versions) == 0: // flush reports the error
	case o.isErasedEntry(t, e):
		count.Erased++
		if len(e.Receipts) == 0 {
			return nil
		}
		// The receipts stay, so that a device's repetition of a write is recognized. Their key must not get the value's stamps.
		w.Fork = new(replica.Fork)
		e.Notes().Stamps = nil
	case o.hasExpired(t, w.Fork.Siblings):
		count.Expired++
		if o.current.getsHistory {
			o.current.expiredKeys[w.Key] = true
		}
		if w.Fork = new(replica.Fork); len(e.Receipts) == 0 {
			return nil
		}
	case t.isThreeWay():
		if result := o.engine.resultOrSettle(ctx, t, &w, o.keepsValues(t)); result != nil {
			countUnwritten(count, result, w.Fork.Siblings)
			return nil
		}
	}
	if stamps := e.Notes().Stamps; len(stamps) > 0 {
		w.Author = &merge.Metadata{Notes: merge.NotesWithStamps(fieldstamp.List(stamps))}
	}
	o.batch, o.entries = append(o.batch, w), append(o.entries, e)
	if o.size += writeSize(&w) + memoryOfReceipts(e); o.size >= backend.RestoreBytes || len(o.batch) == backend.RestoreKeys {
		return o.flush(ctx)
	}
	return nil
}

// countUnwritten counts a key that is left with the versions that it has.
func countUnwritten(count *kv.RestoredTable, held, saved []replica.Version) {
	if containsAll(held, saved) {
		count.Equal++
	} else {
		count.Kept++
	}
}

func containsAll(held, saved []replica.Version) bool {
	return !slices.ContainsFunc(saved, func(v replica.Version) bool { return !slices.ContainsFunc(held, v.Equals) })
}

// keepsValues reports whether a merging restore leaves the keys of a table alone that have a value. A restored
// version has no base in common with that value, so a three-way table could never merge the two. That also applies
// to a table which is about to get a three-way handler from the backup.
//
// The keys of a renamed table do not come with this mode. They are deleted once they are moved, so none is skipped.
func (o *restoration) keepsValues(t *table) bool {
	h := o.current.Handler
	getsHandler := h != nil && !o.current.hasHandler
	becomesThreeWay := getsHandler && (h.Merge == kv.MergeThreeWay || h.Merge == kv.MergeWhole)
	return o.asked.Mode == kv.RestoreMerge && (t.isThreeWay() || becomesThreeWay)
}

// hasExpired reports whether a key of the backup has expired. A staged table does not have its rule yet.
func (o *restoration) hasExpired(t *table, siblings []replica.Version) bool {
	if !t.isStaged || len(siblings) < 2 || o.current.Handler != nil || o.current.hasHandler {
		return o.shared.unexpired(t, siblings) == nil
	}
	rule := replica.ExpireWithLast
	if o.shared.store.newestWins(t) {
		rule = replica.ExpireWithNewest
	}
	return rule.Unexpired(siblings, o.shared.time()) == nil
}

func restoredWrite(e archive.Entry) replica.Write {
	fork := &replica.Fork{New: e.New, Siblings: make([]replica.Version, len(e.Versions))}
	for i, v := range e.Versions {
		fork.Siblings[i] = restoredVersion(v)
	}
	if e.Base != nil {
		base := restoredVersion(*e.Base)
		fork.Base = &base
	}
	return replica.Write{Key: string(e.Key), Fork: fork}
}

func restoredVersion(v archive.Version) replica.Version {
	if v.Deleted {
		return replica.Version{Stamp: v.Stamp, Deleted: true}
	}
	if v.Value == nil {
		v.Value = []byte{} // an empty value is still a value
	}
	return replica.Version{Stamp: v.Stamp, Value: v.Value, Ends: instantAt(v.End())}
}

// flush writes the batch, and waits until all connected members have it.
func (o *restoration) flush(ctx context.Context) error {
	if len(o.batch) == 0 {
		return nil
	}
	ws := o.batch
	defer func() { o.batch, o.entries, o.size = nil, nil, 0 }()
	t, err := o.target()
	if err != nil {
		return fmt.Errorf("restore table %s: %w", o.current.Name, err)
	}
	if t.options.Deletes != kv.VisibleDeletes {
		hideDeletes(ws)
	}
	if !t.isStaged {
		if err := o.noteImport(o.current); err != nil {
			return err
		}
	}
	done, err := o.applyWhenRoom(ctx, t, ws)
	if err != nil {
		return fmt.Errorf("restore table %s: %w", o.current.Name, err)
	}
	w := &waiter{dots: o.count(t, ws, done), level: kv.AckAll, timeout: restoreTimeout, isStaged: t.isStaged}
	o.engine.wakeLoop()
	if !t.isStaged && len(w.dots) > 0 {
		o.current.state = incomplete
		o.engine.announce(t, ws, done)
	}
	if len(w.dots) == 0 || !t.isReplicated() && !t.parts[0].isPersistent() {
		return nil
	}
	if !t.isReplicated() {
		w.level = kv.AckLocal
	}
	_, err = o.engine.awaitWaiter(ctx, w)
	return err
}

// count counts the outcomes of a batch, and returns the dots of its mutations.
func (o *restoration) count(t *table, ws []replica.Write, done []replica.Written) (dots []waitDot) {
	count := &o.current.count
	for i, d := range done {
		saved := ws[i].Fork.Siblings
		if ws[i].Fork = nil; len(d.Versions) > 1 {
			ws[i].Fork = &replica.Fork{} // makes announce report the new siblings
		}
		for _, carrier := range d.Others {
			dots = append(dots, waitDot{p: t.partition(ws[i].Key), dot: carrier})
		}
		switch {
		case len(saved) == 0:
			continue
		case !d.New:
			countUnwritten(count, d.Versions, saved)
			continue
		case !replica.IsAbsent(o.shared.unexpired(t, d.Previous)):
			count.Beside++
		}
		count.Written++
		dots = append(dots, waitDot{p: t.partition(ws[i].Key), dot: d.Dot})
	}
	return dots
}

// hideDeletes removes deleted siblings and bases, for a table that hides deletes.
func hideDeletes(ws []replica.Write) {
	for _, w := range ws {
		w.Fork.Siblings = slices.DeleteFunc(w.Fork.Siblings, func(v replica.Version) bool { return v.Deleted })
		hideBase(w.Fork)
	}
}

// restoreRoomWait is how long a restore waits for room. The members need a moment to report that the tables
// which it replaces are gone.
const restoreRoomWait = 2 * time.Second

// applyWhenRoom is apply, but does not give up at once for lack of memory.
func (o *restoration) applyWhenRoom(ctx context.Context, t *table, ws []replica.Write) ([]replica.Written, error) {
	for waited := time.Duration(0); ; waited += TickInterval {
		o.shared.makeRoom(t, ws)
		if o.engine.loadForWrites(ctx, t, ws) != nil { // the existing values are too large together, so each is read when it is needed
			o.engine.awaitSpilling(ctx, 0)
		}
		done, err := o.apply(ctx, t, ws)
		if waited >= restoreRoomWait || !errors.Is(err, kv.ErrMemoryFull) && !errors.Is(err, errEvicting) {
			return done, err
		}
		if !wait.Sleep(ctx, TickInterval) {
			return nil, err
		}
	}
}

// apply applies a batch, waiting as long as necessary for room in the send backlog.
func (o *restoration) apply(ctx context.Context, t *table, ws []replica.Write) ([]replica.Written, error) {
	if err := o.shared.checkSpace(t, ws, t.options.Ack); err != nil {
		return nil, err
	}
	size := sizeOf(ws)
	for t.isReplicated() {
		err := o.engine.awaitRoom(ctx, size)
		if err == nil {
			break
		}
		if !errors.Is(err, kv.ErrOverloaded) || ctx.Err() != nil {
			return nil, err
		}
	}
	var done []replica.Written
	var err error
	parts := t.partitionsOf(ws)
	updateAll(parts, func() { done, err = o.restoreLocked(t, ws, parts) })
	if done == nil && t.isReplicated() {
		o.shared.store.backlog.release(size)
	}
	return done, err
}

// restoreLocked applies every write that it can, and returns the error of one that it cannot.
func (o *restoration) restoreLocked(t *table, ws []replica.Write, parts []*partition) ([]replica.Written, error) {
	sh := o.shared
	if err := sh.checkWritableLocked(parts); err != nil {
		return nil, err
	}
	if err := sh.admitRestoredLocked(t, ws); err != nil {
		return nil, err
	}
	var refused error
	now := sh.time()
	done := make([]replica.Written, len(ws))
	for i, w := range ws {
		sh.removeErasedLocked(t, t.partition(w.Key), w.Key)
		w.Origin, w.Time, w.Provenance = true, now, sh.provenanceOfCopyLocked(t, w.Key)
		var isAsSaved bool
		var err error
		switch done[i], isAsSaved, err = o.restoreKeyLocked(t, w); {
		case err != nil:
			refused = refusal(w.Key, err)
		case isAsSaved:
			done[i].Others = restoreReceipts(t.partition(w.Key).rep, w.Key, o.entries[i], done[i])
		}
	}
	sh.queue(&writeRequest{table: t}, ws)
	return done, refused
}

// restoreKeyLocked restores the versions of one key, and reports whether it then has what the backup does.
func (o *restoration) restoreKeyLocked(t *table, w replica.Write) (_ replica.Written, isAsSaved bool, _ error) {
	rep, saved := t.partition(w.Key).rep, w.Fork.Siblings
	held := rep.Get(w.Key)
	hasValue := !replica.IsAbsent(o.shared.unexpired(t, held))
	switch unchanged := (replica.Written{Previous: held, Versions: held}); {
	case len(saved) == 0:
		return unchanged, !hasValue, nil
	case hasValue && o.keepsValues(t):
		return unchanged, containsAll(held, saved), nil
	case o.undoesDelete(t, held, saved):
		done, err := o.recreateLocked(t, w.Key, saved[0])
		return done, true, err
	}
	done, err := rep.Restore(w)
	return done, true, err
}
