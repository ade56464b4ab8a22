package check

// Plugins with rules of their own.
//
// json-merge does most of their merging, and their authors cannot change it. So the properties that describe how edits are
// merged are left out. A rule that computes a total would violate them anyway. Only the rules' fuel counts against the limits.

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

const propRuleTypes = "rule-types"

// rules returns the plugin's configuration of json-merge, or nil if it merges whole values itself.
func (k *checker) rules() []byte {
	if m, ok := k.subject.Reused.(*plugins.Module); ok {
		return m.Rules()
	}
	return nil
}

// ownRules returns each path with the rule "own".
func (k *checker) ownRules() (paths []string) {
	for _, rule := range mergerules.Parse(string(k.rules())) {
		if slices.Contains(rule.Names, "own") {
			paths = append(paths, rule.Path)
		}
	}
	return paths
}

// ruleProperties returns the properties of a plugin with rules. It needs no purity, since a rule always starts afresh.
func ruleProperties(hasShape bool) []propertySpec {
	all := requiredProperties()
	for i := range all {
		all[i].inputs = alsoAsPairs(all[i].inputs)
	}
	all = append(all, propertySpec{
		name: propRuleTypes, required: true, inputs: otherTypes, test: testRuleTypes,
		rule: "no rule traps on a value of another type, or on one that lacks a part",
	})
	if hasShape {
		all = append(all, upgradeProperty())
	}
	return append(all, slices.DeleteFunc(recommendedProperties(), func(l propertySpec) bool {
		return l.name != propFixtures && l.name != propScale
	})...)
}

// resolveByRules is resolve for a plugin with rules.
func (k *checker) resolveByRules(ctx context.Context, r fixture.Resolver, in plugins.Input) (outcome, error) {
	var calls []pluginlimits.Call
	o, err := k.resolve(pluginlimits.Measure(ctx, &calls), r, in)
	o.ownFuel = 0
	for _, c := range calls { // one for each rule, and one with their sum
		pluginlimits.Record(ctx, c)
		o.ownFuel = max(o.ownFuel, c.Fuel)
	}
	o.exhausted = strings.HasPrefix(o.trap, "out of fuel")
	if o.exhausted {
		o.ownFuel = k.subject.Limits.FuelFor(in.Size())
	}
	return o, err
}

// testRuleTypes applies only to conflicts that reach a rule.
func testRuleTypes(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	o, err := k.call(ctx, in)
	if err != nil || o.trap == "" && o.ownFuel == 0 {
		return finding{}, err
	}
	if o.verdict.Kind == plugins.Failed && k.ruleNote == "" {
		k.ruleNote = "such values can leave a key unresolved, unless the table's schema refuses them: " + truncate(o.verdict.Message, 2*shortProblem)
	}
	return tested(cmp.Or(o.trap, missingGlobal(o.verdict.Message))), nil
}

// ruleSite is a path with the rule "own", a document around it, and two different values that are ordinary there.
type ruleSite struct {
	path          []string
	document      any
	first, second any
	// numFound is how many of those two are from the corpus. The others are numbers.
	numFound int
}

// siteOf takes the document and the values from those of the corpus, as far as they have them.
func siteOf(values [][]byte, path []string) ruleSite {
	site := ruleSite{path: path}
	var found []any
	for _, value := range values {
		document, _ := documentOf(value)
		replacePart(document, path, func(part any) any {
			if part != nil {
				site.document = document
				found = append(found, part)
			}
			return part
		})
	}
	isSame := func(a, b any) bool { return fixture.Equal(encode(a), encode(b)) }
	site.numFound = min(len(slices.CompactFunc(slices.Clone(found), isSame)), 2)
	found = slices.CompactFunc(append(found, json.Number("1"), json.Number("2")), isSame)
	site.first, site.second = found[0], found[1]
	return site
}

// replacePart returns a copy of a document with another value at a path, which it creates if necessary. A wildcard stands for
// the first element or member.
func replacePart(part any, path []string, replace func(any) any) any {
	if len(path) == 0 {
		return replace(part)
	}
	token := path[0]
	if array, ok := part.([]any); ok {
		at, err := strconv.ParseUint(token, 10, 31)
		if isIndex := err == nil || token == "*"; isIndex && int(at) < len(array) {
			array = slices.Clone(array)
			array[at] = replacePart(array[at], path[1:], replace)
			return array
		}
	}
	object := map[string]any{}
	if given, ok := part.(map[string]any); ok {
		maps.Copy(object, given)
	}
	if token == "*" && len(object) > 0 {
		token = sortedNames(object)[0]
	}
	object[token] = replacePart(object[token], path[1:], replace)
	return object
}

func (s ruleSite) documentWith(value any) []byte {
	return encode(replacePart(s.document, s.path, func(any) any { return value }))
}

// conflicts returns conflicts in which both sides have changed the site. A strange value is on each side, on both, and in the base.
func (s ruleSite) conflicts(g *generator, strange any) (all []plugins.Input) {
	odd, first, second := s.documentWith(strange), s.documentWith(s.first), s.documentWith(s.second)
	for _, values := range [][][]byte{{odd, second, first}, {second, odd, first}, {odd, odd, first}, {first, second, odd}, {first, odd}} {
		in := g.conflict(2)
		in.New = len(values) == 2
		if !in.New {
			in.Base = &plugins.Version{}
		}
		all = append(all, withValues(in, values))
	}
	return all
}

// otherTypes yields conflicts with each strange value at each rule's path, and then with random ones within those values.
func otherTypes(k *checker, g *generator) iter.Seq[plugins.Input] {
	sites := k.sitesOfUpgrade()
	for _, path := range k.ownRules() {
		sites = append(sites, k.siteOfRule(g.corpus, mergerules.Tokens(path)))
	}
	if len(sites) == 0 {
		return chain[plugins.Input]()
	}
	var all []iter.Seq[plugins.Input]
	for _, strange := range strangeValues() {
		for _, site := range sites {
			all = append(all, func(yield func(plugins.Input) bool) { slices.Values(site.conflicts(g, strange))(yield) })
		}
	}
	return chain(chain(all...), g.after(nil, func() plugins.Input {
		site := pick(g.Rand, sites)
		return pick(g.Rand, site.conflicts(g, g.confuseType(site.second)))
	}))
}
