package engine

import "github.com/kvnode/kvnode/kv"

// OptionsOf returns the options of a table, or ErrNoTable. Unlike Engine.Table it takes constant time, and
// never waits. It is for package kvnode.
func OptionsOf(e *Engine, table string) (kv.TableOptions, error) {
	t, err := e.shared.store.table(table)
	if err != nil {
		return kv.TableOptions{}, err
	}
	return t.options, nil
}
