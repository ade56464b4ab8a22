package rawjson

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Decode is like json.Unmarshal, but a member must have the exact name of its field, and a repeated name replaces the
// earlier member whole. An absent value gives the zero value.
func Decode[T any](text string) (T, error) {
	var value T
	if text == "" {
		return value, nil
	}
	d := decoder{text: text, plans: map[reflect.Type]*plan{}}
	if d.decode(reflect.ValueOf(&value).Elem(), d.planOf(reflect.TypeFor[T]())) {
		return value, nil
	}
	var explained T
	err := unmarshal(text, &explained) // its error says where the value does not fit
	return explained, err
}

// unmarshal defines what Decode does. It reads the text several times, and so takes four times as long.
func unmarshal(text string, pointer any) error {
	return json.Unmarshal([]byte(fieldCache{}.known(text, reflect.TypeOf(pointer))), pointer)
}

// MemberNames returns the sorted names that a struct's fields have in JSON. Other types have none.
func MemberNames(t reflect.Type) []string {
	if t = dereference(t); t.Kind() != reflect.Struct {
		return nil
	}
	return slices.Sorted(maps.Keys(fieldsOf(t)))
}

// fieldCache has the types of each struct's fields, by their names in JSON.
type fieldCache map[reflect.Type]map[string]reflect.Type

// known returns text with only the members that t has.
func (c fieldCache) known(text string, t reflect.Type) string {
	if !IsObject(text) && !IsArray(text) {
		return text
	}
	t = dereference(t)
	isStruct := t.Kind() == reflect.Struct
	hasElements := slices.Contains([]reflect.Kind{reflect.Slice, reflect.Array, reflect.Map}, t.Kind())
	decodesItself := reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
	if decodesItself || !isStruct && !hasElements {
		return text
	}
	children := Children(text)
	kept := children[:0]
	for _, child := range children {
		if childType := c.typeOf(t, child.Name); childType != nil {
			child.Text = c.known(child.Text, childType)
			kept = append(kept, child)
		}
	}
	return join(text, kept)
}

// typeOf returns the type of a container's child, or nil if a struct has no such field.
func (c fieldCache) typeOf(container reflect.Type, name string) reflect.Type {
	if container.Kind() != reflect.Struct {
		return container.Elem()
	}
	if c[container] == nil {
		c[container] = fieldsOf(container)
	}
	return c[container][name]
}

// fieldsOf visits embedded structs breadth first, because an outer field hides an inner one.
func fieldsOf(t reflect.Type) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	structs := []reflect.Type{t}
	for next := 0; next < len(structs); next++ {
		for _, field := range reflect.VisibleFields(structs[next]) {
			tag, inner := field.Tag.Get("json"), dereference(field.Type)
			tagName, _, _ := strings.Cut(tag, ",")
			name := cmp.Or(tagName, field.Name)
			embedsStruct := field.Anonymous && inner.Kind() == reflect.Struct
			isIgnored := tag == "-" || !field.IsExported() && !embedsStruct
			switch {
			case isIgnored, len(field.Index) > 1:
				// A promoted field is visited with its own struct.
			case embedsStruct && tagName == "":
				structs = appendOnce(structs, inner)
			case fields[name] == nil:
				fields[name] = field.Type
			}
		}
	}
	return fields
}

func appendOnce(types []reflect.Type, t reflect.Type) []reflect.Type {
	if slices.Contains(types, t) {
		return types
	}
	return append(types, t)
}

func dereference(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// aborted is the value of Abort's panic.
type aborted struct{ err error }

// Abort ends the rule or check that has asked for a value which cannot be decoded. If that went on with a zero value,
// it could accept a write by mistake, or trap on a nil pointer.
func Abort(err error) { panic(aborted{err}) }

// Recover stores the error of Abort. It must be deferred. Other panics continue.
func Recover(err *error) {
	switch p := recover().(type) {
	case nil:
		// The function has returned.
	case aborted:
		*err = p.err
	default:
		panic(p)
	}
}
