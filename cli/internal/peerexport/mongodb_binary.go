package peerexport

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

const (
	// uuidSubtype marks a UUID in the standard order of bytes. With the older subtype 3, the order depends on the driver
	// that wrote it, so its text cannot be known.
	uuidSubtype = 4
	uuidBytes   = 16
)

// binary is a value of MongoDB's type BinData.
type binary struct {
	data    []byte
	subtype byte
}

// binaryOf decodes {"$binary":{"base64":B,"subType":T}}, version 1's {"$binary":B,"$type":T}, and {"$uuid":HEX}.
func binaryOf(object []byte) (b binary, ok bool) {
	name, inner := soleMember(object)
	if name == "$uuid" {
		text, _ := stringOf(inner)
		data, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		return binary{data: data, subtype: uuidSubtype}, err == nil && len(data) == uuidBytes
	}
	encoded, kind := pairOf(object, "$binary", "$type")
	if name == "$binary" {
		encoded, kind = pairOf(inner, "base64", "subType")
	}
	text, isString := stringOf(encoded)
	data, dataErr := base64.StdEncoding.DecodeString(text)
	base := 10 // some drivers write the subtype as a number
	if _, isHex := stringOf(kind); isHex {
		base = 16
	}
	subtype, subtypeErr := strconv.ParseUint(unquoted(kind), base, 8)
	return binary{data: data, subtype: byte(subtype)}, isString && dataErr == nil && subtypeErr == nil
}

func (b binary) isUUID() bool { return b.subtype == uuidSubtype && len(b.data) == uuidBytes }

// uuidJSON returns the usual text of a UUID as a JSON string.
func (b binary) uuidJSON() []byte {
	d := b.data
	return fmt.Appendf(nil, `"%x-%x-%x-%x-%x"`, d[:4], d[4:6], d[6:8], d[8:10], d[10:])
}

// canonicalJSON returns the value as version 2 of Extended JSON writes it.
func (b binary) canonicalJSON() []byte {
	return fmt.Appendf(nil, `{"$binary":{"base64":%q,"subType":"%02x"}}`, base64.StdEncoding.EncodeToString(b.data), b.subtype)
}
