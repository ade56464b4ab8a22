package mergerules

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxSchemaDepth bounds the subschemas on the way to a path, since $ref can form a cycle.
const maxSchemaDepth = 24

// Without returns the rules whose paths are not in others.
func (r Rules) Without(others Rules) Rules {
	return slices.DeleteFunc(slices.Clone(r), func(rule Rule) bool {
		return slices.ContainsFunc(others, func(other Rule) bool { return other.Path == rule.Path })
	})
}

// Union returns the rules of both. A path that both have gets the names of both, so json-merge refuses those that
// exclude each other.
func (r Rules) Union(others Rules) Rules {
	for _, rule := range others {
		var names []string
		if i := slices.IndexFunc(r, func(own Rule) bool { return own.Path == rule.Path }); i >= 0 {
			names = slices.Clone(r[i].Names)
		}
		for _, name := range rule.Names {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		r = r.With(rule.Path, names...)
	}
	return r
}

// Mistake describes the first rule that is wrong beyond reasonable doubt, or returns "". A path that merely matches
// nothing is not, because a rule usually comes before the first document that needs it.
func (r Rules) Mistake(s Sample) string {
	const ifNew = " If the member is new, first add it to the schema or to a document"
	t := newTranslator()
	for _, rule := range r {
		tokens := Tokens(rule.Path)
		if rule.Path != "" && rule.Path[0] != '/' {
			return s.warnForeign(t, rule.Path).Message
		}
		if len(s.find(tokens)) > 0 {
			member, hasID := IDMember(rule.Names)
			elements := s.find(tokens).below(wildcard)
			if meant := elements.nearestName(member); hasID && meant != "" && len(elements.below(member)) == 0 {
				return fmt.Sprintf("no element of %q has the member %q: did you mean %q?", rule.Path, member, meant) + ifNew
			}
			continue
		}
		translated, _ := t.translate(rule.Path)
		meant, isMisspelled := s.correct(tokens)
		switch {
		case t.subscript.MatchString(rule.Path), t.isForeign(rule.Path) && len(s.find(translated)) > 0:
			return s.warnForeign(t, rule.Path).Message
		case isMisspelled:
			return fmt.Sprintf("the path %q matches nothing: did you mean %q?", rule.Path, Pointer(meant...)) + ifNew
		case s.forbids(tokens):
			return fmt.Sprintf("the path %q matches nothing that the schema allows: correct one of them", rule.Path)
		}
	}
	return ""
}

// forbids reports whether a path that matches nothing leaves the sample at an object that can have no other members.
func (s *Sample) forbids(tokens []string) bool {
	known := 0
	for len(s.find(tokens[:known+1])) > 0 {
		known++
	}
	return !slices.ContainsFunc(s.find(tokens[:known]), func(at *shape) bool { return !at.isClosed })
}

// AddSchema adds the paths that a JSON Schema describes.
func (s *Sample) AddSchema(text string) {
	r := schemaReader{sample: s, budget: maxShapes}
	if json.Unmarshal([]byte(text), &r.root) == nil {
		r.add(&s.root, r.root, 0, true)
	}
}

type schemaReader struct {
	sample *Sample
	root   any
	budget int // of subschemas
}

// add adds a subschema to a shape. isRequired says that every value there must match it, unlike one branch of anyOf.
func (r *schemaReader) add(to *shape, subschema any, depth int, isRequired bool) {
	object, _ := subschema.(map[string]any)
	if r.budget--; object == nil || depth == maxSchemaDepth || r.budget < 0 {
		return
	}
	properties, _ := object["properties"].(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		r.add(r.sample.memberOf(to, name), properties[name], depth+1, isRequired)
	}
	patterns, _ := object["patternProperties"].(map[string]any)
	for _, pattern := range slices.Sorted(maps.Keys(patterns)) {
		r.add(r.sample.memberOf(to, wildcard), patterns[pattern], depth+1, false)
	}
	if others, ok := object["additionalProperties"].(map[string]any); ok {
		r.add(r.sample.memberOf(to, wildcard), others, depth+1, isRequired && len(properties) == 0)
	}
	to.isClosed = to.isClosed || isRequired && object["additionalProperties"] == false && len(patterns) == 0
	if items, ok := object["items"].(map[string]any); ok {
		r.add(r.sample.elementOf(to, maxShapes), items, depth+1, isRequired && object["prefixItems"] == nil)
	}
	r.addInPlace(to, object, depth, isRequired)
}

// addInPlace adds the subschemas that describe the same value as object.
func (r *schemaReader) addInPlace(to *shape, object map[string]any, depth int, isRequired bool) {
	for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
		branches, _ := object[keyword].([]any)
		for _, branch := range branches {
			r.add(to, branch, depth+1, isRequired && keyword == "allOf")
		}
	}
	r.add(to, object["then"], depth+1, false)
	r.add(to, object["else"], depth+1, false)
	if ref, ok := object["$ref"].(string); ok {
		r.add(to, r.resolve(ref), depth+1, isRequired)
	}
}

// resolve returns the subschema of a reference such as "#/$defs/line", or nil.
func (r *schemaReader) resolve(ref string) any {
	if ref != "#" && !strings.HasPrefix(ref, "#/") {
		return nil
	}
	at := r.root
	for _, token := range Tokens(ref) {
		object, _ := at.(map[string]any)
		at = object[token]
	}
	return at
}
