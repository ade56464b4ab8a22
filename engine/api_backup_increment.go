package engine

// The engine's part of an increment of a continuous backup; see package increment. The change log names the keys, which
// are then read as for any backup.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

var errBackupInMinority = fmt.Errorf("%w: this node reaches too few members, and its data may be older than the backup's: "+
	"bring the absent members back, or give --addr the address of another", kv.ErrNotReady)

// BeginIncrement writes the head, the plugins and the engine's own tables. The caller adds those of the section, unless
// the request is for another cluster.
func (e *Engine) BeginIncrement(ctx context.Context, w *increment.Writer, section BackupSection) error {
	sh := e.shared
	if err := e.prepareIncrement(ctx); err != nil {
		return err
	}
	tables, _ := sh.store.chosen(nil, section.Tables) // only a name can be wrong
	isWanted := func(catalogue.Plugin) bool { return true }
	if err := e.writeIncrementHead(w, sh.backupHead(section, tables, sh.usedBy(tables), isWanted)); err != nil || w.IsForOtherCluster() {
		return err
	}
	if err := sh.writeChangedPlugins(w); err != nil {
		return err
	}
	for _, t := range tables {
		if t.hasReferences() { // as in backUpTable
			return fmt.Errorf("back up table %s: %w", t.name, errBecameContent)
		}
		x := tableIncrement{engine: e, to: w, table: t, about: increment.Table{Definition: sh.archived(t)}}
		x.allKeys, x.read = e.backupReader(ctx, t)
		if err := x.write(ctx); err != nil {
			return fmt.Errorf("back up table %s: %w", t.name, err)
		}
	}
	return nil
}

// WriteContentIncrement adds a content table. convert replaces the references in an entry.
func (e *Engine) WriteContentIncrement(ctx context.Context, w *increment.Writer, name string, convert func(*archive.Entry) error) error {
	sh := e.shared
	t, err := sh.store.table(name)
	if err != nil || !t.hasReferences() {
		return fmt.Errorf("%w (the table was dropped during the backup)", kv.ErrNotReady)
	}
	x := tableIncrement{engine: e, to: w, table: t, about: increment.Table{Definition: sh.archived(t), Kind: increment.Content}, allKeys: t.allKeys()}
	x.about.Definition.Earlier = nil
	x.read = func(key string) (*archive.Entry, error) {
		entry := sh.contentEntry(t, key)
		if entry == nil {
			return nil, nil
		}
		return entry, convert(entry)
	}
	return x.write(ctx)
}

// WriteErasures answers a request for marks. It also works at a node that has lost data, which is about to be restored.
func (e *Engine) WriteErasures(ctx context.Context, w *increment.Writer) error {
	sh := e.shared
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := e.writeIncrementHead(w, archive.Head{Made: sh.cfg.Now().UnixMilli()}); err != nil {
		return err
	}
	for _, t := range sh.markedTables() {
		if err := sh.writeMarksSince(w, t, sh.marksVersionIn(w.Request.Since)); err != nil {
			return err
		}
	}
	return nil
}

func (e *Engine) prepareIncrement(ctx context.Context) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := e.CatchUp(ctx); err != nil {
		return err
	}
	if v := e.shared.published.Load(); 2*v.knownConnected() < len(v.known) {
		return errBackupInMinority
	}
	return e.awaitAllComplete(ctx, nil)
}

func (e *Engine) writeIncrementHead(w *increment.Writer, head archive.Head) error {
	sh := e.shared
	marks := increment.MarksPosition{Actor: sh.cfg.Actor.Bytes(), Version: sh.store.marks.Version()}
	w.Summary.Position.Marks = withOwnPosition(sh, w.Request.Since.Marks, marks)
	head.Lineage = e.archivedLineage()
	return w.Begin(head)
}

// withOwnPosition returns the positions of the known members, with a new one for this node.
func withOwnPosition[T any](sh *sharedState, byMember map[string]T, own T) map[string]T {
	out := map[string]T{}
	for _, m := range sh.published.Load().known {
		if position, ok := byMember[m.Name]; ok {
			out[m.Name] = position
		}
	}
	out[sh.cfg.Name] = own
	return out
}

func (sh *sharedState) marksVersionIn(p increment.Position) uint64 {
	if own := p.Marks[sh.cfg.Name]; own.Actor == sh.cfg.Actor.Bytes() {
		return own.Version
	}
	return 0
}

func (sh *sharedState) writeMarksSince(w *increment.Writer, t *table, version uint64) error {
	for batch := range slices.Chunk(sh.store.marks.Since(sh.markTable(t), version), kv.MaxBatch) {
		if err := w.Write(increment.Record{Erasures: archivedMarks(t, batch)}); err != nil {
			return err
		}
	}
	return nil
}

func (sh *sharedState) writeChangedPlugins(w *increment.Writer) error {
	var all, written []*archive.Plugin
	for _, p := range sh.store.plugins() {
		all = append(all, archivedPlugin(p))
	}
	w.Summary.Position.Plugins = w.Request.Since.Plugins
	if increment.Hash(all) == w.Request.Since.Plugins {
		return nil
	}
	for _, p := range all {
		whole := *p
		var err error
		if whole.Module, err = sh.store.module(p.SHA256); err != nil {
			continue // its bytes have not arrived, so the next increment tries again
		}
		if err := w.Write(increment.Record{Plugin: &whole}); err != nil {
			return err
		}
		written = append(written, p)
	}
	w.Summary.Position.Plugins = increment.Hash(written)
	w.Summary.HasPlugins = w.Summary.Position.Plugins != w.Request.Since.Plugins
	return nil
}

// tableIncrement writes one table.
type tableIncrement struct {
	engine  *Engine
	to      *increment.Writer
	table   *table
	about   increment.Table
	allKeys iter.Seq[string]
	read    func(key string) (*archive.Entry, error)

	since, next increment.TablePosition
}

func (x *tableIncrement) write(ctx context.Context) error {
	sh, t := x.engine.shared, x.table
	x.about.ID = fmt.Sprintf("%d/%s/%d", x.about.Kind, sh.markTable(t), t.epoch)
	x.since, _ = x.to.Since(t.name, x.about.ID)
	writeHistory, err := x.beginHistory(ctx)
	if err != nil {
		return err
	}
	if err := x.writeKeys(ctx); err != nil {
		return err
	}
	if err := writeHistory(ctx); err != nil {
		return err
	}
	marksVersion := sh.marksVersionIn(x.to.Request.Since)
	if x.about.IsWhole {
		marksVersion = 0
	}
	// A table that is dropped or replaced meanwhile seems to lose its keys.
	if _, err := sh.store.tableAt(t.name, t.epoch); err != nil {
		return fmt.Errorf("%w (the table was dropped during the backup)", kv.ErrNotReady)
	}
	return cmp.Or(sh.writeMarksSince(x.to, t, marksVersion), x.to.Write(increment.Record{Horizon: t.horizon()}))
}

func (x *tableIncrement) beginHistory(ctx context.Context) (write func(context.Context) error, _ error) {
	sh := x.engine.shared
	export, err := x.engine.beginHistoryExport(ctx, x.table, x.to.WriteHistory)
	if export == nil {
		return func(context.Context) error { return nil }, err
	}
	x.about.HistoryID = fmt.Sprintf("%x", export.Table.ID)
	if x.since.HistoryID != x.about.HistoryID {
		x.since.History = nil
	}
	if after := x.since.History[sh.cfg.Name]; after <= export.Until { // otherwise this node has lost that log
		export.After = after
	}
	x.next.History = withOwnPosition(sh, x.since.History, export.Until)
	return export.Run, nil
}

func (x *tableIncrement) writeKeys(ctx context.Context) error {
	keys, err := x.changedKeys(ctx)
	if err != nil {
		return err
	}
	if err := x.to.BeginTable(x.about, x.next); err != nil {
		return err
	}
	for key := range keys {
		entry, err := x.read(key)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if entry == nil && x.about.IsWhole {
			continue
		}
		copied := x.engine.countCopy(entry)
		err = x.to.WriteEntry(key, entry)
		x.engine.release(copied)
		if err != nil {
			return err
		}
	}
	return nil
}

// changedKeys returns the keys to save, and sets the next position. That precedes their reading, so a key that changes
// meanwhile is saved again next time.
func (x *tableIncrement) changedKeys(ctx context.Context) (iter.Seq[string], error) {
	x.engine.awaitFirstEra(ctx, x.table)
	x.next.Rules = x.engine.shared.viewRulesHash(x.table)
	reader, err := x.resume(ctx)
	if err != nil {
		return nil, err
	}
	if reader == nil {
		x.about.IsWhole = true
		reader = x.table.log.Follow()
	}
	defer reader.Close()
	if x.to.Request.Operation == increment.Changes {
		x.table.log.RetainFrom(reader)
	}
	var keys []string
	for !reader.IsCaughtUp() {
		switch key, wakeup, err := reader.Next(); {
		case err != nil:
			return nil, fmt.Errorf("%w: %w", kv.ErrNotReady, err)
		case wakeup == nil:
			keys = append(keys, key)
		}
	}
	x.next.Log = reader.Position().AppendBinary(nil)
	if x.about.IsWhole {
		return x.allKeys, nil
	}
	slices.Sort(keys)
	return slices.Values(slices.Compact(keys)), nil
}

// resume returns a reader of the changes that the follower lacks, or nil if it needs the whole table.
func (x *tableIncrement) resume(ctx context.Context) (*changes.Reader, error) {
	from, _ := changes.ParsePosition(x.since.Log) // an unreadable one is zero
	if from.IsZero() || x.since.Rules != x.next.Rules || x.hasForeignMarks() {
		return nil, nil
	}
	brief, cancel := context.WithTimeout(ctx, aheadTimeout)
	defer cancel()
	reader, err := x.table.awaitPosition(brief, from)
	v := x.engine.shared.published.Load()
	if hasMajority := 2*v.knownConnected() > len(v.known); errors.Is(err, changes.ErrAhead) && !hasMajority {
		return nil, errBackupInMinority
	}
	return reader, nil
}

// hasForeignMarks reports whether the table has gained a mark that removes nothing, as by a merging restore. The values
// that it leaves must be saved again with a later creation time, or the follower would take them for erased.
func (x *tableIncrement) hasForeignMarks() bool {
	sh := x.engine.shared
	gained := sh.store.marks.Since(sh.markTable(x.table), sh.marksVersionIn(x.to.Request.Since))
	return slices.ContainsFunc(gained, func(m erasure.Named) bool { return m.Scope != sh.store.marks.Scope() })
}
