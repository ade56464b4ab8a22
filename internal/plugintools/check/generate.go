package check

import (
	"bytes"
	"hash/fnv"
	"iter"
	"math/rand/v2"
	"slices"

	"github.com/kvnode/kvnode/plugins"
)

// generator generates the conflicts for one property.
type generator struct {
	*rand.Rand

	corpus *corpus
	runs   int
	limits plugins.Limits
}

// newGenerator returns the generator for the named property. Each property has its own random
// stream.
func newGenerator(k *checker, name string, runs int) *generator {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name)) // never fails
	return &generator{Rand: rand.New(rand.NewPCG(k.config.Seed, h.Sum64())), corpus: k.corpus, runs: runs, limits: k.subject.Limits}
}

// pick returns one of the elements.
func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// oneIn is true once in n times.
func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// usual yields ordinary conflicts: the given ones first, then generated ones. least and most bound
// their number of versions.
func usual(least, most int) func(*checker, *generator) iter.Seq[plugins.Input] {
	return func(_ *checker, g *generator) iter.Seq[plugins.Input] {
		var given []plugins.Input
		for _, in := range g.corpus.sample {
			if plain, ok := stripped(in, least, most); ok {
				given = append(given, plain)
			}
		}
		return g.after(given, func() plugins.Input { return g.conflict(least + g.IntN(most-least+1)) })
	}
}

// stripped returns a given conflict without its deletes and base. If it removes a base, it marks
// the key as new. least and most bound the number of versions: it cuts off any excess, and returns
// false if too few remain.
func stripped(in plugins.Input, least, most int) (plugins.Input, bool) {
	versions := slices.DeleteFunc(slices.Clone(in.Versions), func(v plugins.Version) bool { return v.Deleted })
	if len(versions) < least {
		return plugins.Input{}, false
	}
	in.New = in.New || in.Base != nil
	return conflict(in, versions[:min(most, len(versions))]...), true
}

// usualKinds yields the given conflicts unchanged, then conflicts of two to five ordinary versions,
// some with a base.
func usualKinds(_ *checker, g *generator) iter.Seq[plugins.Input] {
	return g.after(g.corpus.conflicts, func() plugins.Input {
		in := g.conflict(2 + g.IntN(4))
		if g.oneIn(3) {
			in.Base = &plugins.Version{Value: g.value()}
		}
		return in
	})
}

// after yields given, and then g.runs generated conflicts.
func (g *generator) after(given []plugins.Input, next func() plugins.Input) iter.Seq[plugins.Input] {
	return chain(slices.Values(given), generated(g.runs, next))
}

// generated yields n results of next.
func generated[T any](n int, next func() T) iter.Seq[T] {
	return func(yield func(T) bool) {
		for range n {
			if !yield(next()) {
				return
			}
		}
	}
}

// withDeletes yields conflicts in which at least one version is a delete.
func withDeletes(_ *checker, g *generator) iter.Seq[plugins.Input] {
	return g.after(nil, func() plugins.Input {
		in := g.conflict(2 + g.IntN(3))
		one := g.IntN(len(in.Versions))
		for i := range in.Versions {
			if i == one || g.oneIn(4) {
				in.Versions[i].Value, in.Versions[i].Deleted, in.Versions[i].Expires = nil, true, 0
			}
		}
		if g.oneIn(3) {
			in.Base = &plugins.Version{Value: g.value()}
		}
		return in
	})
}

// withBase yields conflicts whose base is ordinary, equal to a version, a delete, empty, or
// hostile.
func withBase(_ *checker, g *generator) iter.Seq[plugins.Input] {
	return g.after(nil, func() plugins.Input {
		in := g.conflict(2 + g.IntN(3))
		switch in.Base = new(plugins.Version); g.IntN(5) {
		case 0:
			in.Base.Value = pick(g.Rand, in.Versions).Value
		case 1:
			in.Base.Deleted = true
		case 2:
		case 3:
			in.Base.Value = g.hostile()
		default:
			in.Base.Value = g.value()
		}
		return in
	})
}

// threeWay yields conflicts of two versions and a base, all different.
func threeWay(_ *checker, g *generator) iter.Seq[plugins.Input] {
	var given []plugins.Input
	for _, in := range g.corpus.sample {
		if plain, ok := stripped(in, 2, 2); ok && in.Base != nil && !in.Base.Deleted {
			plain.Base = in.Base
			given = append(given, plain)
		}
	}
	return g.after(given, func() plugins.Input {
		in := g.conflict(3)
		in.Base = &plugins.Version{Value: in.Versions[0].Value}
		in.Versions = in.Versions[1:]
		return in
	})
}

// fixtures yields the conflicts of the fixtures.
func fixtures(k *checker, _ *generator) iter.Seq[plugins.Input] {
	return func(yield func(plugins.Input) bool) {
		for _, c := range k.config.Fixtures {
			if !yield(c.Input()) {
				return
			}
		}
	}
}

// hostileKinds yields each edge-case value paired with an ordinary one, then conflicts with random
// hostile values and keys.
func hostileKinds(_ *checker, g *generator) iter.Seq[plugins.Input] {
	var given []plugins.Input
	for _, value := range g.edgeCases() {
		for _, at := range []int{0, 1} {
			in := g.conflict(2)
			in.Versions[at].Value = value
			given = append(given, in)
		}
	}
	given = append(given, g.many())
	return g.after(given, func() plugins.Input {
		in := g.conflict(2 + g.IntN(3))
		for i := range in.Versions {
			if g.oneIn(2) {
				in.Versions[i].Value = g.hostile()
			}
		}
		if g.oneIn(4) {
			in.Key = g.hostile()
		}
		return in
	})
}

// everyKind yields some conflicts of each kind: given, ordinary, with deletes, with a base, and
// hostile.
func everyKind(k *checker, g *generator) iter.Seq[plugins.Input] {
	quarter := *g
	quarter.runs = max(1, g.runs/4)
	return chain(slices.Values(g.corpus.sample), usual(2, 5)(k, &quarter), withDeletes(k, &quarter), withBase(k, &quarter), hostileKinds(k, &quarter))
}

// conflict generates a conflict of n ordinary versions, with distinct values if possible. Half of
// the conflicts have a new key, and the others an unknown base.
func (g *generator) conflict(n int) plugins.Input {
	in := plugins.Input{Key: pick(g.Rand, g.corpus.keys), Versions: make([]plugins.Version, n), New: g.oneIn(2), Config: g.config()}
	time := 1 + g.Uint64N(1<<g.IntN(60))
	for i := range in.Versions {
		in.Versions[i] = plugins.Version{Value: g.distinctValue(in.Versions[:i]), Time: time, Origin: g.Uint64(), Expires: g.expiry()}
		time += 1 + g.Uint64N(1<<g.IntN(40))
	}
	return in
}

// config returns one of the handler configurations.
func (g *generator) config() []byte {
	if len(g.corpus.configs) <= 1 {
		return g.corpus.sharedConfig()
	}
	return []byte(pick(g.Rand, g.corpus.configs))
}

// expiry returns an expiry time. It is always 0 unless a given version expires.
func (g *generator) expiry() uint64 {
	if len(g.corpus.expiries) == 0 || g.oneIn(3) {
		return 0
	}
	return pick(g.Rand, []uint64{pick(g.Rand, g.corpus.expiries), 1, plugins.MaxExpires, 1 + g.Uint64N(plugins.MaxExpires)})
}

// distinctValue returns a value that none of the versions has, giving up after a few attempts.
func (g *generator) distinctValue(versions []plugins.Version) []byte {
	const attempts = 8
	value := g.value()
	for range attempts {
		if !slices.ContainsFunc(versions, func(v plugins.Version) bool { return bytes.Equal(v.Value, value) }) {
			break
		}
		value = g.value()
	}
	return value
}

// many returns a conflict with the maximum number of versions.
func (g *generator) many() plugins.Input { return g.conflict(g.limits.Versions) }
