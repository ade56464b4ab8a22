package history

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/internal/model/textruns"
)

// A change beyond the last four bounds is reported at the object or array that contains it.
const (
	maxPlaces     = 16
	maxPlaceBytes = 128
	maxDepth      = 8
	maxChildren   = 16384
	// maxRescanBytes bounds the size of a part times its depth, since each level reads it again.
	maxRescanBytes = 1 << 20
)

// placesOf returns JSON Pointers to the first changes between two values, or nil if either is not JSON.
func placesOf(base, value []byte) []string {
	compared := jsonscan.Compare(textruns.Strip(base), textruns.Strip(value), jsonscan.MaxDepth)
	if !compared.AreBothValid {
		return nil
	}
	var found places
	found.compare("", compared.Difference)
	return found
}

type places []string

func (p *places) add(place string) {
	if len(*p) < maxPlaces && !slices.Contains(*p, place) {
		*p = append(*p, place)
	}
}

// compare adds the changes at or below a place. A value that does not exist is nil.
func (p *places) compare(place string, d jsonscan.Difference) {
	if depth := strings.Count(place, "/"); depth == maxDepth || depth*max(len(d.Base), len(d.Value)) > maxRescanBytes {
		p.add(place)
		return
	}
	changed, areComparable := changedChildren(d)
	if !areComparable {
		if !isSameString(d.Base, d.Value) {
			p.add(place)
		}
		return
	}
	for _, child := range changed {
		switch below := place + "/" + escape(child.Name); {
		case len(*p) == maxPlaces:
			return
		case len(below) > maxPlaceBytes:
			p.add(place)
		default:
			p.compare(below, child)
		}
	}
}

// changedChildren returns the children in which two objects or arrays differ, sorted by name. It reads the two again
// only if the scan has not found those, as after a member was added.
func changedChildren(d jsonscan.Difference) (changed []jsonscan.Difference, areComparable bool) {
	if d.Children != nil && d.NumChildren <= maxChildren {
		slices.SortFunc(d.Children, func(a, b jsonscan.Difference) int { return strings.Compare(a.Name, b.Name) })
		return d.Children, true
	}
	before, after := childrenOf(d.Base), childrenOf(d.Value)
	areContainers := before != nil && after != nil && d.Base[0] == d.Value[0]
	// After an insertion, all later elements of an array would seem changed.
	hasShifted := areContainers && d.Base[0] == '[' && len(before) != len(after)
	if !areContainers || hasShifted {
		return nil, false
	}
	for _, name := range changedNames(before, after) {
		changed = append(changed, jsonscan.Difference{Base: before[name], Value: after[name], Name: name})
	}
	return changed, true
}

// childrenOf returns the members of an object, or the elements of an array by their indexes. Otherwise it returns nil.
func childrenOf(value []byte) map[string][]byte {
	children := map[string][]byte{}
	switch {
	case bytes.HasPrefix(value, []byte("{")):
		for name, member := range strictjson.Members(value) {
			if len(children) == maxChildren {
				return nil
			}
			children[string(name)] = bytes.TrimSpace(member)
		}
	case bytes.HasPrefix(value, []byte("[")):
		for element := range strictjson.Elements(value) {
			if len(children) == maxChildren {
				return nil
			}
			children[strconv.Itoa(len(children))] = bytes.TrimSpace(element)
		}
	default:
		return nil
	}
	return children
}

func changedNames(before, after map[string][]byte) (names []string) {
	for name, child := range after {
		if !bytes.Equal(before[name], child) {
			names = append(names, name)
		}
	}
	for name := range before {
		if after[name] == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// isSameString recognizes a string that another client has written with other escapes, such as "é" and "\u00e9".
func isSameString(a, b []byte) bool {
	hasEscapes := bytes.Contains(a, []byte(`\u`)) || bytes.Contains(b, []byte(`\u`))
	var x, y string
	return hasEscapes && json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && x == y
}

func escape(name string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1"), "\ufffd")
}

// valueAt returns the value at a JSON Pointer, or nil.
func valueAt(value []byte, place string) []byte {
	for name := range jsontext.Pointer(place).Tokens() {
		value = childrenOf(value)[name]
	}
	return value
}
