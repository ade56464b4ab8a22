package value

// Whole values.
//
// A handler or a person can decide a conflict by giving the whole value, as reads show it. Such a verdict
// has neither a type nor the metadata by which values merge, and gets them in two steps:
//
//  1. ParseVerdict chooses one of the types of the sides. Its result is a bare value, which is enough for
//     the next call of a handler.
//  2. Rebase turns the last result into a change of the siblings, so that it merges with a later one
//     like any write. It depends only on its arguments, so nodes that store the same verdict
//     concurrently store the same bytes.

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/kv"
)

// maxCounterDigits is more than the largest float of Redis has.
const maxCounterDigits = 5000

var errNotNumber = errors.New("a counter is a decimal number")

// HandlerKey returns the key that a handler of whole values gets. types are those of its versions and
// then of the base, if there is one, and are empty for a delete. Unless all values are strings, a zero
// byte and the list of types follow the key.
func HandlerKey(key string, types ...kv.ValueType) string {
	if !slices.ContainsFunc(types, func(t kv.ValueType) bool { return t != "" && t != kv.StringValue }) {
		return key
	}
	names := make([]string, len(types))
	for i, t := range types {
		names[i] = cmp.Or(string(t), "none")
	}
	return key + "\x00" + strings.Join(names, ",")
}

// Whole is Display for a handler: it loses no bytes (see whole_json.go), and returns nothing for a value
// that does not exist.
func (v *Value) Whole() ([]byte, kv.ValueType) {
	switch {
	case !v.Exists():
		return nil, ""
	case v.Kind == Hash:
		return v.asJSON('{', '}', writeExactly), kv.HashValue
	case v.Kind == Set:
		return v.asJSON('[', ']', writeExactly), kv.SetValue
	}
	return v.Display()
}

// ParseWhole is the inverse of Whole, except that its result is bare: it must not be merged or stored.
func ParseWhole(text []byte, valueType kv.ValueType) (Value, error) {
	switch valueType {
	case kv.HashValue:
		return parseCollection(text, Hash)
	case kv.SetValue:
		return parseCollection(text, Set)
	case kv.CounterValue:
		return parseCounter(text)
	case kv.StringValue:
		return NewString(text), nil
	}
	return Deleted(), nil
}

// parseCounter accepts only the form in which a counter is shown.
func parseCounter(text []byte) (Value, error) {
	if n, ok := resp.ParseInt(text); ok {
		return Value{Kind: Counter, lines: []line{setLine(0, n)}}, nil
	}
	integer, fraction, _ := strings.Cut(string(text[:min(len(text), maxCounterDigits)]), ".")
	units, ok := new(big.Int).SetString(integer+fraction+strings.Repeat("0", max(decimalPlaces-len(fraction), 0)), 10)
	if !ok || !bytes.Equal(newDecimal(units).text(), text) {
		return Value{}, errNotNumber
	}
	return Value{Kind: Counter, lines: []line{decimalSetLine(0, newDecimal(units))}}, nil
}

// ParseVerdict returns the bare value that a verdict on some sides, oldest first, stands for. One that
// equals a side has the type of that side. Any other has the first of the sides' types that it fits, in the
// order hash, set, counter, string. Redis clients see a counter as a string, so it can also become one.
func ParseVerdict(text []byte, sides []Value) (Value, error) {
	has := map[kv.ValueType]bool{}
	for i := range slices.Backward(sides) {
		shown, valueType := sides[i].Whole()
		if valueType != "" && bytes.Equal(shown, text) {
			return ParseWhole(text, valueType)
		}
		has[valueType] = true
	}
	var why error
	for _, valueType := range []kv.ValueType{kv.HashValue, kv.SetValue, kv.CounterValue} {
		if !has[valueType] {
			continue
		}
		v, err := ParseWhole(text, valueType)
		if v.hasDecimals() && !slices.ContainsFunc(sides, func(s Value) bool { return s.hasDecimals() }) {
			continue // some member may be unable to read it
		}
		if err == nil {
			return v, checkNoBytesAreLost(&v, sides)
		}
		why = cmp.Or(why, err)
	}
	if why == nil || has[kv.StringValue] || has[kv.CounterValue] {
		return NewString(text), nil
	}
	return Value{}, fmt.Errorf("%w, not %.40q", why, text)
}

// Contending returns the indexes of the siblings that a verdict is about. It leaves out those that had
// expired before the key was created again.
func Contending(siblings []Value) (indexes []int) {
	latest := slices.MaxFunc(siblings, compareAge)
	for i := range siblings {
		if !siblings[i].hasExpiredBefore(&latest) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// existing returns the contending siblings that have a value.
func existing(siblings []Value) (out []Value) {
	for _, i := range Contending(siblings) {
		if siblings[i].Exists() {
			out = append(out, siblings[i])
		}
	}
	return out
}

// NeedsWholeHandler reports whether a handler of whole values has anything to decide.
func NeedsWholeHandler(siblings []Value) bool {
	return len(siblings) > 1 && len(Contending(siblings)) > 1 && len(existing(siblings)) > 0
}

// Newest returns the last sibling that has a value, with the expiry time that any verdict would get. Unlike
// Merge, it never combines what a handler would have kept apart.
func Newest(siblings []Value) Value {
	sides := existing(siblings)
	if len(sides) == 0 {
		return Merge(siblings)
	}
	newest := sides[len(sides)-1]
	newest.Expires = latestExpiry(sides)
	return newest
}

// Rebase returns a verdict as the value that replaces the siblings, and lives as long as the longest-lived
// of them. A hash or set is their built-in merge with the necessary HSETs and HDELs, so a late sibling adds
// only its own changes. Anything else that differs from that merge is a SET or DEL.
func Rebase(verdict Value, siblings []Value) Value {
	out := Merge(siblings)
	shown, _ := verdict.Whole()
	bare, notNumber := parseCounter(shown)
	by := Author{Origin: mergeWriters(collectionsOf(siblings)).authorOf([]Value{NewString(shown)}).Origin, Stamp: lastChange(siblings) + 1}
	switch {
	case !verdict.Exists():
		out = Deleted()
		out.stampIfNew(by.Stamp)
		return out
	case verdict.fields != nil:
		if out.Kind != verdict.Kind || !out.Exists() {
			out = Value{Kind: verdict.Kind, Created: by.Stamp, Cleared: by.Stamp, fields: &collection{}}
		}
		out.assignFields(by, &verdict)
	case verdict.Kind == Counter && out.Kind == Counter && bytes.Equal(out.Text(), shown):
	case verdict.Kind == Counter && notNumber == nil:
		set := decimalSetLine(by.Stamp, bare.lines[0].decimal)
		set.sum = bare.lines[0].sum
		out = Value{Kind: Counter, Created: by.Stamp, Cleared: by.Stamp, lines: []line{set}}
	default:
		out = NewString(shown)
		out.stampIfNew(by.Stamp)
	}
	out.Expires = latestExpiry(existing(siblings))
	return out
}

// assignFields makes the fields equal to those of another collection. It also writes those that have
// concurrent strings, or a handler would be asked about them again.
func (v *Value) assignFields(by Author, wanted *Value) {
	generation := v.generation()
	var removed [][]byte
	for name := range v.Fields() {
		if wanted.fields.find(name) == nil {
			removed = append(removed, name)
		}
	}
	for _, name := range removed {
		v.RemoveField(name)
	}
	for name, text := range wanted.Fields() {
		field := v.Field(name)
		isContested := field.Kind == String && v.Kind == Hash && len(v.fields.decodeField(v.fields.find(name), nil)) > 1
		if !field.Exists() || !bytes.Equal(field.Text(), text) || isContested {
			v.writeField(by, generation, name, NewString(text))
		}
	}
}

func collectionsOf(values []Value) []Value {
	return slices.DeleteFunc(slices.Clone(values), func(v Value) bool { return v.fields == nil })
}

// lastChange returns the latest timestamp in any of the values.
func lastChange(values []Value) (last clock.Timestamp) {
	for _, v := range values {
		last = max(last, v.Created, v.history.orEmpty().deleted)
		for w := range v.writers {
			last = max(last, w.last)
		}
	}
	return last
}
