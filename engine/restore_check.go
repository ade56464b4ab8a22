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
