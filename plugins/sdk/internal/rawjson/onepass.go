package rawjson

// Decoding in one pass. In WebAssembly, encoding/json spends about a quarter of a microsecond on each byte. This
// decoder fills ordinary structs, slices, maps and scalars itself, and gives any other value to unmarshal.

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// plan says how to decode a type.
type plan struct {
	// kind is Invalid for a type that needs encoding/json.
	kind reflect.Kind
	elem *plan
	// names and fields describe the members of a struct, in the same order.
	names  []string
	fields []fieldPlan
}

type fieldPlan struct {
	index int
	plan  *plan
}

// decoder is a position in valid JSON.
type decoder struct {
	text  string
	at    int
	plans map[reflect.Type]*plan
}

func (d *decoder) planOf(t reflect.Type) *plan {
	if p := d.plans[t]; p != nil {
		return p
	}
	p := &plan{kind: plainKind(t)}
	d.plans[t] = p  // now, because the type may contain itself
	switch p.kind { //nolint:exhaustive // the others are scalars
	case reflect.Pointer, reflect.Slice, reflect.Map:
		p.elem = d.planOf(t.Elem())
	case reflect.Struct:
		if !d.planFields(p, t) {
			p.kind = reflect.Invalid
		}
	}
	return p
}

// plainKind returns Invalid for a type that encoding/json treats specially, and one kind for all sizes of a number.
func plainKind(t reflect.Type) reflect.Kind {
	pointer := reflect.PointerTo(t)
	decodesItself := pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
	switch kind := t.Kind(); {
	case decodesItself, t == reflect.TypeFor[json.Number]():
		return reflect.Invalid
	case kind == reflect.Map && t.Key() != reflect.TypeFor[string]():
		return reflect.Invalid
	case kind >= reflect.Int && kind <= reflect.Int64:
		return reflect.Int
	case kind >= reflect.Uint && kind <= reflect.Uint64:
		return reflect.Uint
	case slices.Contains([]reflect.Kind{reflect.Bool, reflect.Float64, reflect.String, reflect.Pointer, reflect.Slice, reflect.Map, reflect.Struct}, kind):
		return kind
	}
	return reflect.Invalid
}

// planFields reports false for a struct with embedded fields, quoted numbers, or unusual or repeated names.
func (d *decoder) planFields(p *plan, t reflect.Type) bool {
	for i := range t.NumField() {
		field := t.Field(i)
		tag := field.Tag.Get("json")
		if tag == "-" || !field.IsExported() && !field.Anonymous {
			continue
		}
		tagName, options, _ := strings.Cut(tag, ",")
		name := cmp.Or(tagName, field.Name)
		hasOrdinaryName := !strings.ContainsAny(name, "\"'`\\") && !strings.ContainsFunc(name, isUnusual) && !slices.Contains(p.names, name)
		if field.Anonymous || strings.Contains(options, "string") || !hasOrdinaryName {
			return false
		}
		p.names = append(p.names, name)
		p.fields = append(p.fields, fieldPlan{index: i, plan: d.planOf(field.Type)})
	}
	return true
}

func isUnusual(r rune) bool { return r < ' ' || r > '~' }

// decode fills a zero value, and reports whether the JSON fits it.
func (d *decoder) decode(v reflect.Value, p *plan) bool {
	switch first := d.peek(); {
	case p.kind == reflect.Invalid:
		return unmarshal(d.value(), v.Addr().Interface()) == nil
	case first == 'n':
		d.at += len("null")
		return true
	case p.kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return d.decode(v.Elem(), p.elem)
	case first == '{' && p.kind == reflect.Struct:
		return d.decodeStruct(v, p)
	case first == '{' && p.kind == reflect.Map:
		return d.decodeMap(v, p)
	case first == '[' && p.kind == reflect.Slice:
		return d.decodeSlice(v, p)
	}
	text := d.value()
	return setScalar(v, p.kind, text) || unmarshal(text, v.Addr().Interface()) == nil
}

func (d *decoder) decodeStruct(v reflect.Value, p *plan) bool {
	var seen uint64 // a bit for each field, which fields beyond the 64th share with earlier ones
	for d.at++; d.peek() != '}'; {
		i := slices.Index(p.names, d.name())
		if i < 0 {
			d.value()
			continue
		}
		field, bit := v.Field(p.fields[i].index), uint64(1)<<(i%64)
		if seen&bit != 0 {
			field.SetZero()
		}
		seen |= bit
		if !d.decode(field, p.fields[i].plan) {
			return false
		}
	}
	d.at++
	return true
}

func (d *decoder) decodeMap(v reflect.Value, p *plan) bool {
	v.Set(reflect.MakeMap(v.Type()))
	element := reflect.New(v.Type().Elem()).Elem()
	for d.at++; d.peek() != '}'; {
		name := d.name()
		element.SetZero()
		if !utf8.ValidString(name) || !d.decode(element, p.elem) {
			return false
		}
		v.SetMapIndex(reflect.ValueOf(name), element)
	}
	d.at++
	return true
}

func (d *decoder) decodeSlice(v reflect.Value, p *plan) bool {
	v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	count, room := 0, 0
	for d.at++; d.peek() != ']'; count++ {
		if count == room {
			v.Grow(count + 1)
			room = v.Cap()
			v.SetLen(room)
		}
		if !d.decode(v.Index(count), p.elem) {
			return false
		}
	}
	v.SetLen(count)
	d.at++
	return true
}

// setScalar reports false if the text needs encoding/json, or does not fit.
func setScalar(v reflect.Value, kind reflect.Kind, text string) bool {
	switch {
	case kind == reflect.Float64:
		number, ok := shortDecimal(text)
		if !ok {
			var err error
			number, err = strconv.ParseFloat(text, 64)
			ok = err == nil
		}
		v.SetFloat(number)
		return ok
	case kind == reflect.Int:
		number, err := strconv.ParseInt(text, 10, 64)
		v.SetInt(number)
		return err == nil && !v.OverflowInt(number)
	case kind == reflect.Uint:
		number, err := strconv.ParseUint(text, 10, 64)
		v.SetUint(number)
		return err == nil && !v.OverflowUint(number)
	case kind == reflect.Bool:
		v.SetBool(text == "true")
		return text == "true" || text == "false"
	case kind == reflect.String && text[0] == '"':
		v.SetString(text[1 : len(text)-1])
		return strings.IndexByte(text, '\\') < 0 && utf8.ValidString(text)
	}
	return false
}

// shortDecimal parses an unsigned number such as 19.90. Up to 15 digits, and their power of ten, are exact in a float64,
// so their quotient is correctly rounded (Clinger, "How to read floating point numbers accurately", 1990).
func shortDecimal(text string) (float64, bool) {
	if len(text) > 15 {
		return 0, false
	}
	var digits, scale, step int64 = 0, 1, 1
	for i := range len(text) {
		switch c := text[i]; {
		case c == '.':
			step = 10
		case c-'0' > 9:
			return 0, false
		default:
			digits = 10*digits + int64(c-'0')
			scale *= step
		}
	}
	return float64(digits) / float64(scale), true
}

// peek moves to the next value, name or closing bracket, and returns its first byte.
func (d *decoder) peek() byte {
	for isSeparator(d.text[d.at]) {
		d.at++
	}
	return d.text[d.at]
}

// name moves past a member's name, to its value.
func (d *decoder) name() string {
	text, start := d.text, d.at
	end := start + 1
	for text[end] != '"' && text[end] != '\\' {
		end++
	}
	name := text[start+1 : end]
	if text[end] == '"' {
		d.at = end + 1
	} else {
		name = unquote(d.value())
	}
	d.peek()
	return name
}

// value moves past a value, and returns its text.
func (d *decoder) value() string {
	start := d.at
	d.at += valueLength(d.text[start:])
	return d.text[start:d.at]
}
