package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// The order in which a restore writes; see the overview in restore_staging.go.

// write restores the eventual tables. Normally it fills all of them before it installs a module or makes
// one current. A failure then changes no table, and no handler restarts the node before the keys are in.
func (o *restoration) write(ctx context.Context) error {
	needsPluginsFirst := slices.ContainsFunc(o.order, func(t *restored) bool {
		return t.needsSwaps || t.dropsFirst || t.isInPlace && t.needsHandlerFirst()
	})
	// Creating a table would give the name of a user's module to the built-in handler.
	if err := o.writePlugins(ctx, func(p *archive.Plugin) bool { return needsPluginsFirst || o.shared.clashesWithBuiltin(p) }); err != nil {
		return err
	}
	for _, isPostponed := range []bool{false, true} {
		if err := o.writeEntries(ctx, func(t *restored) bool { return !kinds.Has(t.Options, kinds.References) && t.isPostponed == isPostponed }); err != nil {
			return err
		}
	}
	if err := o.writePlugins(ctx, func(*archive.Plugin) bool { return true }); err != nil {
		return err
	}
	if err := o.swapFilled(ctx); err != nil {
		return err
	}
	return o.finishAllInPlace(ctx)
}

func (o *restoration) finishAllInPlace(ctx context.Context) error {
	for _, t := range o.order {
		if t.isInPlace && !kinds.Has(t.Options, kinds.References) {
			if err := o.finishInPlace(ctx, t); err != nil {
				return fmt.Errorf("restore table %s: %w", t.Name, err)
			}
		}
	}
	return nil
}

// needsHandlerFirst reports whether the table's policy would do harm while its handler is missing.
// RestartNode would restart a node, and LWW would expire keys with their newest sibling.
func (t *restored) needsHandlerFirst() bool {
	return t.Handler != nil && (t.Options.Unresolved == kv.RestartNode || t.Options.Unresolved == kv.LWW && t.hasExpiringSiblings)
}

// writeEntries writes the entries of the chosen tables, in one reading of the backup.
func (o *restoration) writeEntries(ctx context.Context, isChosen func(*restored) bool) error {
	if o.current = nil; !slices.ContainsFunc(o.order, isChosen) {
		return nil
	}
	err := readBackup(ctx, o.from, func(r archive.Record) error {
		switch {
		case r.Table != nil:
			if err := o.endTable(ctx); err != nil {
				return err
			}
			if t := o.tables[r.Table.Name]; t != nil && isChosen(t) {
				return o.beginTable(ctx, t)
			}
		case r.Entry != nil && o.current != nil:
			defer o.engine.release(o.engine.countCopy(r.Entry))
			return o.add(ctx, r.Entry)
		case r.AbsentKey != nil && o.current != nil:
			return o.add(ctx, r.AbsentKey)
		case r.ContentTable != nil:
			return errStopReading // content tables come last
		}
		return nil
	})
	if err != nil {
		return err
	}
	return o.endTable(ctx)
}

// beginTable makes room for a table, and opens the table that gets its keys.
func (o *restoration) beginTable(ctx context.Context, t *restored) error {
	if t.needsSwaps || t.dropsFirst {
		if err := o.swapFilled(ctx); err != nil {
			return err
		}
	}
	o.current = t
	err := o.openTarget(ctx, t)
	if err == nil {
		err = o.noteBackupTime()
	}
	if err == nil && t.horizon != 0 {
		err = o.restoreHorizon(ctx)
	}
	if err != nil {
		return fmt.Errorf("restore table %s: %w", t.Name, err)
	}
	return nil
}

func (o *restoration) openTarget(ctx context.Context, t *restored) error {
	if t.dropsFirst {
		if err := o.dropFirst(ctx, t); err != nil {
			return err
		}
	}
	if err := o.awaitDiskRoom(ctx, t); err != nil {
		return err
	}
	if !t.isInPlace {
		return o.stage(ctx, t)
	}
	if err := o.makeTable(ctx, t); err != nil || !t.needsHandlerFirst() || t.hasHandler {
		return err
	}
	return o.writeHandler(ctx, t)
}

// dropFirst drops the table that is to be replaced, unless the restore has already been cancelled.
func (o *restoration) dropFirst(ctx context.Context, t *restored) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if t.Handler != nil {
		if err := o.shared.setRestoreTime(dropEvent(t.Name), o.shared.time().UnixMilli()); err != nil {
			return err
		}
	}
	err := o.engine.dropTable(ctx, t.Name)
	if _, absent := o.shared.store.table(t.Name); absent != nil { // even if the drop was not acknowledged
		t.state, t.count.DroppedFirst, o.hasReplaced = incomplete, true, true
	}
	if errors.Is(err, kv.ErrNoTable) {
		return nil
	}
	return err
}

// endTable writes the last batch of the current table, if there is one.
func (o *restoration) endTable(ctx context.Context) error {
	t := o.current
	if t == nil {
		return nil
	}
	if err := o.flush(ctx); err != nil {
		return err
	}
	if o.current = nil; t.isInPlace {
		return nil
	}
	if o.filled = append(o.filled, t); t.dropsFirst { // its clients have no table meanwhile
		return o.swapFilled(ctx)
	}
	return nil
}

// makeTable creates a table, unless it exists.
func (o *restoration) makeTable(ctx context.Context, t *restored) error {
	if _, absent := o.shared.store.table(t.Name); absent == nil {
		return nil
	}
	options := t.Options
	options.Handler = t.askedHandler()
	options.Removals = kv.RemovalsLose                                                // the handler of the backup brings its own choice
	_, err := o.engine.createTable(ctx, t.Name, options, func() error { return nil }) // checkMemory has counted it
	if _, absent := o.shared.store.table(t.Name); absent == nil {
		t.state = incomplete
	}
	return err
}

// askedHandler returns the option Handler, unless that would install a built-in handler that merely shares
// the table's name.
func (t *restored) askedHandler() string {
	if t.Handler == nil && t.Options.Handler == t.Name {
		return ""
	}
	return t.Options.Handler
}

// finishInPlace gives a table that was not staged the handler and the indexes that it lacks.
func (o *restoration) finishInPlace(ctx context.Context, was *restored) error {
	if was.Handler != nil && !was.hasHandler && !was.needsHandlerFirst() {
		if err := o.writeHandler(ctx, was); err != nil {
			return fmt.Errorf("restore its handler: %w", err)
		}
	}
	t, err := o.shared.store.table(was.Name)
	if err == nil {
		err = o.engine.addMissingIndexes(ctx, t, was.OptionalIndexes)
	}
	if err == nil {
		was.state = whole
	}
	return err
}

// inTable adds the name of a table to an error, unless a batch has done so.
func inTable(name string, err error) error {
	if prefix := "restore table " + name + ": "; !strings.HasPrefix(err.Error(), prefix) {
		return fmt.Errorf("%s%w", prefix, err)
	}
	return err
}

// contentRestorer implements source.Restorer.
type contentRestorer struct{ o *restoration }

func (r contentRestorer) Restore(ctx context.Context, name string, dropsFirst bool, fill func(source.Target) error) (_ []kv.RestoredTable, err error) {
	o, t := r.o, r.o.tables[name]
	t.dropsFirst = t.dropsFirst || dropsFirst
	if err = o.beginTable(ctx, t); err == nil {
		err = r.fill(ctx, t, fill)
	}
	if t.state == untouched {
		return nil, err
	}
	return []kv.RestoredTable{t.count}, err
}

func (r contentRestorer) fill(ctx context.Context, was *restored, fill func(source.Target) error) error {
	t, err := r.o.target()
	if err == nil {
		err = fill(source.Target{Table: t.asContent(), Import: r.add})
	}
	if err == nil && was.isInPlace {
		err = r.o.finishInPlace(ctx, was)
	}
	if err != nil {
		return inTable(was.Name, err)
	}
	if err := r.o.endTable(ctx); err != nil {
		return err
	}
	return r.o.swapFilled(ctx)
}

func (r contentRestorer) add(ctx context.Context, entries []archive.Entry) error {
	for _, entry := range entries {
		if err := r.o.add(ctx, &entry); err != nil {
			return err
		}
	}
	return r.o.flush(ctx)
}

// Writing the keys of a restore, in batches.

// restoreTimeout is how long a member may make no progress with one restored batch.
const restoreTimeout = time.Minute

// restoreWaiter returns a waiter until all connected members have the dots.
func restoreWaiter(dots []waitDot, isStaged bool) *waiter {
	return &waiter{dots: dots, level: kv.AckAll, timeout: restoreTimeout, followsProgress: true, isStaged: isStaged}
}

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
	if !o.engine.shared.store.understands(level17) {
		reduceToLevel16(e)
	}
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
	if notes := e.Notes(); len(notes.Stamps) > 0 {
		w.Author = &merge.Metadata{Notes: merge.RestoredNotes(fieldstamp.Join(notes.Stamps, notes.Writers), merge.NoRole)}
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
	fork.Edits = restoredEdits(&e, fork.Siblings)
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
	w := restoreWaiter(o.count(t, ws, done), t.isStaged)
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
		if len(t.shown(d.Versions)) > 1 {
			count.Conflicts++
		}
		count.Written++
		dots = append(dots, waitDot{p: t.partition(ws[i].Key), dot: d.Dot})
	}
	return dots
}

// hideDeletes removes deleted siblings and bases, for a table that hides deletes.
func hideDeletes(ws []replica.Write) {
	for _, w := range ws {
		numSaved := len(w.Fork.Siblings)
		w.Fork.Siblings = slices.DeleteFunc(w.Fork.Siblings, func(v replica.Version) bool { return v.Deleted })
		if len(w.Fork.Siblings) < numSaved { // the edits are those of a merge with these deletes
			w.Fork.Edits = nil
		}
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
	ws := []replica.Write{{Key: key, Value: saved.Value, Ends: saved.Ends, IsForced: true, EditTime: instantAt(saved.Stamp.Time()), Edit: edit}}
	o.shared.stampWrites(t, ws)
	return rep.Write(ws[0]) //nolint:wrapcheck // the caller adds the key
}
