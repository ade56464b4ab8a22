package check

import (
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

// maxGivenSteps bounds how many pairs of writes are put together from the fixtures as they are.
const maxGivenSteps = 3000

// writeCorpus returns the writes of some cases, and the material for more. That includes the conflicts in handler.
// Without cases, it makes writes of those values.
func writeCorpus(cases []fixture.Case, handler *corpus) ([]writecheck.Write, *corpus) {
	var given []writecheck.Write
	var values [][]byte
	for i := range cases {
		w := cases[i].Write()
		given = append(given, *w)
		values = append(values, w.Before, w.After)
	}
	c := emptyCorpus()
	for _, in := range handler.sample {
		values = append(values, valuesOf(in)...)
	}
	for _, value := range values {
		if value != nil {
			c.learn(value)
		}
	}
	c.fillIfEmpty()
	if len(given) > 0 {
		return given, c
	}
	for _, user := range usualUsers() {
		last := len(c.values) - 1
		given = append(given, writecheck.Write{
			Key: handler.keys[0], Before: c.values[last], After: c.values[max(last-1, 0)], User: user, Config: handler.sharedConfig(),
		})
	}
	return given, c
}

// usualUsers returns the kinds of users that any check can meet.
func usualUsers() []writecheck.User {
	return []writecheck.User{
		{Name: "ann", IsEndUser: true, Role: "writer"},
		{Name: "ann", IsEndUser: true, Role: "owner"},
		{Name: "ann", IsEndUser: true},
		{Name: "admin"},
		{},
	}
}

// writeGenerator generates the writes for one property.
type writeGenerator struct {
	*generator

	given []writecheck.Write
}

// between returns a write like w with other values.
func between(w writecheck.Write, before, after []byte) writecheck.Write {
	w.Before, w.After = before, after
	return w
}

// edit returns a small change of an ordinary value.
func (g *writeGenerator) edit() writecheck.Write {
	before := pick(g.Rand, g.corpus.values)
	w := between(pick(g.Rand, g.given), before, g.vary(before))
	if g.oneIn(4) {
		w.User = pick(g.Rand, usualUsers())
	}
	if g.oneIn(2) {
		w.Before, w.After = w.After, w.Before
	}
	return w
}

// usual yields the given writes, also as creations and deletes, and then edits.
func (g *writeGenerator) usual() iter.Seq[writecheck.Write] {
	all := slices.Clone(g.given)
	for _, w := range g.given {
		all = append(all, between(w, nil, w.After), between(w, w.Before, nil), between(w, nil, nil))
	}
	return chain(slices.Values(all), generated(g.runs, g.edit))
}

// hostile yields each edge case before and after a write, and then writes with one hostile part.
func (g *writeGenerator) hostile() iter.Seq[writecheck.Write] {
	wide, _ := widen(map[string]any{"a": true}, maxHostile/2, 0) // too many members to list
	var all []writecheck.Write
	for _, value := range append(g.edgeCases(), encode(wide)) {
		// A check often accepts some users at once, so each value is tried with several.
		for range 3 {
			w := g.edit()
			all = append(all, between(w, w.Before, value), between(w, value, w.After), between(w, nil, value))
		}
	}
	g.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return chain(slices.Values(all), generated(g.runs, g.hostileWrite))
}

func (g *writeGenerator) hostileWrite() writecheck.Write {
	w := g.edit()
	switch g.IntN(8) {
	case 0:
		w.Key = g.generator.hostile()
	case 1:
		w.Now = g.Uint64N(plugins.MaxExpires)
		w.Expires = pick(g.Rand, []uint64{1, w.Now, plugins.MaxExpires})
	case 2:
		w.User.Name = pick(g.Rand, []string{`"\`, "zoë/*", strings.Repeat("long", 32)})
		claims, _ := documentOf(w.User.Claims)
		if object, ok := g.confuseType(claims).(map[string]any); ok {
			w.User.Claims = encode(object)
		}
	case 3, 4:
		w.Before = g.generator.hostile()
	default:
		w.After = g.generator.hostile()
	}
	return w
}

// twoSteps is a write, and a value through which its user might get to the same result in two writes.
type twoSteps struct {
	direct writecheck.Write
	via    []byte
}

// steps yields the given writes with each given value before, within and after them, and then random edits.
func (g *writeGenerator) steps() iter.Seq[twoSteps] {
	var all []twoSteps
	for _, value := range append(slices.Clone(g.corpus.values), nil) {
		if len(all) >= maxGivenSteps {
			break
		}
		for _, w := range g.given {
			all = append(all, twoSteps{w, value}, twoSteps{between(w, w.Before, value), w.After}, twoSteps{between(w, value, w.After), w.Before})
		}
	}
	return chain(slices.Values(all), generated(g.runs, func() twoSteps {
		via := pick(g.Rand, g.corpus.values)
		return twoSteps{between(pick(g.Rand, g.given), g.vary(via), g.vary(via)), via}
	}))
}

// smallerWrites yields the writes that are one step simpler.
func smallerWrites(w writecheck.Write) iter.Seq[writecheck.Write] {
	return chain(
		changed(w.Before, func(value []byte) writecheck.Write { return between(w, value, w.After) }),
		changed(w.After, func(value []byte) writecheck.Write { return between(w, w.Before, value) }),
	)
}
