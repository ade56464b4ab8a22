package plugins

// Plugins with rules of their own. Package ownrules explains how they are joined with json-merge.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/base/meter"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/plugins/abi"
)

// Rules returns what the module's merge_rules has returned, or nil if it is not linked with json-merge.
func (m *Module) Rules() []byte { return m.rules }

// takesTableRules reports whether the module has rules, and no configuration of its own. A table's configuration then has
// further rules for json-merge, so that a table keeps its rules when it gets such a plugin.
func (m *Module) takesTableRules() bool { return m.jsonMerge != nil && m.configErr != nil }

// combinedRules is a result of RulesWith.
type combinedRules struct{ config, rules []byte }

// RulesWith is Rules in a table with a handler configuration. It configures the module's copy of json-merge.
func (m *Module) RulesWith(config []byte) []byte {
	if len(config) == 0 || !m.takesTableRules() {
		return m.rules
	}
	last := m.lastRules.Load()
	if last == nil || !bytes.Equal(last.config, config) {
		union := mergerules.Parse(string(m.rules)).Union(mergerules.Parse(string(config)))
		last = &combinedRules{config: bytes.Clone(config), rules: []byte(union.String())}
		m.lastRules.Store(last)
	}
	return last.rules
}

// refusesConfig reports whether a call has a configuration although the module takes none.
func (m *Module) refusesConfig(config []byte) bool {
	return len(config) > 0 && m.configErr != nil && !m.takesTableRules()
}

// ownConfig returns what the plugin's functions get of a table's configuration.
func (m *Module) ownConfig(config []byte) []byte {
	if m.takesTableRules() {
		return nil
	}
	return config
}

// checkTableRules is CheckConfig for a module that takes the table's rules.
func (m *Module) checkTableRules(ctx context.Context, config []byte) error {
	if err := m.jsonMerge.CheckConfig(ctx, config); err != nil {
		return err
	}
	refusal, err := m.tryRules(ctx, m.RulesWith(config))
	if refusal != "" {
		return fmt.Errorf("%w: together with the plugin's rules, %s", ErrHandlerConfig, refusal)
	}
	return err
}

// jsonMergeLimits returns the limits of a plugin's copy of json-merge. It keeps within two budgets by itself, one for the
// merge and one for its list of places, so the plugin's limits apply only to the user's code.
func jsonMergeLimits() Limits {
	return Limits{Fuel: 400_000_000, FuelPerByte: 3 * DefaultFuelPerByte, MemoryBytes: 32 << 20, MemoryPerByte: DefaultMemoryPerByte, OutputBytes: 64 << 20}
}

// loadRules loads the copy of json-merge that m was linked with, and has it check m's rules.
func (h *Host) loadRules(ctx context.Context, m *Module, exports *meter.Info, jsonMerge []byte) error {
	if err := checkFunction(exports, abi.ExportMergeRules, "i:i"); err != nil {
		return err
	}
	if m.singleUse { // a browser could not undo that between two rules
		return fmt.Errorf("%w: a plugin with rules must not change its function tables or drop segments: build it without threads", ErrModule)
	}
	if ownrules.IsLinked(jsonMerge) {
		return fmt.Errorf("%w: its copy of json-merge has rules itself: build the plugin again", ErrModule)
	}
	err := m.withPristine(ctx, 0, func(i *instance) (err error) {
		m.rules, err = i.mergeRules(&m.limits)
		return err
	})
	if err == nil {
		m.jsonMerge, err = h.Load(ctx, jsonMerge, jsonMergeLimits())
	}
	if err == nil {
		m.info.ThreeWay = true
		m.info.ListsChanges = true
		m.derives = mergerules.Parse(string(m.rules)).HasDerived()
		m.jsonMerge.derives = m.derives
		err = m.checkRules(ctx)
	}
	if trap, ok := errors.AsType[*Trap](err); ok {
		return fmt.Errorf("%w: %s trapped: %s", ErrModule, abi.ExportMergeRules, trap.Reason)
	}
	return err
}

// mergeRules calls merge_rules. Its result is not nil.
func (i *instance) mergeRules(limits *Limits) ([]byte, error) {
	var f abi.Frame
	i.grant(limits, f.Size())
	f.Encode(i.bytes()[i.frame:], i.frame)
	result, err := i.call(i.module.ExportedFunction(abi.ExportMergeRules), i.frame)
	if err != nil {
		return nil, err
	}
	status := abi.StatusError
	if abi.Status(result) == abi.StatusDone {
		status = abi.StatusSet // which has its value in out too
	}
	var out abi.Output
	switch err := out.Decode(i.bytes(), i.frame, int32(status), 0); {
	case err != nil:
		return nil, i.malformedAnswer(err)
	case status == abi.StatusError:
		return nil, fmt.Errorf("%w: %s: %s", ErrModule, abi.ExportMergeRules, message(out.Value))
	case len(out.Value) > MaxConfigBytes:
		return nil, fmt.Errorf("%w: its rules have %d bytes, at most %d are allowed: combine paths with *", ErrModule, len(out.Value), MaxConfigBytes)
	}
	return append([]byte{}, bytes.TrimSpace(out.Value)...), nil
}

func (m *Module) checkRules(ctx context.Context) error {
	refusal, err := m.tryRules(ctx, m.rules)
	if refusal != "" {
		return fmt.Errorf("%w: in its rules, %s", ErrModule, refusal)
	}
	return err
}

// tryRules merges a document that nobody has changed, since json-merge's check_config refuses the rule own.
func (m *Module) tryRules(ctx context.Context, rules []byte) (refusal string, _ error) {
	same := []byte("{}")
	v, err := m.jsonMerge.Resolve(ctx, Input{
		Versions: []Version{{Value: same, Time: 1}, {Value: same, Time: 2}}, Base: &Version{Value: same}, Config: rules,
	})
	if err == nil && v.Kind == Failed {
		return v.Message, nil
	}
	return "", err
}

// ruleMerge is the state of one merge by rules.
type ruleMerge struct {
	module *Module
	in     *Input
	// budget is the fuel that all rules share, of which they have used ruleFuel.
	budget, ruleFuel, jsonMergeFuel uint64
}

// resolveByRules is resolve for a module that is linked with json-merge.
func (m *Module) resolveByRules(ctx context.Context, in Input, frameBytes uint64) (Verdict, error) {
	r := ruleMerge{module: m, in: &in, budget: m.limits.fuelFor(frameBytes)}
	if len(in.Versions) > 2 {
		in.Stamps, in.Edit = nil, 0 // json-merge would ignore them
	}
	merged, err := r.merge(ctx)
	v := Verdict{Kind: Set, Value: merged.Value, Overlaps: merged.Overlaps, NumOverlaps: merged.NumOverlaps, Fuel: r.ruleFuel + r.jsonMergeFuel}
	if trap, ok := errors.AsType[*Trap](err); ok {
		trap.Fuel += v.Fuel
	}
	failure, hasFailed := errors.AsType[ownrules.MergeError](err)
	switch {
	case hasFailed:
		v = Verdict{Kind: Failed, Message: message([]byte(failure)), Fuel: v.Fuel}
	case err != nil:
		return Verdict{}, err
	case merged.Value == nil:
		v.Kind = Delete
	}
	m.peaks.Note(pluginlimits.Fuel, r.ruleFuel, r.budget)
	m.peaks.Note(pluginlimits.Output, uint64(len(v.Value)), m.limits.OutputBytes)
	pluginlimits.Record(ctx, pluginlimits.Call{InputBytes: frameBytes, Fuel: r.ruleFuel})
	return v, nil
}

// merge merges all versions, in the plugin's shape if it has one.
func (r *ruleMerge) merge(ctx context.Context) (ownrules.Result, error) {
	shape := r.module.info.Shape
	if shape == 0 {
		return r.mergeRange(ctx, r.in.Versions)
	}
	if err := r.upgradeInput(ctx); err != nil {
		return ownrules.Result{}, err
	}
	merged, err := r.mergeRange(ctx, r.in.Versions)
	// A rule for "" may leave the member out, and the result would then be upgraded a second time.
	merged.Value = ownrules.WithShape(merged.Value, shape)
	return merged, err
}

// mergeRange merges versions two at a time, in the same order as json-merge does. A nil value is a delete.
func (r *ruleMerge) mergeRange(ctx context.Context, versions []Version) (ownrules.Result, error) {
	if len(versions) == 1 { // only its derived fields are asked for
		return r.mergePair(ctx, versions)
	}
	var earlier ownrules.Result
	pair := make([]Version, 2)
	middle := (len(versions) + 1) / 2
	for i, half := range [][]Version{versions[:middle], versions[middle:]} {
		pair[i] = half[len(half)-1]
		if len(half) == 1 {
			continue
		}
		merged, err := r.mergeRange(ctx, half)
		if err != nil {
			return merged, err
		}
		pair[i].Value, pair[i].Deleted = merged.Value, merged.Value == nil
		earlier = merged.After(earlier)
	}
	merged, err := r.mergePair(ctx, pair)
	return merged.After(earlier), err
}

func (r *ruleMerge) mergePair(ctx context.Context, pair []Version) (ownrules.Result, error) {
	in := *r.in
	in.Versions, in.Config = pair, r.module.RulesWith(in.Config)
	v, err := r.module.jsonMerge.Resolve(pluginlimits.Unmeasured(ctx), in)
	r.jsonMergeFuel += v.Fuel
	offer := ownrules.Result{Value: v.Value, Overlaps: v.Overlaps, NumOverlaps: v.NumOverlaps}
	switch {
	case err != nil, v.Kind == Delete:
		return offer, err
	case v.Kind != Set:
		return offer, ownrules.MergeError(v.Message)
	}
	prose := sync.OnceValue(func() textruns.Rules { return textruns.Parse(string(in.Config)) })
	return ownrules.Apply(offer, r.module.limits.OutputBytes, func(p ownrules.Place) (ownrules.Result, error) {
		if !slices.ContainsFunc([][]byte{p.Older, p.Newer, p.Base}, textruns.MayHave) {
			return r.decide(ctx, p)
		}
		return r.decideWithoutRuns(ctx, p, prose().At(string(p.Pointer)))
	})
}

// decideWithoutRuns hides the runs of typed text from a rule. A string that the rule keeps gets its runs back.
func (r *ruleMerge) decideWithoutRuns(ctx context.Context, p ownrules.Place, prose textruns.Rules) (ownrules.Result, error) {
	merged := p.Merged
	for _, value := range []*[]byte{&p.Older, &p.Newer, &p.Base, &p.Merged} {
		*value = prose.Strip(*value)
	}
	answer, err := r.decide(ctx, p)
	answer.Value = prose.Restore(answer.Value, merged)
	return answer, err
}

// decide implements ownrules.Rule.
func (r *ruleMerge) decide(ctx context.Context, p ownrules.Place) (ownrules.Result, error) {
	answer, err := r.ask(ctx, p)
	if err == nil {
		ownrules.Record(ctx, p, answer)
	}
	return answer, err
}

// ask returns the plugin's answer for a place, or an error that names the place.
func (r *ruleMerge) ask(ctx context.Context, p ownrules.Place) (ownrules.Result, error) {
	v, err := r.call(ctx, &p)
	r.ruleFuel += v.Fuel
	if trap, ok := errors.AsType[*Trap](err); ok {
		if trap.Fuel >= r.budget-r.ruleFuel {
			trap.Reason = fmt.Sprintf("out of fuel: the rules of one merge take more than %d units", r.budget)
		}
		trap.Reason += ", in " + p.Describe()
	}
	answer := ownrules.Result{Value: v.Value, Overlaps: v.Overlaps, NumOverlaps: v.NumOverlaps}
	switch {
	case err != nil:
		return answer, err
	case v.Kind == Failed:
		return answer, ownrules.MergeError(p.Describe() + ": " + v.Message)
	case v.Kind == Delete:
		return answer, ownrules.MergeError(p.Describe() + ": a rule cannot delete its value: return null, or remove it in a rule for the value around it")
	}
	return answer, nil
}

// call runs handle_conflict on one place, with the fuel that is left.
func (r *ruleMerge) call(ctx context.Context, p *ownrules.Place) (v Verdict, err error) {
	f := abi.Frame{
		Key: r.in.Key, Config: r.module.ownConfig(r.in.Config), Now: 2, New: len(p.Base) == 0,
		Versions: []Version{{Value: p.Older, Time: 1, Origin: 1}, {Value: p.Newer, Time: 2, Origin: 2}},
		Place:    &abi.Place{Rule: p.Rule, Pointer: p.Pointer, Merged: p.Merged},
	}
	if !f.New {
		f.Base = &Version{Value: p.Base}
	}
	size, limits := f.Size(), r.module.limits
	limits.Fuel = r.budget - r.ruleFuel
	limits.FuelPerByte = 0
	err = r.module.withPristineInTurn(ctx, size, func(i *instance) error { return i.resolve(&f, size, &limits, &v) })
	return v, err
}
