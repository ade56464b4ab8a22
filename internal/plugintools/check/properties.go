package check

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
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
	// irrelevant says why the property is not tested for this handler, and is empty if it is.
	irrelevant string
	// inputs generates the conflicts to try.
	inputs func(k *checker, g *generator) iter.Seq[plugins.Input]
	// test tests the property on one conflict.
	test func(ctx context.Context, k *checker, in plugins.Input) (finding, error)
}

// irrelevantNote returns the note of a property that is not tested, and otherwise "".
func (l *propertySpec) irrelevantNote() string {
	if l.irrelevant == "" {
		return ""
	}
	return "it does not matter for a three-way handler: " + l.irrelevant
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

// The names of the properties that checker.examine or checker.conclude treats specially.
const (
	propFixtures = "fixtures"
	propTraps    = "traps"
	propFuel     = "fuel"
	propScale    = "scale"
	propGrowth   = "growth"
	propThreeWay = "three-way"
)

// properties returns the properties for the handler's limits and mode, in the order of the report.
func (k *checker) properties() []propertySpec {
	if k.rules() != nil {
		return ruleProperties(k.subject.Info.Shape > 0)
	}
	required := requiredProperties()
	if k.config.Limits.Reset == plugins.ResetNone {
		required = append(required, propertySpec{
			name: "purity", required: true, inputs: everyKind, test: testPurity, noShrink: true,
			rule: "the verdict and fuel are the same if the instance is not reset between calls",
		})
	}
	if !k.isThreeWay() {
		return append(required, recommendedProperties()...)
	}
	for i := range required {
		required[i].inputs = alsoAsPairs(required[i].inputs)
	}
	if !k.subject.Info.ListsChanges {
		return append(required, threeWayProperties()...)
	}
	requiredOfStamps, recommendedOfStamps := stampProperties()
	return slices.Concat(required, requiredOfStamps, threeWayProperties(), recommendedOfStamps)
}

func requiredProperties() []propertySpec {
	return []propertySpec{
		{
			name: "determinism", required: true, inputs: everyKind, test: testDeterminism,
			rule: "a conflict gets the same verdict and fuel when it is repeated, and in a new instance",
		},
		{
			name: "interpreter", required: true, inputs: everyKind, test: testInterpreter,
			rule: "the compiled and the interpreted handler give the same verdict and fuel",
		},
		{
			name: propTraps, required: true, inputs: usualKinds, test: testTraps,
			rule: "the handler does not trap on fixtures, recorded conflicts or variations of them",
		},
		{
			name: "deletes", required: true, inputs: withDeletes, test: testTrapsUnlike(withoutDeletes),
			rule: "the handler does not trap because a version is a delete",
		},
		{
			name: "base", required: true, inputs: withBase, test: testTrapsUnlike(withoutBase),
			rule: "the handler does not trap because a conflict has a base, even a deleted one",
		},
		{
			name: "hostile", required: true, inputs: hostileKinds, test: testTraps,
			rule: "the handler does not trap on any key, any number of versions, or any values up to 16 KiB",
		},
		{
			name: propFuel, required: true, inputs: everyKind, test: testFuel,
			rule: "no call runs out of fuel on values of up to max_value_bytes",
		},
	}
}

func recommendedProperties() []propertySpec {
	return []propertySpec{
		{
			name: propFixtures, inputs: fixtures, test: testFixture, noShrink: true,
			rule: "each fixture gets its expected verdict",
		},
		{
			name: "stamps", inputs: usual(2, 4), test: testStamps, exception: "this is expected if the handler prefers certain times or origins",
			rule: "the result depends only on the order of the versions, not on their times or origins",
		},
		{
			name: "commutativity", inputs: usual(2, 4), test: testCommutativity, exception: "this is expected if the newest version wins",
			rule: "it does not matter which value was written first: f(a, b) = f(b, a)",
		},
		{
			name: "associativity", inputs: usual(3, 3), versions: 3, test: testAssociativity,
			rule: "it does not matter which values are merged first: f(f(a, b), c) = f(a, f(b, c))",
		},
		{
			name: "idempotence", inputs: usual(2, 2), test: testIdempotence,
			rule: "merging a result with itself changes nothing: if x = f(a, b), then f(x, x) = x",
		},
		{
			name: "absorption", inputs: usual(2, 2), test: testAbsorption,
			rule: "merging a value in again changes nothing: if x = f(a, b), then f(a, x) = f(b, x) = x",
		},
		{
			name: propGrowth, inputs: usual(3, 3), versions: 3, test: testGrowth,
			rule: "the result stops growing when the same values are merged repeatedly",
		},
		{
			name: propThreeWay, inputs: threeWay, test: testThreeWay, exception: "this is expected if the handler never removes anything",
			rule: "if only one version differs from the base, that version wins",
		},
		{
			name: propScale, inputs: large, test: testScale, noShrink: true,
			rule: "the handler does not trap on two 16 KiB values, and 16 times the input takes at most 64 times the fuel",
		},
	}
}

// conclude adds the results that span all properties: fuel statistics, and traps seen while testing
// other properties.
func (k *checker) conclude(ctx context.Context, r *Report) error {
	all := k.properties()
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
		case propRuleTypes:
			l.Note = k.ruleNote
		case propGrowth:
			l.Note = cmp.Or(all[i].irrelevantNote(), k.growthNote())
		case propThreeWay:
			r.UsesBase = l.Count > 0
		case propScale:
			l.Note = k.scaleNote()
			r.FuelPerByte, r.ValueBytes = k.need.fuelPerByte(), k.need.bytes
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
	text := fmt.Sprintf("a call takes at most %d of %d units; the 99th percentile is %d", f.Max, k.costliestLimit, f.P99)
	if k.isTight {
		text += "; the maximum is over half the limit: raise the limit, or refuse large values with an error"
	}
	return text
}

// growthNote describes the size of merged values.
func (k *checker) growthNote() string {
	if k.ratio == 0 {
		return ""
	}
	return fmt.Sprintf("a merged value is at most %.2g times as large as its versions together", k.ratio)
}
