package peerexport

// mongoexport writes Extended JSON, in which an object such as {"$oid":"..."} stands for a type that JSON lacks. There are
// three dialects: version 1, and the relaxed and canonical modes of version 2. Merge rules and schemas need plain values, so
// ObjectIds, UUIDs, dates and numbers are converted. Other types stay Extended JSON, as version 2 spells it. So a document has
// the same key and the same value in every dialect.

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/jsonstream"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
)

const (
	notedObjectID = "ObjectIds that became strings"
	notedUUID     = "UUIDs that became strings"
	notedBinaryID = "binary IDs other than standard UUIDs, whose key is their bytes in hexadecimal"
	notedDate     = "dates that became strings such as 2030-01-31T12:00:00.000Z"
	notedNumber   = "typed numbers that became plain ones with the same digits"
	notedLong     = "of those, numbers with more digits than JavaScript keeps"
	notedKept     = "values of types that JSON lacks, which stay Extended JSON"

	// maxDepth is twice what MongoDB allows. Each level reads its text again.
	maxDepth = 200
	// exactDigits is how many digits any float64 keeps.
	exactDigits = 15
)

var errTooDeep = fmt.Errorf("this document nests more than %d levels, so it is not from MongoDB: import it with --records", maxDepth)

// extendedJSON converts one document.
type extendedJSON struct {
	// notes are passed to the reader once the document's key is known.
	notes []string
	err   error
	// isKey makes doubles as short as possible: the dialects write one ID as 1000000.0, 1e+06 and 1.0E+06.
	isKey bool
}

func (r *Reader) fromMongoDB(n jsonstream.Node) (Document, error) {
	if memberOf(n.Raw, "_id") == nil {
		return Document{}, errors.New("this is not a document with an _id: run mongoexport with --type json, and list _id in --fields")
	}
	var x extendedJSON
	value := x.appendPlain(make([]byte, 0, len(n.Raw)), n.Raw, 0)
	if x.err != nil {
		return Document{}, x.err
	}
	key, err := x.keyOf(memberOf(n.Raw, "_id"))
	if err != nil {
		return Document{}, err
	}
	for _, text := range x.notes {
		r.note(text, key)
	}
	return Document{Key: key, Value: value}, nil
}

// keyOf returns the key of an ID: the text of a string, the hexadecimal of binary data, or else its JSON, as for 7 or
// {"year":2030}.
func (x *extendedJSON) keyOf(id []byte) (string, error) {
	if b, isBinary := binaryOf(id); isBinary && !b.isUUID() {
		x.notes = append(x.notes, notedBinaryID)
		return hex.EncodeToString(b.data), nil
	}
	plain := (&extendedJSON{isKey: true}).appendPlain(nil, normalized(id), 0)
	if plain[0] == '"' {
		return keyOf(plain)
	}
	return string(plain), nil
}

// normalized returns a value with the shortest spelling of its strings and of its numbers that are not integers.
func normalized(value []byte) []byte {
	v := jsontext.Value(bytes.Clone(value))
	_ = v.Format(jsontext.CanonicalizeRawFloats(true)) // a value with a lone surrogate stays as it is
	return v
}

func (x *extendedJSON) appendPlain(out, value []byte, depth int) []byte {
	switch {
	case value[0] != '{' && value[0] != '[', !mayHaveTypes(value):
		return append(out, value...)
	case depth > maxDepth:
		x.err = errTooDeep
		return out
	case value[0] == '[':
		out = append(out, '[')
		for element := range strictjson.Elements(value) {
			out = append(x.appendPlain(out, element, depth+1), ',')
		}
		return append(out[:len(out)-1], ']')
	}
	if plain, isTyped := x.plainOf(value); isTyped {
		return append(out, plain...)
	}
	out = append(out, '{')
	for name, member := range rawMembers(value) {
		out = x.appendPlain(appendMember(out, name), member, depth+1)
	}
	return append(out, '}')
}

func mayHaveTypes(value []byte) bool {
	return bytes.Contains(value, []byte(`{"$`)) || bytes.Contains(value, []byte(`{"\u0024`))
}

// plainOf returns the replacement of an object that stands for a type.
func (x *extendedJSON) plainOf(object []byte) (plain []byte, isTyped bool) {
	first := firstName(object)
	if !strings.HasPrefix(first, "$") {
		return nil, false
	}
	if plain = x.converted(object); plain != nil {
		return plain, true
	}
	if plain = canonical(object); plain == nil && !isType(first) {
		return nil, false
	}
	x.notes = append(x.notes, notedKept)
	switch {
	case plain != nil:
		return plain, true
	case first == "$code", first == "$regex":
		// These contain other values: the scope of the code, or the pattern of a stored query.
		return nil, false
	}
	return object, true
}

// converted returns the string or number that replaces an object, or nil.
func (x *extendedJSON) converted(object []byte) []byte {
	switch name, inner := soleMember(object); name {
	case "$oid":
		if _, ok := stringOf(inner); ok {
			x.notes = append(x.notes, notedObjectID)
			return bytes.ToLower(inner)
		}
	case "$date":
		if date, ok := dateOf(inner); ok {
			x.notes = append(x.notes, notedDate)
			return strconv.AppendQuote(nil, date.UTC().Format("2006-01-02T15:04:05.000Z"))
		}
	case "$numberInt", "$numberLong", "$numberDouble", "$numberDecimal":
		digits := unquoted(inner)
		if !isNumber(digits) {
			return nil
		}
		x.noteNumber(name, digits)
		if x.isKey && name == "$numberDouble" {
			return normalized([]byte(digits))
		}
		return []byte(digits)
	default:
		if b, ok := binaryOf(object); ok && b.isUUID() {
			x.notes = append(x.notes, notedUUID)
			return b.uuidJSON()
		}
	}
	return nil
}

// canonical returns version 2's spelling of a type that has several, or nil.
func canonical(object []byte) []byte {
	if b, ok := binaryOf(object); ok {
		return b.canonicalJSON()
	}
	pattern, options := pairOf(object, "$regex", "$options")
	switch name, inner := soleMember(object); name {
	case "$regularExpression":
		pattern, options = pairOf(inner, "pattern", "options")
	case "$timestamp":
		if seconds, increment := pairOf(inner, "t", "i"); seconds != nil {
			return fmt.Appendf(nil, `{"$timestamp":{"t":%s,"i":%s}}`, seconds, increment)
		}
	case "$date":
		if millis, err := strconv.ParseInt(string(inner), 10, 64); err == nil {
			return fmt.Appendf(nil, `{"$date":{"$numberLong":"%d"}}`, millis)
		}
	}
	if _, isString := stringOf(pattern); !isString {
		return nil
	}
	return fmt.Appendf(nil, `{"$regularExpression":{"pattern":%s,"options":%s}}`, pattern, options)
}

func (x *extendedJSON) noteNumber(kind, digits string) {
	x.notes = append(x.notes, notedNumber)
	mantissa, _, _ := strings.Cut(strings.ToUpper(digits), "E")
	significant := strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
	if kind != "$numberDouble" && len(significant) > exactDigits {
		x.notes = append(x.notes, notedLong)
	}
}

// soleMember returns no name unless a value is an object with one member.
func soleMember(object []byte) (name string, value []byte) {
	if !isObject(object) {
		return "", nil
	}
	for n, v := range strictjson.Members(object) {
		if value != nil {
			return "", nil
		}
		name, value = string(n), v
	}
	return name, value
}

// pairOf returns the members of an object that has just these two, in any order. Otherwise both are nil.
func pairOf(object []byte, nameA, nameB string) (a, b []byte) {
	a, b = memberOf(object, nameA), memberOf(object, nameB)
	if a == nil || b == nil || !hasOnly(object, nameA, nameB) {
		return nil, nil
	}
	return a, b
}

func firstName(object []byte) string {
	for name := range strictjson.Members(object) {
		return string(name)
	}
	return ""
}

// isType is false for the first name of a reference such as {"$ref":"users","$id":{"$oid":"..."}}, whose ID is converted like
// its target's.
func isType(name string) bool {
	return slices.Contains(strings.Fields("$binary $code $date $dbPointer $maxKey $minKey $numberDecimal $numberDouble $numberInt "+
		"$numberLong $oid $regex $regularExpression $symbol $timestamp $undefined $uuid"), name)
}

// unquoted returns the text of a string, and any other value as it is.
func unquoted(value []byte) string {
	if text, isString := stringOf(value); isString {
		return text
	}
	return string(value)
}

// isNumber is false for NaN and Infinity.
func isNumber(text string) bool {
	return text != "" && strings.Trim(text, "0123456789+-.eE") == "" && json.Valid([]byte(text))
}

// dateOf takes a string, milliseconds, or {"$numberLong":"MILLISECONDS"}. It fails for a date that the result could not express.
func dateOf(value []byte) (date time.Time, ok bool) {
	text, isString := stringOf(value)
	var err error
	if isString {
		if date, err = time.Parse(time.RFC3339, text); err != nil {
			date, err = time.Parse("2006-01-02T15:04:05Z0700", text) // version 1 has no colon in the offset
		}
	} else {
		if text, isString = stringOf(memberOf(value, "$numberLong")); !isString {
			text = string(value)
		}
		var millis int64
		millis, err = strconv.ParseInt(text, 10, 64)
		date = time.UnixMilli(millis)
	}
	year := date.UTC().Year()
	fitsFormat := year >= 0 && year <= 9999 && date.Nanosecond()%int(time.Millisecond) == 0
	return date, err == nil && fitsFormat
}
