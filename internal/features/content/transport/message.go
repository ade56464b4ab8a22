package transport

import (
	"encoding/binary"
)

// A message is the version and the kind in one byte each, the number of the call in eight, the
// number of the attempt and the length of the fields in four each, the fields as a CBOR map, and the
// data of a chunk. Numbers are big-endian. A receiver ignores fields that it does not know.
const (
	version     = 1
	headerBytes = 1 + 1 + 8 + 4 + 4
)

type kind byte

const (
	kindRequest  kind = 1
	kindResponse kind = 2
	// kindProbe asks whether a request is being served, and kindUnknown answers that it is not.
	kindProbe   kind = 3
	kindUnknown kind = 4
)

type message struct {
	kind         kind
	call         uint64
	attempt      uint32
	fields, data []byte
}

func (m message) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, version, byte(m.kind)), m.call)
	b = binary.BigEndian.AppendUint32(b, m.attempt)
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.fields)))
	return append(append(b, m.fields...), m.data...)
}

// parseMessage decodes a payload. The result shares its bytes.
func parseMessage(b []byte) (message, bool) {
	if len(b) < headerBytes || b[0] != version {
		return message{}, false
	}
	size, rest := binary.BigEndian.Uint32(b[14:]), b[headerBytes:]
	if uint64(size) > uint64(len(rest)) {
		return message{}, false
	}
	return message{
		kind: kind(b[1]), call: binary.BigEndian.Uint64(b[2:]), attempt: binary.BigEndian.Uint32(b[10:]),
		fields: rest[:size], data: rest[size:],
	}, true
}
