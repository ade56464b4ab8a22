// Package shapes lets a plugin with rules convert documents of an earlier shape before they are merged or checked:
//
//	func init() { shapes.Handle(2, upgrade, rules.Paths{"/quantity": rules.Sum}) }
//
//	func upgrade(order map[string]any) (map[string]any, error) {
//		if parts, ok := order["parts"]; ok {
//			order["quantity"] = parts
//			delete(order, "parts")
//		}
//		return order, nil
//	}
//
// The function gets each JSON object whose member "shape" is lower or absent, and the node then sets that member. Numbers
// are of the type [json.Number], so they keep their digits. Members that stay keep their order and their text. An error
// leaves the key unresolved, and a panic is a trap. Test the function with [Run].
//
// Only a module that imports this package exports document_shape.
package shapes

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/internal/rawjson"
	"github.com/kvnode/kvnode/plugins/sdk/rules"
)

// Upgrade converts a document of any earlier shape. It may modify and return its argument.
type Upgrade func(document map[string]any) (map[string]any, error)

// registered is what the export returns.
//
//nolint:gochecknoglobals // a module's exports are plain functions
var registered int32

// Handle is rules.Handle for a plugin with a shape, which is at least 1. Call it from init, in place of that.
func Handle(shape int32, upgrade Upgrade, paths rules.Paths) {
	registered = shape
	rules.Handle(paths)
	sdk.Handle(func(c sdk.Conflict) sdk.Verdict {
		if c.Place == nil || string(c.Place.Rule) != abi.RuleUpgrade {
			return paths.Resolve(c)
		}
		text, err := Run(upgrade, string(c.Place.Merged))
		if err != nil {
			return sdk.Fail(err.Error())
		}
		return sdk.Set([]byte(text))
	})
}

// Run calls upgrade on a JSON object, and returns the JSON of its result. It does not set the member "shape".
func Run(upgrade Upgrade, document string) (string, error) {
	source := rawjson.Source{Text: strings.TrimSpace(document)}
	decoder := json.NewDecoder(strings.NewReader(source.Text))
	decoder.UseNumber()
	var value map[string]any
	err := decoder.Decode(&value)
	if err == nil {
		source.RoundTrip, err = rawjson.Encode(value) // now, because upgrade may modify it
	}
	if err != nil {
		return "", fmt.Errorf("decode the document: %w", err)
	}
	if value, err = upgrade(value); err != nil {
		return "", err
	}
	if value == nil {
		return "", errors.New("upgrade returned nil: return the document")
	}
	result, err := rawjson.Encode(value)
	if err != nil {
		return "", fmt.Errorf("upgrade returned a value that JSON cannot store: %w", err)
	}
	return rawjson.Restore(result, []rawjson.Source{source}), nil
}
