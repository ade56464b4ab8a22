package ownrules

// The shapes of documents.
//
// A document names its shape in the member "shape". A plugin with a higher one converts the base and all versions before
// they are compared, so a conversion that somebody has stored is no change, and beats no edit of the earlier shape.
// own-shapes.js in the JavaScript client must give the same bytes.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
	"github.com/kvnode/kvnode/internal/model/textruns"
)

const (
	// upgradeRule is abi.RuleUpgrade.
	upgradeRule = "upgrade"
	// maxDepth is the limit of json-merge. A plugin's parser might trap on more.
	maxDepth = 100

	byteOrderMark = "\ufeff"
	space         = " \t\r\n"
)

// Upgrade brings a value to a shape, by calling rule if it is an object of a lower one. It returns any other value itself.
// rules is the configuration of json-merge. The errors are those of rule, or a MergeError.
func Upgrade(value []byte, shape int, rules []byte, rule Rule) ([]byte, error) {
	member, isObject := findShape(value)
	if !isObject {
		return value, nil
	}
	found, isWhole := numberOf(member)
	switch {
	case !isWhole:
		return nil, MergeError(fmt.Sprintf(`a document's member "shape" must be a whole number, but is %.40s`, member))
	case found > float64(shape):
		return nil, MergeError(fmt.Sprintf("a document has the shape %.40s, but the plugin has only %d: activate a newer plugin", member, shape))
	case found == float64(shape):
		return value, nil
	}
	document := bytes.TrimPrefix(value, []byte(byteOrderMark))
	if !isMergeable(document) {
		return nil, MergeError(fmt.Sprintf("a document cannot be upgraded unless it is UTF-8, and has at most %d levels", maxDepth))
	}
	// A renamed string must take its runs along, whether or not its former name still has the rule prose.
	place := Place{Rule: []byte(upgradeRule), Older: []byte{}, Newer: []byte{}, Merged: textruns.Strip(document)}
	answer, err := rule(place)
	if err != nil {
		return nil, err
	}
	upgraded := answer.Value
	if upgraded == nil {
		upgraded = place.Merged
	}
	if _, isObject := findShape(upgraded); !isObject || !isMergeable(upgraded) {
		return nil, MergeError(fmt.Sprintf("%s: its result %.60q is not a JSON object: correct the plugin, and activate the new version", place.Describe(), upgraded))
	}
	if textruns.MayHave(document) {
		upgraded = textruns.Parse(string(rules)).RestoreMoved(upgraded, document)
	}
	return WithShape(upgraded, shape), nil
}

func isMergeable(document []byte) bool {
	summary, isValid := jsonscan.Scan(document, maxDepth)
	return isValid && !summary.HasInvalidUTF8
}

// WithShape sets the member "shape" of an object, which it adds at the end if necessary. It changes no other byte, and
// returns any other value itself.
func WithShape(value []byte, shape int) []byte {
	if IsOfShape(value, shape) {
		return value
	}
	member, _ := findShape(value)
	number := strconv.AppendInt(nil, int64(shape), 10)
	if member != nil {
		start := cap(value) - cap(member)
		return slices.Concat(value[:start], number, value[start+len(member):])
	}
	members := bytes.TrimRight(value[:bytes.LastIndexByte(value, '}')], space)
	name := `,"shape":`
	if isEmpty := bytes.HasSuffix(members, []byte("{")); isEmpty {
		name = name[1:]
	}
	return slices.Concat(members, []byte(name), number, value[len(members):])
}

// IsOfShape reports whether a value is of a shape. One that is no object is of all.
func IsOfShape(value []byte, shape int) bool {
	member, isObject := findShape(value)
	found, isWhole := numberOf(member)
	return !isObject || isWhole && found == float64(shape)
}

// findShape returns the part of an object that is the value of its last member "shape", or nil.
func findShape(value []byte) (member []byte, isObject bool) {
	text := bytes.TrimLeft(bytes.TrimPrefix(value, []byte(byteOrderMark)), space)
	if !bytes.HasPrefix(text, []byte("{")) {
		return nil, false
	}
	isObject = jsonscan.EachChild(text, func(name, child []byte) bool {
		if isNamedShape(name) {
			member = child
		}
		return true
	})
	return member, isObject
}

func isNamedShape(quoted []byte) bool {
	if !bytes.Contains(quoted, []byte(`\`)) {
		return string(quoted) == `"shape"`
	}
	var name string
	return json.Unmarshal(quoted, &name) == nil && name == "shape"
}

// numberOf reads a member "shape" as JavaScript would, so 2.0 is 2. One that is absent or null counts as 0.
func numberOf(member []byte) (_ float64, isWhole bool) {
	if member == nil || string(member) == "null" {
		return 0, true
	}
	n, err := strconv.ParseFloat(string(member), 64)
	return n, err == nil && n >= 0 && n == math.Trunc(n)
}
