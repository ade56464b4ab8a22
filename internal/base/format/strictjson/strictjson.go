// Package strictjson decodes JSON like encoding/json, but refuses what that package would silently
// ignore:
//
//   - a field that the target does not have;
//   - a field that is given twice, also in another letter case (encoding/json keeps the last one);
//   - null in a field tagged `strict:"nonnull"`, and null or "" in one tagged `strict:"nonempty"`.
//     The tag of an embedded struct applies to all its fields.
//
// A single field may be written in any letter case, as in encoding/json. Values that decode themselves
// (json.Unmarshaler), maps and interfaces are the user's data and are not inspected.
package strictjson

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
)

// Error is a mistake in a JSON text. Its message names fields and JSON types, never Go types.
type Error struct {
	// Offset is the byte of the text at which the mistake was found.
	Offset int
	// Path leads to the object or value that is wrong, as in then[2].by. It is empty at the top level.
	Path string
	Err  error
}

func (e *Error) Error() string {
	if e.Path == "" {
		return e.Err.Error()
	}
	return e.Path + ": " + e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// Decode decodes exactly one JSON value into v, which is a pointer. The error is an *Error; v may then
// be partly filled.
func Decode(text []byte, v any) error {
	err := json.Unmarshal(text, v)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return &Error{Offset: max(int(syntax.Offset)-1, 0), Err: err}
	}
	// json.Unmarshal does not say where a value is wrong, so after an error each value is decoded again.
	w := walker{text: text, decodesValues: err != nil}
	if found := w.value(reflect.TypeOf(v)); found != nil {
		found.Path = strings.TrimPrefix(found.Path, ".")
		return found
	}
	if err != nil {
		return &Error{Err: err}
	}
	return nil
}

// walker reads a text that is known to be valid JSON, side by side with the type that it is decoded
// into.
type walker struct {
	text          []byte
	at            int
	decodesValues bool
}

func (w *walker) value(t reflect.Type) *Error {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch first := w.peek(); {
	case first == '{' && t.Kind() == reflect.Struct && !decodesItself(t):
		return w.object(fieldsOf(t))
	case first == '[' && t.Kind() == reflect.Slice && !decodesItself(t):
		return w.array(t.Elem())
	}
	begin := w.at
	w.skipValue()
	if !w.decodesValues {
		return nil
	}
	if err := decodeValue(w.text[begin:w.at], t); err != nil {
		return &Error{Offset: begin, Err: err}
	}
	return nil
}

func (w *walker) object(fields []field) *Error {
	seen := make([]bool, len(fields))
	for w.at++; w.peek() != '}'; {
		begin := w.at
		name := w.name()
		i := indexOf(fields, name)
		switch {
		case i < 0:
			return &Error{Offset: begin, Err: fmt.Errorf("unknown field %.64q", name)}
		case seen[i]:
			return &Error{Offset: begin, Err: fmt.Errorf("field %q is given more than once", fields[i].name)}
		}
		seen[i] = true
		if err := w.member(fields[i]); err != nil {
			err.Path = "." + fields[i].name + err.Path
			return err
		}
	}
	w.at++
	return nil
}

func (w *walker) member(f field) *Error {
	isNull := w.peek() == 'n'
	switch rest := w.text[w.at:]; {
	case isNull && f.strict != "":
		return &Error{Offset: w.at, Err: errors.New("it is null: give a value, or leave the field out")}
	case f.strict == "nonempty" && bytes.HasPrefix(rest, []byte(`""`)):
		return &Error{Offset: w.at, Err: errors.New("it is empty: give a value, or leave the field out")}
	case f.isQuoted:
		w.skipValue()
		return nil
	}
	return w.value(f.typ)
}

func (w *walker) array(element reflect.Type) *Error {
	w.at++
	for i := 0; w.peek() != ']'; i++ {
		if err := w.value(element); err != nil {
			err.Path = fmt.Sprintf("[%d]%s", i, err.Path)
			return err
		}
	}
	w.at++
	return nil
}

// peek skips white space and separators, and returns the byte that follows.
func (w *walker) peek() byte {
	for strings.IndexByte(" \t\r\n,:", w.text[w.at]) >= 0 {
		w.at++
	}
	return w.text[w.at]
}

func (w *walker) name() []byte {
	begin := w.at
	w.skipString()
	quoted := w.text[begin:w.at]
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	var name string
	_ = json.Unmarshal(quoted, &name) // the text is valid
	return []byte(name)
}

func (w *walker) skipString() {
	w.at = jsonscan.EndOfString(w.text, w.at)
}

func (w *walker) skipValue() {
	for depth := 0; ; {
		switch w.peek() {
		case '"':
			w.skipString()
		case '{', '[':
			depth, w.at = depth+1, w.at+1
		case '}', ']':
			depth, w.at = depth-1, w.at+1
		default:
			for w.at < len(w.text) && strings.IndexByte(" \t\r\n,]}", w.text[w.at]) < 0 {
				w.at++
			}
		}
		if depth == 0 {
			return
		}
	}
}

func decodesItself(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// decodeValue explains why raw is not a value of type t, if it is not.
func decodeValue(raw []byte, t reflect.Type) error {
	err := json.Unmarshal(raw, reflect.New(t).Interface())
	if _, isWrongType := errors.AsType[*json.UnmarshalTypeError](err); isWrongType || err != nil && !decodesItself(t) {
		return fmt.Errorf("want %s, not %.40s", describe(t), bytes.Join(bytes.Fields(raw[:min(len(raw), 200)]), []byte(" ")))
	}
	return err
}

func describe(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t == reflect.TypeFor[json.Number](), zero.CanFloat():
		return "a number"
	case t.Kind() == reflect.String, decodesItself(t):
		return "a string"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case zero.CanInt():
		return "a whole number"
	case zero.CanUint():
		return "a whole number from 0"
	case t == reflect.TypeFor[[]byte]():
		return "a string in base64"
	case t.Kind() == reflect.Slice:
		return "a list"
	default:
		return "an object"
	}
}
