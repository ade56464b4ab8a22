package check

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

// numFresh is how many fresh copies of the module are loaded. Each takes a second if the module is
// large.
const numFresh = 3

// maxInterpreted is the interpreter's total fuel budget. It is about 50 times slower than compiled
// code.
const maxInterpreted = 30_000_000

// testDeterminism runs the conflict twice on the main resolver and once on a fresh one.
func testDeterminism(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	first, err := k.call(ctx, in)
	if err != nil {
		return finding{}, err
	}
	again, err := k.call(ctx, in)
	if err != nil {
		return finding{}, err
	}
	if problem := differ("first", first, "again", again); problem != "" {
		return tested(problem), nil
	}
	fresh, err := k.nextFresh(ctx)
	if err != nil {
		return finding{}, err
	}
	other, err := k.callOn(ctx, fresh, in)
	return tested(differ("in a used instance", first, "in a fresh one", other)), err
}

// nextFresh returns the fresh resolvers in rotation.
func (k *checker) nextFresh(ctx context.Context) (fixture.Resolver, error) {
	if len(k.fresh) < numFresh {
		r, err := k.subject.Fresh(ctx)
		if err == nil {
			k.fresh = append(k.fresh, r)
		}
		return r, err
	}
	return k.fresh[k.calls%numFresh], nil
}

// differ describes how two outcomes of one conflict differ, or returns "".
func differ(where string, a outcome, elsewhere string, b outcome) string {
	switch {
	case a.String() != b.String() || string(a.verdict.Value) != string(b.verdict.Value):
		return fmt.Sprintf("%s %s, %s %s", where, a, elsewhere, b)
	case a.verdict.NumOverlaps != b.verdict.NumOverlaps || !slices.Equal(a.verdict.Overlaps, b.verdict.Overlaps):
		return fmt.Sprintf("the verdict is the same, but the overlaps differ: %s %s, %s %s", where,
			fixture.DescribeOverlaps(a.verdict.Overlaps, a.verdict.NumOverlaps), elsewhere, fixture.DescribeOverlaps(b.verdict.Overlaps, b.verdict.NumOverlaps))
	case a.verdict.Fuel != b.verdict.Fuel:
		return fmt.Sprintf("the verdict is the same, but the fuel differs: %s %d units, %s %d", where, a.verdict.Fuel, elsewhere, b.verdict.Fuel)
	default:
		return ""
	}
}

// testInterpreter compares compiled and interpreted runs, until the interpreter's budget is spent.
// It ignores stack overflows, because the interpreter's own stack is smaller.
func testInterpreter(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	if k.interpreted >= maxInterpreted {
		return finding{}, nil
	}
	compiled, err := k.call(ctx, in)
	if err != nil || k.interpreted+compiled.verdict.Fuel > maxInterpreted {
		return finding{}, err
	}
	k.interpreted += compiled.verdict.Fuel
	interpreted, err := k.callOn(ctx, k.subject.Interpreted, in)
	if err != nil || strings.Contains(compiled.trap+interpreted.trap, "stack") {
		return finding{}, err
	}
	return tested(differ("compiled", compiled, "interpreted", interpreted)), nil
}

// testPurity compares a run after a reset with one in the state left by all earlier calls. The
// result depends on that history, so there is no small counterexample.
func testPurity(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	reset, err := k.call(ctx, in)
	if err != nil {
		return finding{}, err
	}
	unreset, err := k.callOn(ctx, k.subject.Unreset, in)
	if err != nil {
		return finding{}, err
	}
	if impurity := k.subject.Doubt(); impurity != nil {
		return tested(impurity.Error()), nil
	}
	return tested(differ("after a reset", reset, "without one", unreset)), nil
}

// testTraps requires that the call does not trap. Running out of fuel is a separate property.
func testTraps(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	o, err := k.call(ctx, in)
	if err != nil || o.exhausted {
		return tested(""), err
	}
	return tested(cmp.Or(o.trap, missingGlobal(o.verdict.Message))), nil
}

// testTrapsUnlike is like testTraps, but counts a trap only if the simplified conflict plain(in)
// does not trap. If that traps too, it counts against the traps property instead.
func testTrapsUnlike(plain func(plugins.Input) plugins.Input) func(context.Context, *checker, plugins.Input) (finding, error) {
	return func(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
		trap, err := testTraps(ctx, k, in)
		if trap.problem == "" || err != nil {
			return trap, err
		}
		without := plain(in)
		other, err := testTraps(ctx, k, without)
		if other.problem == "" || err != nil {
			return trap, err
		}
		k.noteTrap(without, other.problem)
		return finding{}, nil
	}
}

// withoutDeletes replaces deletes with empty values.
func withoutDeletes(in plugins.Input) plugins.Input {
	in.Versions = slices.Clone(in.Versions)
	for i := range in.Versions {
		in.Versions[i].Deleted = false
	}
	return in
}

func withoutBase(in plugins.Input) plugins.Input {
	in.Base = nil
	return in
}

// testFuel requires that the call does not run out of fuel.
func testFuel(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	o, err := k.call(ctx, in)
	if err != nil || !o.exhausted {
		return tested(""), err
	}
	return tested(o.trap), nil
}

// testFixture compares the verdict with the expectation of the conflict's fixture.
func testFixture(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	for i, c := range k.config.Fixtures {
		if c.Want == nil || !sameInput(c.Input(), in) {
			continue
		}
		r := k.subject.Reused
		if k.isThreeWay() {
			r = fixture.ThreeWay(r)
		}
		results, err := fixture.Run(ctx, r, k.config.Fixtures[i:i+1])
		if err != nil {
			return finding{}, err
		}
		if r := results[0]; !r.Passed {
			return tested(fmt.Sprintf("%s: %s%s", c.Label(i), r.Trap, r.Difference)), nil
		}
		return tested(""), nil
	}
	return finding{}, nil
}

// sameInput reports whether a and b come from the same case, by the identity of their versions.
func sameInput(a, b plugins.Input) bool {
	return &a.Versions[0] == &b.Versions[0]
}
