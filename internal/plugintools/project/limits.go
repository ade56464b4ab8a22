package project

import (
	"fmt"
	"os"

	"github.com/kvnode/kvnode/internal/model/pluginlimits"
)

// manifest returns the kvnode.json of a new project. Functions get no limits, since those per byte do not apply to them.
func (p Project) manifest(variant string) []byte {
	m := pluginlimits.Manifest{Name: p.Name, Lang: p.Lang, Source: p.Source}
	if variant != variantFunction {
		m.MaxValueBytes = new(pluginlimits.DefaultValueBytes)
		m.Limits = limitsFor(p.Lang)
	}
	if variant == variantRules {
		// Keeping digits costs most in a document like [1.0,{},{},{}], which any writer can save.
		m.Limits.FuelPerByte *= 2
	}
	return m.Encode()
}

// limitsFor returns limits within which a handler can parse and print its values with the language's usual libraries.
func limitsFor(lang string) pluginlimits.Limits {
	switch lang {
	case "go":
		return pluginlimits.Limits{Fuel: 100_000_000, FuelPerByte: 15_000, MemoryBytes: 32 << 20, MemoryPerByte: 200}
	case "javascript", "typescript":
		return pluginlimits.Limits{Fuel: 100_000_000, FuelPerByte: 15_000, MemoryBytes: 16 << 20, MemoryPerByte: 100}
	default:
		return pluginlimits.Limits{Fuel: 20_000_000, FuelPerByte: 3000, MemoryBytes: 16 << 20, MemoryPerByte: 100}
	}
}

// embedLimits copies the largest value and the limits from kvnode.json into the built module. It is a build's last step.
func (p Project) embedLimits() error {
	m, err := pluginlimits.ReadManifest(p.Dir)
	isUndeclared := err == nil && m.Declared() == pluginlimits.Declared{}
	if isUndeclared || os.IsNotExist(err) { // a program may build a Project that has no manifest
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrManifest, err)
	}
	module, err := os.ReadFile(p.Module())
	if err != nil {
		return fmt.Errorf("read the module: %w", err)
	}
	return os.WriteFile(p.Module(), m.Declared().Embed(module), 0o644)
}
