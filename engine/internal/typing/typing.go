// Package typing tells whether two versions of a document differ only where json-merge discards nobody's edit: in strings
// with the rule prose, in sums, maxima and minima, and in the updates of a field of Yjs.
package typing

import (
	"bytes"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/internal/base/format/yjsfield"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/model/textruns"
)

// Rules is a configuration of json-merge.
type Rules struct {
	rules mergerules.Rules
	runs  textruns.Rules
	// HasProse says that some string is merged as prose.
	HasProse bool
}

// Parse reads a configuration. One of another handler has no rules.
func Parse(config string) Rules {
	rules := mergerules.Parse(config)
	return Rules{rules: rules, runs: textruns.Parse(config), HasProse: slices.ContainsFunc(rules, func(r mergerules.Rule) bool { return slices.Contains(r.Names, "prose") })}
}

// IsOnlyDifference reports whether two documents differ only in typing. In doubt it returns false.
func (r Rules) IsOnlyDifference(a, b []byte) bool {
	compared := jsonscan.Compare(r.runs.Strip(a), r.runs.Strip(b), jsonscan.MaxDepth)
	return compared.AreBothValid && r.isTyping(nil, compared.Difference)
}

func (r Rules) isTyping(path []string, d jsonscan.Difference) bool {
	if bytes.Equal(d.Base, d.Value) {
		return true
	}
	names := slices.DeleteFunc(slices.Clone(r.rules.At(path)), isNeutral)
	switch {
	case len(names) > 0:
		// This includes a rule such as newest or manual on an object, whatever rules its members have.
		return len(names) == 1 && keepsBoth(names[0], d.Base, d.Value)
	case d.Children != nil:
		return !slices.ContainsFunc(d.Children, func(child jsonscan.Difference) bool {
			return !r.isTyping(append(slices.Clip(path), child.Name), child)
		})
	}
	return d.Base[0] == '{' && d.Value[0] == '{' && differInUpdates(d.Base, d.Value)
}

// isNeutral is true for the rules that only say how elements are matched, and what a removal does.
func isNeutral(rule string) bool {
	return rule == "delete-wins" || rule == "edit-wins" || strings.HasPrefix(rule, "id:")
}

func keepsBoth(rule string, a, b []byte) bool {
	areStrings, areNumbers := a[0] == '"' && b[0] == '"', isNumber(a) && isNumber(b)
	switch rule {
	case "prose":
		return areStrings
	case "sum":
		return areNumbers
	case "max", "min":
		return areStrings || areNumbers
	}
	return false
}

func isNumber(value []byte) bool { return value[0] == '-' || value[0] >= '0' && value[0] <= '9' }

// differInUpdates reports whether two objects are fields of Yjs, in which members of one name are equal. One update
// must be recognized. The others need only have the form, since an update that only deletes has no start to recognize it by.
func differInUpdates(a, b []byte) bool {
	members, isField := map[string][]byte{}, false
	for _, object := range [][]byte{a, b} {
		for name, value := range strictjson.Members(object) {
			other, isInBoth := members[string(name)]
			if !yjsfield.HasForm(name, value) || isInBoth && !bytes.Equal(other, value) {
				return false
			}
			members[string(name)] = value
			isField = isField || yjsfield.IsUpdate(bytes.Trim(value, `"`))
		}
	}
	return isField
}
