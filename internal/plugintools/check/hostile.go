package check

import (
	"bytes"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/plugins"
)

// maxHostile is the size of the largest hostile values, in bytes. Any client can write values this
// large.
const maxHostile = 16 << 10

// edgeCases returns values that are known to break parsers. Each of them is tried.
func (g *generator) edgeCases() [][]byte {
	texts := []string{
		"", "\x00", "\xff\xfe", "\ufeff{}", "null", "true", "[]", "{}", `""`, `"`, "-", "-0", "NaN", "1e999999", "-1e-999999",
		"9223372036854775808", "-9223372036854775809", "18446744073709551616", strings.Repeat("9", 400), "0." + strings.Repeat("3", 400),
		`"\ud800"`, `"\u0000"`, `{"":0}`, `{"a":1,"a":2}`, `{"__proto__":{"a":1}}`, "[1,]", "{\"a\":1}\x00", "\n", "\r\n\t ", ",", ",,,",
		strings.Repeat("[", maxHostile), strings.Repeat("[", 2000) + strings.Repeat("]", 2000),
		strings.Repeat(`{"a":`, 2000) + "1" + strings.Repeat("}", 2000), strings.Repeat("\n", maxHostile), strings.Repeat(",", maxHostile),
		strings.Repeat("\x00", maxHostile), strings.Repeat("a", maxHostile), strings.Repeat("\xff", maxHostile), `"` + strings.Repeat("\\", maxHostile),
	}
	values := make([][]byte, len(texts), len(texts)+1)
	for i, text := range texts {
		values[i] = []byte(text)
	}
	return append(values, g.bytes(maxHostile))
}

// bytes returns n random bytes.
func (g *generator) bytes(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(g.Uint32())
	}
	return b
}

// hostile returns noise, or a corrupted ordinary value.
func (g *generator) hostile() []byte {
	value := g.value()
	if document, ok := documentOf(value); ok && g.oneIn(2) {
		return encode(g.confuseType(document))
	}
	switch g.IntN(5) {
	case 0:
		return g.bytes(g.IntN(64))
	case 1:
		return value[:g.IntN(len(value)+1)]
	case 2:
		return bytes.Repeat(value, 1+g.IntN(1+maxHostile/(64+len(value))))
	case 3:
		return slices.Insert(bytes.Clone(value), g.IntN(len(value)+1), g.bytes(1+g.IntN(4))...)
	default:
		value = bytes.Clone(value)
		if len(value) > 0 {
			value[g.IntN(len(value))] ^= 1 << g.IntN(8)
		}
		return value
	}
}

// strangeValues returns JSON values of every type.
func strangeValues() []any {
	return []any{
		nil, true, "", "x",
		[]any{},
		map[string]any{},
		[]any{nil},
		json.Number("1e400"), json.Number("-1"), json.Number("0.5"),
		json.Number("99999999999999999999"), strings.Repeat("long", 256),
	}
}

// confuseType replaces a random part of a document with a value of an unexpected type.
func (g *generator) confuseType(part any) any {
	switch part := part.(type) {
	case map[string]any:
		if names := sortedNames(part); len(names) > 0 && !g.oneIn(4) {
			name := pick(g.Rand, names)
			part = maps.Clone(part)
			part[name] = g.confuseType(part[name])
			return part
		}
	case []any:
		if len(part) > 0 && !g.oneIn(4) {
			at := g.IntN(len(part))
			part = slices.Clone(part)
			part[at] = g.confuseType(part[at])
			return part
		}
	}
	return pick(g.Rand, strangeValues())
}

// large yields conflicts of two values, from 1 KiB to 1 MiB or the declared largest value, in steps of four.
// The key is marked as new, so that handlers which refuse an unknown base still merge them.
func large(k *checker, g *generator) iter.Seq[plugins.Input] {
	largest := 1 << 20
	if k.declared != nil && k.declared.MaxValueBytes > 0 {
		largest = min(largest, k.declared.MaxValueBytes)
	}
	return func(yield func(plugins.Input) bool) {
		for size := 1 << 10; size <= largest; size *= 4 {
			in := g.conflict(2)
			in.New = true
			in.Versions[0].Value, in.Versions[1].Value = g.grown(size, 0), g.grown(size, 1)
			if !yield(in) {
				return
			}
		}
	}
}

// grown returns a value of about size bytes that resembles the corpus. It takes the first of these
// forms that the corpus allows: a long array, an object with many fields, a long list, a long word.
// The value's parts are distinct. side is 0 or 1, and the values of the two sides share half of
// their parts.
func (g *generator) grown(size, side int) []byte {
	for _, grow := range []func(part any, size, side int) (any, bool){lengthen, widen} {
		for _, value := range g.corpus.values {
			document, _ := documentOf(value)
			if large, found := grow(document, size, side); found {
				return encode(large)
			}
		}
	}
	for i := range len(separators) {
		if words := g.corpus.words[separators[i]]; len(words) > 0 {
			return []byte(strings.Join(numbered(words[0], size, side), separators[i:i+1]))
		}
	}
	return bytes.Repeat([]byte{'a' + byte(side)}, size)
}

// numbered returns distinct words of about size bytes in total.
func numbered(word string, size, side int) []string {
	var words []string
	for n := 0; n < size; n += len(words[len(words)-1]) + 1 {
		words = append(words, word+serial(len(words), side))
	}
	return words
}

// serial returns the label of part i of one side. Even parts have the same label on both sides.
func serial(i, side int) string {
	return strconv.Itoa(10*i + side*(i%2))
}

// lengthen extends the first non-empty array in a document.
func lengthen(part any, size, side int) (any, bool) {
	switch part := part.(type) {
	case map[string]any:
		for _, name := range sortedNames(part) {
			if long, ok := lengthen(part[name], size, side); ok {
				part[name] = long
				return part, true
			}
		}
	case []any:
		if len(part) == 0 {
			return nil, false
		}
		return labelledCopies(part[0], size, side), true
	}
	return nil, false
}

// labelledCopies returns an array of about size bytes, of copies of element with a label each. It
// fills in a template, because encoding up to half a million copies would take most of a check.
func labelledCopies(element any, size, side int) json.RawMessage {
	pieces := splitAtLabels(element)
	array := []byte{'['}
	for i := 0; len(array) <= size; i++ {
		array = append(array, pieces[0]...)
		for _, piece := range pieces[1:] {
			array = append(append(array, serial(i, side)...), piece...)
		}
		array = append(array, ',')
	}
	array[len(array)-1] = ']'
	return array
}

// splitAtLabels returns the JSON of part, split at the places where labelled puts a label.
func splitAtLabels(part any) (pieces [][]byte) {
	one, other := encode(labelled(part, "0")), encode(labelled(part, "1"))
	from := 0
	for i := range one {
		if one[i] != other[i] {
			pieces, from = append(pieces, one[from:i]), i+1
		}
	}
	return append(pieces, one[from:])
}

// widen adds fields to a non-empty object.
func widen(part any, size, side int) (any, bool) {
	object, ok := part.(map[string]any)
	names := sortedNames(object)
	if !ok || len(names) == 0 {
		return nil, false
	}
	for i, n := 0, len(encode(object)); n < size; i++ {
		name, label := names[i%len(names)], serial(i, side)
		value := labelled(object[name], label)
		object[name+label] = value
		n += len(encode(value)) + len(name+label) + len(`"":,`)
	}
	return object, true
}

// labelled returns a copy of part with label appended to its strings.
func labelled(part any, label string) any {
	switch part := part.(type) {
	case string:
		return part + label
	case map[string]any:
		part = maps.Clone(part)
		for name := range part {
			part[name] = labelled(part[name], label)
		}
		return part
	default:
		return part
	}
}
