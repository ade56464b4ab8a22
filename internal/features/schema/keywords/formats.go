package keywords

import (
	"encoding/json"
	"strings"
)

// AssertFormat is the keyword at the top of a schema that turns the checks of the keyword format on. Since draft 2019-09
// they are optional, and version 0.4.0 did not make them. So a schema that was stored then still takes the same values.
const AssertFormat = "x-assert-format"

// checkedFormats are those of the validator.
const checkedFormats = `date date-time duration email hostname ipv4 ipv6 iri iri-reference json-pointer period
	relative-json-pointer semver time uri uri-reference uri-template uuid`

// AssertingFormats returns a schema as a table is to store it: with AssertFormat if it has a format, unless it has
// that keyword already or is the present one of its table.
func AssertingFormats(schema, present string) string {
	compacted, isJSON := compact(schema)
	var root map[string]json.RawMessage
	if !isJSON || compacted == present || json.Unmarshal([]byte(compacted), &root) != nil {
		return schema
	}
	isAssertedByDraft := strings.Contains(string(root["$schema"]), "draft-0")
	if root[AssertFormat] != nil || isAssertedByDraft || !examine(compacted).hasFormat {
		return schema
	}
	return strings.TrimSuffix(compacted, "}") + `,"` + AssertFormat + `":true}`
}

// visitFormat examines the format of a subschema. zod describes each of its own formats with a pattern too.
func (s *search) visitFormat(object map[string]any) {
	name, _ := object["format"].(string)
	switch {
	case isAmong(checkedFormats, name):
		s.hasFormat = true
	case object["pattern"] == nil && s.uncheckedFormat == "":
		s.uncheckedFormat = name
	}
}
