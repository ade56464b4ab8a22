package mergerules

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
)

// inputs returns the members from which a rule derives its field, if it does.
func (r Rule) inputs() (members []string) {
	for _, name := range r.Names {
		if member, ok := strings.CutPrefix(name, "from:"); ok {
			members = append(members, member)
		}
	}
	return members
}

// HasDerived reports whether some rule derives a field.
func (r Rules) HasDerived() bool {
	return slices.ContainsFunc(r, func(rule Rule) bool { return len(rule.inputs()) > 0 })
}

// HasOutdatedField reports whether a derived field of a document may be wrong, because none of the sources from which
// the document was put together has it beside the same inputs.
func (r Rules) HasOutdatedField(document []byte, sources ...[]byte) bool {
	return slices.ContainsFunc(r, func(rule Rule) bool {
		known := map[string]bool{}
		for _, source := range sources {
			for _, derivation := range rule.derivationsIn(source) {
				known[derivation] = true
			}
		}
		return slices.ContainsFunc(rule.derivationsIn(document), func(derivation string) bool { return !known[derivation] })
	})
}

// derivationsIn returns a text for each object in which the rule derives a field. It has that field and its inputs.
func (r Rule) derivationsIn(document []byte) (all []string) {
	path, inputs := Tokens(r.Path), r.inputs()
	if len(path) == 0 || len(inputs) == 0 {
		return nil
	}
	last := len(path) - 1
	for _, object := range valuesAt(document, path[:last]) {
		var text strings.Builder
		for _, member := range append(inputs, path[last]) {
			text.Write(slices.Concat(valuesAt(object, []string{member})...))
			text.WriteByte(0)
		}
		all = append(all, text.String())
	}
	return all
}

// valuesAt returns the values that match a path.
func valuesAt(value []byte, path []string) (found [][]byte) {
	if len(path) == 0 {
		return [][]byte{value}
	}
	index := 0
	jsonscan.EachChild(value, func(quotedName, child []byte) bool {
		name := strconv.Itoa(index)
		index++
		_ = json.Unmarshal(quotedName, &name) // an element has none, and keeps its index
		if path[0] == wildcard || path[0] == name {
			found = append(found, valuesAt(child, path[1:])...)
		}
		return true
	})
	return found
}
