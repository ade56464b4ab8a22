package check

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// callProperty defines a property of functions and how to search for a violation. All are required.
type callProperty struct {
	name, rule string
	// noShrink means that counterexamples are neither shrunk nor shown.
	noShrink bool
	inputs   func(g *callGenerator) iter.Seq[functions.Call]
	test     func(f *functionChecker, ctx context.Context, c functions.Call) (finding, error)
}

const propCallTraps = "call-traps"

// callProperties returns the properties for functions with these limits, in the order of the report.
func callProperties(l plugins.Limits) []callProperty {
	all := []callProperty{
		{
			name: "call-determinism", inputs: (*callGenerator).everyKind, test: (*functionChecker).testDeterminism,
			rule: "a call gets the same answer and fuel when it is repeated, and in a new instance",
		},
		{
			name: "call-interpreter", inputs: (*callGenerator).everyKind, test: (*functionChecker).testInterpreter,
			rule: "the compiled and the interpreted function give the same answer and fuel",
		},
		{
			name: propCallTraps, inputs: (*callGenerator).usual, test: (*functionChecker).testTraps,
			rule: "calls like the fixtures neither trap nor run out of fuel, even on values that earlier calls wrote",
		},
		{
			name: "call-hostile", inputs: (*callGenerator).hostile, test: (*functionChecker).testTraps,
			rule: "no call traps or runs out of fuel on any time, any number of keys, or any argument and values up to 16 KiB",
		},
	}
	if l.Reset == plugins.ResetNone {
		all = append(all, callProperty{
			name: "call-purity", inputs: (*callGenerator).everyKind, test: (*functionChecker).testPurity, noShrink: true,
			rule: "the answer is the same if the instance is not reset between calls",
		})
	}
	return all
}

// functionChecker is the state of the check of a plugin's functions.
type functionChecker struct {
	*checker

	// lastWrites are the writes of the latest call on the main instance, if it succeeded.
	lastWrites []functions.Write
	// maxFuel is the highest fuel of a call that did not trap.
	maxFuel uint64
}

// functionsOf returns the functions that a plugin exports.
func functionsOf(r fixture.Resolver) []functions.Kind {
	f, ok := r.(functions.Caller)
	return slices.DeleteFunc([]functions.Kind{functions.Command, functions.Query}, func(kind functions.Kind) bool {
		return !ok || f.Exports(kind) != nil
	})
}

// examineFunctions tests all properties of functions. fixtures and recorded hold only sequences.
func (k *checker) examineFunctions(ctx context.Context, fixtures, recorded []fixture.Case) ([]Property, error) {
	k.interpreted = 0 // the functions get a budget of their own
	f := &functionChecker{checker: k}
	expectations, err := k.examineFixtures(ctx, "call-fixtures", fixtures)
	if err != nil {
		return nil, err
	}
	given, err := f.callsOf(ctx, slices.Concat(fixtures, recorded))
	if err != nil {
		return nil, err
	}
	var all []Property
	corpus := newCallCorpus(given, functionsOf(k.subject.Reused))
	for _, l := range callProperties(k.config.Limits) {
		examined, err := f.examineCalls(ctx, l, &callGenerator{generator: newGenerator(k, l.name, k.config.Runs), calls: corpus, lastWrites: &f.lastWrites})
		if err != nil {
			return nil, err
		}
		all = append(all, examined)
	}
	traps := slices.IndexFunc(all, func(l Property) bool { return l.Name == propCallTraps })
	all[traps].Note = fmt.Sprintf("a call takes at most %d of %d units of fuel", f.maxFuel, k.subject.Limits.Fuel)
	return append(all, expectations), nil
}

// examineFixtures runs sequences or writes, up to the first that fails.
func (k *checker) examineFixtures(ctx context.Context, name string, cases []fixture.Case) (Property, error) {
	examined := Property{Name: name, Rule: "each fixture gets its expected answers", State: NotApplicable}
	results, err := fixture.Run(ctx, k.subject.Reused, cases)
	for _, r := range results {
		examined.State = Held
		if examined.Count++; !r.Passed {
			examined.State, examined.Problem = Broken, truncate(r.Case+": "+r.Trap+r.Difference, maxProblem)
			break
		}
	}
	return examined, err
}

// callsOf returns the calls of the sequences, each with the keys that it found.
func (f *functionChecker) callsOf(ctx context.Context, cases []fixture.Case) ([]functions.Call, error) {
	caller, err := callerOf(f.subject.Reused)
	if err != nil {
		return nil, err
	}
	var all []functions.Call
	for _, c := range cases {
		calls, err := c.Sequence.Calls(ctx, caller)
		if err != nil {
			return nil, err
		}
		all = append(all, calls...)
	}
	return all, nil
}

func callerOf(r fixture.Resolver) (functions.Caller, error) {
	caller, ok := r.(functions.Caller)
	if !ok {
		return nil, fmt.Errorf("%w: the subject's %T cannot run functions", ErrConfig, r)
	}
	return caller, nil
}

// examineCalls searches for a call that violates the property.
func (f *functionChecker) examineCalls(ctx context.Context, l callProperty, g *callGenerator) (Property, error) {
	examined := Property{Name: l.name, Rule: l.rule, Needed: true, State: NotApplicable}
	limit := f.spent + maxPropertyFuel
	for c := range l.inputs(g) {
		if f.spent > limit {
			break
		}
		found, err := f.test(ctx, l, c)
		if err != nil {
			return Property{}, err
		}
		if found.applies {
			examined.State = Held
			examined.Count++
		}
		if found.problem != "" {
			examined.State, examined.Problem = Broken, truncate(found.problem, maxProblem)
			return examined, f.minimiseCall(ctx, l, c, &examined)
		}
	}
	return examined, nil
}

// test tests a property on a call, unless no node would pass the call to a function.
func (f *functionChecker) test(ctx context.Context, l callProperty, c functions.Call) (finding, error) {
	if f.lastWrites = nil; !isPossible(c) {
		return finding{}, nil
	}
	return l.test(f, ctx, c)
}

// minimiseCall shrinks a counterexample and adds it to the property.
func (f *functionChecker) minimiseCall(ctx context.Context, l callProperty, c functions.Call, examined *Property) error {
	if l.noShrink {
		return nil
	}
	calls, spent := f.calls+maxShrinkCalls, f.spent+maxShrinkFuel
	small, err := descend(c, smallerCalls, func(c functions.Call) (bool, error) {
		if f.calls > calls || f.spent > spent {
			return false, nil
		}
		found, err := f.test(ctx, l, c)
		if found.problem != "" {
			examined.Problem = truncate(found.problem, maxProblem)
		}
		return found.problem != "", err
	})
	examined.Counterexample = new(fixture.NewCall(l.name, small))
	return err
}

// answer is how one call of a function ended.
type answer struct {
	out functions.Output
	// trap is the reason of a trap, and refusal the text of a refusal's error.
	trap, refusal string
}

// String formats the answer on one line.
func (a answer) String() string {
	switch {
	case a.trap != "":
		return "a trap: " + a.trap
	case a.refusal != "":
		return truncate(fmt.Sprintf("%q", a.refusal), shortProblem)
	default:
		return truncate(fmt.Sprintf("the reply %q", a.out.Reply), shortProblem)
	}
}

// differs describes how two answers to one call differ apart from their fuel, or returns "".
func (a answer) differs(where string, b answer, elsewhere string) string {
	switch {
	case a.trap != b.trap || a.refusal != b.refusal || !bytes.Equal(a.out.Reply, b.out.Reply):
		return fmt.Sprintf("%s %s, %s %s", where, a, elsewhere, b)
	case !reflect.DeepEqual(a.out.Writes, b.out.Writes):
		return fmt.Sprintf("the reply is the same, but the writes differ %s and %s", where, elsewhere)
	default:
		return ""
	}
}

// differsWithFuel is like differs, but compares the fuel too.
func (a answer) differsWithFuel(where string, b answer, elsewhere string) string {
	if problem := a.differs(where, b, elsewhere); problem != "" || a.out.Fuel == b.out.Fuel {
		return problem
	}
	return fmt.Sprintf("the answer is the same, but the fuel differs: %s %d units, %s %d", where, a.out.Fuel, elsewhere, b.out.Fuel)
}

// run calls a function the way a node does.
func (f *functionChecker) run(ctx context.Context, c functions.Call) (answer, error) {
	a, err := f.runOn(ctx, f.subject.Reused, c)
	if err == nil && a.trap == "" {
		f.fuel = append(f.fuel, a.out.Fuel)
		f.lastWrites, f.maxFuel = a.out.Writes, max(f.maxFuel, a.out.Fuel)
	}
	return a, err
}

// runOn calls a function of r.
func (f *functionChecker) runOn(ctx context.Context, r fixture.Resolver, c functions.Call) (answer, error) {
	caller, err := callerOf(r)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return answer{}, err
	}
	out, err := caller.Call(ctx, c.Kind, c.Input)
	f.calls++
	f.spent += out.Fuel
	if trap, ok := errors.AsType[*plugins.Trap](err); ok {
		return answer{out: out, trap: trap.Reason}, nil
	}
	if refusal, ok := errors.AsType[*kv.FunctionError](err); ok {
		return answer{out: out, refusal: refusal.Error()}, nil
	}
	return answer{out: out}, err
}

// testDeterminism runs the call twice on the main instance and once on a fresh one.
func (f *functionChecker) testDeterminism(ctx context.Context, c functions.Call) (finding, error) {
	first, err := f.run(ctx, c)
	if err != nil {
		return finding{}, err
	}
	again, err := f.run(ctx, c)
	if problem := first.differsWithFuel("first", again, "again"); problem != "" || err != nil {
		return tested(problem), err
	}
	fresh, err := f.nextFresh(ctx)
	if err != nil {
		return finding{}, err
	}
	other, err := f.runOn(ctx, fresh, c)
	return tested(first.differsWithFuel("in a used instance", other, "in a fresh one")), err
}

// testInterpreter is like the test of that name for handlers.
func (f *functionChecker) testInterpreter(ctx context.Context, c functions.Call) (finding, error) {
	if f.interpreted >= maxInterpreted {
		return finding{}, nil
	}
	compiled, err := f.run(ctx, c)
	if err != nil || f.interpreted+compiled.out.Fuel > maxInterpreted {
		return finding{}, err
	}
	f.interpreted += compiled.out.Fuel
	interpreted, err := f.runOn(ctx, f.subject.Interpreted, c)
	if err != nil || strings.Contains(compiled.trap+interpreted.trap, "stack") {
		return finding{}, err
	}
	return tested(compiled.differsWithFuel("compiled", interpreted, "interpreted")), nil
}

// testTraps requires that the call does not trap, for whatever reason.
func (f *functionChecker) testTraps(ctx context.Context, c functions.Call) (finding, error) {
	a, err := f.run(ctx, c)
	return tested(cmp.Or(a.trap, missingGlobal(a.refusal))), err
}

// testPurity compares a run after a reset with one in the state left by all earlier calls. A host
// that notices a difference itself hides it from the caller, so the test asks the host too.
func (f *functionChecker) testPurity(ctx context.Context, c functions.Call) (finding, error) {
	reset, err := f.run(ctx, c)
	if err != nil {
		return finding{}, err
	}
	unreset, err := f.runOn(ctx, f.subject.Unreset, c)
	if m, ok := f.subject.Unreset.(*plugins.Module); ok && m.FunctionDoubt() != nil {
		return tested(m.FunctionDoubt().Error()), err
	}
	return tested(reset.differs("after a reset", unreset, "without one")), err
}

// examineNoHandler tests whether the handler answers every conflict with an error, as the one does
// that an SDK supplies for a plugin with only functions. The other properties of handlers say
// nothing about such a plugin.
func (k *checker) examineNoHandler(ctx context.Context) (Property, error) {
	return k.examine(ctx, propertySpec{
		name: "no-handler", required: true, inputs: everyKind, noShrink: true,
		rule: "the plugin has only functions: it answers every conflict with an error, and does not trap",
		test: func(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
			o, err := k.callOn(ctx, k.subject.Reused, in)
			if o.trap == "" && o.verdict.Kind == plugins.Failed {
				return tested(""), err
			}
			return tested(o.String()), err
		},
	})
}
