package backend

import (
	"cmp"
	"encoding/json"

	"github.com/kvnode/kvnode/kv"
)

// ReadCheck is kv.ReadCheck that also sets OtherLimits, by comparing the report's limits with those
// that the module is installed with. Zero fields of either mean the defaults, except for the limits per
// byte.
func ReadCheck(report []byte, sha256 string, installed, defaults kv.Limits) (kv.CheckSummary, error) {
	s, err := kv.ReadCheck(report, sha256)
	if err != nil {
		return s, err
	}
	var r struct {
		Limits *kv.Limits `json:"limits"`
	}
	err = json.Unmarshal(report, &r)
	s.OtherLimits = r.Limits != nil && withDefaults(*r.Limits, defaults) != withDefaults(installed, defaults)
	return s, err
}

// withDefaults returns the effective limits.
func withDefaults(l, defaults kv.Limits) kv.Limits {
	return kv.Limits{
		MemoryBytes: cmp.Or(l.MemoryBytes, defaults.MemoryBytes), Fuel: cmp.Or(l.Fuel, defaults.Fuel),
		OutputBytes: cmp.Or(l.OutputBytes, defaults.OutputBytes), Reset: cmp.Or(l.Reset, defaults.Reset, kv.ResetStrict),
		FuelPerByte: l.FuelPerByte, MemoryPerByte: l.MemoryPerByte,
	}
}
