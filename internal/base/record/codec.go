// Package record encodes structs as deterministic CBOR (RFC 8949, section 4.2), so that equal
// values have equal bytes. The engine uses it for the messages between nodes and for stored
// records.
//
// [Codec] works by reflection. [Kind] and [Items] write and read the same format by hand, for hot
// paths.
package record

import (
	"github.com/fxamacker/cbor/v2"
)

// Codec encodes deterministically, and decodes with limits on size and nesting.
type Codec struct {
	enc cbor.EncMode
	dec cbor.DecMode
}

// NewCodec returns a codec. All codecs are equivalent.
func NewCodec() Codec {
	enc, err := cbor.CoreDetEncOptions().EncMode()
	if err != nil {
		panic("record: cbor encoding options: " + err.Error())
	}
	dec, err := cbor.DecOptions{
		DupMapKey:        cbor.DupMapKeyEnforcedAPF,
		MaxNestedLevels:  8,
		MaxArrayElements: 1 << 20,
		MaxMapPairs:      1 << 16,
		IndefLength:      cbor.IndefLengthForbidden,
		TagsMd:           cbor.TagsForbidden,
	}.DecMode()
	if err != nil {
		panic("record: cbor decoding options: " + err.Error())
	}
	return Codec{enc: enc, dec: dec}
}

// Encode encodes a plain struct. It panics if v cannot be encoded.
func (c Codec) Encode(v any) []byte {
	b, err := c.enc.Marshal(v)
	if err != nil {
		panic("record: encode " + err.Error())
	}
	return b
}

// Decode decodes the output of Encode. It is safe for untrusted input.
func Decode[T any](c Codec, b []byte) (v T, err error) {
	err = c.dec.Unmarshal(b, &v)
	return v, err
}
