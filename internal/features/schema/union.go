package schema

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// A tagged union is a oneOf or anyOf of objects in which one member, the tag, has different constants in each branch.
// The tag says which branch the writer has meant, so the violations of that branch are those of the value. Otherwise
// the whole object would be one violation, and no member could be edited while another is invalid.

// maxTagSteps bounds the search for the tags of one schema, which references can make exponential. A union whose
// tag is not found accepts the same values.
const maxTagSteps = 1_000_000

// rule is a keyword of the subschema with a URL.
type rule struct{ subschema, keyword string }

type taggedUnion struct {
	tag string
	// branches has the index of the branch for each value of the tag. Numbers are canonical.
	branches map[any]int
}

// addBranch records the tag's values for a branch. It returns false if they cannot select it.
func (u *taggedUnion) addBranch(index int, values []any) bool {
	for _, value := range values {
		if number, ok := value.(json.Number); ok {
			value, _, _ = canonicalNumber(string(number))
		}
		if !isScalar(value) {
			return false
		}
		if other, isTaken := u.branches[value]; isTaken && other != index {
			return false
		}
		u.branches[value] = index
	}
	return true
}

// branchOf returns the index of the branch that an object's tag selects.
func (u *taggedUnion) branchOf(object map[string]any) (index int, ok bool) {
	value, hasTag := object[u.tag]
	if !hasTag || !isScalar(value) {
		return 0, false
	}
	index, ok = u.branches[value]
	return index, ok
}

// quoteValues lists the values of the tag for an error.
func (u *taggedUnion) quoteValues() string {
	quoted := make([]string, 0, len(u.branches))
	for value := range u.branches {
		text, _ := json.Marshal(value) //nolint:errchkjson // it was decoded from JSON
		quoted = append(quoted, string(text))
	}
	slices.Sort(quoted)
	return strings.Join(quoted, ", ")
}

func isScalar(value any) bool {
	switch value.(type) {
	case map[string]any, []any:
		return false
	}
	return true
}

// findUnions returns the tagged unions among subschemas that are not instrumented yet.
func findUnions(all []*jsonschema.Schema) map[rule]*taggedUnion {
	unions, search := map[rule]*taggedUnion{}, tagSearch{stepsLeft: maxTagSteps}
	for _, s := range all {
		for keyword, branches := range map[string][]*jsonschema.Schema{"oneOf": s.OneOf, "anyOf": s.AnyOf} {
			if u := search.unionOf(branches); u != nil {
				unions[rule{s.Location, keyword}] = u
			}
		}
	}
	if search.stepsLeft < 0 { // what was found until then depends on the order of maps
		return nil
	}
	return unions
}

type tagSearch struct{ stepsLeft int }

func (t *tagSearch) spend(steps int) (ok bool) {
	t.stepsLeft -= steps
	return t.stepsLeft >= 0
}

// unionOf returns nil if the branches have no tag. Of several tags it prefers the one with the fewest values, since
// the others are probably ordinary members, such as a status whose values differ for each kind.
func (t *tagSearch) unionOf(branches []*jsonschema.Schema) (best *taggedUnion) {
	objects := t.objectBranches(branches)
	if len(objects) < 2 {
		return nil
	}
	for _, name := range t.memberNames(objects[0]) {
		u := t.unionByTag(branches, name)
		if u != nil && (best == nil || len(u.branches) < len(best.branches)) {
			best = u
		}
	}
	return best
}

// unionByTag returns nil unless the member tells all branches apart that allow an object.
func (t *tagSearch) unionByTag(branches []*jsonschema.Schema, name string) *taggedUnion {
	u := &taggedUnion{tag: name, branches: map[any]int{}}
	for i, branch := range branches {
		if t.refusesObjects(branch) {
			continue
		}
		values := t.constants(branch, name)
		if len(values) == 0 || !u.addBranch(i, values) {
			return nil
		}
	}
	return u
}

// conjuncts returns s and the subschemas that it includes by $ref and allOf.
func (t *tagSearch) conjuncts(s *jsonschema.Schema) []*jsonschema.Schema {
	all := schemasIn(s)
	for i := 0; i < len(all); i++ {
		if !t.spend(1 + len(all[i].AllOf) + len(all[i].OneOf) + len(all[i].AnyOf)) {
			return nil
		}
		all = append(all, schemasIn(all[i].Ref, all[i].AllOf)...)
	}
	return all
}

func (t *tagSearch) refusesObjects(s *jsonschema.Schema) bool {
	return slices.ContainsFunc(t.conjuncts(s), func(part *jsonschema.Schema) bool {
		return part.Types != nil && !slices.Contains(part.Types.ToStrings(), "object")
	})
}

func (t *tagSearch) objectBranches(branches []*jsonschema.Schema) []*jsonschema.Schema {
	return slices.DeleteFunc(slices.Clone(branches), t.refusesObjects)
}

// memberNames returns the members of a branch that could be its tag.
func (t *tagSearch) memberNames(s *jsonschema.Schema) (names []string) {
	for _, part := range t.conjuncts(s) {
		if !t.spend(len(part.Properties)) {
			return nil
		}
		names = append(names, slices.Sorted(maps.Keys(part.Properties))...)
		if inner := t.objectBranches(schemasIn(part.OneOf, part.AnyOf)); len(inner) > 0 {
			names = append(names, t.memberNames(inner[0])...)
		}
	}
	return names
}

// constants returns the values that s allows at a place, or nil if it does not list them. Of several lists it returns
// the shortest, because a shared base often lists the tags of all branches.
func (t *tagSearch) constants(s *jsonschema.Schema, place ...string) (shortest []any) {
	for _, part := range t.conjuncts(s) {
		var values []any
		branches := schemasIn(part.OneOf, part.AnyOf)
		switch {
		case len(place) > 0:
			values = t.constants(part.Properties[place[0]], place[1:]...)
			branches = t.objectBranches(branches)
		case part.Const != nil:
			values = []any{*part.Const}
		case part.Enum != nil:
			values = part.Enum.Values
		}
		if values == nil {
			values = t.constantsOfAny(branches, place)
		}
		if values != nil && (shortest == nil || len(values) < len(shortest)) {
			shortest = values
		}
	}
	if !t.spend(len(shortest)) {
		return nil
	}
	return shortest
}

// constantsOfAny is constants for the branches of a nested union.
func (t *tagSearch) constantsOfAny(branches []*jsonschema.Schema, place []string) (all []any) {
	for _, branch := range branches {
		values := t.constants(branch, place...)
		if values == nil {
			return nil
		}
		all = append(all, values...)
	}
	return all
}
