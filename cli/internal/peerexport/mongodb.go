package peerexport

// mongoexport writes Extended JSON, in which an object such as {"$oid":"..."} stands for a type that JSON lacks. There are
// three dialects: version 1, and the relaxed and canonical modes of version 2. Merge rules and schemas need plain values, so
// IDs, dates and numbers are converted. Other types stay as they are.

import (
	"bytes"
	"encoding/json"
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
	notedDate     = "dates that became strings such as 2030-01-31T12:00:00.000Z"
	notedNumber   = "typed numbers that became plain ones with the same digits"
	notedLong     = "of those, numbers with more digits than JavaScript keeps"
	notedKept     = "values of types that JSON lacks, which stay as in the file"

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
	key, err := keyOf(memberOf(value, "_id"))
	if err != nil {
		return Document{}, err
	}
	for _, text := range x.notes {
		r.note(text, key)
	}
	return Document{Key: key, Value: value}, nil
}

func (x *extendedJSON) appendPlain(out, value []byte, depth int) []byte {
	switch {
	case value[0] != '{' && value[0] != '[', !bytes.Contains(value, []byte(`{"$`)):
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

// plainOf returns the replacement of an object that stands for a type.
func (x *extendedJSON) plainOf(object []byte) (plain []byte, isTyped bool) {
	name, inner := soleMember(object)
	switch name {
	case "$oid":
		if _, ok := stringOf(inner); ok {
			x.notes = append(x.notes, notedObjectID)
			return inner, true
		}
	case "$date":
		if date, ok := dateOf(inner); ok {
			x.notes = append(x.notes, notedDate)
			return strconv.AppendQuote(nil, date.UTC().Format("2006-01-02T15:04:05.000Z")), true
		}
	case "$numberInt", "$numberLong", "$numberDouble", "$numberDecimal":
		if digits, _ := stringOf(inner); isNumber(digits) {
			x.noteNumber(name, digits)
			return []byte(digits), true
		}
	}
	if !startsWithType(object) {
		return nil, false
	}
	x.notes = append(x.notes, notedKept)
	return object, true
}

func (x *extendedJSON) noteNumber(kind, digits string) {
	x.notes = append(x.notes, notedNumber)
	mantissa, _, _ := strings.Cut(strings.ToUpper(digits), "E")
	significant := strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
	if kind != "$numberDouble" && len(significant) > exactDigits {
		x.notes = append(x.notes, notedLong)
	}
}

// soleMember returns no name if the object has several members.
func soleMember(object []byte) (name string, value []byte) {
	for n, v := range strictjson.Members(object) {
		if value != nil {
			return "", nil
		}
		name, value = string(n), v
	}
	return name, value
}

// startsWithType is false for a reference such as {"$ref":"users","$id":{"$oid":"..."}}, whose ID is converted like its target's.
func startsWithType(object []byte) bool {
	types := strings.Fields("$binary $code $date $dbPointer $maxKey $minKey $numberDecimal $numberDouble $numberInt $numberLong " +
		"$oid $regex $regularExpression $symbol $timestamp $undefined $uuid")
	name, _, _ := bytes.Cut(bytes.TrimPrefix(object, []byte(`{"`)), []byte(`"`))
	return len(name) > 0 && name[0] == '$' && slices.Contains(types, string(name))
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
