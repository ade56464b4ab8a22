package catalogue

import (
	"bytes"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// A record is a CBOR array, and earlier releases refuse one with an additional element. A field that
// is added to a record therefore comes last, and is left out while it and all later ones have their
// zero values. Such a record keeps the bytes, and so the hash, that it has always had. The field is set
// only once all members understand it. The same holds for the limits per byte, which earlier releases
// would skip.

//nolint:gochecknoglobals // immutable, and the methods that package cbor calls cannot be given one.
var codec = record.NewCodec()

// The heads of the arrays with all fields, the numbers of optional fields, and the encodings of their zero
// values.
const (
	fullHandler, optionalInHandler = byte(record.Array) + 11, 2
	fullPlugin, optionalInPlugin   = byte(record.Array) + 13, 2

	fullQuarantine, optionalInQuarantine = byte(record.Array) + 11, 1

	emptyText  = byte(record.Text)
	falseValue = 0xf4
	trueValue  = 0xf5
)

// encodeOptional encodes fields without the last ones, whose zero values have one byte each.
func encodeOptional(fields any, omitted int) []byte {
	b := codec.Encode(fields)
	b[0] -= byte(omitted)
	return b[:len(b)-omitted]
}

func decodeOptional[T any](b []byte, full, optional, zero byte) (T, error) {
	if len(b) > 0 && b[0] < full && b[0] >= full-optional {
		b = slices.Concat([]byte{full}, b[1:], bytes.Repeat([]byte{zero}, int(full-b[0])))
	}
	return record.Decode[T](codec, b)
}

// encodeWithCheck encodes all fields, followed by checksWrites, which package cbor cannot see. Level 16 has added it.
func encodeWithCheck(fields any) []byte {
	b := codec.Encode(fields)
	b[0]++
	return append(b, trueValue)
}

// cutCheck reverses encodeWithCheck.
func cutCheck(b []byte, full byte) (fields []byte, checksWrites bool) {
	if len(b) < 2 || b[0] != full+1 || b[len(b)-1] != trueValue {
		return b, false
	}
	return slices.Concat([]byte{full}, b[1:len(b)-1]), true
}

// encodeWithRemovals encodes all fields of a handler, followed by checksWrites and removalsWin. Level 17 has added that.
func encodeWithRemovals(h Handler) []byte {
	b := codec.Encode(handlerFields(h))
	b[0] += 2
	if h.checksWrites {
		return append(b, trueValue, trueValue)
	}
	return append(b, falseValue, trueValue)
}

// cutRemovals reverses encodeWithRemovals, but leaves a check that is set to cutCheck.
func cutRemovals(b []byte) (fields []byte, removalsWin bool) {
	switch {
	case len(b) < 3 || b[0] != fullHandler+2 || b[len(b)-1] != trueValue:
		return b, false
	case b[len(b)-2] == falseValue:
		return slices.Concat([]byte{fullHandler}, b[1:len(b)-2]), true
	}
	return slices.Concat([]byte{fullHandler + 1}, b[1:len(b)-1]), true
}

// The same fields without the methods.
type (
	handlerFields    Handler
	pluginFields     Plugin
	quarantineFields Quarantine
)

// MarshalCBOR implements cbor.Marshaler.
func (h Handler) MarshalCBOR() ([]byte, error) {
	omitted := 0
	switch {
	case h.removalsWin:
		return encodeWithRemovals(h), nil
	case h.checksWrites:
		return encodeWithCheck(handlerFields(h)), nil
	case h.Config != "":
	case h.Merge != "":
		omitted = 1
	default:
		omitted = optionalInHandler
	}
	return encodeOptional(handlerFields(h), omitted), nil
}

// UnmarshalCBOR implements cbor.Unmarshaler.
func (h *Handler) UnmarshalCBOR(b []byte) error {
	b, removalsWin := cutRemovals(b)
	b, checksWrites := cutCheck(b, fullHandler)
	fields, err := decodeOptional[handlerFields](b, fullHandler, optionalInHandler, emptyText)
	*h = Handler(fields)
	h.checksWrites = checksWrites
	h.removalsWin = removalsWin
	return err
}

// MarshalCBOR implements cbor.Marshaler.
func (p Plugin) MarshalCBOR() ([]byte, error) {
	omitted := 0
	switch {
	case p.checksWrites:
		return encodeWithCheck(pluginFields(p)), nil
	case p.Standby:
	case p.ThreeWay:
		omitted = 1
	default:
		omitted = optionalInPlugin
	}
	return encodeOptional(pluginFields(p), omitted), nil
}

// UnmarshalCBOR implements cbor.Unmarshaler.
func (p *Plugin) UnmarshalCBOR(b []byte) error {
	b, checksWrites := cutCheck(b, fullPlugin)
	fields, err := decodeOptional[pluginFields](b, fullPlugin, optionalInPlugin, falseValue)
	*p = Plugin(fields)
	p.checksWrites = checksWrites
	return err
}

// MarshalCBOR implements cbor.Marshaler.
func (q Quarantine) MarshalCBOR() ([]byte, error) {
	omitted := 0
	if q.EndUser == "" {
		omitted = optionalInQuarantine
	}
	return encodeOptional(quarantineFields(q), omitted), nil
}

// UnmarshalCBOR implements cbor.Unmarshaler.
func (q *Quarantine) UnmarshalCBOR(b []byte) error {
	fields, err := decodeOptional[quarantineFields](b, fullQuarantine, optionalInQuarantine, emptyText)
	*q = Quarantine(fields)
	return err
}

// WithoutAdditions returns the record with only the fields that levels before 13 know.
func (h Handler) WithoutAdditions() Handler {
	h.Merge, h.Config, h.Limits.FuelPerByte, h.Limits.MemoryPerByte = "", "", 0, 0
	return h
}

// WithoutAdditions returns the record with only the fields that levels before 13 know.
func (p Plugin) WithoutAdditions() Plugin {
	p.ThreeWay, p.Standby, p.Limits.FuelPerByte, p.Limits.MemoryPerByte = false, false, 0, 0
	return p
}

// HasAdditions reports whether some version of a catalogue key has a field that levels before 13 do not
// know. Quarantines get theirs from such a record.
func HasAdditions(key string, versions []replica.Version) bool {
	has := func(h Handler) bool { return h != h.WithoutAdditions() }
	return slices.ContainsFunc(versions, func(v replica.Version) bool {
		switch {
		case strings.HasPrefix(key, KeyPlugin):
			p, err := record.Decode[Plugin](codec, v.Value)
			return err == nil && (p.ThreeWay || p.Standby || p.Limits != p.WithoutAdditions().Limits)
		case strings.HasPrefix(key, KeyHandler):
			h, err := record.Decode[Handlers](codec, v.Value)
			return err == nil && (has(h.Active) || slices.ContainsFunc(h.Earlier, has))
		case strings.HasPrefix(key, KeyShadow):
			h, err := record.Decode[Handler](codec, v.Value)
			return err == nil && has(h)
		}
		return false
	})
}
