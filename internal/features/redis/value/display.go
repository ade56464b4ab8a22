package value

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// Display returns the value as HTTP, Go and the command line show it: a counter as a decimal number,
// a hash as a JSON object and a set as a JSON array. In JSON, bytes that are not UTF-8 become U+FFFD.
func (v *Value) Display() ([]byte, kv.ValueType) {
	switch v.Kind {
	case String:
		if v.text == nil {
			return []byte{}, kv.StringValue
		}
		return v.text, kv.StringValue
	case Counter:
		if v.isSetToZero() {
			return v.Text(), kv.StringValue
		}
		return v.Text(), kv.CounterValue
	case Hash:
		return v.asJSON('{', '}', writeString), kv.HashValue
	case Set:
		return v.asJSON('[', ']', writeString), kv.SetValue
	case Absent, Tombstone:
	}
	return nil, ""
}

// TypeOfMerge returns the type of the latest generation among siblings. A delete counts as a string.
func TypeOfMerge(siblings []Value) kv.ValueType {
	latest := slices.MaxFunc(siblings, compareAge)
	if latest.fields == nil {
		latest = new(Merge(siblings)).asPlain()
	}
	_, valueType := new(Value{Kind: max(latest.Kind, String)}).Display()
	return valueType
}

func (v *Value) asJSON(opening, closing byte, quote func(*bytes.Buffer, *json.Encoder, []byte)) []byte {
	out := bytes.NewBuffer([]byte{opening})
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	write := func(text []byte, separator byte) {
		quote(out, encoder, text)
		out.WriteByte(separator)
	}
	for name, text := range v.Fields() {
		if v.Kind == Hash {
			write(name, ':')
			write(text, ',')
		} else {
			write(name, ',')
		}
	}
	return append(bytes.TrimSuffix(out.Bytes(), []byte{','}), closing)
}

// writeString writes a JSON string through the buffer's encoder.
func writeString(out *bytes.Buffer, encoder *json.Encoder, text []byte) {
	_ = encoder.Encode(string(text)) // a string and a buffer cannot fail
	out.Truncate(out.Len() - len("\n"))
}
