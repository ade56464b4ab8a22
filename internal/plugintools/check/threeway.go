package check

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/plugins"
)

// A three-way table calls its handler f(x, y, base) once for each concurrent edit. One version is
// the result so far, the other is the edit, and the base is the value that the edit's client read.
// Where two edits overlap, the handler may choose any result, so the properties here are about
// edits that do not overlap, and about numbers that the handler adds up.

// threeWayProperties returns the recommended properties of a three-way handler.
func threeWayProperties() []propertySpec {
	const neverRemoves = "this is expected if the handler never removes anything"
	all := []propertySpec{
		{
			name: "unchanged", inputs: threeWay, test: testUnchanged, exception: neverRemoves,
			rule: "a change wins over a version that equals the base: f(x, base, base) = f(base, x, base) = x",
		},
		{
			name: "equal", inputs: startValues, test: testEqual,
			rule: "equal versions are merged, and if the handler adds up a number, both changes count",
		},
		{
			name: "disjoint", inputs: startValues, test: testDisjoint,
			exception: "this is expected if the handler chooses between whole values, or never removes anything",
			rule:      "changes to different fields or lines are both kept, in either order",
		},
		{
			name: "histories", inputs: startValues, test: testHistory, exception: neverRemoves,
			rule: "edits that the handler can merge count exactly once, through several rounds of merges",
		},
	}
	for _, l := range recommendedProperties() {
		switch l.name {
		case propThreeWay:
			continue // "unchanged" is stricter
		case "stamps", "commutativity":
			l.inputs = newPairs
		case "associativity":
			l.irrelevant = "every node applies the edits in the same order; histories tests repeated merges"
		case "idempotence":
			l.irrelevant = "equal versions are two edits, which a sum must both count"
		case "absorption", propGrowth:
			l.irrelevant = "a node never applies an edit twice"
		}
		all = append(all, l)
	}
	return all
}

// alsoAsPairs follows each conflict with a variant of the kind that a three-way table passes. The
// original is still tried: such calls occur if a table is switched to another mode, and for
// conflicts that were open when it became three-way.
func alsoAsPairs(inputs func(*checker, *generator) iter.Seq[plugins.Input]) func(*checker, *generator) iter.Seq[plugins.Input] {
	return func(k *checker, g *generator) iter.Seq[plugins.Input] {
		return func(yield func(plugins.Input) bool) {
			for in := range inputs(k, g) {
				if !yield(in) || !yield(g.asPair(in)) {
					return
				}
			}
		}
	}
}

// asPair returns a conflict's first two versions with a base, or as a new key. It makes some pairs
// equal.
func (g *generator) asPair(in plugins.Input) plugins.Input {
	if in.Base == nil && len(in.Versions) > 2 {
		in.Base = &plugins.Version{Value: in.Versions[2].Value, Deleted: in.Versions[2].Deleted}
	}
	wasPair := len(in.Versions) == 2 && (in.Base != nil || in.New)
	in.Versions, in.New = slices.Clone(in.Versions[:2]), in.Base == nil
	if from := g.IntN(2); wasPair {
		x, y := &in.Versions[from], &in.Versions[1-from]
		y.Value, y.Deleted, y.Expires = x.Value, x.Deleted, x.Expires
	}
	return in
}

// newPairs yields conflicts of two versions of a new key.
func newPairs(k *checker, g *generator) iter.Seq[plugins.Input] {
	return func(yield func(plugins.Input) bool) {
		for in := range usual(2, 2)(k, g) {
			if in.New = true; !yield(in) {
				return
			}
		}
	}
}

// merged is one call of a three-way handler.
type merged struct {
	view

	in plugins.Input
}

// merge calls f(x, y, base), where x is the older version.
func (k *checker) merge(ctx context.Context, key []byte, x, y, base plugins.Version) (merged, error) {
	x.Time, x.Origin, y.Time, y.Origin = 1, 1, 2, 2
	in := plugins.Input{
		Key: key, Versions: []plugins.Version{x, y}, Base: &plugins.Version{Value: base.Value, Deleted: base.Deleted}, Config: k.corpus.sharedConfig(),
	}
	v, err := k.view(ctx, in)
	return merged{v, in}, err
}

// expect returns a violation unless the result of m has the content of want. A handler may reorder
// elements, and may rewrite a value as it does when nothing has changed: as f(want, want, want).
func (k *checker) expect(ctx context.Context, m merged, want plugins.Version, situation string) (finding, error) {
	if m.outcome.trap != "" {
		return finding{}, nil // it counts against the traps property
	}
	if m.decided && k.corpus.alike(m.version, want) {
		return tested(""), nil
	}
	normal, err := k.merge(ctx, m.in.Key, want, want, want)
	if err != nil || m.decided && normal.decided && k.corpus.alike(m.version, normal.version) {
		return tested(""), err
	}
	w := view{decided: true, version: want}
	return tested(fmt.Sprintf("%s: the result should be %s, but is %s", situation, w, m.view)).expecting(m.in, w), nil
}

// testUnchanged merges each version with one that still equals the base. If a fixture has a delete,
// it tries a delete too.
func testUnchanged(ctx context.Context, k *checker, in plugins.Input) (result finding, err error) {
	if in.Base == nil {
		return finding{}, nil
	}
	changes := slices.Clone(in.Versions)
	if hasDeletes(k.config.Fixtures) {
		changes = append(changes, plugins.Version{Deleted: true})
	}
	for _, x := range changes {
		f, err := k.testChange(ctx, in.Key, x, *in.Base)
		if err != nil || f.problem != "" {
			return f, err
		}
		result.applies = result.applies || f.applies
	}
	return result, nil
}

// testChange merges x with a version that equals the base, in both orders.
func (k *checker) testChange(ctx context.Context, key []byte, x, base plugins.Version) (result finding, err error) {
	for _, pair := range [][2]plugins.Version{{x, base}, {base, x}} {
		m, err := k.merge(ctx, key, pair[0], pair[1], base)
		if err != nil {
			return finding{}, err
		}
		if m.refused() || x.Deleted && !m.decided {
			continue
		}
		if result, err = k.expect(ctx, m, x, "one version equals the base"); err != nil || result.problem != "" {
			return result, err
		}
	}
	return result, nil
}

// testEqual makes the same change on both sides. Whether that counts once or twice is the handler's
// choice, except in a number whose different changes it adds up.
func testEqual(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	s, err := k.newScenario(ctx, in)
	if s == nil {
		return finding{}, err
	}
	p := s.IntN(len(s.parts))
	base, x := s.value(s.start), s.value(s.edited(s.start, p))
	if single, err := k.merge(ctx, s.key, x, base, base); err != nil || !single.decided {
		return finding{}, err
	}
	isSum, err := s.isSum(ctx, p)
	if err != nil {
		return finding{}, err
	}
	m, err := k.merge(ctx, s.key, x, x, base)
	switch {
	case err != nil || m.outcome.trap != "":
		return finding{}, err
	case isSum:
		return k.expect(ctx, m, s.value(s.start.plus(p, 2)), "the handler adds up this number, and both sides added 1")
	case m.decided:
		return tested(""), nil
	}
	f := tested(fmt.Sprintf("both sides made a change that the handler accepts from one side, but the result is %s", m.view))
	return f.expecting(m.in, view{decided: true, version: x}), nil
}

// testDisjoint changes two different fields or lines. It needs fixtures, because arbitrary values
// say nothing about which parts the handler's values have.
func testDisjoint(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	if len(k.corpus.conflicts) == 0 {
		return finding{}, nil
	}
	s, err := k.newScenario(ctx, in)
	if s == nil {
		return finding{}, err
	}
	candidates := slices.DeleteFunc(s.Perm(len(s.parts)), func(p int) bool { return len(s.parts[p].path) > 1 || s.parts[p].onlyAsSum })
	for _, q := range candidates {
		if p := candidates[0]; !s.parts[p].overlaps(s.parts[q]) {
			return s.mergeBoth(ctx, p, q)
		}
	}
	return finding{}, nil
}
