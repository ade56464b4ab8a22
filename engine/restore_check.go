package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// The first pass of a restore, which changes no table.

// inspect validates one record during the first pass, before anything is written.
func (o *restoration) inspect(ctx context.Context, r archive.Record) error {
	o.measure(cmp.Or(r.Entry, r.ContentEntry, r.AbsentKey))
	o.measureHistory(r.History())
	switch {
	case r.Head != nil:
		o.lineage = r.Head.Lineage
		o.madeAt, o.release = r.Head.Made, r.Head.Release
	case r.Plugin != nil:
		o.modules[r.Plugin.SHA256] = o.inspectPlugin(ctx, r.Plugin)
	case r.Consistent != nil && o.asked.Wants(r.Consistent.Name) && !slices.Contains(o.external, r.Consistent.Name):
		return fmt.Errorf("%w: %.128q is a strong table: restore it at a full node, or choose only the other tables", kv.ErrUnsupported, r.Consistent.Name)
	case r.ContentTable != nil:
		return o.inspectContent(ctx, r.ContentTable)
	case r.Table != nil && o.asked.Wants(r.Table.Name):
		if !tablerules.IsName(r.Table.Name) {
			return fmt.Errorf("%w: table %.128q: %w", kv.ErrBadBackup, r.Table.Name, kv.ErrBadTableName)
		}
		r.Table.Options = o.optionsFor(r.Table.Options)
		if err := o.keepSettings(r.Table); err != nil {
			return fmt.Errorf("table %s: %w", r.Table.Name, err)
		}
		if err := cmp.Or(o.checkOptions(r.Table), o.checkHandlers(r.Table), o.checkIndexes(r.Table.OptionalIndexes)); err != nil {
			return fmt.Errorf("table %s: %w", r.Table.Name, err)
		}
		o.tables[r.Table.Name] = &restored{Table: *r.Table, count: kv.RestoredTable{Name: r.Table.Name}, expiredKeys: map[string]bool{}}
		o.current = o.tables[r.Table.Name]
		o.order = append(o.order, o.current)
	case r.Table != nil:
		o.current = nil
	case r.Erasures != nil:
		return o.inspectMarks(r.Erasures)
	case r.Horizon != 0 && o.current != nil:
		o.current.horizon = r.Horizon
	case r.Entry != nil && o.current != nil && slices.ContainsFunc(r.Entry.Versions, func(v archive.Version) bool { return v.Expires != 0 }):
		o.current.hasExpiringSiblings = o.current.hasExpiringSiblings || len(r.Entry.Versions) > 1
	}
	return nil
}

// inspectContent treats a content table like any other, except that the caller writes its entries.
func (o *restoration) inspectContent(ctx context.Context, t *archive.Table) error {
	if o.asked.Wants(t.Name) && !slices.Contains(o.external, t.Name) {
		return fmt.Errorf("%w: %.128q is a content table: restore it at a full node, or choose only the other tables", kv.ErrUnsupported, t.Name)
	}
	return o.inspect(ctx, archive.Record{Table: t})
}

// optionsFor returns the options with which a table is created: those in the backup, with the
// requested storage. It accepts old writes only once it is whole.
func (o *restoration) optionsFor(t kv.TableOptions) kv.TableOptions {
	t.AcceptOldWrites = false
	t.Storage, t.Order, t.TTL = cmp.Or(o.asked.Storage, t.Storage), cmp.Or(t.Order, kv.AnyOrder), cmp.Or(t.TTL, kv.NoTTL)
	switch delay, _ := time.ParseDuration(string(t.Sync)); {
	case t.Storage == kv.InMemory:
		t.Sync = ""
	case delay > kv.MaxSync: // accepted by earlier releases
		t.Sync = kv.Sync(kv.MaxSync.String())
	case t.Storage == kv.OnDisk:
		t.Sync = cmp.Or(t.Sync, kv.SyncAlways) // an empty value would match any existing table
	}
	return t
}

// checkOptions fails if the table could not be created.
func (o *restoration) checkOptions(t *archive.Table) error {
	options, err := kinds.NormalizeEventual(t.Options, t.Name)
	if _, absent := o.shared.store.table(t.Name); err == nil && (absent != nil || o.asked.Mode == kv.RestoreReplace) {
		_, err = o.shared.creatable(options, "restore into memory with --storage memory")
	}
	return err
}

// checkComplete fails if a chosen table is not in the backup, or a needed module is invalid.
func (o *restoration) checkComplete() error {
	absent := slices.DeleteFunc(slices.Clone(o.asked.Tables), func(name string) bool { return o.tables[name] != nil || slices.Contains(o.external, name) })
	if len(absent) > 0 {
		return &missingTablesError{"the backup", absent, "kvnode backup verify"}
	}
	for sha, err := range o.modules {
		if err != nil && o.wants(sha) {
			return fmt.Errorf("the handler %.12s: %w", sha, err)
		}
	}
	return nil
}

// wants reports whether a module is to be restored.
func (o *restoration) wants(sha string) bool {
	uses := func(t *restored) bool {
		return slices.ContainsFunc(handlersIn(t.Table), func(h archive.Handler) bool { return h.SHA256 == sha })
	}
	return len(o.asked.Tables) == 0 || slices.ContainsFunc(slices.Collect(maps.Values(o.tables)), uses)
}

// checkExisting fails if an existing table prevents the restore.
func (o *restoration) checkExisting() error {
	var full []string
	for _, name := range o.names() {
		t, err := o.shared.store.table(name)
		if isOwn, _ := o.engine.Whose(name); err != nil || !isOwn || o.asked.Mode == kv.RestoreReplace {
			continue
		}
		var active catalogue.Handler
		active, o.tables[name].hasHandler = o.shared.store.handler(t)
		want, _ := kinds.NormalizeEventual(o.tables[name].Options, name)
		switch want = kinds.MatchedTo(want, t.options); {
		case (t.hasTypedValues() && !t.hasReferences()) != kinds.Has(o.tables[name].Options, kinds.TypedValues):
			return fmt.Errorf("%w: %s has type=%s, and type=%s in the backup: drop it, or restore with --replace", kv.ErrTableExists, name, t.options.Type, want.Type)
		case o.asked.Mode == kv.RestoreMerge:
		case o.shared.info(t).Keys > 0, t.isIncomplete():
			full = append(full, name)
		case want != t.options:
			return fmt.Errorf("%w: %s is empty and has %s: drop it, or restore with --replace", kv.ErrTableExists, name, kinds.DescribeDifferences(t.options, want))
		case o.tables[name].losesConfigTo(active):
			return fmt.Errorf("%w: %s is empty and lacks the handler configuration in the backup: drop it, or restore with --replace", kv.ErrTableExists, name)
		}
	}
	if len(full) > 0 {
		return fmt.Errorf("%w (%s)", kv.ErrNotEmpty, strings.Join(full, ", "))
	}
	return nil
}

func (o *restoration) names() []string { return slices.Sorted(maps.Keys(o.tables)) }

// A table that kv.RestoreReplace replaces gets the keys of the backup, but keeps what guards its later
// writes: how they are stored and acknowledged, its schema, its handler's check and rules, its history and its indexes. Last night's backup would otherwise
// remove the check that was installed this morning. Whoever wants those of the backup drops the table first.

// keepSettings changes the description of a table in the backup so that it has those settings.
func (o *restoration) keepSettings(saved *archive.Table) error {
	present, absent := o.shared.store.table(saved.Name)
	if absent != nil || o.asked.Mode != kv.RestoreReplace {
		return nil //nolint:nilerr // a table that is absent has no settings
	}
	active, hasHandler := o.shared.store.handler(present)
	checksWrites := hasHandler && active.ChecksWrites()
	if kinds.Of(saved.Options) != kinds.Of(present.options) {
		return checkOtherKind(saved, present, checksWrites)
	}
	hasRules := hasHandler && o.shared.hasRules(active)
	info := o.shared.info(present)
	// A script creates its tables in a new cluster, and then the backup is restored. Its keys need their own rules.
	isInNewCluster := info.Keys == 0 && !o.isOfThisCluster()
	if !isInNewCluster {
		o.keepWriteOptions(&saved.Options, present.options)
	}
	yieldsToBackup := isInNewCluster && saved.Handler != nil && saved.Handler.Config != ""
	keepsHandler := checksWrites || hasRules && !yieldsToBackup || hasHandler && lacksPlugin(saved, active.Plugin, isInNewCluster)
	if keepsHandler {
		keepHandler(saved, archivedHandler(active), present.options)
	}
	if !isInNewCluster {
		keepRemovals(saved.Handler, archivedHandler(active))
	}
	staysJSON := keepsHandler || saved.Handler == nil || saved.Handler.Plugin == active.Plugin
	keepSchema(saved, present, staysJSON)
	keepHistory(saved, present.options)
	keepIndexes(saved, info.Indexes)
	return nil
}

// hasRules reports whether a handler has rules in its configuration or its module.
func (sh *sharedState) hasRules(h catalogue.Handler) bool {
	return h.Config != "" || sh.loader.sectionsOf(h.SHA256).hasRules
}

// keepRemovals applies only to the same plugin. saved may be nil.
func keepRemovals(saved *archive.Handler, present archive.Handler) {
	if saved != nil && saved.Plugin == present.Plugin {
		saved.RemovalsWin = present.RemovalsWin
	}
}

// lacksPlugin reports whether a table in the backup has no handler, or one that this cluster has replaced since. A table that
// was changed from lww to json-merge would otherwise lose its three-way merges.
func lacksPlugin(saved *archive.Table, plugin string, isInNewCluster bool) bool {
	return saved.Handler == nil || saved.Handler.Plugin != plugin && !isInNewCluster
}

// keepWriteOptions keeps the options that concern only later writes, and the storage unless the restore names one. A
// history in the backup needs the disk.
func (o *restoration) keepWriteOptions(saved *kv.TableOptions, present kv.TableOptions) {
	saved.Ack = present.Ack
	saved.Scope = present.Scope
	saved.Order = present.Order
	saved.TTL = present.TTL
	if present.Evict == "" {
		saved.Evict = "" // the table is no longer a cache
	}
	if needsDisk := kinds.HasHistory(*saved) && present.Storage != kv.OnDisk; o.asked.Storage == "" && !needsDisk {
		saved.Storage = cmp.Or(present.Storage, kv.InMemory)
		saved.Sync = present.Sync
	}
	*saved = o.optionsFor(*saved)
}

// checkOtherKind refuses to replace a table with one of another kind, if that would remove its schema or check.
func checkOtherKind(saved *archive.Table, present *table, checksWrites bool) error {
	if checksWrites || present.schema.HasRules() {
		return fmt.Errorf("%w: it has a schema or a check, which the %s table in the backup cannot have: drop it first", kv.ErrTableExists, kinds.Of(saved.Options))
	}
	return nil
}

// keepSchema keeps a schema with rules in any case, and the schema true if the table's values stay JSON.
func keepSchema(saved *archive.Table, present *table, staysJSON bool) {
	if present.schema.HasRules() || present.schema != nil && saved.Options.Schema == "" && staysJSON {
		saved.Options.Schema = present.options.Schema
	}
}

func keepIndexes(saved *archive.Table, present []kv.IndexInfo) {
	for _, x := range present {
		if !slices.ContainsFunc(saved.OptionalIndexes, func(other kv.Index) bool { return other.Field == x.Field }) {
			saved.OptionalIndexes = append(saved.OptionalIndexes, x.Index)
		}
	}
}

// keepHandler keeps a handler with the options that it depends on. A rollback leads to the one of the backup.
func keepHandler(saved *archive.Table, active archive.Handler, present kv.TableOptions) {
	if h := saved.Handler; h != nil && *h != active {
		saved.Earlier = append(saved.Earlier, *h)
	}
	saved.Handler = &active
	saved.Options.Handler = present.Handler
	saved.Options.Deletes = present.Deletes
	saved.Options.Evict = present.Evict
	if kinds.CheckHistory(saved.Options, active.Merge == kv.MergeThreeWay) != nil {
		saved.Options.History = ""
	}
}

// keepHistory lets a table go on keeping a history, if the backup has none and its options allow one.
func keepHistory(saved *archive.Table, present kv.TableOptions) {
	with := saved.Options
	with.History = present.History
	isThreeWay := saved.Handler != nil && saved.Handler.Merge == kv.MergeThreeWay
	if !kinds.HasHistory(saved.Options) && kinds.CheckHistory(with, isThreeWay) == nil {
		saved.Options = with
	}
}
