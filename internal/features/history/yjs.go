package history

// kvnode/yjs stores rich text as an object with one member for each update. Removing such a member would also hide its
// author's later typing, and every open page would save it again. So an edit that adds one cannot be undone.

import (
	"bytes"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/yjsfield"
)

// yjsMember matches the name of such a member, and its value.
var yjsMember = regexp.MustCompile(`"([0-9a-f]{16})":\s*"([A-Za-z0-9+/]+=*)"`)

// addsYjsUpdate reports whether a value has an update that its base lacks.
func addsYjsUpdate(base, value []byte) bool {
	isInBase := map[string]bool{}
	for _, member := range yjsMember.FindAllSubmatch(base, -1) {
		isInBase[string(member[1])] = true
	}
	for _, member := range yjsMember.FindAllSubmatch(value, -1) {
		if !isInBase[string(member[1])] && yjsfield.IsUpdate(member[2]) {
			return true
		}
	}
	return false
}

func hasYjsUpdate(value []byte) bool { return addsYjsUpdate(nil, value) }

// keepTyping adds the updates that readers see to the fields of a restored value, and lists those fields.
func (p *places) keepTyping(place string, restored, shown []byte) []byte {
	if !addsYjsUpdate(restored, shown) {
		return restored
	}
	members, shownMembers := membersOf(restored), membersOf(shown)
	switch {
	case members == nil && !hasYjsUpdate(restored), members != nil && !isObject(shown):
		return restored // the user has replaced it with something else
	case members == nil, shownMembers == nil, strings.Count(place, "/") == maxDepth:
		p.add(place) // the elements of an array may have moved, so it stays whole
		return shown
	}
	for _, name := range changedNames(members, shownMembers) {
		switch value := shownMembers[name]; {
		case members[name] != nil:
			members[name] = p.keepTyping(place+"/"+escape(name), members[name], value)
		case value[0] == '"' && hasYjsUpdate(encodeMember(name, value)):
			members[name] = value
			p.add(place)
		}
	}
	var encoded [][]byte
	for _, name := range slices.Sorted(maps.Keys(members)) {
		encoded = append(encoded, encodeMember(name, members[name]))
	}
	return slices.Concat([]byte("{"), bytes.Join(encoded, []byte(",")), []byte("}"))
}

func isObject(value []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(value), []byte("{")) && json.Valid(value)
}

// membersOf is childrenOf for objects only.
func membersOf(value []byte) map[string][]byte {
	if !isObject(value) {
		return nil
	}
	return childrenOf(bytes.TrimSpace(value))
}

func encodeMember(name string, value []byte) []byte {
	quoted, _ := json.Marshal(name) // a string cannot fail
	return slices.Concat(quoted, []byte(":"), value)
}
