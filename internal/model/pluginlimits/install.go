package pluginlimits

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Exact returns what an installation must be asked for in order to record the given limits.
func Exact(recorded kv.Limits) kv.Limits {
	recorded.FuelPerByte = tablerules.ExactPerByte(recorded.FuelPerByte)
	recorded.MemoryPerByte = tablerules.ExactPerByte(recorded.MemoryPerByte)
	return recorded
}

// Predecessor is an installed module from which a new version may inherit limits.
type Predecessor struct {
	Declared Limits
	Recorded kv.Limits
}

// Inherited returns what to ask for on behalf of a new version that declares l, and whose installer asks for nothing.
//
// It inherits each limit that an installer has raised for a predecessor, unless the author has declared another
// value since. It never gets less than its own limits, with which it was checked. The reset mode is not inherited,
// because it is a claim about one module's code.
func (l Limits) Inherited(defaults kv.Limits, predecessors ...Predecessor) kv.Limits {
	var asked kv.Limits
	for _, p := range predecessors {
		inherit := func(to *uint64, recorded, before, now, byDefault uint64) {
			isRedeclared := now != 0 && now != before
			wasRaised := recorded > max(cmp.Or(before, byDefault), cmp.Or(now, byDefault))
			if wasRaised && !isRedeclared {
				*to = max(*to, recorded)
			}
		}
		inherit(&asked.Fuel, p.Recorded.Fuel, p.Declared.Fuel, l.Fuel, defaults.Fuel)
		inherit(&asked.FuelPerByte, p.Recorded.FuelPerByte, p.Declared.FuelPerByte, l.FuelPerByte, defaults.FuelPerByte)
		inherit(&asked.MemoryBytes, p.Recorded.MemoryBytes, p.Declared.MemoryBytes, l.MemoryBytes, defaults.MemoryBytes)
		inherit(&asked.MemoryPerByte, p.Recorded.MemoryPerByte, p.Declared.MemoryPerByte, l.MemoryPerByte, defaults.MemoryPerByte)
		inherit(&asked.OutputBytes, p.Recorded.OutputBytes, p.Declared.OutputBytes, l.OutputBytes, defaults.OutputBytes)
	}
	if asked != (kv.Limits{}) { // a fixed limit by itself would switch off the limit per byte
		asked.FuelPerByte = cmp.Or(asked.FuelPerByte, l.FuelPerByte, defaults.FuelPerByte)
		asked.MemoryPerByte = cmp.Or(asked.MemoryPerByte, l.MemoryPerByte, defaults.MemoryPerByte)
	}
	return asked
}

// Store is a node, or a client of one.
type Store interface {
	Table(ctx context.Context, name string) (kv.TableInfo, error)
	ExportPlugin(ctx context.Context, plugin string) ([]byte, error)
}

// InheritedIn is [Limits.Inherited] for a module that would succeed a table's handler. It inherits nothing from a table
// that is gone or that the caller may not see.
func InheritedIn(ctx context.Context, s Store, table string, module []byte) kv.Limits {
	t, err := s.Table(ctx, table)
	if err != nil || t.Active == nil {
		return kv.Limits{}
	}
	previous, _ := s.ExportPlugin(ctx, t.Active.Plugin+"@"+t.Active.SHA256) // without it, declared limits win
	return Of(module).Limits.Inherited(Defaults(), Predecessor{Of(previous).Limits, t.Active.Limits})
}
