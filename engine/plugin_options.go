package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// The options that come with a handler.
//
// A handler that can merge a delete gives its table visible deletes, and one that merges JSON gives it the schema true.
// They are stored like any other option, so that older members, devices and backups need not know where they came from.
//
// The node that changes a table's handler writes them, and only for a need that the previous handler did not have. A new
// version of a plugin thus changes nothing, also in a table that was created when handlers brought no options. Nor does
// a handler override the user. Since hidden and none are also the defaults, the catalogue says whether they were chosen:
//
//   - Deletes were chosen if they have been altered, or if the table's record leaves them empty; see recordedOptions.
//   - The schema none was chosen if the table has the Altered record noSchemaChosen.
//   - The schema true came with a handler, and leaves with it, if the Altered record schemaBrought has that value.

// These name Altered records that belong to no option. Older members ignore them.
const (
	noSchemaChosen = "no-schema-chosen"
	schemaBrought  = "schema-brought"
)

// handlerNeeds is what a handler needs of its table.
type handlerNeeds struct {
	deletes bool
	values  valueFormat
}

// valueFormat is what is known of the values that a handler merges.
type valueFormat int

const (
	anyValues valueFormat = iota
	jsonValues
	textValues
)

// needsOfBuiltin returns the needs of a built-in handler. Those of counter, max and set-union ignore deletes.
func (sh *sharedState) needsOfBuiltin(name string, mode kv.MergeMode) handlerNeeds {
	switch name {
	case kinds.DocumentHandler:
		return handlerNeeds{deletes: true, values: jsonValues}
	case kinds.TextHandler:
		return handlerNeeds{deletes: true, values: textValues}
	case lwwHandler:
		// An older member gives a delete the present time once its tombstone is gone, and so would discard a device's newer edit.
		return handlerNeeds{deletes: mode != kv.MergeThreeWay || !sh.store.hasPeerBefore(level17)}
	case counterHandler, "set-union":
		return handlerNeeds{values: textValues}
	}
	return handlerNeeds{}
}

// needsOfModule returns the needs of a module in a merge mode. A three-way handler applies changes, of which a delete is
// one. Any other shows that it expects deletes by having them in the fixtures of its check.
func (sh *sharedState) needsOfModule(p catalogue.Plugin, mode kv.MergeMode) handlerNeeds {
	if sh.isBuiltinVersion(p) {
		return sh.needsOfBuiltin(p.Name, mode)
	}
	var report struct{ Deletes bool }
	_ = json.Unmarshal(p.Check, &report) // a module need not have one
	needs := handlerNeeds{deletes: p.ThreeWay || mode == kv.MergeThreeWay || report.Deletes}
	if sh.loader.sectionsOf(p.SHA256).hasRules {
		needs.values = jsonValues
	}
	return needs
}

// presentNeeds returns the needs of a table's handler, even if that is disabled.
func (sh *sharedState) presentNeeds(t *table) handlerNeeds {
	rec, hasHandler := sh.store.handler(t)
	if !hasHandler {
		return handlerNeeds{}
	}
	p, _ := sh.store.plugin(catalogue.PluginKey(rec.Plugin, rec.SHA256))
	p.Name, p.SHA256 = rec.Plugin, rec.SHA256 // the module of a disabled handler can be removed
	return sh.needsOfModule(p, rec.Merge)
}

// moduleAskedFor returns the module that a table has after a request with these options. A built-in one may not be
// installed yet. t is nil if the request creates the table.
func (sh *sharedState) moduleAskedFor(t *table, name string, o kv.TableOptions) (_ catalogue.Plugin, ok bool) {
	var current catalogue.Handler
	hasHandler := false
	if t != nil {
		current, hasHandler = sh.store.handler(t)
		name = t.options.Handler
	}
	if hasHandler && !sh.store.hasOtherHandler(t, o.Handler) {
		return sh.store.plugin(catalogue.PluginKey(current.Plugin, current.SHA256))
	}
	if own, isBuiltin := sh.builtin(o.Handler); isBuiltin {
		return catalogue.Plugin{Name: o.Handler, SHA256: own.hash()}, true
	}
	name = cmp.Or(o.Handler, name)
	if isActivation := hasHandler || asksForConfig(o.HandlerConfig); isActivation {
		p, err := sh.moduleToActivate(name)
		return p, err == nil
	}
	return sh.store.firstPlugin(name)
}

// withHandlerOptions fills in the options that CreateTable leaves open: those of the table if it exists, and otherwise
// those that come with its handler.
func (sh *sharedState) withHandlerOptions(name string, o kv.TableOptions) kv.TableOptions {
	if t, absent := sh.store.table(name); absent == nil {
		if hasChoiceOfDeletes(o) {
			o.Deletes = cmp.Or(o.Deletes, t.options.Deletes)
		}
		return o
	}
	p, ok := sh.moduleAskedFor(nil, name, o)
	if !ok {
		return o
	}
	needs := sh.needsOfModule(p, o.Merge)
	if needs.deletes && hasChoiceOfDeletes(o) {
		o.Deletes = cmp.Or(o.Deletes, kv.VisibleDeletes)
	}
	if needs.values == jsonValues && kinds.IsPlain(o) {
		o.Schema = cmp.Or(o.Schema, kv.AnyJSON)
	}
	return o
}

// withAlteredHandlerOptions is withHandlerOptions for AlterTable.
func (sh *sharedState) withAlteredHandlerOptions(t *table, o kv.TableOptions) kv.TableOptions {
	if o.Handler == "" && o.Merge == "" {
		return o
	}
	var needs handlerNeeds
	if p, ok := sh.moduleAskedFor(t, t.name, o); ok {
		needs = sh.needsOfModule(p, o.Merge)
	} else if removesHandler := o.Handler == t.name; !removesHandler {
		return o
	}
	brought := sh.optionsBrought(t, sh.presentNeeds(t), needs)
	o.Deletes = cmp.Or(o.Deletes, brought.Deletes)
	o.Schema = cmp.Or(o.Schema, brought.Schema)
	return o
}

// optionsBrought returns the options that change when the needs of a table's handler do.
func (sh *sharedState) optionsBrought(t *table, before, after handlerNeeds) (o kv.TableOptions) {
	beginsToMergeDeletes := after.deletes && !before.deletes && hasChoiceOfDeletes(t.options)
	if beginsToMergeDeletes && t.options.Deletes == kv.HiddenDeletes && !sh.hasChosenDeletes(t) {
		o.Deletes = kv.VisibleDeletes
	}
	switch {
	case after.values == before.values || !kinds.IsPlain(t.options):
	case after.values == jsonValues && t.options.Schema == "" && !sh.hasAltered(t, noSchemaChosen):
		o.Schema = kv.AnyJSON
	case before.values != jsonValues || t.options.Schema != kv.AnyJSON:
		// There is no check for JSON that the previous handler needed.
	case sh.hasBroughtSchema(t), after.values == textValues: // even a chosen one would refuse every text
		o.Schema = kv.NoSchema
	}
	return o
}

// bringOptions gives a table the options of its handler, after a change of that has ended with err. A change that is
// not acknowledged, or whose module does not load here, has been made all the same.
func (e *Engine) bringOptions(ctx context.Context, t *table, before handlerNeeds, err error) error {
	t = e.shared.store.current(t)
	brought := e.shared.optionsBrought(t, before, e.shared.presentNeeds(t))
	if brought == (kv.TableOptions{}) {
		return err
	}
	wanted, refusal := kinds.AlterEventual(t.options, brought, t.name)
	if refusal != nil {
		return errors.Join(err, refusal)
	}
	changes := catalogue.Differences(t.options, wanted)
	e.shared.addSchemaOrigin(t, "", brought.Schema, changes)
	return cmp.Or(err, e.writeAltered(ctx, t, changes, ""))
}

// addSchemaOrigin adds the record that says whether a schema comes with the handler. asked is the user's, and given is what
// the table gets. Each is empty if there is none.
func (sh *sharedState) addSchemaOrigin(t *table, asked, given string, changes map[string]string) {
	switch {
	case asked == "" && given == kv.AnyJSON:
		changes[schemaBrought] = kv.AnyJSON
	case given != "" && sh.hasBroughtSchema(t):
		changes[schemaBrought] = ""
	}
}

func (sh *sharedState) hasBroughtSchema(t *table) bool {
	versions := sh.store.catalogue.versions(catalogue.KeyOfAltered(t.name, schemaBrought))
	return slices.ContainsFunc(versions, func(v replica.Version) bool {
		altered, err := decode[catalogue.Altered](sh.codec, v.Value)
		return err == nil && altered.Epoch == t.epoch && altered.Value == kv.AnyJSON
	})
}

// awaiting returns the tables that get their first handler when a plugin is installed.
func (s *store) awaiting(plugin string) []*table {
	return slices.DeleteFunc(s.sortedTables(), func(t *table) bool {
		_, hasHandler := s.handler(t)
		return hasHandler || t.options.Handler != plugin
	})
}

func hasChoiceOfDeletes(o kv.TableOptions) bool {
	return !kinds.Has(o, kinds.OwnedKeys|kinds.TypedValues|kinds.NoHandler)
}

// recordedOptions returns the options of a new table as its record has them. Every release reads empty deletes as hidden,
// so they can stand for hidden ones that the user has asked for.
func recordedOptions(o kv.TableOptions, asked kv.Deletes) kv.TableOptions {
	if asked == kv.HiddenDeletes {
		o.Deletes = ""
	}
	return o
}

func (sh *sharedState) hasChosenDeletes(t *table) bool {
	return sh.hasAltered(t, "deletes") || slices.ContainsFunc(sh.store.catalogue.versions(catalogue.KeyTable+t.name), func(v replica.Version) bool {
		created, err := decode[catalogue.Table](sh.codec, v.Value)
		return err == nil && created.Epoch == t.epoch && created.Options.Deletes == ""
	})
}

func (sh *sharedState) hasAltered(t *table, name string) bool {
	return catalogue.AlteredEpoch(sh.codec.Codec, sh.store.catalogue.versions(catalogue.KeyOfAltered(t.name, name))) == t.epoch
}

// addChoices adds the records that say which defaults AlterTable was asked for.
func (sh *sharedState) addChoices(t *table, asked kv.TableOptions, changes map[string]string) {
	if asked.Deletes == kv.HiddenDeletes && !sh.hasChosenDeletes(t) {
		changes["deletes"] = string(kv.HiddenDeletes)
	}
	if asked.Schema == kv.NoSchema && kinds.IsPlain(t.options) && !sh.hasAltered(t, noSchemaChosen) {
		changes[noSchemaChosen] = ""
	}
	if asked.Storage == kv.InMemory && sh.isVolatileByDefault(t) {
		changes[memoryChosen] = ""
	}
}

// noteStamps tells a table whether its handler lists changes. Older members give stamps only to a table with a schema.
func (sh *sharedState) noteStamps(t *table) {
	rec, hasHandler := sh.store.handler(t)
	t.checks.listsChanges.Store(hasHandler && sh.store.understands(level17) && sh.loader.sectionsOf(rec.SHA256).listsChanges)
}

// mayHaveStamps reports whether the table's versions can have field stamps. It takes no lock.
func (t *table) mayHaveStamps() bool { return t.schema != nil || t.checks.listsChanges.Load() }
