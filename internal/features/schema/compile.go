package schema

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/kvnode/kvnode/internal/features/schema/keywords"
	"github.com/kvnode/kvnode/kv"
)

const (
	// location is the URL under which the validator knows a table's schema. It has a path, so that a relative
	// reference resolves to another URL, and is refused.
	location = "kvnode:///schema"
	// maxChain bounds how many subschemas may lead to each other without descending into the value, as with $ref
	// and allOf. With maxDepth it bounds the validator's stack.
	maxChain = 64
)

var (
	errExternal = errors.New("it refers to a file or URL: copy that schema into $defs, and refer to it as #/$defs/NAME")
	errDynamic  = errors.New("$dynamicRef and $recursiveRef are not supported: use $ref")
	errChain    = fmt.Errorf("its references form a cycle, or a chain of more than %d, that stays at one place of the value: remove one", maxChain)
)

// validator is a compiled schema. It checks one value at a time.
type validator struct {
	meter

	root *jsonschema.Schema
	// source is the schema as it was written, from which errors quote a rule.
	source any
	unions map[rule]*taggedUnion
}

func compile(text string) (*validator, error) {
	source, err := parse(text)
	if err != nil {
		return nil, err
	}
	v := &validator{source: source}
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft2020)
	if object, _ := source.(map[string]any); object[keywords.AssertFormat] == true {
		compiler.AssertFormat()
	}
	compiler.UseLoader(nil) // the default one reads files
	compiler.UseRegexpEngine(v.compilePattern)
	if err := compiler.AddResource(location, source); err != nil {
		return nil, describeInvalid(err)
	}
	if v.root, err = compiler.Compile(location); err != nil {
		return nil, describeInvalid(err)
	}
	all, chains := reachableFrom(v.root), map[*jsonschema.Schema]int{}
	for _, s := range all {
		switch {
		case !strings.HasPrefix(s.Location, location+"#"): // the validator has the metaschemas built in
			return nil, errExternal
		case s.DynamicRef != nil, s.RecursiveRef != nil: // their targets cannot be listed, and so not be metered
			return nil, errDynamic
		case chainFrom(s, chains) > maxChain:
			return nil, errChain
		}
	}
	v.unions = findUnions(all)
	for _, s := range all {
		v.instrument(s)
	}
	return v, nil
}

// parse decodes a schema, which has the same limits as a value.
func parse(text string) (any, error) {
	if len(text) > kv.MaxSchemaBytes {
		return nil, fmt.Errorf("it has more than %d KiB: shorten it", kv.MaxSchemaBytes>>10)
	}
	size, err := measure([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("it %w: correct it", err)
	}
	d, err := decode([]byte(text), size)
	if err != nil {
		return nil, err
	}
	if len(d.outOfRange) > 0 {
		return nil, fmt.Errorf("the number at %.200q has more than %d digits: use a smaller one", pointer(d.outOfRange[0].place), maxDigits)
	}
	source, err := jsonschema.UnmarshalJSON(strings.NewReader(strings.TrimPrefix(text, byteOrderMark)))
	if err != nil {
		return nil, fmt.Errorf("decode: %w", err)
	}
	return source, nil
}

// describeInvalid rewords an error of the compiler, which may have many lines.
func describeInvalid(err error) error {
	if load, ok := errors.AsType[*jsonschema.LoadURLError](err); ok {
		return fmt.Errorf("%.200q: %w", strings.TrimPrefix(load.URL, "kvnode:///"), errExternal)
	}
	if invalid, ok := errors.AsType[*jsonschema.SchemaValidationError](err); ok {
		cause, _ := errors.AsType[*jsonschema.ValidationError](invalid.Err)
		for cause != nil && len(cause.Causes) > 0 {
			cause = cause.Causes[0]
			err = cause
		}
	}
	const kept = 150 // at each end, since a long pattern comes before the reason
	text := []rune(strings.ReplaceAll(err.Error(), location, ""))
	if len(text) > 2*kept {
		text = slices.Concat(text[:kept], []rune("..."), text[len(text)-kept:])
	}
	return fmt.Errorf("it is not a valid JSON Schema (%s): correct it", string(text))
}

// reachableFrom returns every subschema that a check can evaluate.
func reachableFrom(root *jsonschema.Schema) []*jsonschema.Schema {
	all, isListed := []*jsonschema.Schema{root}, map[*jsonschema.Schema]bool{root: true}
	for i := 0; i < len(all); i++ {
		for _, s := range append(inPlace(all[i]), forChildren(all[i])...) {
			if !isListed[s] {
				all, isListed[s] = append(all, s), true
			}
		}
	}
	return all
}

// chainFrom returns the length of the longest chain of inPlace subschemas. It exceeds maxChain if there is a cycle.
func chainFrom(s *jsonschema.Schema, known map[*jsonschema.Schema]int) int {
	if length, ok := known[s]; ok {
		return length
	}
	known[s] = maxChain // what a cycle finds
	longest := 0
	for _, next := range inPlace(s) {
		longest = max(longest, chainFrom(next, known))
	}
	known[s] = longest + 1
	return longest + 1
}

// inPlace returns the subschemas that apply to the same value as s.
func inPlace(s *jsonschema.Schema) []*jsonschema.Schema {
	fields := []any{s.Ref, s.Not, s.If, s.Then, s.Else, s.AllOf, s.AnyOf, s.OneOf, slices.Collect(maps.Values(s.DependentSchemas))}
	return schemasIn(slices.AppendSeq(fields, maps.Values(s.Dependencies))...)
}

// forChildren returns the subschemas that apply to members, their names or elements.
func forChildren(s *jsonschema.Schema) []*jsonschema.Schema {
	return schemasIn(slices.Collect(maps.Values(s.Properties)), slices.Collect(maps.Values(s.PatternProperties)), s.AdditionalProperties,
		s.PropertyNames, s.UnevaluatedProperties, s.Items, s.AdditionalItems, s.PrefixItems, s.Items2020, s.Contains, s.UnevaluatedItems)
}

func schemasIn(fields ...any) (all []*jsonschema.Schema) {
	for _, field := range fields {
		switch field := field.(type) {
		case *jsonschema.Schema:
			if field != nil {
				all = append(all, field)
			}
		case []*jsonschema.Schema:
			all = append(all, field...)
		}
	}
	return all
}
