package rules

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/internal/rawjson"
)

// Derived makes a field a function of other members of its object. Inputs is a struct whose fields name those members,
// and one that is absent has the zero value. If a merge leaves the inputs as one side has them, the field is that
// side's. Otherwise compute is called, and its error leaves the key unresolved.
//
// Derived panics if Inputs is not a struct with exported fields.
func Derived[Inputs, T any](compute func(Inputs) (T, error)) Rule {
	inputs := rawjson.MemberNames(reflect.TypeFor[Inputs]())
	if len(inputs) == 0 {
		panic("rules.Derived: its function must take a struct whose exported fields name the inputs")
	}
	return derived{inputs: inputs, raw: func(c sdk.Conflict) sdk.Verdict {
		text, err := derive(compute, string(c.Place.Merged))
		if err != nil {
			return sdk.Fail(err.Error())
		}
		return sdk.Set([]byte(text))
	}}
}

func derive[Inputs, T any](compute func(Inputs) (T, error), text string) (string, error) {
	inputs, err := rawjson.Decode[Inputs](text)
	if err != nil {
		return "", fmt.Errorf("decode the inputs: %w", err)
	}
	value, err := compute(inputs)
	if err != nil {
		return "", err
	}
	result, err := rawjson.Encode(value)
	if err != nil {
		return "", fmt.Errorf("the rule returned a value that JSON cannot store: %w", err)
	}
	return result, nil
}

type derived struct {
	inputs []string
	raw    Raw
}

func (d derived) handler() Raw { return d.raw }

// MarshalJSON returns the names of the rule in json-merge's configuration.
func (d derived) MarshalJSON() ([]byte, error) { return json.Marshal(appendNames(nil, d)) }
