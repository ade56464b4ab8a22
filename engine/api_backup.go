package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.BackupRestorer = (*Engine)(nil)
	_ kv.PluginExporter = (*Engine)(nil)
)

// Backup writes all tables, or the chosen ones, with their options, siblings and handlers, in the
// format of package archive. It includes every write that a ready, connected member had
// acknowledged before the call. It blocks no writer and is not a snapshot: each key is saved as it
// was at some time during the call. Of a local table, it saves this node's keys. A resolved key of a
// three-way table is saved as its result, with the receipts of the devices' writes that it contains. An
// unresolved one is saved with the edits that a merge of its siblings needs.
//
// It returns ErrNoTable if a chosen table does not exist, and ErrNotReady if this node cannot catch
// up with the others. In both cases it writes nothing. It also fails with ErrNotReady if a key of a
// three-way table remains Unavailable.
func (e *Engine) Backup(ctx context.Context, w io.Writer, opts ...kv.BackupOption) error {
	if err := e.PrepareBackup(ctx, opts...); err != nil {
		return err
	}
	return e.WriteBackup(ctx, w, BackupSection{}, opts...)
}

// BackupSection describes the tables of a backup that are stored outside the engine.
type BackupSection struct {
	// Tables names them. They hide the engine's tables of the same names.
	Tables []string
	// Write appends their records. It is not called if Tables is empty.
	Write func(*archive.Writer) error
	// HasWatchPrevious reports that one of them has that option; see [archive.Head].
	HasWatchPrevious bool
	// HasIndexesOrBags reports that one of them has an index or is a bag.
	HasIndexesOrBags bool
	// HasEachIndexes reports that one of them has an index with kv.Index.Each.
	HasEachIndexes bool
	// HasShards reports that one of them is sharded.
	HasShards bool
	// HasRedisTables reports that one of them is a Redis table.
	HasRedisTables bool
	// StrongVersion is as in [archive.Head].
	StrongVersion uint64
	// Time is a time before their snapshots, and becomes that of the backup. Zero means now.
	Time time.Time
}

// PrepareBackup does all the waiting of Backup for the other members. That can take seconds, so the snapshots of a section
// must be taken after it.
func (e *Engine) PrepareBackup(ctx context.Context, opts ...kv.BackupOption) error {
	if err := e.CheckNoLoss(); err != nil {
		return err
	}
	o := kv.GatherBackupOptions(opts...)
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := e.catchUpForBackup(ctx, o.Wait); err != nil {
		return err
	}
	return e.awaitAllComplete(ctx, o.Tables)
}

// Now returns the time for BackupSection.Time.
func (e *Engine) Now() time.Time { return e.shared.cfg.Now() }

// WriteBackup is the rest of Backup, with an additional section. A simulation, which cannot wait, calls only this.
func (e *Engine) WriteBackup(ctx context.Context, w io.Writer, section BackupSection, opts ...kv.BackupOption) error {
	o := kv.GatherBackupOptions(opts...)
	tables, err := e.shared.store.chosen(o.Tables, section.Tables)
	if err == nil {
		err = e.awaitAllComplete(ctx, o.Tables) // one may have been restored meanwhile
	}
	if err != nil {
		return err
	}
	used := e.shared.usedBy(tables)
	isWanted := func(p catalogue.Plugin) bool { return len(o.Tables) == 0 || slices.ContainsFunc(used, isOf(p)) }
	head := e.shared.backupHead(section, tables, used, isWanted)
	head.IsPartial, head.Lineage = len(o.Tables) > 0, e.archivedLineage()
	to, err := archive.NewWriter(w, head)
	if err != nil {
		return err
	}
	if err := e.shared.backUpPlugins(to, isWanted); err != nil {
		return err
	}
	for _, t := range tables {
		if err := e.backUpTable(ctx, to, t); err != nil {
			return err
		}
	}
	if len(section.Tables) > 0 {
		if err := section.Write(to); err != nil {
			return err
		}
	}
	if err := e.shared.backUpMarks(to, o.Tables); err != nil {
		return err
	}
	return to.Close()
}

// backupHead returns the head of a backup of these tables, handlers and plugins, which determines its format.
func (sh *sharedState) backupHead(section BackupSection, tables []*table, used []archive.Handler, isWanted func(catalogue.Plugin) bool) archive.Head {
	hasAdditions := slices.ContainsFunc(used, func(h archive.Handler) bool { return h.Merge != "" || h.Config != "" || h.RolledBackFrom != "" }) ||
		slices.ContainsFunc(sh.store.plugins(), func(p catalogue.Plugin) bool { return isWanted(p) && (hasPerByte(p.Limits) || p.Standby) })
	return archive.Head{
		Made: orDefault(section.Time, sh.cfg.Now()).UnixMilli(), Release: sh.cfg.Release, Cluster: sh.cfg.Cluster, Node: sh.cfg.Name, StrongVersion: section.StrongVersion,
		HasWatchPrevious: section.HasWatchPrevious, HasIndexesOrBags: section.HasIndexesOrBags, HasShards: section.HasShards,
		HasRedisTables:     section.HasRedisTables || slices.ContainsFunc(tables, (*table).hasTypedValues),
		HasErasures:        !sh.store.marks.IsEmpty(),
		HasMergeModes:      hasAdditions,
		HasOptionalIndexes: section.HasEachIndexes || slices.ContainsFunc(tables, (*table).hasIndexes),
		HasCaches:          slices.ContainsFunc(tables, func(t *table) bool { return kinds.IsCache(t.options) }),
		HasSiteOptions:     slices.ContainsFunc(tables, func(t *table) bool { return kinds.UsesSites(t.options) }),
		HasOwnedTables:     slices.ContainsFunc(tables, (*table).hasOwnedKeys),
		HasContentTables:   len(sh.store.tablesWhere(func(t *table) bool { return t.hasReferences() && slices.Contains(section.Tables, t.name) })) > 0,
	}
}

// chosen returns the named tables, or all tables if names is empty, sorted by name and without the
// external ones.
func (s *store) chosen(names, external []string) ([]*table, error) {
	all := slices.DeleteFunc(s.servedTables(), func(t *table) bool { return slices.Contains(external, t.name) })
	if len(names) == 0 {
		return all, nil
	}
	isThere := func(name string) bool {
		return slices.Contains(external, name) || slices.ContainsFunc(all, func(t *table) bool { return t.name == name })
	}
	if absent := slices.DeleteFunc(slices.Clone(names), isThere); len(absent) > 0 {
		return nil, &missingTablesError{"the cluster", absent, "kvnode table ls"}
	}
	return slices.DeleteFunc(all, func(t *table) bool { return !slices.Contains(names, t.name) }), nil
}

func isOf(p catalogue.Plugin) func(archive.Handler) bool {
	return func(h archive.Handler) bool { return h.Plugin == p.Name && h.SHA256 == p.SHA256 }
}

// usedBy lists the current and earlier handlers of the tables.
func (sh *sharedState) usedBy(tables []*table) (out []archive.Handler) {
	for _, t := range tables {
		out = append(out, handlersIn(sh.archived(t))...)
	}
	return out
}

func handlersIn(t archive.Table) []archive.Handler {
	if t.Handler == nil {
		return t.Earlier
	}
	return append(slices.Clone(t.Earlier), *t.Handler)
}

// archived returns the backup record of a table.
func (sh *sharedState) archived(t *table) archive.Table {
	out := archive.Table{Name: t.name, Options: t.options, OptionalIndexes: t.indexDefinitions()}
	if t.hasReferences() {
		out.Options = withoutRedis(out.Options)
	}
	out.Options.AcceptOldWrites = false // every restore sets it
	// If left empty, the restoring node's default would apply.
	out.Options.Storage = orDefault(out.Options.Storage, kv.InMemory)
	handlers, hasHandler := sh.store.handlers(t)
	if hasHandler {
		out.Handler = new(archivedHandler(handlers.Active))
		out.Handler.RolledBackFrom = sh.rolledBackFrom(handlers.Active)
	}
	for _, h := range handlers.Earlier {
		out.Earlier = append(out.Earlier, archivedHandler(h))
	}
	return out
}

func archivedHandler(h catalogue.Handler) archive.Handler {
	return archive.Handler{
		Plugin: h.Plugin, SHA256: h.SHA256, Disabled: h.Disabled, ByHand: h.ByHand, Merge: h.Merge, Config: h.Config, RemovalsWin: h.RemovalsWin(),
	}
}

// backUpPlugins writes the wanted modules in order of installation. It skips a module whose bytes
// are missing.
func (sh *sharedState) backUpPlugins(to *archive.Writer, wanted func(catalogue.Plugin) bool) error {
	for _, p := range sh.store.plugins() {
		if !wanted(p) {
			continue
		}
		module, err := sh.store.module(p.SHA256)
		if err != nil {
			continue
		}
		saved := archivedPlugin(p)
		saved.Module = module
		if err := to.Write(archive.Record{Plugin: saved}); err != nil {
			return err
		}
	}
	return nil
}

// archivedPlugin returns the backup record of a plugin, without its module.
func archivedPlugin(p catalogue.Plugin) *archive.Plugin {
	return &archive.Plugin{Name: p.Name, SHA256: p.SHA256, Number: p.Number, Limits: p.Limits, Check: p.Check, Standby: p.Standby}
}

// backUpTable writes a table and its entries. It holds a lock only while it reads one key, or lists
// the keys of a partition.
func (e *Engine) backUpTable(ctx context.Context, to *archive.Writer, t *table) error {
	if t.hasReferences() {
		// The caller backs up the content tables that it knew of, so this one is newer.
		return fmt.Errorf("back up table %s: %w", t.name, errBecameContent)
	}
	about := e.shared.archived(t)
	if err := to.Write(archive.Record{Table: &about}); err != nil {
		return err
	}
	export, err := e.beginHistoryExport(ctx, t, historyWriter(to))
	if err != nil {
		return err
	}
	if err := e.backUpKeys(ctx, to, t, export); err != nil || export == nil {
		return err
	}
	return export.finish(ctx)
}

// backupReader returns the keys of a table for a backup, and a function that returns the record of one, or nil.
// export is that of the table's history, or nil.
func (e *Engine) backupReader(ctx context.Context, t *table, export *historyExport) (iter.Seq[string], func(key string) (*archive.Entry, error)) {
	if t.mayHaveReceipts() {
		b := &receiptBackup{engine: e, table: t, history: export, waitLeft: copyWait}
		return b.keys(), func(key string) (*archive.Entry, error) { return b.read(ctx, key) }
	}
	return t.allKeys(), func(key string) (*archive.Entry, error) {
		entry, _, err := e.backupEntry(ctx, t, key, t.partition(key).versions(key))
		return entry, err
	}
}

func (e *Engine) backUpKeys(ctx context.Context, to *archive.Writer, t *table, export *historyExport) error {
	keys, read := e.backupReader(ctx, t, export)
	for key := range keys {
		entry, err := read(key)
		if err != nil {
			return fmt.Errorf("back up table %s: %w", t.name, err)
		}
		if entry == nil {
			continue
		}
		record := archive.Record{Entry: entry}
		if len(entry.Versions) == 0 {
			record = archive.Record{AbsentKey: entry}
		}
		copied := e.countCopy(entry)
		err = to.Write(record)
		if e.release(copied); err != nil {
			return err
		}
	}
	return backUpDroppedReceipts(to, t)
}

// backupEntry returns the backup record of a key that has the versions all, or nil if it has no value. If
// it has to merge them, it reads the key again, and returns the context of that read.
func (e *Engine) backupEntry(ctx context.Context, t *table, key string, all []replica.Version) (*archive.Entry, clock.Context, error) {
	versions := t.visible(replica.Canonical(all))
	switch {
	case ctx.Err() != nil:
		return nil, nil, ctx.Err()
	case e.shared.store.becameRedis(t, versions):
		return nil, nil, errBecameRedis
	case e.shared.store.becameContent(t):
		return nil, nil, errBecameContent
	case len(versions) == 0:
		return nil, nil, nil
	case len(all) > 1 && t.isThreeWay():
		return e.copyMerged(ctx, t, key)
	case len(versions) > 1 && t.areIncrements(versions): // a backup has no counts
		return e.shared.withNotes(e.shared.archivedEntry(key, summedVersion(versions)), t, versions), nil, nil
	}
	return e.shared.withNotes(e.shared.archivedEntry(key, versions), t, versions), nil, nil
}

// withNotes gives an entry the creation time and the field stamps of the versions that it stands for.
func (sh *sharedState) withNotes(e *archive.Entry, t *table, versions []replica.Version) *archive.Entry {
	notes := e.Notes()
	if created := sh.creationOfRead(t, string(e.Key), versions); created > erasure.LongAgo {
		notes.Created = int64(created)
	}
	if len(e.Versions) > 1 {
		return e // in a three-way table, their edits have the stamps
	}
	var stamps fieldstamp.Union
	for i := range versions {
		if v := &versions[i]; !v.Deleted {
			stamps.AddVersion(v.Notes().Stamps(), v.Time())
		}
	}
	notes.Stamps, notes.Writers = stamps.List().CutWriters()
	return e
}

func (sh *sharedState) archivedEntry(key string, versions []replica.Version) *archive.Entry {
	out := &archive.Entry{Key: []byte(key), Versions: make([]archive.Version, len(versions))}
	for i, v := range versions {
		out.Versions[i] = archivedVersion(v)
	}
	if len(versions) > 1 {
		setOrigin(out, originOf(versions))
	}
	return out
}

func setOrigin(e *archive.Entry, from origin) {
	if e.Base, e.New = nil, from.isNew; from.given() != nil {
		e.Base = new(archivedVersion(*from.given()))
	}
}

func archivedVersion(v replica.Version) archive.Version {
	return archive.Version{Value: v.Value, Stamp: v.Time(), Deleted: v.Deleted, Expires: v.Ends.UnixMilli()}
}

// ExportPlugin returns the bytes of an installed module. plugin is a name (meaning its newest
// module), NAME@NUMBER, NAME@SHA-256, a SHA-256, or an unambiguous prefix of one. Errors:
// ErrNoPlugin, ErrAmbiguous, and ErrNotReady if not all of the bytes have reached this node.
func (e *Engine) ExportPlugin(ctx context.Context, plugin string) ([]byte, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return nil, err
	}
	rec, err := e.shared.store.findPlugin(plugin)
	if err != nil {
		return nil, e.shared.explainNoPlugin(plugin, err)
	}
	module, err := e.shared.store.module(rec.SHA256)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", kv.ErrNotReady, err)
	}
	return module, nil
}

// missingTablesError is an ErrNoTable that names the requested tables that do not exist.
type missingTablesError struct {
	who   string
	names []string
	list  string // the command that lists the existing tables
}

func (e *missingTablesError) Error() string {
	return fmt.Sprintf("%s has no table %.200s: '%s' lists what it has", e.who, strings.Join(e.names, ", "), e.list)
}

func (e *missingTablesError) Unwrap() error { return kv.ErrNoTable }

// readBackup calls do for each record of a backup, from the start. do may return errStopReading to
// stop without an error.
func readBackup(ctx context.Context, r io.ReadSeeker, do func(archive.Record) error) error {
	if _, err := r.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("read the backup from its beginning: %w", err)
	}
	for rec, err := range archive.Read(r) {
		if err == nil {
			err = ctx.Err()
		}
		if err == nil {
			err = do(rec)
		}
		if errors.Is(err, errStopReading) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var errStopReading = errors.New("stop reading")

// The engine's part of an increment of a continuous backup; see package increment. The change log names the keys, which
// are then read as for any backup.

var errBackupInMinority = fmt.Errorf("%w: this node reaches too few members, and its data may be older than the backup's: "+
	"bring the absent members back, or give --addr the address of another", kv.ErrNotReady)

// BeginIncrement writes the head, the plugins and the engine's own tables. The caller adds those of the section, unless
// the request is for another cluster. It follows PrepareIncrement.
func (e *Engine) BeginIncrement(ctx context.Context, w *increment.Writer, section BackupSection) error {
	sh := e.shared
	if err := e.awaitAllComplete(ctx, nil); err != nil { // as in WriteBackup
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
	return e.WriteOtherMarks(w)
}

// WriteOtherMarks adds the new marks of the tables that an increment does not have. A key may be erased, and its table
// dropped, between two increments. An earlier state still has that key.
func (e *Engine) WriteOtherMarks(w *increment.Writer) error {
	sh := e.shared
	for _, marked := range sh.store.marks.Summaries() {
		name, node, isLocal := strings.Cut(marked.Table, "/") // see markTable
		// A strong table, which has no log, may have taken the name.
		isWritten := w.Summary.Position.Tables[name].Log != nil
		if isWritten || isLocal && node != sh.cfg.Name {
			continue
		}
		if err := writeMarksOf(w, name, sh.store.marks.Since(marked.Table, sh.marksVersionIn(w.Request.Since))); err != nil {
			return err
		}
	}
	return nil
}

// PrepareIncrement is PrepareBackup for an increment.
func (e *Engine) PrepareIncrement(ctx context.Context) error {
	if err := e.CheckNoLoss(); err != nil {
		return err
	}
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

func writeMarksOf(w *increment.Writer, table string, marks []erasure.Named) error {
	for batch := range slices.Chunk(marks, kv.MaxBatch) {
		if err := w.Write(increment.Record{Erasures: archivedMarks(table, batch)}); err != nil {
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
	engine *Engine
	to     *increment.Writer
	table  *table
	about  increment.Table
	// allKeys and read are those of backupReader, unless the caller sets them.
	allKeys iter.Seq[string]
	read    func(key string) (*archive.Entry, error)

	since, next increment.TablePosition
}

func (x *tableIncrement) write(ctx context.Context) error {
	sh, t := x.engine.shared, x.table
	x.about.ID = fmt.Sprintf("%d/%s/%d", x.about.Kind, sh.markTable(t), t.epoch)
	x.since, _ = x.to.Since(t.name, x.about.ID)
	export, err := x.beginHistory(ctx)
	if err != nil {
		return err
	}
	if x.read == nil {
		x.allKeys, x.read = x.engine.backupReader(ctx, t, export)
	}
	if err := x.writeKeys(ctx); err != nil {
		return err
	}
	if export != nil {
		if err := export.finish(ctx); err != nil {
			return err
		}
	}
	marksVersion := sh.marksVersionIn(x.to.Request.Since)
	if x.about.IsWhole {
		marksVersion = 0
	}
	// A table that is dropped or replaced meanwhile seems to lose its keys.
	if _, err := sh.store.tableAt(t.name, t.epoch); err != nil {
		return fmt.Errorf("%w (the table was dropped during the backup)", kv.ErrNotReady)
	}
	marks := sh.store.marks.Since(sh.markTable(t), marksVersion)
	return cmp.Or(writeMarksOf(x.to, t.name, marks), x.to.WriteHorizon(t.horizon()))
}

// beginHistory returns nil if the table has no history.
func (x *tableIncrement) beginHistory(ctx context.Context) (*historyExport, error) {
	sh := x.engine.shared
	export, err := x.engine.beginHistoryExport(ctx, x.table, x.to.WriteHistory)
	if export == nil {
		return nil, err
	}
	x.about.HistoryID = fmt.Sprintf("%x", export.edits.Table.ID)
	if x.since.HistoryID != x.about.HistoryID {
		x.since.History = nil
	}
	if after := x.since.History[sh.cfg.Name]; after <= export.edits.Until { // otherwise this node has lost that log
		export.edits.After = after
	}
	x.next.History = withOwnPosition(sh, x.since.History, export.edits.Until)
	return export, nil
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
