package schema

import (
	"encoding/json"
	"errors"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/kvnode/kvnode/internal/base/ecma"
	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
)

// The validator cannot be cancelled, and a short schema can take exponential time: a oneOf whose two branches
// recurse evaluates a value of 100 levels 2^100 times. But it calls a subschema's format before it descends. So
// every subschema gets a format that counts steps, and ends the check with a panic when they are used up.
//
// A step stands for about a third of a microsecond, or a hundred bytes of errors. Unlike a deadline, the count
// does not depend on the machine or its load.

const (
	// maxSteps bounds one evaluation of a value.
	maxSteps = 4_000_000
	// maxInstructions bounds the size of all compiled patterns of a schema.
	maxInstructions = 100_000

	// What one step pays for.
	levelsPerStep   = 4   // of the place, which every error copies
	childrenPerStep = 4   // that are listed or looked up
	bytesPerStep    = 128 // that are copied or compared, or matched against one instruction of a pattern
	digitsPerStep   = 16  // of a number that is converted to a fraction

	// stepsPerFailure is how many times more a subschema costs if it refuses the value's type or content.
	stepsPerFailure = 8
	// lookaroundFactor is how many times more a pattern costs if it has lookarounds.
	lookaroundFactor = 8
	// lookaroundSetupBytes is added to the length of each text, because such a pattern allocates even for an empty one.
	lookaroundSetupBytes = 4
)

var (
	errTooManySteps = errors.New("checking it takes too long: split it into several keys, or simplify the table's schema")
	errLargePattern = errors.New("the patterns are too large: replace repetitions such as {1,1000} by maxLength")
)

// meter counts the steps of a check.
type meter struct {
	left int
	// placeSteps and numberSteps are what a subschema and a number cost in the current document.
	placeSteps, numberSteps int
	// patterns has the compiled patterns, which have so many instructions in all.
	patterns     map[string]*pattern
	instructions int
}

// outOfSteps is the value of the panic that ends a check.
type outOfSteps struct{}

// run evaluates a document. It returns nil for a valid one.
func (m *meter) run(root *jsonschema.Schema, d *document, size jsonscan.Summary) (invalid *jsonschema.ValidationError, err error) {
	m.left, m.placeSteps, m.numberSteps = maxSteps, 1+size.Depth/levelsPerStep, 2+d.widest/digitsPerStep
	defer func() {
		switch cause := recover(); cause {
		case nil:
		case outOfSteps{}:
			err = errTooManySteps
		default:
			panic(cause)
		}
	}()
	invalid, _ = errors.AsType[*jsonschema.ValidationError](root.Validate(d.root))
	return invalid, nil
}

func (m *meter) spend(steps int) {
	if m.left -= steps; m.left < 0 {
		panic(outOfSteps{})
	}
}

// instrument makes a subschema count its steps.
func (m *meter) instrument(s *jsonschema.Schema) {
	// These keywords come before the format, and end the subschema if they fail. They are moved into the format, so
	// that a million failures are not free.
	first := &jsonschema.Schema{Location: s.Location, DraftVersion: s.DraftVersion, Bool: s.Bool, Types: s.Types, Const: s.Const, Enum: s.Enum}
	if s.Format != nil && s.Format.Name != "regex" { // that one would compile the client's string
		first.Format = s.Format
	}
	price := priceOf(s)
	s.Bool, s.Types, s.Const, s.Enum = nil, nil, nil, nil
	s.Format = &jsonschema.Format{Validate: func(value any) error {
		m.spend(m.stepsFor(price, value))
		err := first.Validate(value)
		if err != nil {
			m.spend(stepsPerFailure * m.placeSteps)
		}
		return err //nolint:wrapcheck // kindOf unpacks it
	}}
	if s.UniqueItems {
		s.UniqueItems, s.Extensions = false, append(s.Extensions, uniqueItems{m})
	}
	if s.PropertyNames != nil {
		s.PropertyNames, s.Extensions = nil, append(s.Extensions, propertyNames{s.PropertyNames})
	}
}

// price describes the work of a subschema without that of its own subschemas.
type price struct {
	// lookups counts the names that it looks for in an object, and the values with which it compares.
	lookups int
	// numbers counts the numbers with which it compares.
	numbers int
	// bytes is the length of the strings with which it compares.
	bytes int
}

func priceOf(s *jsonschema.Schema) price {
	p := price{lookups: len(s.Required) + len(s.DependentSchemas)}
	for _, names := range s.DependentRequired {
		p.lookups += childrenPerStep + len(names)
	}
	for _, dependency := range s.Dependencies {
		names, _ := dependency.([]string)
		p.lookups += childrenPerStep + len(names)
	}
	if s.Const != nil {
		p.add(*s.Const)
	}
	if s.Enum != nil {
		p.add(s.Enum.Values)
	}
	return p
}

// add adds the comparison with a value.
func (p *price) add(value any) {
	p.lookups++
	switch v := value.(type) {
	case map[string]any:
		for _, member := range v {
			p.add(member)
		}
	case []any:
		for _, element := range v {
			p.add(element)
		}
	case string:
		p.bytes += len(v)
	case json.Number:
		_, width, _ := canonicalNumber(string(v))
		p.numbers += 1 + max(width, len(v))/digitsPerStep
	}
}

func (m *meter) stepsFor(p price, value any) int {
	steps := m.placeSteps + p.lookups/childrenPerStep + p.numbers*m.numberSteps + p.bytes/bytesPerStep
	switch v := value.(type) {
	case map[string]any:
		steps += len(v) / childrenPerStep
	case []any:
		steps += len(v) / childrenPerStep
	case string:
		steps += len(v) / bytesPerStep
	case json.Number:
		steps += m.numberSteps
	}
	return steps
}

// pattern is a regular expression that counts its steps. It takes at most the product of both sizes.
type pattern struct {
	text           string
	matcher        ecma.Matcher
	meter          *meter
	instructions   int
	hasLookarounds bool
}

// compilePattern is the validator's jsonschema.RegexpEngine. That is asked twice for each pattern.
func (m *meter) compilePattern(text string) (jsonschema.Regexp, error) {
	if p := m.patterns[text]; p != nil {
		return p, nil
	}
	parsed, err := ecma.Parse(text)
	if err != nil {
		return nil, err
	}
	p := &pattern{text: text, meter: m, instructions: parsed.Instructions(), hasLookarounds: parsed.HasLookarounds()}
	if m.instructions += p.instructions; m.instructions > maxInstructions {
		return nil, errLargePattern
	}
	if p.matcher, err = parsed.Compile(); err != nil {
		return nil, err
	}
	if m.patterns == nil {
		m.patterns = map[string]*pattern{}
	}
	m.patterns[text] = p
	return p, nil
}

// String implements jsonschema.Regexp.
func (p *pattern) String() string { return p.text }

// MatchString implements jsonschema.Regexp.
func (p *pattern) MatchString(s string) bool {
	bytes := int64(len(s))
	if p.hasLookarounds {
		bytes = (bytes + lookaroundSetupBytes) * lookaroundFactor
	}
	p.meter.spend(1 + int(min(bytes*int64(p.instructions)/bytesPerStep, maxSteps)))
	return p.matcher.MatchString(s)
}

// uniqueItems replaces the validator's keyword. That hashes [[1],2] like [[1,2]], so a client could make it compare
// all pairs of elements.
type uniqueItems struct{ meter *meter }

// Validate implements jsonschema.SchemaExt.
func (u uniqueItems) Validate(ctx *jsonschema.ValidatorContext, value any) {
	elements, _ := value.([]any)
	isSeen := map[string]bool{}
	for _, element := range elements {
		text, _ := json.Marshal(element) //nolint:errchkjson // it was decoded from JSON
		u.meter.spend(1 + len(text)/digitsPerStep)
		if isSeen[string(text)] {
			ctx.AddError(&kind.UniqueItems{})
			return
		}
		isSeen[string(text)] = true
	}
}

// propertyNames replaces the validator's keyword. That does not copy the place into its error, so that the place
// changes to that of a later member.
type propertyNames struct{ schema *jsonschema.Schema }

// Validate implements jsonschema.SchemaExt.
func (p propertyNames) Validate(ctx *jsonschema.ValidatorContext, value any) {
	members, _ := value.(map[string]any)
	for name := range members {
		if p.schema.Validate(name) != nil {
			ctx.AddError(&kind.PropertyNames{Property: name})
		}
	}
}
