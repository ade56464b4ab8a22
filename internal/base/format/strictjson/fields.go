package strictjson

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// field is a field of a struct as encoding/json sees it.
type field struct {
	name   string
	typ    reflect.Type
	strict string
	// isQuoted is the option "string" of the json tag.
	isQuoted bool
}

// fieldCache maps a reflect.Type to its []field.
var fieldCache sync.Map //nolint:gochecknoglobals // a cache of what never changes

func fieldsOf(t reflect.Type) []field {
	cached, _ := fieldCache.Load(t)
	fields, ok := cached.([]field)
	if !ok {
		fields = listFields(t, "")
		fieldCache.Store(t, fields)
	}
	return fields
}

// listFields puts a struct's own fields before those of embedded structs, which they hide.
func listFields(t reflect.Type, strict string) []field {
	var own, embedded []field
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		strict := cmp.Or(f.Tag.Get("strict"), strict)
		switch {
		case f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct:
			embedded = append(embedded, listFields(f.Type, strict)...)
		case f.IsExported() && name != "-":
			own = append(own, field{cmp.Or(name, f.Name), f.Type, strict, slices.Contains(strings.Split(options, ","), "string")})
		}
	}
	return append(own, embedded...)
}

// indexOf folds letter case as encoding/json does.
func indexOf(fields []field, name []byte) int {
	if i := slices.IndexFunc(fields, func(f field) bool { return f.name == string(name) }); i >= 0 {
		return i
	}
	return slices.IndexFunc(fields, func(f field) bool { return bytes.EqualFold([]byte(f.name), name) })
}
