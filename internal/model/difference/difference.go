// Package difference describes for people how two values differ. JSON is compared by its members and elements, and
// text by its words. The result is shortened, so it cannot be applied as a patch.
package difference

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/model/textruns"
)

const (
	// MaxChanges is the length at which a list of changes ends.
	MaxChanges = 100
	// maxComparedBytes bounds the memory of a comparison. Larger JSON is compared as text, and a larger changed part of
	// a text is one change.
	maxComparedBytes = 256 << 10
	maxDepth         = 16
	maxShownRunes    = 200
)

// Change is one difference.
type Change struct {
	// Place is a JSON Pointer, the number of a line, or empty for the whole value.
	Place string `json:"place"`
	// Before is empty for an addition, and After for a removal. Strings are quoted, and "…" marks an omission.
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
}

// absent stands for a missing value, member or element.
type absent struct{}

type changes []Change

// Between returns the first MaxChanges differences of two values. Nil stands for an absent key.
func Between(before, after []byte) []Change {
	all := changes{}
	before, after = textruns.Strip(before), textruns.Strip(after)
	a, isBeforeJSON := parse(before)
	b, isAfterJSON := parse(after)
	switch {
	case isBeforeJSON && isAfterJSON:
		all.compare("", a, b)
	case isText(before) && isText(after):
		all.compareTexts(string(before), string(after), strconv.Itoa)
	case !reflect.DeepEqual(before, after):
		all.add("", showBytes(before), showBytes(after))
	}
	return all
}

func parse(text []byte) (value any, isJSON bool) {
	if text == nil {
		return absent{}, true
	}
	text = bytes.TrimPrefix(text, []byte("\uFEFF"))
	if len(text) > maxComparedBytes || !json.Valid(text) {
		return nil, false
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err := decoder.Decode(&value)
	return value, err == nil
}

func isText(value []byte) bool { return value != nil && utf8.Valid(value) }

func (c *changes) isFull() bool { return len(*c) >= MaxChanges }

func (c *changes) add(place, before, after string) {
	if !c.isFull() {
		*c = append(*c, Change{place, before, after})
	}
}

func (c *changes) compare(place string, a, b any) {
	if c.isFull() || reflect.DeepEqual(a, b) {
		return
	}
	if reflect.TypeOf(a) != reflect.TypeOf(b) || strings.Count(place, "/") >= maxDepth {
		c.add(place, show(a), show(b))
		return
	}
	switch a := a.(type) {
	case map[string]any:
		b, _ := b.(map[string]any)
		c.compareObjects(place, a, b)
	case []any:
		b, _ := b.([]any)
		c.compareArrays(place, a, b)
	case string:
		b, _ := b.(string)
		c.compareTexts(a, b, func(int) string { return place })
	default:
		c.add(place, show(a), show(b))
	}
}

func (c *changes) compareObjects(place string, a, b map[string]any) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		token := strings.ReplaceAll(strings.ReplaceAll(shorten(name), "~", "~0"), "/", "~1")
		c.compare(place+"/"+token, memberOf(a, name), memberOf(b, name))
	}
}

func memberOf(object map[string]any, name string) any {
	if value, has := object[name]; has {
		return value
	}
	return absent{}
}

// compareArrays shows an element that has moved as removed and added. A removed one has its old position.
func (c *changes) compareArrays(place string, a, b []any) {
	at := func(i int) string { return place + "/" + strconv.Itoa(i) }
	for g := range gaps(identities(a), identities(b)) {
		removed, added := a[g.fromA:g.toA], b[g.fromB:g.toB]
		areEdited := len(removed) == len(added) && !slices.ContainsFunc(removed, func(e any) bool { return idOf(e) != nil })
		for i, element := range removed {
			if areEdited {
				c.compare(at(g.fromB+i), element, added[i])
			} else {
				c.compare(at(g.fromA+i), element, absent{})
			}
		}
		for i := 0; i < len(added) && !areEdited; i++ {
			c.compare(at(g.fromB+i), absent{}, added[i])
		}
		if g.toA < len(a) {
			c.compare(at(g.toB), a[g.toA], b[g.toB])
		}
	}
}

// identities returns the ID of each element, or else its content.
func identities(elements []any) []string {
	all := make([]string, len(elements))
	for i, element := range elements {
		if id := idOf(element); id != nil {
			element = map[string]any{"id": id}
		}
		all[i] = encode(element)
	}
	return all
}

func idOf(element any) any {
	record, _ := element.(map[string]any)
	if id := record["id"]; id != nil {
		return id
	}
	return record["_id"]
}

func show(value any) string {
	switch value := value.(type) {
	case absent:
		return ""
	case string:
		return encode(shorten(value))
	}
	return shorten(encode(value))
}

func showBytes(value []byte) string {
	switch {
	case value == nil:
		return ""
	case isText(value):
		return show(string(value))
	}
	return fmt.Sprintf("(%d bytes)", len(value))
}

func encode(value any) string {
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // it was decoded from JSON
	return strings.TrimSuffix(b.String(), "\n")
}

func shorten(text string) string {
	if start := fmt.Sprintf("%.*s", maxShownRunes, text); len(start) < len(text) {
		return start + "…"
	}
	return text
}
