// Package keywords finds the keywords of a JSON Schema that check nothing: readOnly, and those that no draft has. The
// standard allows the latter, but they are usually misspelled. The package is separate from the validator, which clients need not link.
package keywords

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/spelling"
	"github.com/kvnode/kvnode/kv"
)

// maxListed bounds the keywords in a message.
const maxListed = 5

// The keywords of drafts 4 to 2020-12, by what their values are. pydantic adds discriminator, and other
// generators the annotations in the last line.
const (
	withSchemas = `additionalItems additionalProperties allOf anyOf contains contentSchema else if items not oneOf
		prefixItems propertyNames then unevaluatedItems unevaluatedProperties`
	withNamedSchemas = `$defs definitions dependencies dependentSchemas patternProperties properties`
	withData         = `$anchor $comment $dynamicAnchor $dynamicRef $id $recursiveAnchor $recursiveRef $ref $schema $vocabulary
		const contentEncoding contentMediaType default dependentRequired deprecated description discriminator enum examples
		exclusiveMaximum exclusiveMinimum format id maxContains maxItems maxLength maxProperties maximum minContains minItems
		minLength minProperties minimum multipleOf pattern readOnly required title type uniqueItems writeOnly
		enumNames errorMessage example markdownDescription`
)

// Check returns kv.ErrBadOption if a schema has unknown keywords or duplicate names, unless it is the present one of its table.
func Check(schema, present string) error {
	schema, isJSON := compact(schema)
	if !isJSON || schema == present {
		return nil
	}
	decoder := json.NewDecoder(strings.NewReader(schema))
	decoder.UseNumber()
	if duplicate := findDuplicate(decoder, nil); duplicate != "" {
		return fmt.Errorf("%w: the schema has %s twice, and only the last would count: combine them", kv.ErrBadOption, duplicate)
	}
	s := examine(schema)
	s.hasReadOnly, s.uncheckedFormat = false, "" // those are valid
	if mistakes := s.String(); mistakes != "" {
		return fmt.Errorf("%w: %s", kv.ErrBadOption, mistakes)
	}
	return nil
}

// compact returns a schema in the form in which tables store it.
func compact(schema string) (_ string, isJSON bool) {
	var compacted bytes.Buffer
	err := json.Compact(&compacted, []byte(strings.TrimPrefix(schema, "\ufeff")))
	return compacted.String(), err == nil
}

// Warning describes the first mistakes in a schema. It returns "" if there are none, or if the text is not JSON.
func Warning(schema string) string { return examine(schema).String() }

func examine(schema string) *search {
	s := &search{}
	var root any
	_ = json.Unmarshal([]byte(schema), &root) // it continues after a number that is too large
	s.visit(root, nil)
	return s
}

func (s *search) String() string {
	if s.hasZodObject {
		return "the schema has a zod object, whose rules are not checked: convert it with z.toJSONSchema"
	}
	var warnings []string
	if len(s.unknown) > 0 {
		warnings = append(warnings, "the schema has unknown keywords, which check nothing: "+strings.Join(s.unknown, ", ")+
			`: correct them, or begin your own with "x-"`)
	}
	if s.hasReadOnly {
		warnings = append(warnings, "the keyword readOnly refuses no write: protect a member with a plugin's check_write, "+
			"as in the project from 'kvnode plugin new NAME --rules'")
	}
	if s.uncheckedFormat != "" {
		warnings = append(warnings, fmt.Sprintf("the format %.60q is not checked: add a pattern, or use one of %s",
			s.uncheckedFormat, strings.Join(strings.Fields(checkedFormats), ", ")))
	}
	return strings.Join(warnings, "; ")
}

type search struct {
	unknown      []string
	hasZodObject bool
	hasReadOnly  bool
	// hasFormat is set by a format that the validator knows, and uncheckedFormat is the first of the others.
	hasFormat       bool
	uncheckedFormat string
}

// visit examines a subschema, or a list of them.
func (s *search) visit(value any, place []string) {
	list, _ := value.([]any)
	for i, element := range list {
		s.visit(element, append(place, strconv.Itoa(i)))
	}
	object, _ := value.(map[string]any)
	for _, keyword := range slices.Sorted(maps.Keys(object)) {
		members, _ := object[keyword].(map[string]any)
		switch {
		case keyword == "readOnly":
			s.hasReadOnly = s.hasReadOnly || object[keyword] == true
		case keyword == "format":
			s.visitFormat(object)
		case isAmong(withData, keyword), strings.HasPrefix(keyword, "x-"):
		case isAmong(withSchemas, keyword):
			s.visit(object[keyword], append(place, keyword))
		case isAmong(withNamedSchemas, keyword):
			for _, name := range slices.Sorted(maps.Keys(members)) {
				s.visit(members[name], append(place, keyword, name))
			}
		case keyword == "_def" && members["typeName"] != nil, keyword == "def" && members["type"] != nil: // zod 3 and 4
			s.hasZodObject = true
		case len(s.unknown) < maxListed:
			s.unknown = append(s.unknown, describe(keyword, place))
		}
	}
}

func isAmong(list, keyword string) bool { return slices.Contains(strings.Fields(list), keyword) }

func describe(keyword string, place []string) string {
	text := fmt.Sprintf("%.60q", keyword)
	if len(place) > 0 {
		text += fmt.Sprintf(" in %.200q", strings.Join(place, "/"))
	}
	if meant := spelling.Nearest(strings.Fields(withSchemas+" "+withNamedSchemas+" "+withData), keyword); meant != "" {
		text += fmt.Sprintf(" (did you mean %q?)", meant)
	}
	return text
}
