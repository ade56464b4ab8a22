package plugins

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/plugins/abi"
)

// Check loads a module as Load does, and closes it again. A module that passes will load on every
// node, and can resolve a minimal conflict within its limits. Otherwise ErrTightLimits says which
// limit is too low and what the module needs.
func (h *Host) Check(ctx context.Context, module []byte, l Limits) (Info, error) {
	m, err := h.Load(ctx, module, l)
	if err != nil {
		return Info{}, h.explainLoadError(ctx, module, l, err)
	}
	if err := errors.Join(m.checkFuel(ctx), m.Close(ctx)); err != nil {
		return Info{}, err
	}
	return m.info, nil
}

// explainLoadError returns ErrTightLimits if the module failed to load only because its memory
// limit is below the default. Otherwise it returns err.
func (h *Host) explainLoadError(ctx context.Context, module []byte, l Limits, err error) error {
	given := l.withDefaults().MemoryBytes
	if given >= DefaultLimits().MemoryBytes || !errors.Is(err, ErrMemory) && !errors.Is(err, ErrInitialise) {
		return err
	}
	l.MemoryBytes = 0
	m, again := h.Load(ctx, module, l)
	if again != nil {
		return err
	}
	tight := fmt.Errorf("%w: %d bytes of memory, and an instance has %d when it is initialised", ErrTightLimits, given, m.info.MemoryBytes)
	return errors.Join(tight, m.Close(ctx))
}

// checkFuel returns ErrTightLimits if a minimal conflict needs more fuel than the module's limit
// but less than the default. A handler that exhausts the default too is accepted, because the limit
// is not its problem.
func (m *Module) checkFuel(ctx context.Context) error {
	generous := m.limits
	generous.Fuel = DefaultLimits().Fuel
	if m.limits.Fuel >= generous.Fuel {
		return nil
	}
	i, err := m.take(ctx, m.pool)
	if err != nil {
		return err
	}
	i.console.out = muted() // the conflict is synthetic, so keep it out of the log
	in := minimalConflict()
	var f abi.Frame
	in.fill(&f)
	var v Verdict
	_ = i.resolve(&f, f.Size(), &generous, &v) // a trap is not caused by the limit either
	used := i.used()
	m.discard(i, m.pool)
	if used <= m.limits.Fuel || used >= generous.Fuel {
		return nil
	}
	return fmt.Errorf("%w: %d units of fuel, and a conflict of two values of one byte takes %d; larger ones take more", ErrTightLimits, m.limits.Fuel, used)
}

// minimalConflict returns a conflict between two one-byte values.
func minimalConflict() Input {
	return Input{Key: []byte("k"), Versions: []Version{{Value: []byte("a"), Time: 1, Origin: 1}, {Value: []byte("b"), Time: 2, Origin: 2}}}
}
