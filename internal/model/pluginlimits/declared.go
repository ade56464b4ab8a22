// Package pluginlimits has the rules by which a plugin's limits get from its project to the nodes.
//
// A project declares its largest value and its limits in kvnode.json (manifest.go). A build copies them into a custom
// section of the module (section.go), so they reach every installer and every backup. An installation combines them
// with its flags and with the previous version's limits, and records the result (install.go). A module always runs
// with the recorded limits, which nodes of all releases understand.
//
// The largest value has two effects (size.go). A node refuses a larger write. A handler can still get larger input,
// because merges grow values and older values remain. It runs on that too, but a trap then counts as an error.
//
// usage.go compares calls with their limits, for health warnings and for `plugin check --write-limits`.
package pluginlimits

import (
	"cmp"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Design decisions.
//
// Why does a handler run on input above its largest value?
//
// Two valid edits can merge to a larger value, and the limits grow with the input, so such a call usually succeeds.
// Only a trap becomes an error. Rejected: refusing the call, which would fail keys whose writers did nothing wrong.

const (
	// DefaultValueBytes is the largest value of a new project, and the size for which a module that declares none is checked.
	DefaultValueBytes = 100_000
	// MinValueBytes is the lowest setting, so a write of up to that size needs no look at the handler.
	MinValueBytes = 1000
)

// Defaults returns the limits of a plugin that states none. They are those of package plugins, which clients must not link.
func Defaults() kv.Limits {
	return kv.Limits{
		Fuel: 20_000_000, FuelPerByte: 1000, MemoryBytes: 16 << 20, MemoryPerByte: 48, OutputBytes: 8 << 20, Reset: kv.ResetStrict,
	}
}

// Declared is what a project or a module declares. It is zero for those of earlier releases.
type Declared struct {
	MaxValueBytes int    `json:"max_value_bytes,omitempty"`
	Limits        Limits `json:"limits,omitzero"`
}

// Limits are like kv.Limits, but each zero field means its default, whatever the others are.
type Limits struct {
	Fuel          uint64   `json:"fuel,omitempty"`
	FuelPerByte   uint64   `json:"fuel_per_byte,omitempty"`
	MemoryBytes   uint64   `json:"memory_bytes,omitempty"`
	MemoryPerByte uint64   `json:"memory_per_byte,omitempty"`
	OutputBytes   uint64   `json:"output_bytes,omitempty"`
	Reset         kv.Reset `json:"reset,omitempty"`
}

// Fill returns what to ask an installation for: the limits that its caller has asked for, and l for the others.
func (l Limits) Fill(asked, defaults kv.Limits) kv.Limits {
	if l == (Limits{}) {
		return asked
	}
	return kv.Limits{
		Fuel:          cmp.Or(asked.Fuel, l.Fuel),
		FuelPerByte:   cmp.Or(asked.FuelPerByte, l.FuelPerByte, defaults.FuelPerByte),
		MemoryBytes:   cmp.Or(asked.MemoryBytes, l.MemoryBytes),
		MemoryPerByte: cmp.Or(asked.MemoryPerByte, l.MemoryPerByte, defaults.MemoryPerByte),
		OutputBytes:   cmp.Or(asked.OutputBytes, l.OutputBytes),
		Reset:         cmp.Or(asked.Reset, l.Reset),
	}
}

// Installed returns the limits that a plugin's first installation records.
func (l Limits) Installed(asked, defaults kv.Limits) kv.Limits {
	return tablerules.InstalledLimits(l.Fill(asked, defaults), defaults)
}
