package check

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/fixture"
)

// propertySpec defines a property and how to search for a violation.
type propertySpec struct {
	name, rule string
	required   bool
	// versions is the number of versions that a counterexample needs, or 0 for any number.
	versions int
	// noShrink means that counterexamples are neither shrunk nor shown.
	noShrink bool
	// exception says for which handlers a violation is expected.
	exception string
	// inputs generates the conflicts to try.
	inputs func(k *checker, g *generator) iter.Seq[plugins.Input]
	// test tests the property on one conflict.
	test func(ctx context.Context, k *checker, in plugins.Input) (finding, error)
}

// finding is the result of testing a property on one conflict. The zero value means that the
// property does not apply to it.
type finding struct {
	// problem describes the violation, and is empty if there is none.
	problem string
	applies bool
	// shown is a conflict that demonstrates the problem, with the verdict that the property
	// expects. It is nil if there is no single expected verdict, and the tested conflict is then
	// the demonstration. That happens when any verdict but a trap would do, or when two results had
	// to be equal, in which case problem gives both.
	shown *fixture.Case
}

// tested returns the finding for a property that applies to the conflict.
func tested(problem string) finding { return finding{problem: problem, applies: true} }

// expecting attaches a conflict and its expected view to a violation.
func (f finding) expecting(in plugins.Input, want view) finding {
	if f.problem != "" {
		f.shown = new(fixture.New("", in))
		f.shown.Want = want.expected()
	}
	return f
}

// The names of the properties whose results are amended by checker.conclude.
const (
	propTraps  = "traps"
	propFuel   = "fuel"
	propScale  = "scale"
	propGrowth = "growth"
)

// properties returns the properties for a handler with these limits, in the order of the report.
func properties(l plugins.Limits) []propertySpec {
	if l.Reset != plugins.ResetNone {
		return slices.Concat(requiredProperties(), recommendedProperties())
	}
	return slices.Concat(requiredProperties(), []propertySpec{{
		name: "purity", required: true, inputs: everyKind, test: testPurity, noShrink: true,
		rule: "without a reset between calls, verdict and fuel are the same",
	}}, recommendedProperties())
}

func requiredProperties() []propertySpec {
	return []propertySpec{
		{
			name: "determinism", required: true, inputs: everyKind, test: testDeterminism,
			rule: "the same conflict gives the same verdict and fuel, again and in a fresh instance",
		},
		{
			name: "interpreter", required: true, inputs: everyKind, test: testInterpreter,
			rule: "compiled and interpreted, the handler gives the same verdict and fuel",
		},
		{
			name: propTraps, required: true, inputs: usualKinds, test: testTraps,
			rule: "no conflict of the usual kind traps: fixtures, recorded ones, and what is made of them",
		},
		{
			name: "deletes", required: true, inputs: withDeletes, test: testTrapsUnlike(withoutDeletes),
			rule: "a version that is a delete does not trap where an empty value does not",
		},
		{
			name: "base", required: true, inputs: withBase, test: testTrapsUnlike(withoutBase),
			rule: "a base, be it a delete, does not trap where none does not",
		},
		{
			name: "hostile", required: true, inputs: hostileKinds, test: testTraps,
			rule: "no value, key or number of versions traps: any bytes, up to 16 KiB",
		},
		{
			name: propFuel, required: true, inputs: everyKind, test: testFuel,
			rule: "no call runs out of fuel",
		},
	}
}

func recommendedProperties() []propertySpec {
	return []propertySpec{
		{
			name: "fixtures", inputs: fixtures, test: testFixture, noShrink: true,
			rule: "the fixtures get the verdicts that they expect",
		},
		{
			name: "stamps", inputs: usual(2, 4), test: testStamps, exception: "that is right for a handler that prefers a time or an origin",
			rule: "times and origins do not matter while the order of the versions is the same",
		},
		{
			name: "commutativity", inputs: usual(2, 4), test: testCommutativity, exception: "that is right for a handler that lets the newest win",
			rule: "it does not matter which value was written first: f(a, b) = f(b, a)",
		},
		{
			name: "associativity", inputs: usual(3, 3), versions: 3, test: testAssociativity,
			rule: "merging in steps gives the same: f(f(a, b), c) = f(a, f(b, c))",
		},
		{
			name: "idempotence", inputs: usual(2, 2), test: testIdempotence,
			rule: "a merged value is stable: with x = f(a, b), f(x, x) = x",
		},
		{
			name: "absorption", inputs: usual(2, 2), test: testAbsorption,
			rule: "what is merged already adds nothing: with x = f(a, b), f(a, x) = x and f(b, x) = x",
		},
		{
			name: propGrowth, inputs: usual(3, 3), versions: 3, test: testGrowth,
			rule: "merging the same values over and over does not grow without bound",
		},
		{
			name: "three-way", inputs: threeWay, test: testThreeWay, exception: "that is right for a handler that removes nothing",
			rule: "a side that still is the base gives way to the side that has changed",
		},
		{
			name: propScale, inputs: large, test: testScale, noShrink: true,
			rule: "two values of 16 KiB each do not trap, and sixteen times the bytes take at most 64 times the fuel",
		},
	}
}

// conclude adds the results that span all properties: fuel statistics, and traps seen while testing
// other properties.
func (k *checker) conclude(ctx context.Context, r *Report) error {
	all := properties(k.config.Limits)
	for i := range r.Laws {
		l, err := &r.Laws[i], error(nil)
		switch l.Name {
		case propTraps:
			err = k.blame(ctx, all[i], l, k.trap)
		case propFuel:
			err = k.blame(ctx, all[i], l, k.exhausted)
		}
		if err != nil {
			return err
		}
	}
	for i := range r.Laws {
		switch l := &r.Laws[i]; l.Name {
		case propFuel:
			l.Note = k.fuelNote(k.fuelSummary())
		case propGrowth:
			l.Note = k.growthNote()
		case propScale:
			l.Note = k.scaleNote()
		}
	}
	return nil
}

// fuelSummary summarises the calls so far.
func (k *checker) fuelSummary() Fuel {
	n := len(k.fuel)
	if n == 0 {
		return Fuel{}
	}
	slices.Sort(k.fuel)
	return Fuel{P99: k.fuel[(99*n+99)/100-1], Max: k.fuel[n-1]}
}

// blame marks a property as violated by a trap that was seen while testing another.
func (k *checker) blame(ctx context.Context, l propertySpec, examined *Property, s *trapCase) error {
	if s == nil || examined.State == Broken {
		return nil
	}
	return k.minimise(ctx, l, s.in, tested(s.reason), examined)
}

// fuelNote says how close the calls came to the fuel limit.
func (k *checker) fuelNote(f Fuel) string {
	limit := k.subject.Limits.Fuel
	text := fmt.Sprintf("at most %d, for 99 of 100 calls %d, of %d units", f.Max, f.P99, limit)
	if f.Max > limit/2 {
		text += "; that is more than half: raise the limit, or refuse large values with an error"
	}
	return text
}

// growthNote describes the size of merged values.
func (k *checker) growthNote() string {
	if k.ratio == 0 {
		return ""
	}
	return fmt.Sprintf("a merged value has at most %.2g times the bytes of its versions", k.ratio)
}
