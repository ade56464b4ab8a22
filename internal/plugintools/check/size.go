package check

// The property size.
//
// Package grow offers many ways to enlarge each given conflict. All are tried at a small size, which shows which of
// them the handler merges, and at what cost. The costliest then run at the size of the plugin's largest value.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/plugintools/grow"
	"github.com/kvnode/kvnode/plugins"
)

const (
	propSize = "size"
	// A trial adds trialBytes to the values. No further conflict is tried after maxTrials trials or maxTrialFuel.
	trialBytes   = 2000
	maxTrials    = 200
	maxTrialFuel = 2_000_000_000
	// maxPlaces is how many parts of the values are grown to the full size, one at a time.
	maxPlaces = 4
)

// sizeCheck is the state of the test of the property size.
type sizeCheck struct {
	checker  *checker
	maxBytes int
	trials   []sizeTrial
	// hasList means that the values have a list. Growing only other parts then proves too little.
	hasList bool

	// merged names what the handler has merged at the full size, and fuelPercent is the most that it used for that.
	merged      []string
	isCovered   bool
	fuelPercent uint64
	// refusal describes the first verdict at the full size that was not a merge.
	refusal string
	// problem describes the first trap, and isExhausted says that it was for lack of fuel.
	problem     string
	isExhausted bool
}

// sizeTrial is one way to grow a conflict, and its outcome at a small size.
type sizeTrial struct {
	given plugins.Input
	// kind is the verdict on the given conflict.
	kind     plugins.Kind
	way      grow.Way
	isMerged bool
	fuel     uint64
}

// examineSize adds the property size to the report, after the property fuel.
func (k *checker) examineSize(ctx context.Context, r *Report) error {
	if k.rules() != nil && len(k.ownRules()) == 0 && k.subject.Info.Shape == 0 {
		return nil // no merge runs any code of the plugin
	}
	s := &sizeCheck{checker: k, maxBytes: cmp.Or(k.declared.MaxValueBytes, pluginlimits.DefaultValueBytes)}
	if err := s.run(ctx); err != nil {
		return err
	}
	for _, m := range k.scale {
		if m.bytes <= s.maxBytes {
			s.noteTrap(m.bytes, "generated, starting with "+m.start, outcome{trap: m.trap, exhausted: m.fuel >= k.subject.Limits.FuelFor(m.frameBytes)})
		}
	}
	at := slices.IndexFunc(r.Laws, func(l Property) bool { return l.Name == propFuel })
	if fuel := &r.Laws[at]; s.isExhausted && fuel.State != Broken {
		fuel.State, fuel.Problem, fuel.Note = Broken, s.problem, ""
	}
	r.Laws = slices.Insert(r.Laws, at+1, s.property())
	return nil
}

func (s *sizeCheck) run(ctx context.Context) error {
	k := s.checker
	fuelLimit := k.spent + maxTrialFuel
	for _, given := range k.corpus.sample {
		hasBudget := len(s.trials) < maxTrials && k.spent < fuelLimit
		if !hasBudget && !s.isFullSize(given) {
			continue
		}
		if err := s.try(ctx, given); err != nil {
			return err
		}
	}
	for _, t := range s.costliest() {
		if err := s.runAtFullSize(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// isFullSize reports whether a conflict has a value of at least nine tenths of the largest size.
func (s *sizeCheck) isFullSize(in plugins.Input) bool {
	return grow.Largest(valuesOf(in)) >= s.maxBytes/10*9
}

// try makes the trials of a given conflict, unless it is large enough as it is.
func (s *sizeCheck) try(ctx context.Context, given plugins.Input) error {
	k := s.checker
	if k.isThreeWay() || !s.isFullSize(given) {
		given.Versions = given.Versions[:2]
		given.Stamps, given.Edit = nil, 0
	}
	original, err := k.callOn(ctx, k.subject.Reused, given)
	if err != nil || !k.isOwnDecision(original) {
		return err
	}
	if s.isFullSize(given) {
		s.noteMerged("a given conflict", given, original)
		s.isCovered = true
		return nil
	}
	values := valuesOf(given)
	ways := grow.Ways(values)
	for _, way := range ways[:min(len(ways), maxTrials)] {
		grown := way.To(min(2*grow.Largest(values)+trialBytes, s.maxBytes))
		if grown == nil || s.problem != "" {
			continue
		}
		t := sizeTrial{given: given, kind: original.verdict.Kind, way: way}
		o, err := s.call(ctx, way, withValues(given, grown))
		if err != nil {
			return err
		}
		t.isMerged, t.fuel = t.isMerge(o, grown), o.ownFuel
		s.trials = append(s.trials, t)
		s.hasList = s.hasList || way.IsList
	}
	return nil
}

// isOwnDecision reports whether the plugin has decided a conflict. One that json-merge merges alone says nothing about the rules.
func (k *checker) isOwnDecision(o outcome) bool {
	hasRun := k.rules() == nil || o.ownFuel > 0
	return hasRun && o.trap == "" && o.verdict.Kind != plugins.Failed
}

// isMerge reports whether the handler has treated grown values like the given ones. A small result means that it has
// skipped the copies, or taken them for duplicates.
func (t sizeTrial) isMerge(o outcome, grown [][]byte) bool {
	if o.trap != "" || o.verdict.Kind != t.kind {
		return false
	}
	given := grow.Largest(valuesOf(t.given))
	return t.kind != plugins.Set || len(o.verdict.Value) >= given+(grow.Largest(grown)-given)/4
}

// costliest returns the costliest merged trial for each of a few places, lists first. If none was merged, it returns
// another one, because a handler must also refuse large values without a trap.
func (s *sizeCheck) costliest() []sizeTrial {
	// A handler that computes values may answer a delete with a pick, without reading anything.
	computes := slices.ContainsFunc(s.trials, func(t sizeTrial) bool { return t.kind == plugins.Set })
	trials := slices.DeleteFunc(s.trials, func(t sizeTrial) bool { return computes && t.kind != plugins.Set })
	slices.SortStableFunc(trials, func(a, b sizeTrial) int { return cmp.Or(b.rank()-a.rank(), cmp.Compare(b.fuel, a.fuel)) })
	var chosen []sizeTrial
	for i, t := range trials {
		isNewPlace := !slices.ContainsFunc(chosen, func(c sizeTrial) bool { return c.way.Place == t.way.Place })
		if i == 0 || t.isMerged && isNewPlace {
			chosen = append(chosen, t)
		}
	}
	return chosen[:min(len(chosen), maxPlaces)]
}

func (t sizeTrial) rank() (rank int) {
	if t.isMerged {
		rank += 2
	}
	if t.way.IsList {
		rank++
	}
	return rank
}

func (s *sizeCheck) runAtFullSize(ctx context.Context, t sizeTrial) error {
	grown := t.way.To(s.maxBytes)
	if grown == nil || s.problem != "" {
		return nil
	}
	in := withValues(t.given, grown)
	o, err := s.call(ctx, t.way, in)
	switch {
	case err != nil:
		return err
	case t.isMerge(o, grown):
		s.noteMerged(t.way.Place, in, o)
		s.isCovered = s.isCovered || t.way.IsList || !s.hasList
	case s.refusal == "":
		s.refusal = fmt.Sprintf(" (for %s its verdict is %s)", t.way.Place, truncate(o.String(), shortProblem))
	}
	if !s.checker.isThreeWay() {
		_, err = s.call(ctx, t.way, asThreeSiblings(in))
	}
	return err
}

func (s *sizeCheck) call(ctx context.Context, way grow.Way, in plugins.Input) (outcome, error) {
	o, err := s.checker.callOn(ctx, s.checker.subject.Reused, in)
	s.noteTrap(grow.Largest(valuesOf(in)), "grown in "+way.Place, o)
	return o, err
}

func (s *sizeCheck) noteTrap(bytes int, origin string, o outcome) {
	if o.trap != "" && s.problem == "" {
		s.problem = truncate(fmt.Sprintf("values of %d bytes (%s): %s", bytes, origin, o.trap), maxProblem)
		s.isExhausted = o.exhausted
	}
}

func (s *sizeCheck) noteMerged(what string, in plugins.Input, o outcome) {
	s.merged = append(s.merged, truncate(what, shortProblem))
	s.fuelPercent = max(s.fuelPercent, 100*o.ownFuel/s.checker.subject.Limits.FuelFor(in.Size()))
}

func (s *sizeCheck) property() Property {
	p := Property{
		Name: propSize, Needed: true, State: Held, Count: len(s.merged),
		Rule: fmt.Sprintf("the handler does not trap on values of max_value_bytes, which is %d", s.maxBytes),
	}
	switch {
	case s.problem != "":
		p.State, p.Problem = Broken, s.problem
		p.Count++
	case !s.isCovered:
		p.State, p.Count = NotApplicable, 0
		p.Note = "not checked: the handler has merged no fixture that was grown to this size" + s.refusal
		if s.checker.rules() != nil {
			p.Note += "; a fixture counts only if both sides change a value with a rule of your own"
		}
	default:
		p.Note = fmt.Sprintf("it uses at most %d %% of the fuel for: %s", s.fuelPercent, strings.Join(slices.Compact(s.merged), "; "))
		if s.fuelPercent > 100/pluginlimits.Headroom {
			p.Note += "; real values may need more, so raise the limits with --write-limits"
		}
	}
	return p
}

// valuesOf returns the values of the versions, followed by that of the base.
func valuesOf(in plugins.Input) (values [][]byte) {
	for _, v := range in.Versions {
		values = append(values, v.Value)
	}
	if in.Base != nil {
		values = append(values, in.Base.Value)
	}
	return values
}

// withValues is the inverse of valuesOf.
func withValues(in plugins.Input, values [][]byte) plugins.Input {
	in.Versions = slices.Clone(in.Versions)
	for i := range in.Versions {
		in.Versions[i].Value = values[i]
	}
	if in.Base != nil {
		in.Base = new(*in.Base)
		in.Base.Value = values[len(in.Versions)]
	}
	return in
}

// asThreeSiblings replaces the base of two versions with a third version.
func asThreeSiblings(in plugins.Input) plugins.Input {
	third := *cmp.Or(in.Base, &in.Versions[0])
	third.Time = in.Versions[1].Time + 1
	if hasOverflowed := third.Time == 0; hasOverflowed {
		return in
	}
	in.Versions, in.Base = append(slices.Clone(in.Versions), third), nil
	return in
}
