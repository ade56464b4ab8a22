package schema_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/schema"
)

func TestTheTagSelectsTheBranchWhoseViolationsCount(t *testing.T) {
	t.Parallel()
	const (
		task = `{"type":"object","required":["kind"],"properties":{"kind":{"const":"task"},"color":{"enum":["red","blue"]},"n":{"minimum":0}}}`
		note = `{"type":"object","required":["kind"],"properties":{"kind":{"enum":["note"]},"color":{"enum":["grey"]}}}`
		link = `{"type":"object","required":["kind"],"properties":{"kind":{"anyOf":[{"const":10},{"const":true}]}}}`
		refs = `[{"$ref":"#/$defs/note"},{"$ref":"#/$defs/task"}]`
	)
	for name, union := range map[string]string{
		"zod":      `{"oneOf":[` + task + `,` + note + `]}`,
		"pydantic": `{"discriminator":{"propertyName":"kind"},"oneOf":` + refs + `}`,
		"nullable": `{"anyOf":[{"type":"null"},` + link + `,` + task + `]}`,
		"optional": `{"anyOf":[{"oneOf":` + refs + `},{"type":"null"}]}`,
		"nested":   `{"oneOf":[{"oneOf":` + refs + `},` + link + `]}`,
		"base":     `{"oneOf":[{"allOf":[{"properties":{"kind":{"enum":["task","note"]}}},` + task + `]},` + note + `]}`,
	} {
		s := schema.New(`{"items":` + union + `,"$defs":{"task":` + task + `,"note":` + note + `}}`)
		merged := showing(`[{"kind":"task","n":-1}]`)
		for value, want := range map[string]string{
			`[{"kind":"task","n":-2}]`:                `"/0/n" breaks the rule "minimum":0`,
			`[{"kind":"task","n":-1,"color":"grey"}]`: `"/0/color" breaks the rule "enum"`,
			`[{"kind":"tsak"}]`:                       `"/0/kind" selects no branch`,
			`[{"kind":{}}]`:                           `"/0/kind" selects no branch`,
			`[{}]`:                                    `"task"`,
		} {
			require.ErrorContains(t, s.Check("k", []byte(value), merged), want, name)
		}
		require.NoError(t, s.Check("k", []byte(`[{"kind":"task","n":-1,"color":"red"}]`), merged), name)

		unknown := showing(`[{"kind":"old"}]`)
		require.Error(t, s.Check("k", []byte(`[{"kind":"old","n":1}]`), unknown), name)
		require.NoError(t, s.Check("k", []byte(`[{"kind":"task","n":1}]`), unknown), name)
	}
}

func TestTheSearchForTagsIsBounded(t *testing.T) {
	t.Parallel()
	var defs strings.Builder
	for i := range 25 {
		fmt.Fprintf(&defs, `"d%d":{"oneOf":%s},`, i, list(fmt.Sprintf(`{"$ref":"#/$defs/d%d"}`, i+1), 4))
	}
	require.NoError(t, schema.Verify(`{"$ref":"#/$defs/d0","$defs":{`+defs.String()+`"d25":{"properties":{"a":{"const":1}}}}}`))
}
