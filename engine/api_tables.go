package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/spelling"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/features/schema/keywords"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/batches"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// CreateTable creates a table in the whole cluster. It is idempotent: if the table exists with the
// same options it is returned, and with other options the error is ErrTableExists, unless
// o.IfNotExists is set. If both sides of a network split create a table, the earlier options win when they reconnect, and TableInfo lists
// the rejected ones.
func (e *Engine) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	info, err := e.createAsked(ctx, name, o)
	if kinds.AcceptsExisting(o, err) {
		info, err = e.Table(ctx, name)
		info.Existed = err == nil
	}
	if err != nil {
		return info, err
	}
	return info, e.markCreated(ctx, name, kinds.WithPreset(o), !info.Existed)
}

// createAsked is createTable for a client's request, which may leave options to the handler, and may have mistakes.
func (e *Engine) createAsked(ctx context.Context, name string, asked kv.TableOptions) (kv.TableInfo, error) {
	o := kinds.WithPreset(asked)
	if _, err := kinds.NormalizeEventual(o, name); err == nil && tablerules.IsName(name) { // createTable refuses the others at once
		if err := e.AwaitReady(ctx); err != nil {
			return kv.TableInfo{}, err
		}
	}
	existing, _ := e.shared.store.tableFact(name)
	if !existing.Live {
		existing.Options.Schema = ""
	}
	o.Schema = keywords.AssertingFormats(o.Schema, existing.Options.Schema)
	mistake := e.checkMistakes(ctx, nil, name, o) // irrelevant if the table exists
	return e.createTable(ctx, name, e.shared.withHandlerOptions(name, o), func() error {
		return cmp.Or(mistake, e.shared.checkRoomForTable())
	})
}

// createTable creates a table with exactly these options. checkRoom may refuse a table that does not exist; it runs under the
// catalogue's lock.
func (e *Engine) createTable(ctx context.Context, name string, o kv.TableOptions, checkRoom func() error) (kv.TableInfo, error) {
	if !tablerules.IsName(name) {
		return kv.TableInfo{}, kv.ErrBadTableName
	}
	asked, mode, config, askedDeletes := o.Handler, o.Merge, o.HandlerConfig, o.Deletes
	removals := o.Removals
	o, err := kinds.NormalizeEventual(o, name)
	if err == nil {
		err = schema.Verify(o.Schema)
	}
	if err != nil {
		return kv.TableInfo{}, err
	}
	if err := e.AwaitReady(ctx); err != nil {
		return kv.TableInfo{}, err
	}
	if err := cmp.Or(checkConfigOption(o, config), e.shared.checkMergeOption(kinds.WithoutDefaults(o), o.Handler, asked != "", mode)); err != nil {
		return kv.TableInfo{}, err
	}
	if err := e.shared.checkHistoryOption(o, o.Handler, catalogue.Handler{}, mode); err != nil {
		return kv.TableInfo{}, err
	}
	if err := e.installBuiltin(ctx, asked); err != nil {
		return kv.TableInfo{}, err
	}
	first, refusal := e.firstHandler(ctx, kinds.WithoutDefaults(o), mode, config) // irrelevant if the table exists
	first, badRemovals := e.shared.withFirstRemovals(first, kinds.WithoutDefaults(o), mode, removals)
	refusal = cmp.Or(refusal, badRemovals, e.shared.checkModeOfFirstCheck(kinds.WithoutDefaults(o), mode))
	there, _ := e.shared.store.tableFact(name)
	err = e.writeRecord(ctx, func() (clock.Dot, []Event, error) {
		return e.shared.createRecordWith(name, first, func(held []replica.Version) ([]byte, error) {
			value, err := e.shared.creationAsked(held, there, o, askedDeletes)
			return value, cmp.Or(err, refusal, checkRoom())
		})
	})
	existed := errors.Is(err, errUnchanged)
	if existed {
		mode, err = "", cmp.Or(e.shared.store.checkSameMode(name, mode), e.shared.store.checkSameConfig(name, config),
			e.shared.store.checkSameRemovals(name, removals))
	}
	if t, missing := e.shared.store.table(name); missing == nil && (err == nil || errors.Is(err, kv.ErrNotAcknowledged)) {
		err = cmp.Or(err, e.finishHandler(ctx, t, mode)) // a table that exists must have its mode
	}
	if err != nil {
		return kv.TableInfo{}, err
	}
	info, err := e.Table(ctx, name)
	info.Existed = existed
	return info, err
}

// finishHandler upgrades a table's handler if it is built in, and then gives it the merge mode, unless
// that is empty. In the other order, the choice of a mode would look like a rollback.
func (e *Engine) finishHandler(ctx context.Context, t *table, mode kv.MergeMode) error {
	if err := e.upgradeBuiltin(ctx, t); err != nil {
		return err
	}
	return e.setMergeMode(ctx, t, mode)
}

// creationAsked returns the record for CreateTable, or errUnchanged if an equal table exists. held
// is the table's record in the catalogue, which has the options that it was created with. The
// parameter there supplies its current options, which may have been altered since.
func (sh *sharedState) creationAsked(held []replica.Version, there catalogue.TableFact, o kv.TableOptions, askedDeletes kv.Deletes) ([]byte, error) {
	fact, known := catalogue.TableOf(sh.codec.Codec, held)
	if there.Live && there.Epoch == fact.Epoch {
		fact.Options = there.Options
	}
	if !known || !fact.Live {
		o, err := sh.creatable(o, "create the table with --storage memory")
		if err != nil {
			return nil, err
		}
		return sh.creation(held, recordedOptions(o, askedDeletes))
	}
	if same := kinds.MatchedTo(o, fact.Options); fact.Options != same {
		return nil, fmt.Errorf("%w: it has %s", kv.ErrTableExists, kinds.DescribeDifferences(fact.Options, same))
	}
	return nil, errUnchanged
}

// creatable returns the options of a new table as the catalogue stores them, or an error if the
// cluster cannot support them. The parameter instead is the advice for that error; see
// resolveStorage.
func (sh *sharedState) creatable(o kv.TableOptions, instead string) (kv.TableOptions, error) {
	o, err := sh.resolveStorage(sh.withContentStorage(o), instead)
	return kinds.WithoutDefaults(o), err
}

// creation returns the record of a new table, or errUnchanged if the table exists.
func (sh *sharedState) creation(held []replica.Version, o kv.TableOptions) ([]byte, error) {
	fact, known := catalogue.TableOf(sh.codec.Codec, held)
	if known && fact.Live {
		return nil, errUnchanged
	}
	return sh.codec.Encode(catalogue.Table{Epoch: firstEpochFrom(max(fact.Epoch, 1), o), Live: true, Options: o}), nil
}

// DropTable removes a table and all its entries from all nodes. A drop wins over concurrent writes.
// It does not remove a table of the same name that was created elsewhere and that this node does
// not know of yet.
func (e *Engine) DropTable(ctx context.Context, name string) error {
	err := e.dropTable(ctx, name)
	if err == nil {
		e.shared.limitDroppedMarks(name)
	}
	return err
}

// dropTable leaves all marks, since a restore that replaces one table may be about to need those of another.
func (e *Engine) dropTable(ctx context.Context, name string) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	err := e.drop(ctx, name, func(held []replica.Version) ([]byte, error) {
		fact, known := catalogue.TableOf(e.shared.codec.Codec, held)
		if !known || !fact.Live {
			return nil, kv.ErrNoTable
		}
		return e.shared.codec.Encode(catalogue.Table{Epoch: fact.Epoch + 1, Options: fact.Options}), nil
	})
	if err == nil {
		e.shared.dropAltered(name)
		e.shared.dropHandlers(name)
		e.shared.dropIndexes(name)
	}
	return err
}

// dropHandlers deletes the handler and shadow records of a dropped table. They would otherwise
// apply to a table with the same name and epoch that was created elsewhere. Records of a later
// table are kept.
func (sh *sharedState) dropHandlers(table string) {
	keys, epoch := sh.store.outdatedHandlerKeys(table)
	for _, key := range keys {
		_, events, err := sh.decideCatalogue(key, sh.stamp(), func(held []replica.Version) ([]byte, error) {
			_, hasHandler := catalogue.HandlersOf(sh.codec.Codec, held, epoch)
			if _, hasShadow := catalogue.ShadowOf(sh.codec.Codec, held, epoch); hasHandler || hasShadow {
				return nil, errUnchanged
			}
			return nil, nil
		})
		if !errors.Is(err, errUnchanged) {
			sh.reportWritten(events, err)
		}
	}
}

// outdatedHandlerKeys returns the current epoch of a table's name, and the keys of its handler and shadow records
// from earlier epochs.
func (s *store) outdatedHandlerKeys(table string) (keys []string, epoch uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	epoch = s.facts.Tables[table].Epoch
	if h, has := s.facts.Handlers[table]; has && h.Active.TableEpoch < epoch {
		keys = append(keys, catalogue.KeyHandler+table)
	}
	if w, has := s.facts.Shadows[table]; has && w.TableEpoch < epoch {
		keys = append(keys, catalogue.KeyShadow+table)
	}
	return keys, epoch
}

// drop writes the tombstone that decide returns, and waits until the connected members have it.
func (e *Engine) drop(ctx context.Context, name string, decide decision) error {
	return e.writeRecord(ctx, func() (clock.Dot, []Event, error) { return e.shared.dropRecord(name, decide) })
}

// ClearTable deletes all entries that this node knows of. Writes that it has not seen survive.
func (e *Engine) ClearTable(ctx context.Context, name string) error {
	return e.ClearTableWith(ctx, name, kv.WriteOptions{})
}

// ClearTableWith is ClearTable with options for its deletes.
func (e *Engine) ClearTableWith(ctx context.Context, name string, o kv.WriteOptions) error {
	options := func(to *kv.WriteOptions) { *to = o }
	t, err := e.readable(ctx, name)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(slices.Collect(t.sortedKeys(backend.Range{}, backend.Ascending)), kv.MaxBatch) {
		if t.hasOwnedKeys() {
			_, err = e.writeOwned(ctx, t, owned.Delete(batch, options))
		} else {
			_, err = batches.Fit(batch, func(some []string) error {
				_, err := e.Delete(ctx, name, some, options, omitResult)
				return err
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Tables describes all tables, sorted by name.
func (e *Engine) Tables(ctx context.Context) ([]kv.TableInfo, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return nil, err
	}
	out := []kv.TableInfo{}
	for _, t := range e.shared.store.servedTables() {
		out = append(out, e.shared.info(t))
	}
	return out, nil
}

// Table describes one table.
func (e *Engine) Table(ctx context.Context, name string) (kv.TableInfo, error) {
	t, err := e.readable(ctx, name)
	if err != nil {
		return kv.TableInfo{}, err
	}
	return e.shared.info(t), nil
}

func (sh *sharedState) info(t *table) kv.TableInfo {
	out, now := sh.store.describe(t), sh.time()
	out.Home, _ = t.batches.homeName.Load().(string)
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) {
			numExpired := r.NumEnded(now)
			out.Keys += r.Len() - numExpired
			out.Expiring += r.NumExpiring() - numExpired
			out.Bytes += r.Bytes()
			out.Conflicts += t.numConflicts(r)
			out.Unstable += r.NumUnstable()
		})
	}
	out.Counts, out.Undecided = t.counts.public(), sh.numUndecided(t, &out)
	if t.keepsHistory() {
		out.History = sh.history.Info(sh.store.historyID(t))
	}
	if out.Active != nil {
		out.Active.HasRules = sh.loader.sectionsOf(out.Active.SHA256).hasRules
	}
	t.describeIndexes(&out)
	return out
}

// describe returns what the catalogue says about a table.
func (s *store) describe(t *table) kv.TableInfo {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := kv.TableInfo{Name: t.name, Epoch: t.epoch, Options: t.options, RejectedOptions: slices.Clone(s.facts.Tables[t.name].Rejected)}
	if r, ok := s.facts.Handler(t.name, t.epoch, t.options.Handler); ok {
		active := s.facts.Public(r)
		out.Active = &active
	}
	if r, ok := s.facts.Shadow(t.name, t.epoch); ok {
		shadow := s.facts.Public(r)
		out.Shadow = &shadow
	}
	for _, r := range s.facts.Earlier(t.name, t.epoch) {
		out.Earlier = append(out.Earlier, s.facts.Public(r))
	}
	return out
}

// AlterTable changes a table's options in the whole cluster. Zero fields of o are left unchanged.
// The type of a table, and whether it is replicated, cannot change. If both sides of a network
// split alter a table, all changes apply, and the later one wins where both changed the same
// option. A table in memory has no sync option. A new handler must be installed or built
// in, or the error is ErrNoPlugin. Only kv.DefaultHandler can leave the table without one.
//
// With storage OnDisk the call returns once every connected member with a disk has written the
// whole table. Until then the table works as an in-memory table, and its options say so. After
// ErrNotAcknowledged the change continues, and repeating the call waits for it again.
func (e *Engine) AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	t, err := e.readable(ctx, name)
	if err != nil {
		return kv.TableInfo{}, err
	}
	o.Storage = o.Storage.Canonical()
	removesHandler := e.shared.removesHandler(t, o)
	if o.Handler == kv.DefaultHandler {
		o.Handler = name
	}
	o.Schema = keywords.AssertingFormats(o.Schema, t.options.Schema)
	asked := o
	o = e.shared.withAlteredHandlerOptions(t, o)
	wanted, err := kinds.AlterEventual(t.options, o, name)
	if err := cmp.Or(err, schema.Verify(o.Schema)); err != nil {
		return kv.TableInfo{}, err
	}
	current, _ := e.shared.store.handler(t)
	err = e.shared.checkMergeOption(wanted, cmp.Or(o.Handler, current.Plugin, wanted.Handler), o.Handler != "", o.Merge)
	err = cmp.Or(err, e.shared.checkHistoryOption(wanted, cmp.Or(o.Handler, current.Plugin, wanted.Handler), current, o.Merge))
	if err := cmp.Or(checkConfigOption(wanted, o.HandlerConfig), err, checkAlteredEviction(t, wanted), e.shared.checkDisksForAlter(t, o.Storage),
		e.shared.checkRoomInMemory(t, o.Storage), e.checkMistakes(ctx, t, name, asked)); err != nil {
		return kv.TableInfo{}, err
	}
	if err := e.checkAlteredRemovals(ctx, t, o); err != nil {
		return kv.TableInfo{}, err
	}
	changes := catalogue.Differences(t.options, wanted)
	e.shared.addChoices(t, asked, changes)
	e.shared.addSchemaOrigin(t, asked.Schema, o.Schema, changes)
	awaitsDisk := o.Storage == kv.OnDisk && (t.needsStorageChange(kv.OnDisk) || t.storageChange.Stamp != 0)
	if len(changes) == 0 && !t.needsStorageChange(o.Storage) && !awaitsDisk && !e.shared.store.mayChangeHandler(t, o) {
		return e.Table(ctx, name)
	}
	if removesHandler {
		o.Handler, o.HandlerConfig = "", nil // there is nothing to activate
	}
	if err := e.prepareAltered(ctx, t, o); err != nil {
		return kv.TableInfo{}, err
	}
	if err = e.writeAltered(ctx, t, changes, o.Storage); err == nil && awaitsDisk {
		err = e.awaitOnDisk(ctx, t)
	}
	if err == nil {
		err = e.finishAlteredHandler(ctx, e.shared.store.current(t), o, removesHandler)
	}
	if err != nil {
		return kv.TableInfo{}, err
	}
	return e.Table(ctx, name)
}

func (s *store) mayChangeHandler(t *table, o kv.TableOptions) bool {
	return s.hasOtherHandler(t, o.Handler) || o.Merge != "" || o.HandlerConfig != nil || o.Removals != ""
}

// prepareAltered refuses options that the cluster cannot support, and installs, activates or
// configures the handler that they name.
func (e *Engine) prepareAltered(ctx context.Context, t *table, o kv.TableOptions) error {
	if o.Local = !t.isReplicated(); o.Storage == kv.OnDisk {
		if _, err := e.shared.resolveStorage(o, "leave the table as it is"); err != nil {
			return err
		}
	}
	_, hasHandler := e.shared.store.handler(t)
	if !e.shared.store.hasOtherHandler(t, o.Handler) && (hasHandler || o.Handler == "" || !asksForConfig(o.HandlerConfig)) {
		if err := e.installBuiltin(ctx, o.Handler); err != nil || o.HandlerConfig == nil {
			return err
		}
		return e.reconfigure(ctx, t, o.Merge, *o.HandlerConfig)
	}
	switch _, err := e.activate(ctx, t.name, o.Handler, kv.Activation{Merge: o.Merge, Config: o.HandlerConfig}); {
	case errors.Is(err, kv.ErrNoPlugin):
		return fmt.Errorf("replace the handler with %s ('kvnode plugin disable' turns the handler off): %w", o.Handler, err)
	case err != nil:
		return fmt.Errorf("replace the handler with %s: %w", o.Handler, err)
	}
	return nil
}

// removesHandler reports whether a change of options asks for the default handler, and there is no such plugin.
func (sh *sharedState) removesHandler(t *table, o kv.TableOptions) bool {
	if o.Handler != kv.DefaultHandler || asksForConfig(o.HandlerConfig) {
		return false
	}
	_, isBuiltin := sh.builtin(t.name)
	_, isInstalled := sh.store.firstPlugin(t.name)
	return !isBuiltin && !isInstalled
}

// finishAlteredHandler brings the table's handler record in line with its altered options. A handler is removed only
// now, when the options no longer name its plugin.
func (e *Engine) finishAlteredHandler(ctx context.Context, t *table, o kv.TableOptions, removesHandler bool) error {
	switch _, hasHandler := e.shared.store.handler(t); {
	case removesHandler && hasHandler:
		return e.writeRecord(ctx, func() (clock.Dot, []Event, error) {
			return e.shared.deleteCatalogue(catalogue.KeyHandler+t.name, e.shared.stamp())
		})
	case o.Handler != "" || o.Merge != "":
		if err := e.finishHandler(ctx, t, o.Merge); err != nil {
			return err
		}
	}
	return e.setRemovals(ctx, t, o.Removals)
}

// hasOtherHandler reports whether wanted names a handler, and the table's current handler is either
// a different one or disabled. Changing the option alone would not replace an activated handler.
func (s *store) hasOtherHandler(t *table, wanted string) bool {
	rec, ok := s.handler(t)
	return wanted != "" && ok && (rec.Plugin != wanted || rec.Disabled)
}

// writeAltered writes one record for each changed option, and waits until the connected members
// have them.
func (e *Engine) writeAltered(ctx context.Context, t *table, changes map[string]string, to kv.Storage) error {
	fact, _ := e.shared.store.tableFact(t.name)
	if period, isChanged := changes["history"]; isChanged && period == "" {
		changes[catalogue.HistoryCleared] = e.shared.stamp().String()
	}
	var dots []waitDot
	for _, option := range slices.Sorted(maps.Keys(changes)) {
		rec := e.shared.codec.Encode(catalogue.Altered{Epoch: t.epoch, Value: fact.AlteredValue(option, changes[option])})
		dot, events, err := e.shared.putCatalogue(catalogue.KeyOfAltered(t.name, option), rec, e.shared.stamp())
		if err != nil {
			return fmt.Errorf("alter %s: %w", option, err)
		}
		e.shared.report(events...)
		dots = append(dots, waitDot{p: e.shared.store.catalogue, dot: dot})
	}
	if t.needsStorageChange(to) {
		dot, events, err := e.shared.beginStorageChange(t, to)
		if err != nil {
			return fmt.Errorf("alter storage: %w", err)
		}
		e.shared.report(events...)
		dots = append(dots, waitDot{p: e.shared.store.catalogue, dot: dot})
	}
	return e.awaitRecord(ctx, dots...)
}

// dropAltered deletes the altered-option records of a dropped table. Records of a later table of
// that name are kept.
func (sh *sharedState) dropAltered(table string) {
	keys, epoch := sh.store.alteredKeys(table)
	for _, key := range keys {
		_, events, err := sh.decideCatalogue(key, sh.stamp(), func(held []replica.Version) ([]byte, error) {
			if catalogue.AlteredEpoch(sh.codec.Codec, held) >= epoch {
				return nil, errUnchanged
			}
			return nil, nil
		})
		if !errors.Is(err, errUnchanged) {
			sh.reportWritten(events, err)
		}
	}
}

// alteredKeys returns the keys of the altered-option records of a table's name, and its current epoch.
func (s *store) alteredKeys(table string) (keys []string, epoch uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	keys = s.facts.AlteredKeys(table)
	for _, name := range []string{noSchemaChosen, schemaBrought, handlerAwaited, memoryChosen} {
		if key := catalogue.KeyOfAltered(table, name); len(s.catalogue.versions(key)) > 0 {
			keys = append(keys, key)
		}
	}
	return keys, s.facts.Tables[table].Epoch
}

// OptionsOf returns the options of a table, or ErrNoTable. Unlike Engine.Table it takes constant time, and
// never waits. It is for package kvnode.
func OptionsOf(e *Engine, table string) (kv.TableOptions, error) {
	t, err := e.shared.store.table(table)
	if err != nil {
		return kv.TableOptions{}, err
	}
	return t.options, nil
}

// Options that are valid, but would have no effect: a handler, the path of a rule or the keyword of a schema that is
// misspelled. Only what a request changes is refused. So a table that has such a mistake can still be created again
// by a script, altered in other ways, and restored.

// handlerAwaited names an Altered record that belongs to no option. It says that a table was created before the
// handler that it names was installed, and takes no writes until then. Older members ignore it.
const handlerAwaited = "handler-awaited"

// checkMistakes checks the options of a request. t is nil if it creates the table.
func (e *Engine) checkMistakes(ctx context.Context, t *table, name string, o kv.TableOptions) error {
	var present kv.TableOptions
	if t != nil {
		present = t.options
	}
	if err := keywords.Check(o.Schema, present.Schema); err != nil {
		return err
	}
	p, hasModule := e.shared.moduleAskedFor(t, name, o)
	namesNewHandler := o.Handler != "" && o.Handler != name && o.Handler != present.Handler
	switch {
	case hasModule:
		return e.checkRulePaths(ctx, t, p, cmp.Or(o.Schema, present.Schema), o.HandlerConfig)
	case asksForConfig(o.HandlerConfig): // it is refused, because it has no module
		return nil
	case !namesNewHandler || kinds.Has(o, kinds.NoHandler) || kinds.Has(present, kinds.NoHandler):
		return nil
	}
	// A table in use cannot stop for its handler, and neither Redis clients nor owners could be told why it does.
	canWait := t == nil && !kinds.Has(o, kinds.TypedValues|kinds.OwnedKeys)
	return e.shared.checkMissingHandler(o.Handler, canWait)
}

// checkMissingHandler refuses a handler that is not installed, unless the table can wait for it and no plugin has almost its name.
func (sh *sharedState) checkMissingHandler(handler string, canWait bool) error {
	var names []string
	for _, name := range []string{kinds.DocumentHandler, kinds.TextHandler, counterHandler, lwwHandler, "max", "set-union"} {
		if _, isBuiltin := sh.builtin(name); isBuiltin {
			names = append(names, name)
		}
	}
	for _, p := range sh.store.plugins() {
		names = append(names, p.Name)
	}
	advice := "install it first"
	if meant := spelling.Nearest(names, handler); meant != "" {
		advice = fmt.Sprintf("did you mean %q? If not, install it first", meant)
	} else if canWait {
		return nil
	}
	return reword.As(fmt.Sprintf("the handler %.80q is not installed: %s, with 'kvnode plugin install'", handler, advice), kv.ErrNoPlugin)
}

// checkRulePaths refuses new rules whose paths contradict the table's schema or documents. t may be nil.
func (e *Engine) checkRulePaths(ctx context.Context, t *table, p catalogue.Plugin, schema string, config *string) error {
	if !asksForConfig(config) {
		return nil
	}
	if takesRules := p.Name == kinds.DocumentHandler || e.shared.loader.sectionsOf(p.SHA256).takesTableRules; !takesRules {
		return nil
	}
	var present catalogue.Handler
	var sample mergerules.Sample
	if t != nil {
		present, _ = e.shared.store.handler(t)
	}
	added := mergerules.Parse(*config).Without(mergerules.Parse(present.Config))
	if t != nil && len(added) > 0 {
		sample, _ = mergerules.ReadSample(e.Scan(ctx, t.name, mergerules.SampleQuery())) // an empty one contradicts nothing
	}
	sample.AddSchema(schema)
	if mistake := added.Mistake(sample); mistake != "" {
		return fmt.Errorf("%w: handler configuration: %s", kv.ErrBadOption, mistake)
	}
	return nil
}

// markCreated writes the records that say what a request has chosen for its table, besides the options. If the table is
// not new, only a request for memory counts, so that a script which has always made that request satisfies the health check.
func (e *Engine) markCreated(ctx context.Context, name string, asked kv.TableOptions, isNew bool) error {
	t, err := e.shared.store.table(name)
	if err != nil {
		return err
	}
	marks := map[string]string{}
	chosen := kv.TableOptions{Storage: asked.Storage}
	if isNew {
		chosen = kv.TableOptions{Storage: e.shared.storageOf(asked), Schema: asked.Schema}
		e.shared.addSchemaOrigin(t, asked.Schema, t.options.Schema, marks)
	}
	e.shared.addChoices(t, chosen, marks)
	if isNew && e.shared.store.lacksNamedHandler(t) && !e.shared.store.isCounter(t) { // the node itself keeps the lines of a counter
		marks[handlerAwaited] = ""
	}
	if len(marks) == 0 {
		return nil
	}
	return e.writeAltered(ctx, t, marks, "")
}

func (s *store) lacksNamedHandler(t *table) bool {
	if t.options.Handler == t.name {
		return false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return !s.facts.HasHandler(t.name, t.epoch, t.options.Handler)
}

// checkHandlerArrived refuses a write that the table's handler would not see.
func (sh *sharedState) checkHandlerArrived(t *table) error {
	if !sh.store.lacksNamedHandler(t) || !sh.hasAltered(t, handlerAwaited) {
		return nil
	}
	return reword.As(fmt.Sprintf("table %s takes no writes until its handler is installed: run 'kvnode plugin install %s FILE', "+
		"or choose another with 'kvnode table alter %[1]s --handler NAME'", t.name, t.options.Handler), kv.ErrNoPlugin)
}
