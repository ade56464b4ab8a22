package schema_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/kv"
)

func absent() ([]byte, bool) { return nil, false }

func showing(value string) schema.Shown {
	return func() ([]byte, bool) { return []byte(value), value != "" }
}

func nested(levels int) string { return strings.Repeat("[", levels) + strings.Repeat("]", levels) }

func list(element string, n int) string {
	return "[" + strings.Repeat(element+",", n-1) + element + "]"
}

func TestTrueAcceptsWhatJSONMergeCanRead(t *testing.T) {
	t.Parallel()
	s := schema.New(kv.AnyJSON)
	for _, value := range []string{
		`{}`, ` 0 `, `null`, "\ufeff{}", nested(100), `1e999999999`, `-0.0E+0`, `"\ud800"`, "\"\xff\x7f\"", `{"a":1,"a":2}`,
		`"\"` + nested(101) + `"`, list("0", 600_000),
	} {
		require.NoError(t, s.Check("k", []byte(value), absent), "%.40q", value)
	}
	for _, value := range []string{
		``, ` `, "\ufeff", "\ufeff\ufeff{}", " \ufeff{}", `{"n":100,}`, `{"n":1`, `{} {}`, `01`, `1.`, `+1`, `NaN`, `'a'`, "\"\n\"", `"\x"`, `"\`, "{}\x00",
		nested(101), nested(20_000),
	} {
		require.ErrorIs(t, s.Check("k", []byte(value), absent), kv.ErrInvalidValue, "%.40q", value)
	}
}

const board = `{
	"type": "object", "required": ["title"], "additionalProperties": false,
	"properties": {
		"title": {"type": "string", "maxLength": 5, "pattern": "^[a-z]*$"},
		"stock": {"type": "integer", "minimum": 0},
		"a/b": {"enum": [1.5, "x"]},
		"tags": {"uniqueItems": true, "maxItems": 2},
		"votes": {"propertyNames": {"maxLength": 3}},
		"cards": {"items": {"$ref": "#/$defs/card"}},
		"pinned": {"anyOf": [{"$ref": "#/$defs/card"}, {"type": "null"}]},
		"contact": {"anyOf": [{"required": ["mail"]}, {"required": ["phone"]}]},
		"old": false
	},
	"$defs": {"card": {"type": "object", "required": ["id"], "if": {"required": ["done"]}, "then": {"required": ["date"]}}}
}`

func TestRefusalNamesThePointerAndTheRule(t *testing.T) {
	t.Parallel()
	s := schema.New(board)
	for value, want := range map[string]string{
		`[]`:                                  `the whole value ("") breaks the rule "type":"object" at # in`,
		`{}`:                                  `"/title" breaks the rule "required":["title"]`,
		`{"title":"A"}`:                       `"/title" breaks the rule "pattern":"^[a-z]*$" at #/properties/title`,
		`{"title":"","x":1}`:                  `"/x" breaks the rule "additionalProperties":false`,
		`{"title":"","stock":-1}`:             `"/stock" breaks the rule "minimum":0`,
		`{"title":"","stock":0.5}`:            `"/stock" breaks the rule "type":"integer"`,
		`{"title":"","stock":1e999999999}`:    `the number at "/stock" has more than 400 digits`,
		`{"title":"","a/b":2}`:                `"/a~1b" breaks the rule "enum":[1.5,"x"]`,
		`{"title":"","tags":[10,1.0e1]}`:      `"/tags" breaks the rule "uniqueItems":true`,
		`{"votes":{"anna":1},"title":""}`:     `"/votes/anna" breaks the rule "propertyNames"`,
		`{"title":"","cards":[{"id":1},{}]}`:  `"/cards/1/id" breaks the rule "required":["id"] at #/$defs/card`,
		`{"title":"","pinned":{}}`:            `"/pinned/id" breaks the rule "required"`,
		`{"title":"","contact":{}}`:           `"/contact" breaks the rule "anyOf"`,
		`{"title":"","old":1}`:                `"/old" breaks the rule false at #/properties/old`,
		`{"title":"a","title":"far too long"`: `the value is not JSON, at byte 35`,
	} {
		err := s.Check("k", []byte(value), absent)
		require.ErrorIs(t, err, kv.ErrInvalidValue, value)
		require.ErrorContains(t, err, want)
	}
	for _, value := range []string{"\ufeff" + `{"title":"a","stock":1.0e308,"a/b":15e-1,"tags":[[1],[1,2]],"pinned":null}`, `{"title":"","stock":-0e999999999999}`} {
		require.NoError(t, s.Check("k", []byte(value), nil), value)
	}
}

func TestViolationIsToleratedOnlyIfTheShownValueHasItUnchanged(t *testing.T) {
	t.Parallel()
	s := schema.New(board)
	for name, c := range map[string]struct{ shown, value, refusedAt string }{
		"unchanged number":       {`{"title":"a","stock":-2}`, `{"stock":-2.0,"title":"b"}`, ""},
		"changed number":         {`{"title":"a","stock":-2}`, `{"title":"a","stock":-1}`, "/stock"},
		"repaired meanwhile":     {`{"title":"a","stock":3}`, `{"title":"b","stock":-2}`, "/stock"},
		"a second violation":     {`{"title":"a","stock":-2}`, `{"title":"B","stock":-2}`, "/title"},
		"still missing":          {`{"stock":1}`, `{"stock":2}`, ""},
		"removed":                {`{"title":"a"}`, `{}`, "/title"},
		"missing in a new key":   {``, `{}`, "/title"},
		"missing in a new card":  {`{"title":"a","cards":[{}]}`, `{"title":"a","cards":[{},{}]}`, "/cards/1/id"},
		"required by this edit":  {`{"title":"a","pinned":{"id":1}}`, `{"title":"a","pinned":{"id":1,"done":true}}`, "/pinned/date"},
		"inside an optional":     {`{"title":"a","pinned":{"n":1}}`, `{"title":"a","pinned":{"n":2}}`, ""},
		"no alternative is left": {`{"title":"a","contact":{"mail":1}}`, `{"title":"a","contact":{}}`, "/contact"},
		"forbidden member":       {`{"title":"a","x":[1]}`, `{"title":"b","x":[1]}`, ""},
		"forbidden and changed":  {`{"title":"a","x":[1]}`, `{"title":"a","x":[2]}`, "/x"},
		"forbidden name":         {`{"title":"a","votes":{"anna":1}}`, `{"title":"a","votes":{"anna":1,"ben":1}}`, ""},
		"too many, unchanged":    {`{"title":"a","tags":[1,2,3]}`, `{"title":"b","tags":[1,2,3]}`, ""},
		"too many, and one more": {`{"title":"a","tags":[1,2,3]}`, `{"title":"a","tags":[1,2,3,4]}`, "/tags"},
		"huge number":            {`{"title":"a","stock":1e999}`, `{"title":"b","stock":1e999}`, ""},
		"another huge number":    {`{"title":"a","stock":1e999}`, `{"title":"a","stock":2e999}`, "/stock"},
		"the same broken text":   {`{"title"`, `{"title"`, ""},
		"shown is not JSON":      {`{"title"`, `{}`, "/title"},
	} {
		err := s.Check("k", []byte(c.value), showing(c.shown))
		if c.refusedAt == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, fmt.Sprintf("%q", c.refusedAt), name)
		}
	}
}

func TestBaseMustBeJSONUnlessTheNodeShowsIt(t *testing.T) {
	t.Parallel()
	require.NoError(t, schema.CheckBase("k", []byte(`[]`), nil))
	require.NoError(t, schema.CheckBase("k", []byte(`{"n":100,}`), showing(`{"n":100,}`)))
	require.ErrorIs(t, schema.CheckBase("k", []byte(`{"n":100,}`), showing(`{"n":99}`)), kv.ErrInvalidValue)
	require.ErrorIs(t, schema.CheckBase("k", nil, absent), kv.ErrInvalidValue)
}

func TestVerify(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "other.json")
	require.NoError(t, os.WriteFile(file, []byte(`{}`), 0o600))
	for text, want := range map[string]string{
		`{"$ref":"file://` + filepath.ToSlash(file) + `"}`:        "refers to a file or URL",
		`{"$schema":"file://` + filepath.ToSlash(file) + `"}`:     "refers to a file or URL",
		`{"$ref":"other.json"}`:                                   "refers to a file or URL",
		`{"$ref":"https://json-schema.org/draft/2020-12/schema"}`: "refers to a file or URL",
		`{"$ref":"#/$defs/missing"}`:                              "not a valid JSON Schema",
		`{"type":"text"}`:                                         "at '/type'",
		`{"pattern":"(a)\\1"}`:                                    "backreferences",
		`{"pattern":"` + strings.Repeat("a{1000}", 200) + `"}`:    "too large",
		`{"minimum":1e999999999}`:                                 "more than 400 digits",
		`{"allOf":[{"$ref":"#"}]}`:                                "cycle",
		`{"$dynamicAnchor":"a","items":{"$dynamicRef":"#a"}}`:     "use $ref",
		`{"title":"` + strings.Repeat("a", 64<<10) + `"}`:         "64 KiB",
		`{`: "is not JSON",
		`7`: "not a valid JSON Schema",
	} {
		err := schema.Verify(text)
		require.ErrorIs(t, err, kv.ErrBadOption, "%.60s", text)
		require.ErrorContains(t, err, want)
	}
	for _, text := range []string{
		"", kv.NoSchema, kv.AnyJSON, "false", board, `{"$id":"https://example.com/tree","items":{"$ref":"tree"}}`,
		`{"$schema":"http://json-schema.org/draft-07/schema#","items":[{"$ref":"#/definitions/a"}],"definitions":{"a":{}}}`,
	} {
		require.NoError(t, schema.Verify(text), text)
	}
}

func TestKeywordsKeepTheirMeaningWhenTheyAreMetered(t *testing.T) {
	t.Parallel()
	const draft7 = `"$schema":"http://json-schema.org/draft-07/schema#"`
	for _, c := range []struct{ schema, valid, invalid string }{
		{`{"not":{"type":"string"}}`, `1`, `"a"`},
		{`{"oneOf":[{"const":{"a":1}},{"type":"object"}]}`, `{"a":2}`, `{"a":1.0}`},
		{`{"allOf":[{"properties":{"a":true}}],"unevaluatedProperties":false}`, `{"a":1}`, `{"b":1}`},
		{`{"prefixItems":[{}],"unevaluatedItems":false}`, `[1]`, `[1,2]`},
		{`{"contains":{"multipleOf":0.1}}`, `[0.3]`, `[0.35]`},
		{`{"patternProperties":{"^a":{"type":"null"}}}`, `{"b":1}`, `{"a":1}`},
		{`{"patternProperties":{"^(?!\\u00C0)":{"pattern":"^\\S$"}}}`, `{"À":" ","a":"b"}`, `{"a":"\u3000"}`},
		{`{"dependentRequired":{"a":["b"]}}`, `{"b":1}`, `{"a":1}`},
		{`{` + draft7 + `,"format":"date"}`, `"2024-02-29"`, `"2023-02-29"`},
		{`{` + draft7 + `,"dependencies":{"a":{"required":["b"]}},"propertyNames":{"const":"a"}}`, `{}`, `{"a":1}`},
	} {
		s := schema.New(c.schema)
		require.NoError(t, s.Check("k", []byte(c.valid), absent), c.schema)
		require.ErrorContains(t, s.Check("k", []byte(c.invalid), absent), "breaks the rule", c.schema)
	}
}

// It is not parallel, because it measures the memory of the process.
func TestCheckingIsBounded(t *testing.T) {
	for name, c := range map[string]struct{ schema, value, want string }{
		"exponential":   {`{"oneOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}`, nested(100), "takes too long"},
		"many failures": {`{"items":{"anyOf":` + list(`{"type":"string"}`, 1000) + `}}`, list("null", 100_000), "takes too long"},
		"long pattern":  {`{"pattern":"` + strings.Repeat("[ab]{1,999}", 40) + `c"}`, `"` + strings.Repeat("a", 1<<20) + `"`, "takes too long"},
		"lookaheads":    {`{"pattern":"` + strings.Repeat("(?=a)", 100) + `"}`, `"` + strings.Repeat("a", 1<<20) + `"`, "takes too long"},
		"many values":   {`{"type":"array"}`, list("{}", 2_000_000), "too many to check"},
		"long number":   {`{"minimum":0}`, strings.Repeat("7", 4<<20), "more than 400 digits"},
		"huge numbers":  {`{"items":{"type":"integer"}}`, list("1e999999", 100_000), "more than 400 digits"},
		"many missing":  {`{"items":{"required":["a"]}}`, list("{}", 60_000), "more than 50000 places"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		require.ErrorContains(t, schema.New(c.schema).Check("k", []byte(c.value), absent), c.want, name)
		runtime.ReadMemStats(&after)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(512<<20), name)
	}
}

func TestLargestValuesOfAnOrdinaryShapeAreAccepted(t *testing.T) {
	t.Parallel()
	card := `{"id":12345,"done":true,"date":"2026-01-01","text":"` + strings.Repeat("a", 40) + `"}`
	value := `{"title":"a","cards":` + list(card, kv.MaxValueBytes/(len(card)+2)) + `}`
	require.NoError(t, schema.New(board).Check("k", []byte(value), absent))
}

func TestConcurrentChecksDoNotShareAValidator(t *testing.T) {
	t.Parallel()
	s := schema.New(board)
	var checks sync.WaitGroup
	for i := range 16 {
		checks.Go(func() {
			err := s.Check("k", fmt.Appendf(nil, `{"title":"a","stock":%d}`, i-8), absent)
			if isRefused := err != nil; isRefused != (i < 8) {
				t.Errorf("check %d: %v", i, err)
			}
		})
	}
	checks.Wait()
}

func TestAMergedValueMayOnlyExceedTheBoundsOnNumbers(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{
		`{"type":"integer","minimum":0}`, `{"type":"integer","exclusiveMaximum":-5}`, `{"allOf":[{"minimum":0},{"type":"integer"}]}`,
		`{"anyOf":[{"type":"integer","minimum":0},{"const":"none"}]}`, `{"oneOf":[{"multipleOf":1,"minimum":0},{"type":"null"}]}`,
	} {
		s := schema.New(`{"items":` + rule + `}`)
		require.Error(t, s.Check("k", []byte(`[-1]`), absent), rule)
		require.NoError(t, s.CheckMerged([]byte(`[-1]`), absent, schema.Options{}), rule)
		require.ErrorContains(t, s.CheckMerged([]byte(`[-1,-1.5]`), absent, schema.Options{}), `"/1"`, rule)
	}
}

func TestAnotherEncodingIsToleratedOnlyIfTheKeyHasOne(t *testing.T) {
	t.Parallel()
	s, o, latin1 := schema.New(kv.AnyJSON), schema.Options{NeedsUTF8: true}, []byte("\"caf\xe9\"")
	require.ErrorIs(t, s.CheckWith("k", latin1, absent, o), kv.ErrInvalidValue)
	require.NoError(t, s.CheckWith("k", latin1, showing("\"th\xe9\""), o))
}

func TestACheckIsChargedTheSameWhateverItWaitsFor(t *testing.T) {
	t.Parallel()
	s, large := schema.New(`{"items":{"type":"string"}}`), []byte(list(`"`+strings.Repeat("x", 300)+`"`, 1000))
	cost := func() (sum time.Duration) {
		_ = s.CheckWith("k", large, absent, schema.Options{Charge: func(d time.Duration) { sum += d }})
		return sum
	}
	alone, together := cost(), make(chan time.Duration, 16)
	require.Positive(t, alone)
	for range cap(together) {
		go func() { together <- cost() }()
	}
	for range cap(together) {
		require.Equal(t, alone, <-together)
	}
}

func TestANumberThatPythonCannotReadMustBeAString(t *testing.T) {
	t.Parallel()
	s, o, digits := schema.New(kv.AnyJSON), schema.Options{NeedsUTF8: true}, strings.Repeat("9", 4300)
	require.ErrorContains(t, s.CheckWith("k", []byte(`["\"",9`+digits+`]`), absent, o), "store it as a string")
	require.NoError(t, s.CheckWith("k", []byte(`["9`+digits+`",`+digits+`,1]`), absent, o))
}
