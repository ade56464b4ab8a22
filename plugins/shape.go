package plugins

// Plugins that upgrade documents to their shape. Package ownrules decides which ones, and how.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/meter"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins/abi"
)

// loadShape calls document_shape.
func (m *Module) loadShape(ctx context.Context, exports *meter.Info) error {
	if err := checkFunction(exports, abi.ExportShape, ":i"); err != nil {
		return err
	}
	err := m.withPristine(ctx, 0, func(i *instance) error {
		i.grant(&m.limits, 0)
		shape, err := i.call(i.module.ExportedFunction(abi.ExportShape), 0)
		m.info.Shape = int(int32(shape))
		return err
	})
	if trap, ok := errors.AsType[*Trap](err); ok {
		return fmt.Errorf("%w: %s trapped: %s", ErrModule, abi.ExportShape, trap.Reason)
	}
	if err == nil && m.info.Shape < 1 {
		return fmt.Errorf("%w: its shape is %d, but must be at least 1", ErrModule, m.info.Shape)
	}
	return err
}

// Upgraded is the result of [Module.Upgrade].
type Upgraded struct {
	// Values correspond to those that were given, and may alias them.
	Values [][]byte
	// Failure says why there are none. It is the same at every node.
	Failure string
	// Fuel is how much the calls used.
	Fuel uint64
}

// Upgrade brings values of one key to the module's shape, if it has one. Those that are not JSON objects stay as they are,
// including nil. Together they have the limits of a conflict.
//
// It returns a *Trap if a call was aborted, and ErrHost if this node cannot run it now.
func (m *Module) Upgrade(ctx context.Context, key, config []byte, values ...[]byte) (Upgraded, error) {
	if m.info.Shape == 0 {
		return Upgraded{Values: values}, nil
	}
	in := Input{Key: key, Config: config}
	for _, value := range values {
		in.Versions = append(in.Versions, Version{Value: value})
	}
	if reason := m.limits.frameViolation(&abi.Frame{}, in.Size()); reason != "" {
		return Upgraded{Failure: "the value is too large to upgrade: " + reason}, nil
	}
	r := ruleMerge{module: m, in: &in, budget: m.limits.fuelFor(in.Size())}
	err := r.upgradeInput(ctx)
	out := Upgraded{Fuel: r.ruleFuel}
	if trap, ok := errors.AsType[*Trap](err); ok {
		trap.Fuel += out.Fuel
	}
	if failure, ok := errors.AsType[ownrules.MergeError](err); ok {
		out.Failure = message([]byte(failure))
		return out, nil
	}
	for _, v := range in.Versions {
		out.Values = append(out.Values, v.Value)
	}
	return out, err
}

// upgradeInput replaces the base and the versions with upgraded copies.
func (r *ruleMerge) upgradeInput(ctx context.Context) error {
	var all []*Version
	if r.in.Base != nil {
		r.in.Base = new(*r.in.Base)
		all = append(all, r.in.Base)
	}
	r.in.Versions = slices.Clone(r.in.Versions)
	for i := range r.in.Versions {
		all = append(all, &r.in.Versions[i])
	}
	ask := func(p ownrules.Place) (ownrules.Result, error) { return r.ask(ctx, p) }
	for _, v := range all {
		upgraded, err := ownrules.Upgrade(v.Value, r.module.info.Shape, r.module.RulesWith(r.in.Config), ask)
		if err != nil {
			return err
		}
		v.Value = upgraded
	}
	return nil
}
