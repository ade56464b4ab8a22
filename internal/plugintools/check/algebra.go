package check

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

// gap is the spacing of the timestamps in the algebraic tests. It leaves room to order a merged
// value after the versions that it covers and before those that it does not.
const gap = 16

// view is what readers see of a conflict.
type view struct {
	outcome outcome
	// decided means that readers see a single version. The field version then holds it, with the
	// timestamp that it would get if a client wrote it back.
	decided bool
	version plugins.Version
}

// String formats the view on one line.
func (v view) String() string {
	switch {
	case !v.decided:
		return v.outcome.String()
	case v.version.Deleted:
		return "deleted"
	default:
		return fixture.Describe(plugins.Verdict{Kind: plugins.Set, Value: v.version.Value})[len("set "):]
	}
}

// same reports whether readers see the same thing: equal bytes, equal JSON, or nothing.
func (v view) same(w view) bool {
	return v.decided == w.decided && v.version.Deleted == w.version.Deleted && fixture.Equal(v.version.Value, w.version.Value)
}

// is reports whether readers of v see the version w.
func (v view) is(w plugins.Version) bool { return v.same(view{decided: true, version: w}) }

// expected returns the fixture expectation that corresponds to this view.
func (v view) expected() *fixture.Want {
	if v.version.Deleted {
		return &fixture.Want{Kind: plugins.Delete}
	}
	_, isDocument := documentOf(v.version.Value)
	return &fixture.Want{Kind: plugins.Set, Value: v.version.Value, JSON: isDocument}
}

// refused reports whether the handler rejected the values, with an error or a trap.
func (v view) refused() bool {
	return v.outcome.trap != "" || v.outcome.verdict.Kind == plugins.Failed
}

// view sorts the versions and merges them. It records any trap.
func (k *checker) view(ctx context.Context, in plugins.Input) (view, error) {
	in.Versions = slices.Clone(in.Versions)
	slices.SortFunc(in.Versions, func(a, b plugins.Version) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Origin, b.Origin))
	})
	o, err := k.call(ctx, in)
	if err != nil {
		return view{}, err
	}
	v := view{outcome: o}
	switch {
	case o.trap != "":
		if !o.exhausted {
			k.noteTrap(in, o.trap)
		}
		return v, nil
	case o.verdict.Kind == plugins.Set:
		v.version.Value = o.verdict.Value
	case o.verdict.Kind == plugins.Pick:
		v.version = in.Versions[o.verdict.Index]
	case o.verdict.Kind == plugins.Delete:
		v.version.Deleted = true
	default:
		return v, nil
	}
	newest := in.Versions[len(in.Versions)-1]
	v.decided, v.version.Time, v.version.Origin = true, newest.Time+1, newest.Origin
	return v, nil
}

// conflict returns a conflict of these versions, with the Key, New and Config of in and no base.
func conflict(in plugins.Input, versions ...plugins.Version) plugins.Input {
	return plugins.Input{Key: in.Key, Versions: versions, New: in.New, Config: in.Config}
}

// spaced returns in with new, widely spaced timestamps, in the same order.
func spaced(in plugins.Input) plugins.Input {
	out := conflict(in, slices.Clone(in.Versions)...)
	for i := range out.Versions {
		out.Versions[i].Time, out.Versions[i].Origin = uint64(gap*(i+1)), uint64(len(out.Versions)-i)
	}
	return out
}

// compareViews compares two views that should be equal. The property does not apply if the handler
// trapped, or decided neither.
func compareViews(names [2]string, a, b view) finding {
	switch {
	case a.outcome.trap != "" || b.outcome.trap != "" || !a.decided && !b.decided:
		return finding{}
	case a.same(b):
		return tested("")
	default:
		return tested(fmt.Sprintf("%s is %s, %s is %s", names[0], a, names[1], b))
	}
}

func testStamps(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	a, err := k.view(ctx, in)
	if err != nil {
		return finding{}, err
	}
	b, err := k.view(ctx, spaced(in))
	return compareViews([2]string{"the value", "with other times and origins it"}, a, b), err
}

func testCommutativity(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	a, err := k.view(ctx, spaced(in))
	if err != nil {
		return finding{}, err
	}
	reversed := conflict(in, slices.Clone(in.Versions)...)
	slices.Reverse(reversed.Versions)
	b, err := k.view(ctx, spaced(reversed))
	return compareViews([2]string{"the value", "in the opposite order it"}, a, b), err
}

func testAssociativity(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	v := spaced(in).Versions
	ab, err := k.view(ctx, conflict(in, v[0], v[1]))
	if err != nil || !ab.decided {
		return finding{}, err
	}
	bc, err := k.view(ctx, conflict(in, v[1], v[2]))
	if err != nil || !bc.decided {
		return finding{}, err
	}
	left, err := k.view(ctx, conflict(in, ab.version, v[2]))
	if err != nil {
		return finding{}, err
	}
	right, err := k.view(ctx, conflict(in, v[0], bc.version))
	return compareViews([2]string{"f(f(a, b), c)", "f(a, f(b, c))"}, left, right), err
}

func testIdempotence(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	v := spaced(in).Versions
	x, err := k.view(ctx, conflict(in, v[0], v[1]))
	if err != nil || !x.decided {
		return finding{}, err
	}
	twin := x.version
	twin.Time++
	twins := conflict(in, x.version, twin)
	xx, err := k.view(ctx, twins)
	return compareViews([2]string{"x = f(a, b)", "f(x, x)"}, x, xx).expecting(twins, x), err
}

func testAbsorption(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	v := spaced(in).Versions
	x, err := k.view(ctx, conflict(in, v[0], v[1]))
	if err != nil || !x.decided {
		return finding{}, err
	}
	for i, name := range []string{"f(a, x)", "f(b, x)"} {
		absorbed := conflict(in, v[i], x.version)
		again, err := k.view(ctx, absorbed)
		if err != nil {
			return finding{}, err
		}
		if f := compareViews([2]string{"x = f(a, b)", name}, x, again); f.problem != "" || !f.applies {
			return f.expecting(absorbed, x), nil
		}
	}
	return tested(""), nil
}

// In each round of testGrowth, all values are merged in again. The test fails if the value grows in
// every one of the last growthTail rounds.
const (
	growthRounds = 6
	growthTail   = 3
)

func testGrowth(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	v := spaced(in).Versions
	x := view{decided: true, version: v[0]}
	sizes := make([]int, growthRounds)
	for round := range sizes {
		for _, next := range v {
			next.Time = x.version.Time + gap
			var err error
			if x, err = k.view(ctx, conflict(in, x.version, next)); err != nil || !x.decided {
				return finding{}, err
			}
		}
		sizes[round] = len(x.version.Value)
	}
	for round := growthRounds - growthTail; round < growthRounds; round++ {
		if sizes[round] <= sizes[round-1] {
			return tested(""), nil
		}
	}
	return tested(fmt.Sprintf("three values with %d bytes in all are merged repeatedly, and the size in bytes grows: %d", total(v), sizes)), nil
}

// total returns the combined length of the values.
func total(versions []plugins.Version) int {
	n := 0
	for i := range versions {
		n += len(versions[i].Value)
	}
	return n
}

// testThreeWay checks that a side which still equals the base gives way to the side that changed.
// The property applies only if the handler's result depends on the base, and it refuses the
// conflict neither with nor without one.
func testThreeWay(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	if in.Base == nil || in.Base.Deleted {
		return finding{}, nil
	}
	with, err := k.view(ctx, in)
	if err != nil {
		return finding{}, err
	}
	in.New = true // for the calls without a base: handlers may refuse an unknown one
	without, err := k.view(ctx, conflict(in, in.Versions...))
	if err != nil || with.refused() || without.refused() || with.String() == without.String() {
		return finding{}, err
	}
	for _, changed := range in.Versions[:2] {
		for first := range 2 {
			if f, err := k.testUnchangedSide(ctx, in, changed, first == 0); f.problem != "" || err != nil {
				return f, err
			}
		}
	}
	return tested(""), nil
}

// testUnchangedSide merges a changed version with one that still has the base's value. If first is
// true, the unchanged version is the older of the two.
func (k *checker) testUnchangedSide(ctx context.Context, in plugins.Input, changed plugins.Version, first bool) (finding, error) {
	side := *in.Base
	pair := []plugins.Version{side, changed}
	if !first {
		pair = []plugins.Version{changed, side}
	}
	one := spaced(conflict(in, pair...))
	one.Base = &plugins.Version{Value: in.Base.Value}
	v, err := k.view(ctx, one)
	if err != nil || v.refused() || v.is(changed) || bytes.Equal(changed.Value, side.Value) {
		return tested(""), err
	}
	normal, err := k.view(ctx, spaced(conflict(in, changed, changed)))
	if err != nil || normal.decided && v.same(normal) {
		return tested(""), err // the handler's normalised form of that value
	}
	want := view{decided: true, version: changed}
	return tested(fmt.Sprintf("one version equals the base and the other is %s, but the result is %s", want, v)).expecting(one, want), nil
}
