package holders

import (
	"bytes"
	"encoding/json/jsontext"
	json "encoding/json/v2"
	"errors"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

const memberName = "holders"

// Role is what a user is to a record. A plugin's check gets it as text.
type Role string

// The roles.
const (
	None   Role = ""
	Holder Role = "holder"
	Former Role = "former"
)

// The errors of CheckEdit. They say nothing of the record's value, which a former holder may not read.
var (
	errChangesHolders = errors.New(`a holder cannot change the member "holders": save the record with the holders that it had`)
	errCreates        = errors.New("a holder cannot create a record, nor bring a deleted one back")
	errDeletes        = errors.New("a holder cannot delete a record")
	errExpires        = errors.New("a holder cannot change when a record expires: give no time to live, or the one that it has")
)

// RecordOf returns the record to which a key belongs, if the key begins with a held prefix.
func RecordOf(prefix, key string) (record string, ok bool) {
	rest, hasPrefix := strings.CutPrefix(key, prefix)
	segment, _, hasSlash := strings.Cut(rest, "/")
	if !hasPrefix || !hasSlash || segment == "" {
		return "", false
	}
	return key[:len(prefix)+len(segment)+1], true
}

// CheckEdit returns why a holder may not replace one value of a record by another, or nil. An absent value is nil.
func CheckEdit(before, after []byte, changesExpiry bool) error {
	switch {
	case before == nil:
		return errCreates
	case after == nil:
		return errDeletes
	case changesExpiry:
		return errExpires
	case !haveSameHolders(before, after):
		return errChangesHolders
	}
	return nil
}

// haveSameHolders ignores spaces, escapes and the order of the names, which a client's JSON library may change.
func haveSameHolders(a, b []byte) bool {
	memberOfA, isValidA := findMember(a)
	memberOfB, isValidB := findMember(b)
	if !isValidA || !isValidB {
		return false
	}
	var parsedA, parsedB any
	areParsed := json.Unmarshal(memberOfA, &parsedA) == nil && json.Unmarshal(memberOfB, &parsedB) == nil
	return bytes.Equal(memberOfA, memberOfB) || areParsed && reflect.DeepEqual(parsedA, parsedB)
}

// findMember returns the member "holders" of a JSON object, or nil. An object that has it twice is not valid, since a
// merge might keep the one that this package has ignored.
func findMember(document []byte) (member jsontext.Value, isValid bool) {
	document = bytes.TrimPrefix(document, []byte("\ufeff"))
	d := jsontext.NewDecoder(bytes.NewBuffer(document), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if start, err := d.ReadToken(); err != nil || start.Kind() != '{' {
		return nil, false
	}
	for d.PeekKind() != '}' {
		name, err := d.ReadToken()
		isWanted := err == nil && name.String() == memberName
		value, err := d.ReadValue()
		if err != nil || isWanted && member != nil {
			return nil, false
		}
		if isWanted {
			member = value.Clone()
		}
	}
	return member, true
}

// ends maps each user to the Unix millisecond at which the user's rights end.
type ends map[string]int64

// A holder's rights do not end. Those of a disputed holder do not either, but are only those of a former one.
const never, disputed = math.MaxInt64, math.MaxInt64 - 1

// endsOfValue ignores a user whose value is neither true nor a time, such as false or null.
func endsOfValue(document []byte) ends {
	member, _ := findMember(document)
	var named map[string]any
	if json.Unmarshal(member, &named) != nil {
		return nil
	}
	all := make(ends, len(named))
	for user, value := range named {
		if end, ok := endOf(value); ok {
			all[user] = end
		}
	}
	return all
}

// endOf also accepts the times that programs write by default: JavaScript's Date.now(), Python's str(), and a date
// picker's. Without a zone, a time is in UTC. A date includes that day.
func endOf(value any) (end int64, ok bool) {
	switch value := value.(type) {
	case bool:
		return never, value
	case float64:
		const lastYear = 253402300800000 // 10000-01-01
		return int64(min(max(value, 0), lastYear)), true
	case string:
		if day, err := time.Parse(time.DateOnly, value); err == nil {
			return day.AddDate(0, 0, 1).UnixMilli(), true
		}
		for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04"} {
			if t, err := time.Parse(layout, strings.Replace(value, " ", "T", 1)); err == nil {
				return t.UnixMilli(), true
			}
		}
	}
	return 0, false
}

// endsOfEntry returns the holders of a record. If its siblings are not merged, nobody knows yet which of them will count.
// Whoever holds it in all of them is then a holder, and anyone else who is named can still deliver edits.
func endsOfEntry(e *kv.Entry) ends {
	isDecided := len(e.Siblings) < 2 || e.State == kv.Resolved
	switch {
	case e.Content != nil, isDecided && e.Deleted:
		return nil
	case isDecided:
		return endsOfValue(e.Value)
	}
	all, numHolding := ends{}, map[string]int{}
	for _, sibling := range e.Siblings {
		for user, end := range endsOfValue(sibling.Value) {
			all[user] = max(all[user], end)
			if end == never {
				numHolding[user]++
			}
		}
	}
	for user, n := range numHolding {
		if n < len(e.Siblings) {
			all[user] = disputed
		}
	}
	return all
}
