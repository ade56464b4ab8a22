package httpserver

// A large body is encoded in pieces, straight from the bytes of its values, so that it never exists in
// memory as a whole. jsonStream walks down to the parts that are small, and leaves those to
// encoding/json. The output is the same as that of httpwire.EncodeJSON, provided that no embedded struct has a
// JSON name, and that a field hides only those with the same name in Go.

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/model/httpwire"
)

const (
	// smallJSONBytes is the size in memory up to which a value is encoded at once.
	smallJSONBytes = 16 << 10
	// pieceBytes is how much of a string is encoded at once. Base64 needs a multiple of 3.
	pieceBytes = 6 << 10
)

// jsonStream encodes one value.
type jsonStream struct {
	out     *bufio.Writer // nil if the stream only measures
	size    int64
	err     error
	piece   bytes.Buffer
	encoder *json.Encoder // writes to piece
}

// streamJSON writes v without a final newline, and returns the size. If out is nil, it only measures.
func streamJSON(out *bufio.Writer, v any) (int64, error) {
	s := &jsonStream{out: out}
	s.encoder = json.NewEncoder(&s.piece)
	s.encoder.SetEscapeHTML(false)
	s.value(reflect.ValueOf(v))
	return s.size, s.err
}

func (s *jsonStream) value(v reflect.Value) {
	switch kind := v.Kind(); {
	case s.err != nil:
	case memoryOf(v, smallJSONBytes) <= smallJSONBytes || encodesItself(v.Type()):
		s.write(s.encode(interfaceOf(v)))
	case kind == reflect.Pointer:
		s.value(v.Elem())
	case kind == reflect.String:
		s.text(v.String())
	case kind == reflect.Struct:
		s.object(v)
	case v.Type().Elem().Kind() == reflect.Uint8:
		s.binary(v.Bytes())
	default:
		s.list(v)
	}
}

func (s *jsonStream) text(all string) {
	s.literal(`"`)
	for piece := range piecesOf(all) {
		quoted := s.encode(piece)
		if s.err != nil {
			return
		}
		s.write(quoted[1 : len(quoted)-1])
	}
	s.literal(`"`)
}

func (s *jsonStream) binary(all []byte) {
	s.literal(`"`)
	defer s.literal(`"`)
	if s.out == nil {
		s.size += int64(base64.StdEncoding.EncodedLen(len(all)))
		return
	}
	s.piece.Reset()
	s.piece.Grow(base64.StdEncoding.EncodedLen(pieceBytes))
	for piece := range slices.Chunk(all, pieceBytes) {
		if s.write(base64.StdEncoding.AppendEncode(s.piece.AvailableBuffer(), piece)); s.err != nil {
			return
		}
	}
}

func (s *jsonStream) list(v reflect.Value) {
	s.literal("[")
	for i := range v.Len() {
		if i > 0 {
			s.literal(",")
		}
		s.value(v.Index(i))
	}
	s.literal("]")
}

func (s *jsonStream) object(v reflect.Value) {
	s.literal("{")
	separator := ""
	for _, f := range jsonFieldsOf(v.Type()) {
		field, err := v.FieldByIndexErr(f.index) // fails within an embedded pointer that is nil
		if err != nil || f.omitsEmpty && isEmpty(field) || f.omitsZero && isZero(field) {
			continue
		}
		s.literal(separator)
		s.literal(f.before)
		s.value(field)
		s.literal(f.after)
		separator = ","
	}
	s.literal("}")
}

// encode returns the encoding of a small value, which is valid until the next call.
func (s *jsonStream) encode(v any) []byte {
	s.piece.Reset()
	if err := s.encoder.Encode(v); err != nil {
		s.err = cmp.Or(s.err, fmt.Errorf("encode json: %w", err))
	}
	return bytes.TrimSuffix(s.piece.Bytes(), []byte("\n"))
}

func (s *jsonStream) write(p []byte) {
	if s.size += int64(len(p)); s.out != nil && s.err == nil {
		_, s.err = s.out.Write(p)
	}
}

func (s *jsonStream) literal(p string) {
	if s.size += int64(len(p)); s.out != nil && s.err == nil {
		_, s.err = s.out.WriteString(p)
	}
}

// piecesOf cuts a string into pieces of about pieceBytes, but never within a valid character.
func piecesOf(s string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for len(s) > 0 {
			end := min(pieceBytes, len(s))
			for end < min(len(s), pieceBytes+utf8.UTFMax) && !utf8.RuneStart(s[end]) {
				end++
			}
			if !yield(s[:end]) {
				return
			}
			s = s[end:]
		}
	}
}

// jsonField is a field of a struct as encoding/json writes it.
type jsonField struct {
	index []int
	// before and after surround the value. before begins with the name.
	before, after         string
	omitsEmpty, omitsZero bool
}

// jsonFields maps a reflect.Type to its []jsonField.
var jsonFields sync.Map //nolint:gochecknoglobals // a cache of what never changes

func jsonFieldsOf(t reflect.Type) []jsonField {
	cached, _ := jsonFields.Load(t)
	fields, ok := cached.([]jsonField)
	if ok {
		return fields
	}
	for _, f := range reflect.VisibleFields(t) {
		tag := strings.Split(f.Tag.Get("json"), ",")
		if f.Anonymous || !f.IsExported() || tag[0] == "-" {
			continue
		}
		field := jsonField{index: f.Index, omitsEmpty: slices.Contains(tag[1:], "omitempty"), omitsZero: slices.Contains(tag[1:], "omitzero")}
		if slices.Contains(tag[1:], "string") {
			field.after = `"`
		}
		field.before = httpwire.Quote(cmp.Or(tag[0], f.Name)) + ":" + field.after
		fields = append(fields, field)
	}
	jsonFields.Store(t, fields)
	return fields
}

func isEmpty(v reflect.Value) bool {
	if kind := v.Kind(); kind == reflect.Slice || kind == reflect.Map {
		return v.Len() == 0
	}
	return v.Kind() != reflect.Struct && v.IsZero()
}

func isZero(v reflect.Value) bool {
	if v.IsZero() {
		return true
	}
	own, ok := interfaceOf(v).(interface{ IsZero() bool })
	return ok && own.IsZero()
}

func encodesItself(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[json.Marshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// interfaceOf avoids copying a value whose address is known.
func interfaceOf(v reflect.Value) any {
	if v.CanAddr() {
		return v.Addr().Interface()
	}
	return v.Interface()
}

// memoryOf estimates the memory that a value refers to through strings, slices and pointers. It stops
// counting once the result exceeds enough.
func memoryOf(v reflect.Value, enough int64) (size int64) {
	switch v.Kind() { //nolint:exhaustive // the others refer to nothing, or to little
	case reflect.String:
		size = int64(v.Len())
	case reflect.Pointer:
		size = memoryOf(v.Elem(), enough)
	case reflect.Slice:
		element := v.Type().Elem()
		size = int64(v.Len()) * int64(element.Size())
		for i := 0; element.Kind() != reflect.Uint8 && i < v.Len() && size <= enough; i++ {
			size += memoryOf(v.Index(i), enough-size)
		}
	case reflect.Struct:
		for i := 0; i < v.NumField() && size <= enough; i++ {
			if field := v.Field(i); field.CanInterface() {
				size += memoryOf(field, enough-size)
			}
		}
	}
	return size
}
