package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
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
