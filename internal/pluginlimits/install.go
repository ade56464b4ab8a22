package pluginlimits

import (
	"context"

	"github.com/kvnode/kvnode/internal/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Exact returns what an installation must be asked for in order to record the given limits.
func Exact(recorded kv.Limits) kv.Limits {
	recorded.FuelPerByte = tablerules.ExactPerByte(recorded.FuelPerByte)
	recorded.MemoryPerByte = tablerules.ExactPerByte(recorded.MemoryPerByte)
	return recorded
}

// Inherited returns what to ask for on behalf of a new version that declares l, and whose installer asks for nothing.
// Those are the previous version's recorded limits, unless the author has declared others since.
//
// The reset mode is never inherited, because it is a claim about one module's code.
func (l Limits) Inherited(recorded kv.Limits, previousModule []byte) kv.Limits {
	if isRedeclared := l != (Limits{}) && l != Of(previousModule).Limits; isRedeclared {
		return kv.Limits{}
	}
	recorded.Reset = ""
	return Exact(recorded)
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
	return Of(module).Limits.Inherited(t.Active.Limits, previous)
}
