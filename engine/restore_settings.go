package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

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
	hasRules := active.Config != "" || hasHandler && o.shared.loader.sectionsOf(active.SHA256).hasRules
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
	staysJSON := keepsHandler || saved.Handler == nil || saved.Handler.Plugin == active.Plugin
	keepSchema(saved, present, staysJSON)
	keepHistory(saved, present.options)
	keepIndexes(saved, info.Indexes)
	return nil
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
