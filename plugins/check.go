package plugins

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tetratelabs/wazero/api"

	"github.com/kvnode/kvnode/internal/base/meter"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins/abi"
)

// prepare runs the static checks on a module and rewrites it. Its errors wrap ErrModule and tell
// the author what to change.
func prepare(module []byte, l Limits) (*meter.Result, error) {
	if uint64(len(module)) > l.ModuleBytes {
		return nil, fmt.Errorf("%w: %d bytes, at most %d are allowed: strip it of symbols and debug information",
			ErrModuleTooLarge, len(module), l.ModuleBytes)
	}
	info, err := meter.Inspect(module)
	if err != nil {
		return nil, moduleError(err)
	}
	if err := checkContract(info, l); err != nil {
		return nil, err
	}
	r, err := meter.Rewrite(module, meter.Config{
		MaxTableEntries: l.TableEntries, StackBudget: l.StackBytes, InitFuel: int64(l.InitFuel),
	})
	if err != nil {
		return nil, moduleError(err)
	}
	return r, nil
}

// moduleError translates an error of package meter into one of this package.
func moduleError(err error) error {
	for _, kind := range []struct{ meter, ours error }{
		{meter.ErrNotWasm, ErrNotModule},
		{meter.ErrComponent, ErrComponent},
		{meter.ErrFeature, ErrFeature},
		{meter.ErrMalformed, ErrMalformed},
	} {
		if errors.Is(err, kind.meter) {
			return &rewriteError{kind: kind.ours, meter: err, text: kind.ours.Error() + strings.TrimPrefix(err.Error(), kind.meter.Error())}
		}
	}
	return fmt.Errorf("%w: %w", ErrModule, err)
}

// rewriteError matches both an error of package meter and its equivalent here, but its text names
// only the latter.
type rewriteError struct {
	kind, meter error
	text        string
}

// Error implements error.
func (f *rewriteError) Error() string { return f.text }

// Unwrap returns both errors.
func (f *rewriteError) Unwrap() []error { return []error{f.kind, f.meter} }

// checkContract checks imports, exports and memory against the ABI.
func checkContract(info *meter.Info, l Limits) error {
	_, program := info.Export(abi.ExportStart)
	if _, reactor := info.Export(abi.ExportInitialize); program && !reactor {
		return ErrNotReactor
	}
	if err := checkImports(info.Imports); err != nil {
		return err
	}
	if e, ok := info.Export(abi.ExportMemory); !ok || e.Kind != meter.KindMemory {
		return fmt.Errorf("%w: the memory, named %q", ErrExport, abi.ExportMemory)
	}
	if size := uint64(info.MemoryMin) * pageBytes; size > l.MemoryBytes {
		return fmt.Errorf("%w: it starts with %d bytes, at most %d are allowed", ErrMemory, size, l.MemoryBytes)
	}
	return checkExports(info)
}

// checkImports refuses every import that the host does not provide.
func checkImports(imports []meter.Import) error {
	allowed := allowedImports()
	for _, i := range imports {
		name := i.Module + "." + i.Name
		f, ok := allowed[name]
		if !ok || i.Kind != meter.KindFunc {
			return fmt.Errorf("%w: it imports the %s %s%s", ErrImport, i.Kind, name, importAdvice(i))
		}
		if signatureOf(i.Func) != f.signature {
			return fmt.Errorf("%w: it imports %s as %s, but the host provides %s", ErrSignature, name, i.Func, typesOf(f.signature))
		}
	}
	return nil
}

// importAdvice suggests how to remove an import that a toolchain added. It may return "".
func importAdvice(i meter.Import) string {
	if strings.HasPrefix(i.Module, "__wbindgen") {
		return "; a crate expects a browser: run `rustup target add wasm32-wasip1`, and build again"
	}
	return ""
}

// checkExports checks that the module exports the functions of the ABI.
func checkExports(info *meter.Info) error {
	for _, want := range []struct {
		name, signature string
		optional        bool
	}{
		{name: abi.ExportInitialize, signature: ":", optional: true},
		{name: abi.ExportVersion, signature: ":i"},
		{name: abi.ExportAlloc, signature: "i:i"},
		{name: abi.ExportConflict, signature: "i:i"},
		{name: abi.ExportCheckWrite, signature: "i:i", optional: true}, // one that was ignored would accept every write
	} {
		if _, ok := info.Export(want.name); !ok && want.optional {
			continue
		}
		switch err := checkFunction(info, want.name, want.signature); {
		case errors.Is(err, ErrExport):
			return fmt.Errorf("%w; plugins that use an SDK get it from there", err)
		case err != nil:
			return err
		}
	}
	return nil
}

// checkFunction checks that the module exports a function with a hostFunc signature.
func checkFunction(info *meter.Info, name, signature string) error {
	switch e, ok := info.Export(name); {
	case !ok || e.Kind != meter.KindFunc:
		return fmt.Errorf("%w: the function %s%s", ErrExport, name, typesOf(signature))
	case signatureOf(e.Func) != signature:
		return fmt.Errorf("%w: it exports %s as %s, but the ABI requires %s", ErrSignature, name, e.Func, typesOf(signature))
	}
	return nil
}

// typesOf formats a hostFunc signature for messages: "(i32 i64) -> (i32)".
func typesOf(signature string) string {
	words := func(letters string) string {
		names := make([]string, len(letters))
		for i, t := range valueTypes(letters) {
			names[i] = api.ValueTypeName(t)
		}
		return "(" + strings.Join(names, " ") + ")"
	}
	params, results, _ := strings.Cut(signature, ":")
	return words(params) + " -> " + words(results)
}

// Check loads a module as Load does, and closes it again. A module that passes will load on every
// node, and can resolve a minimal conflict within its limits. Otherwise ErrTightLimits says which
// limit is too low and what the module needs.
func (h *Host) Check(ctx context.Context, module []byte, l Limits) (Info, error) {
	if ownrules.NeedsLink(module) {
		return Info{}, fmt.Errorf("%w: it exports %s, but has no copy of json-merge: build it with `kvnode plugin build`", ErrModule, abi.ExportMergeRules)
	}
	if ownrules.DeclaresShape(module) && !ownrules.HasShape(module) { // its documents would silently not be upgraded
		return Info{}, fmt.Errorf("%w: it exports %s, which needs rules for json-merge, and `kvnode plugin build` of this version", ErrModule, abi.ExportShape)
	}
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
// but less than the default. A handler that exhausts the default too is accepted, because the
// lowered limit is not why it fails.
func (m *Module) checkFuel(ctx context.Context) error {
	generous := m.limits
	generous.Fuel = DefaultLimits().Fuel
	if m.limits.Fuel >= generous.Fuel {
		return nil
	}
	in := minimalConflict()
	var f abi.Frame
	in.fill(&f)
	p, limit := m.poolFor(f.Size()), m.limits.fuelFor(f.Size())
	i, err := m.take(ctx, p, f.Size())
	if err != nil {
		return err
	}
	i.console.out = muted() // the conflict is synthetic, so keep it out of the log
	var v Verdict
	err = i.resolve(&f, f.Size(), &generous, &v) // only the fuel matters here, even if the call traps
	used := i.used()
	m.discard(i, p)
	if errors.Is(err, ErrHost) {
		return err
	}
	if used <= limit || used >= generous.Fuel {
		return nil
	}
	return fmt.Errorf("%w: %d units of fuel, and a conflict of two values of one byte takes %d; larger ones take more", ErrTightLimits, limit, used)
}

// minimalConflict returns a conflict between two one-byte values.
func minimalConflict() Input {
	return Input{Key: []byte("k"), Versions: []Version{{Value: []byte("a"), Time: 1, Origin: 1}, {Value: []byte("b"), Time: 2, Origin: 2}}}
}
