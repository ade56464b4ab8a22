// Package jsonedit changes a JSON document through a Go type that knows only some of its members.
//
// Decoding into a struct and encoding it again drops the members that the struct lacks, and adds those
// that the document lacks. So [Apply] encodes the Go value twice, before and after the caller changes
// it, and makes only the difference between the two to the stored text. Whatever is equal in both keeps
// its stored bytes. Members correspond by name. Elements have none, so elements.go works out which
// stored element each new one comes from.
package jsonedit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/strictjson"
)

// Apply decodes a document into a T, calls change, and returns the document with those changes. A nil
// document stands for one that does not exist yet. An error of change is returned as it is.
func Apply[T any](document []byte, change func(*T) error) ([]byte, error) {
	value := new(T)
	return apply(document, value, func() error { return change(value) })
}

func apply(document []byte, pointer any, change func() error) ([]byte, error) {
	t := reflect.TypeOf(pointer).Elem()
	if document != nil {
		if err := decode(document, pointer); err != nil {
			return nil, fmt.Errorf("decode the value as %s: %w", t, err)
		}
	}
	before, err := encode(pointer)
	if err != nil {
		return nil, err
	}
	if err := change(); err != nil {
		return nil, err
	}
	after, err := encode(pointer)
	switch {
	case err != nil:
		return nil, err
	case document != nil && bytes.Equal(before, after):
		return document, nil
	}
	result := edit{t: t, stored: bytes.TrimSpace(document), before: before, after: after}.result()
	if !reflect.DeepEqual(readAs(t, result), readAs(t, after)) {
		return nil, fmt.Errorf("the change cannot be applied, because %s encodes the value in another shape than it is stored in: "+
			"use a type without its own MarshalJSON", t)
	}
	return result, nil
}

func decode(text []byte, pointer any) error {
	if !json.Valid(text) { // a Decoder would ignore what follows the first value
		return errors.New("it is not JSON")
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(pointer)
}

func encode(value any) ([]byte, error) {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if err := e.Encode(value); err != nil {
		return nil, fmt.Errorf("encode the value: %w", err)
	}
	return bytes.TrimSpace(text.Bytes()), nil
}

// readAs returns what a type knows of a text, as maps and slices, or nil if it cannot read the text.
func readAs(t reflect.Type, text []byte) (known any) {
	pointer := reflect.New(t).Interface()
	if decode(text, pointer) != nil {
		return nil
	}
	if text, err := encode(pointer); err != nil || decode(text, &known) != nil {
		return nil
	}
	return known
}

// edit is the change of one place in a document. A text is nil if it has no such place.
type edit struct {
	t reflect.Type
	// stored is the document's text. before and after are the encodings of the Go value.
	stored, before, after []byte
}

// result returns the new text of the place, or nil to remove it.
func (e edit) result() []byte {
	switch {
	case e.stored != nil && bytes.Equal(e.before, e.after):
		return e.stored
	case isObject(e.after):
		return e.object()
	case isArray(e.stored) && isArray(e.before) && isArray(e.after):
		return e.array()
	case e.after == nil && e.t.Kind() == reflect.Struct:
		// omitzero has left out a struct whose known fields are now zero. It may have unknown ones.
		if e.after = zeroOf(e.t); isObject(e.after) && e.hasUnknownMembers() {
			return e.object()
		}
		return nil
	}
	return e.after
}

func (e edit) hasUnknownMembers() bool {
	known := objectOf(e.before)
	for name := range objectOf(e.stored).values {
		if known.values[knownName(name, known, known)] == nil {
			return true
		}
	}
	return false
}

// object keeps the order and the spelling of the stored members, and appends the new ones.
func (e edit) object() []byte {
	if !isObject(e.before) {
		e.before = zeroOf(e.t)
	}
	stored, before, after := objectOf(e.stored), objectOf(e.before), objectOf(e.after)
	var members [][]byte
	add := func(spelling, name string) {
		member := edit{t: memberType(e.t, name), stored: stored.values[spelling], before: before.values[name], after: after.values[name]}
		if text := member.result(); text != nil {
			quoted, _ := encode(spelling) // every string can be encoded
			members = append(members, slices.Concat(quoted, []byte(":"), text))
		}
	}
	isStored := map[string]bool{}
	for _, spelling := range stored.names {
		name := knownName(spelling, before, after)
		isStored[name] = true
		add(spelling, name)
	}
	for _, name := range after.names {
		if !isStored[name] && !bytes.Equal(before.values[name], after.values[name]) {
			add(name, name)
		}
	}
	return enclose('{', members, '}')
}

// knownName returns the name under which the Go value encodes a stored member. Like encoding/json, it
// ignores case unless a name matches exactly, as the keys of a map do.
func knownName(spelling string, before, after object) string {
	if before.values[spelling] != nil || after.values[spelling] != nil {
		return spelling
	}
	for _, name := range slices.Concat(before.names, after.names) {
		if strings.EqualFold(name, spelling) {
			return name
		}
	}
	return spelling
}

func (e edit) array() []byte {
	stored := slices.Collect(strictjson.Elements(e.stored))
	before := slices.Collect(strictjson.Elements(e.before))
	after := slices.Collect(strictjson.Elements(e.after))
	t := elementType(e.t)
	for to, from := range origins(before, after, idName(t)) {
		// A type that encodes itself, such as a set, may have changed the order of the stored elements.
		if from != none && from < len(stored) && (!encodesItself(e.t) || isObject(stored[from])) {
			after[to] = edit{t: t, stored: stored[from], before: before[from], after: after[to]}.result()
		}
	}
	if indirect(e.t).Kind() == reflect.Array && len(stored) > len(before) { // these did not fit into the Go array
		after = append(after, stored[len(before):]...)
	}
	return enclose('[', after, ']')
}

// object has the members of a JSON object, and their order.
type object struct {
	names  []string
	values map[string][]byte
}

// objectOf returns no members for a text that is not an object. Of a repeated name, the last value counts.
func objectOf(text []byte) object {
	if !isObject(text) {
		return object{}
	}
	o := object{values: map[string][]byte{}}
	for name, value := range strictjson.Members(text) {
		if o.values[string(name)] == nil {
			o.names = append(o.names, string(name))
		}
		o.values[string(name)] = value
	}
	return o
}

func isObject(text []byte) bool { return len(text) > 0 && text[0] == '{' }

func isArray(text []byte) bool { return len(text) > 0 && text[0] == '[' }

func enclose(opening byte, parts [][]byte, closing byte) []byte {
	return slices.Concat([]byte{opening}, bytes.Join(parts, []byte(",")), []byte{closing})
}
