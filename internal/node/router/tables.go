package router

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Tables describes the tables of all kinds, sorted by name. Of two tables with the same name it lists
// the one whose kind takes precedence.
func (r *Router) Tables(ctx context.Context) ([]kv.TableInfo, error) {
	byName := map[string]kv.TableInfo{}
	for _, kind := range slices.Backward(r.namespaces) {
		tables, err := kind.Tables(ctx)
		if err != nil {
			return nil, err
		}
		for _, t := range tables {
			byName[t.Name] = t
		}
	}
	all := make([]kv.TableInfo, 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name])
	}
	return all, nil
}

// CreateTable creates a table of the kind that its options select, unless another kind owns the name.
func (r *Router) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	exactly := o
	exactly.IfNotExists = false
	info, err := r.createTable(ctx, name, exactly)
	if !kinds.AcceptsExisting(o, err) {
		return info, err
	}
	b, err := r.Backend(ctx, name)
	if err != nil {
		return kv.TableInfo{}, err
	}
	info, err = b.Table(ctx, name)
	info.Existed = err == nil
	return info, err
}

func (r *Router) createTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	kind, err := r.kindOf(o)
	if err == nil {
		err = kind.Kind().CheckIgnored(o)
	}
	if err != nil {
		return kv.TableInfo{}, err
	}
	holdsName, err := kind.CheckCreate(ctx, name, o)
	if err == nil && !holdsName {
		_, err = r.checkNames(ctx, map[string]Namespace{name: kind})
	}
	if err != nil {
		return kv.TableInfo{}, err
	}
	return kind.CreateTable(ctx, name, o)
}

// checkNames checks that no name in wanted, which maps table names to their intended kinds, belongs
// to another kind. If one does, it returns that name and ErrTableExists.
func (r *Router) checkNames(ctx context.Context, wanted map[string]Namespace) (taken string, err error) {
	for _, kind := range r.namespaces {
		foreign := slices.DeleteFunc(slices.Sorted(maps.Keys(wanted)), func(name string) bool { return wanted[name] == kind })
		if len(foreign) == 0 {
			continue
		}
		switch owned, err := kind.Owned(ctx, foreign); {
		case err != nil:
			return "", err
		case len(owned) > 0:
			return owned[0], fmt.Errorf("%w: it has %s", kv.ErrTableExists, kind.Option())
		}
	}
	return "", nil
}

// AlterTable changes a table's options. It cannot change the table's kind.
func (r *Router) AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	k, b, err := r.backend(ctx, name)
	if err == nil {
		err = cmp.Or(kinds.CheckAlteration(o), k.Kind().CheckSameConsistency(o), k.Kind().CheckIgnored(o))
	}
	if err != nil {
		return kv.TableInfo{}, err
	}
	return b.AlterTable(ctx, name, o)
}
