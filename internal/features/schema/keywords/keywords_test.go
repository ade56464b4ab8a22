package keywords_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/schema/keywords"
)

func TestWarningNamesWhatChecksNothing(t *testing.T) {
	t.Parallel()
	for schema, want := range map[string]string{
		`{"requried":["a"]}`:                                         `"requried" (did you mean "required"?)`, //nolint:misspell // on purpose
		`{"properties":{"a":{"anyOf":[{"widget":1}]}}}`:              `"widget" in "properties/a/anyOf/0"`,
		`{"properties":{"paid":{"readOnly":true}},"widget":1}`:       "check_write",
		`{"def":{"type":"object","shape":{}},"type":"object"}`:       "z.toJSONSchema",
		`{"items":{"_def":{"typeName":"ZodObject"},"_cached":null}}`: "z.toJSONSchema",
	} {
		require.Contains(t, keywords.Warning(schema), want)
	}
	for _, schema := range []string{
		"", "true", "none", `{"readOnly":false,"properties":{"readOnly":true}}`, `{"required":["a"],"x-widget":{"a":1}}`, `{"default":{"a":1},"dependencies":{"a":["b"]}}`,
		`{"properties":{"def":{"type":"string"}},"discriminator":{"propertyName":"def"}}`,
	} {
		require.Empty(t, keywords.Warning(schema), schema)
	}
}

func TestStoredSchemaStaysAsItIs(t *testing.T) {
	t.Parallel()
	const stored = `{"format":"email","type":"number","type":"string"}`
	require.NoError(t, keywords.Check(stored+"\n", stored))
	require.NotContains(t, keywords.AssertingFormats(stored, stored), keywords.AssertFormat)
	require.ErrorContains(t, keywords.Check(stored, ""), `"type" twice`)
	require.Contains(t, keywords.AssertingFormats(stored, ""), keywords.AssertFormat)
}
