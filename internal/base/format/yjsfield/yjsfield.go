// Package yjsfield recognizes the rich text of kvnode/yjs in a document. That is an object with one member for each update
// of Yjs. Clients add and remove members, but never change one.
package yjsfield

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"math"
)

// A member's name has 64 bits in hexadecimal. That of the first content lacks its leading zeros.
const minNameBytes, nameBytes = 10, 16

// HasForm reports whether a member of an object has the name and the type of an update. value is its JSON.
func HasForm(name, value []byte) bool { return isName(name) && bytes.HasPrefix(value, []byte(`"`)) }

func isName(name []byte) bool {
	return len(name) >= minNameBytes && len(name) <= nameBytes && len(bytes.Trim(name, "0123456789abcdef")) == 0
}

// IsLaterName reports whether a name is that of an update after the first content.
func IsLaterName(name string) bool { return len(name) == nameBytes && isName([]byte(name)) }

// IsIn reports whether a document without white space has an update.
func IsIn(document []byte) bool {
	for {
		before, after, found := bytes.Cut(document, []byte(`":"`))
		if !found {
			return false
		}
		if name := before[max(len(before)-nameBytes, 0):]; isName(name) {
			if encoded, _, _ := bytes.Cut(after, []byte(`"`)); IsUpdate(encoded) {
				return true
			}
		}
		document = after
	}
}

// IsUpdate recognizes an update in base64 by its start: two counts, and then a client's random ID of 32 bits.
func IsUpdate(encoded []byte) bool {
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
