package history

// kvnode/yjs stores rich text as an object with one member for each update. Removing such a member would also hide its
// author's later typing, and every open page would save it again. So an edit that adds one cannot be undone.

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"regexp"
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
		if !isInBase[string(member[1])] && isYjsUpdate(member[2]) {
			return true
		}
	}
	return false
}

func hasYjsUpdate(value []byte) bool { return addsYjsUpdate(nil, value) }

// isYjsUpdate recognizes an update by its start: two counts, and then a client's random ID of 32 bits.
func isYjsUpdate(encoded []byte) bool {
	const minClientID = 1 << 14
	rest, err := base64.StdEncoding.AppendDecode(nil, encoded)
	if err != nil {
		return false
	}
	var numbers [3]uint64
	for i := range numbers {
		var size int
		if numbers[i], size = binary.Uvarint(rest); size <= 0 {
			return false
		}
		rest = rest[size:]
	}
	hasClientID := numbers[2] >= minClientID && numbers[2] <= math.MaxUint32
	return hasClientID && max(numbers[0], numbers[1]) < uint64(len(rest))
}
