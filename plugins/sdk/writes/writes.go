// Package writes lets the handler of a three-way table refuse a write:
//
//	func init() { writes.Handle(check) }
//
//	func check(w writes.Write) error {
//		changesShipment := w.Changed("/lines") || w.Changed("/status")
//		if changesShipment && writes.Before[string](w, "/status") == "shipped" {
//			return errors.New("the order has been shipped")
//		}
//		return nil
//	}
//
// Read values with [Before] and [After]. json.Unmarshal ignores the case of names, so it would take
// {"paid":true,"PAID":false} for unpaid. Test a check with [New] and [Run].
//
// Only a module that imports this package exports check_write, which costs a call for each write.
package writes

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/sdk/internal/rawjson"
)

// Check returns nil to accept a write, or an error that the writer gets to see. A panic refuses the write too.
type Check func(Write) error

// Write is a write that a node is about to accept. Its bytes are valid during the call.
type Write struct {
	Key []byte
	// Before is nil if the write creates the key, and After is nil if it deletes it.
	Before, After []byte
	User          User
	// Now is the node's time in Unix milliseconds, and Expires the new expiry time, or 0.
	Now, Expires uint64
	// Config is the table's handler configuration, or empty.
	Config []byte
	// Changes are up to 256 changed places. A value that was added or removed is one, whatever it contains.
	Changes []abi.Field

	members []abi.Field
}

// User is the writer.
type User struct {
	// Name is empty in a cluster without users. Role is the user's role in the key's space or record, or empty.
	Name, Role string
	IsEndUser  bool
	// Claims is a JSON object with the claims of an end user's token, or empty. See [Claim].
	Claims []byte
}

// check is what the export runs.
//
//nolint:gochecknoglobals // a module's exports are plain functions
var check Check = func(Write) error {
	return errors.New("the module has no check for writes: call writes.Handle in an init function")
}

// Handle makes c this module's check. Call it from init, next to rules.Handle or threeway.Handle.
func Handle(c Check) { check = c }

// Run calls a check as the module does, and returns why it refuses the write.
func Run(c Check, w Write) (err error) {
	defer rawjson.Recover(&err)
	return c(w)
}

// Before decodes the value at a JSON Pointer before the write. An absent value gives the zero value, so use a pointer
// type to tell them apart. A value that does not fit T ends the check, and refuses the write.
func Before[T any](w Write, pointer string) T { return decodeAt[T](w.before(), pointer) }

// After is like Before, for the value after the write.
func After[T any](w Write, pointer string) T { return decodeAt[T](w.after(), pointer) }

// Claim is like Before, for one of the user's claims.
func Claim[T any](w Write, name string) T {
	claims := side{name: "the claims"}
	if len(w.User.Claims) > 0 {
		claims.value = w.User.Claims
	}
	return decodeAt[T](claims, "/"+escapeName(name))
}

func decodeAt[T any](s side, pointer string) T {
	text, isJSON := s.at(parsePointer(pointer))
	if !isJSON {
		rawjson.Abort(errors.New(s.name + " must be JSON"))
	}
	value, err := rawjson.Decode[T](text)
	if err != nil {
		rawjson.Abort(fmt.Errorf("decode %q of %s: %w", pointer, s.name, err))
	}
	return value
}

// Changed reports whether the value at a JSON Pointer was added, removed or changed. * matches any member or element.
// If the value before or after is not JSON, every place counts as changed.
func (w Write) Changed(pointer string) bool {
	path := parsePointer(pointer)
	return slices.ContainsFunc(w.Changes, func(change abi.Field) bool { return w.affects(change, path) })
}

func (w Write) affects(change abi.Field, path []string) bool {
	changed := parsePointer(string(change.Pointer))
	for i := range min(len(path), len(changed)) {
		if !matches(path[i], changed[i]) {
			return false
		}
	}
	if len(changed) >= len(path) {
		return true
	}
	// A value around the path was added, removed or replaced, which may have left the path itself as it was.
	if len(changed) > 0 {
		return differsAt(path[len(changed):], string(change.Before.In(w.Before)), string(change.After.In(w.After)))
	}
	start := path[:1]
	if path[0] == "*" {
		start = nil
	}
	before, wasJSON := w.before().at(start)
	after, isJSON := w.after().at(start)
	return !wasJSON || !isJSON || differsAt(path[len(start):], before, after)
}

func differsAt(path []string, before, after string) bool {
	if len(path) == 0 {
		return !rawjson.Equal(before, after)
	}
	return before != after && slices.ContainsFunc(rawjson.Pairs(before, after), func(child rawjson.Pair) bool {
		return matches(path[0], child.Name) && differsAt(path[1:], child.Before, child.After)
	})
}

func matches(pattern, name string) bool { return pattern == "*" || pattern == name }

// side is the value before or after a write.
type side struct {
	name    string
	value   []byte
	members []abi.Field
	spanOf  func(abi.Field) abi.Span
}

func (w Write) before() side {
	return side{"the old value", w.Before, w.members, func(f abi.Field) abi.Span { return f.Before }}
}

func (w Write) after() side {
	return side{"the new value", w.After, w.members, func(f abi.Field) abi.Span { return f.After }}
}

// at returns the text at a path, or "" if there is none.
func (s side) at(path []string) (text string, isJSON bool) {
	switch {
	case len(path) > 0 && len(s.members) > 0:
		text, path = s.member(path[0]), path[1:]
	case s.value == nil || rawjson.IsValid(s.value):
		text = strings.TrimSpace(string(s.value))
	default:
		return "", false
	}
	for _, name := range path {
		text = rawjson.ByName(text)[name]
	}
	return text, true
}

func (s side) member(name string) string {
	pointer := "/" + escapeName(name)
	for _, member := range s.members {
		if string(member.Pointer) == pointer {
			return string(s.spanOf(member).In(s.value))
		}
	}
	return ""
}

func parsePointer(pointer string) []string {
	names := strings.Split(pointer, "/")
	if names[0] != "" {
		rawjson.Abort(fmt.Errorf(`%q is not a JSON Pointer: start it with "/"`, pointer))
	}
	for i, name := range names {
		names[i] = strings.ReplaceAll(strings.ReplaceAll(name, "~1", "/"), "~0", "~")
	}
	return names[1:]
}

func escapeName(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1")
}
