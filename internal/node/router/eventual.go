package router

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// eventualTables is the Namespace of the engine's tables.
type eventualTables struct{ router *Router }

func (eventualTables) Kind() kinds.Kind { return kinds.Eventual }
func (eventualTables) Option() string   { return "consistency=" + string(kv.Eventual) }

// Owned leaves out the engine's tables that have lost their name to another kind.
func (t eventualTables) Owned(ctx context.Context, names []string) (owned []string, err error) {
	for _, name := range names {
		_, e, err := t.router.Route(ctx, name)
		if err != nil {
			return nil, err
		}
		if e == nil {
			continue
		}
		if inEngine, _ := e.Whose(name); inEngine {
			owned = append(owned, name)
		}
	}
	return owned, nil
}

func (t eventualTables) Tables(ctx context.Context) ([]kv.TableInfo, error) {
	e, err := t.router.host.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return e.Tables(ctx)
}

// CheckCreate does not check the options, because the engine's CreateTable does. It reports
// holdsName if the engine has the table and no strong table is known under that name, so that
// creating an existing table again does not wait for another kind.
func (t eventualTables) CheckCreate(ctx context.Context, name string, _ kv.TableOptions) (holdsName bool, err error) {
	e, err := ReadyEngine(ctx, t.router.host)
	if err != nil {
		return false, err
	}
	inEngine, _ := e.Whose(name)
	return inEngine && !slices.Contains(e.Contested(), name), nil
}

// CreateTable first removes the hidden remains of an earlier table that lost this name to another kind.
func (t eventualTables) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	e, err := ReadyEngine(ctx, t.router.host)
	if err == nil {
		err = e.Vacate(ctx, name)
	}
	if err != nil {
		return kv.TableInfo{}, err
	}
	return e.CreateTable(ctx, name, o)
}
