package jsonedit

import (
	"cmp"
	"encoding/json"
	"reflect"
	"strings"
)

// These functions follow a Go type into a document. Where they cannot, they return the type any.

func indirect(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

func elementType(t reflect.Type) reflect.Type {
	t = indirect(t)
	if kind := t.Kind(); kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map {
		return t.Elem()
	}
	return reflect.TypeFor[any]()
}

func memberType(t reflect.Type, name string) reflect.Type {
	for _, f := range fieldsOf(t) {
		if f.IsExported() && nameOf(f) == name {
			return f.Type
		}
	}
	return reflect.PointerTo(elementType(t)) // the entry of a map can be absent, as a pointer can be nil
}

// idName returns the name of the member that identifies an element of the type.
func idName(t reflect.Type) string {
	name := "id"
	for _, f := range fieldsOf(t) {
		if f.Tag.Get("kvnode") == "id" {
			return nameOf(f)
		}
		if f.Name == "ID" || strings.EqualFold(nameOf(f), "id") {
			name = nameOf(f)
		}
	}
	return name
}

func fieldsOf(t reflect.Type) []reflect.StructField {
	if indirect(t).Kind() != reflect.Struct {
		return nil
	}
	return reflect.VisibleFields(indirect(t))
}

func nameOf(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return cmp.Or(name, f.Name)
}

func encodesItself(t reflect.Type) bool {
	return reflect.PointerTo(indirect(t)).Implements(reflect.TypeFor[json.Marshaler]())
}

// zeroOf returns the encoding of a type's zero value. It is nil if the type has methods for JSON, which
// may not expect a zero value or missing members.
func zeroOf(t reflect.Type) []byte {
	zero := reflect.New(indirect(t)).Interface()
	if _, decodesItself := zero.(json.Unmarshaler); decodesItself || encodesItself(t) {
		return nil
	}
	text, _ := encode(zero) // nil after an error
	return text
}
