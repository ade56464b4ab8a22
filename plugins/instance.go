package plugins

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"strings"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"

	"github.com/kvnode/kvnode/internal/base/meter"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/plugins/abi"
)

// instance is one instance of a module. It serves one call at a time.
type instance struct {
	module api.Module
	memory *linear
	// moduleName is the one in the name section, with which stack traces qualify each function.
	moduleName string
	// alloc and handle are the exports kv_alloc and handle_conflict.
	alloc, handle api.Function
	// command and query are the exports of those names, or nil until they are first called.
	command, query api.Function
	// list and check are the exports list_changes and check_write, or nil until they are first called.
	list, check api.Function
	// fuel, rest and depth are the counters that package meter adds to a module. Fuel is handed out
	// in slices, between which the code yields to the Go runtime. fuel is what is left of the
	// current slice, rest is the fuel beyond that, and depth is the stack budget left.
	fuel, rest, depth api.MutableGlobal
	// budget is the fuel that the running call began with.
	budget uint64
	// initFuel is what initialisation used.
	initFuel uint64
	// frame is the address of the input buffer of abi.InitialFrameBytes.
	frame uint32
	// ctx carries the instance to the host functions. It is passed to wazero instead of the
	// caller's context, because a running call cannot be cancelled.
	ctx     context.Context //nolint:containedctx // see above
	stack   [1]uint64
	console console
	random  uint64
	// now is the wall clock in Unix milliseconds. It is 0 unless a check or a function is running, because
	// a merge must have the same result at any time.
	now uint64
	// peaks is the module's. It is nil during initialisation, which has other limits.
	peaks *pluginlimits.Peaks
	// broken means that a call trapped, so the instance must be discarded.
	broken bool
	// Under ResetNone, calls counts the instance's calls and sample is the number of the next one
	// to verify.
	calls, sample uint64

	// pristine is the state after initialisation, apart from memory.
	pristine struct {
		globals []savedGlobal
		random  uint64
	}
}

// savedGlobal is a mutable global and its value after initialisation.
type savedGlobal struct {
	global api.MutableGlobal
	value  uint64
}

// instanceKey is the key of an instance in its ctx.
type instanceKey struct{}

func instanceOf(ctx context.Context) *instance {
	i, ok := ctx.Value(instanceKey{}).(*instance)
	if !ok {
		panic("plugins: host function called without an instance")
	}
	return i
}

// newInstance creates and initialises an instance that has address space for a frame of the given
// size. A *Trap means that the module trapped, and ErrABIVersion or ErrInitialise that it returned a
// wrong value. All other errors are ErrHost.
func (m *Module) newInstance(frameBytes uint64, a *advance) (*instance, error) {
	i := &instance{sample: firstSample, memory: reserve(m.limits.memoryFor(bufferFor(frameBytes)))}
	if i.memory.reserved == nil {
		return nil, fmt.Errorf("%w: no memory for an instance", ErrHost)
	}
	i.memory.limit = m.limits.memoryFor(0) // every instance must initialise alike
	i.memory.charge = charge{budget: m.budget, advance: a}
	i.console.out = m.throttle
	i.moduleName = m.compiled.Name()
	i.ctx = context.WithValue(context.Background(), instanceKey{}, i)
	if err := i.start(m); err != nil {
		return nil, errors.Join(err, i.close(i.ctx))
	}
	return i, nil
}

// start instantiates and initialises the module, and saves the resulting state.
func (i *instance) start(m *Module) error {
	ctx := experimental.WithMemoryAllocator(i.ctx, experimental.MemoryAllocatorFunc(func(_, _ uint64) experimental.LinearMemory {
		return i.memory
	}))
	var err error
	i.module, err = m.runtime.InstantiateModule(ctx, m.compiled, wazero.NewModuleConfig().WithName("").WithStartFunctions())
	if refusal := i.memory.charge.refusal; refusal != nil {
		return refusal
	}
	if err != nil {
		return &Trap{Reason: reasonOf(err) + i.console.errorSuffix()}
	}
	if err := i.bind(m.globals); err != nil {
		return err
	}
	i.refuel(m.limits.InitFuel)
	if err := i.initialise(); err != nil {
		return err
	}
	i.save()
	i.peaks = m.peaks
	return nil
}

// bind looks up the exported functions and globals.
func (i *instance) bind(globals []string) error {
	i.alloc = i.module.ExportedFunction(abi.ExportAlloc)
	i.handle = i.module.ExportedFunction(abi.ExportConflict)
	for _, name := range append([]string{meter.FuelGlobal, meter.RestGlobal, meter.StackGlobal}, globals...) {
		g, ok := i.module.ExportedGlobal(name).(api.MutableGlobal)
		if !ok {
			return fmt.Errorf("%w: rewritten module lacks the global %s", ErrHost, name)
		}
		i.pristine.globals = append(i.pristine.globals, savedGlobal{global: g})
	}
	i.fuel, i.rest, i.depth = i.pristine.globals[0].global, i.pristine.globals[1].global, i.pristine.globals[2].global
	return nil
}

// initialise runs the start function and _initialize, checks the ABI version, and allocates the
// input buffer.
func (i *instance) initialise() error {
	for _, name := range []string{meter.StartExport, abi.ExportInitialize} {
		if f := i.module.ExportedFunction(name); f != nil {
			if _, err := i.call(f, 0); err != nil {
				return err
			}
		}
	}
	version, err := i.call(i.module.ExportedFunction(abi.ExportVersion), 0)
	if err != nil {
		return err
	}
	if version != abi.Version {
		return fmt.Errorf("%w: the module uses version %d, this node supports version %d", ErrABIVersion, version, abi.Version)
	}
	i.frame, err = i.call(i.alloc, abi.InitialFrameBytes)
	if err != nil {
		return err
	}
	if !i.validBuffer(i.frame, abi.InitialFrameBytes) {
		return fmt.Errorf("%w: kv_alloc(%d) returned %#x, which is not a valid buffer", ErrInitialise, abi.InitialFrameBytes, i.frame)
	}
	return nil
}

// save records the state, apart from memory, for restore.
func (i *instance) save() {
	for n := range i.pristine.globals {
		g := &i.pristine.globals[n]
		g.value = g.global.Get()
	}
	i.pristine.random = i.random
	i.initFuel = i.used()
	i.console.reset()
}

// restore puts the instance back to the state after initialisation.
func (i *instance) restore(image *image) error {
	for n := range i.pristine.globals {
		i.pristine.globals[n].global.Set(i.pristine.globals[n].value)
	}
	i.resetHostState()
	return image.restore(i.memory)
}

// resetHostState resets the per-call state that the host keeps.
func (i *instance) resetHostState() {
	i.random = i.pristine.random
	i.now = 0
	i.console.reset()
}

// validBuffer reports whether the n bytes at addr are aligned and within memory.
func (i *instance) validBuffer(addr uint32, n uint64) bool {
	return addr != 0 && addr%abi.Align == 0 && uint64(addr)+n <= i.memory.size
}

// bytes returns the current memory. The slice does not cover later growth.
func (i *instance) bytes() []byte { return i.memory.reserved[:i.memory.size] }

// refuel sets a call's fuel budget. The first slice is available at once, and the module takes a
// further one each time it yields.
func (i *instance) refuel(budget uint64) {
	i.budget = budget
	i.memory.refused = false
	slice := min(budget, meter.Slice)
	i.fuel.Set(slice)
	i.rest.Set(budget - slice)
}

// left returns the call's remaining fuel, which is negative if it has exceeded its budget.
func (i *instance) left() int64 { return int64(i.fuel.Get()) + int64(i.rest.Get()) }

// used is the fuel of the running call so far.
func (i *instance) used() uint64 {
	return min(i.budget, i.budget-uint64(max(i.left(), 0)))
}

// grant sets the fuel and the memory limit of a call from the size of its frame.
func (i *instance) grant(limits *Limits, frameBytes uint64) {
	i.refuel(limits.fuelFor(frameBytes))
	i.memory.limit = limits.memoryFor(frameBytes)
}

// resolve runs the handler on a frame of the given size and fills v, which does not alias guest
// memory. After an error v is undefined.
func (i *instance) resolve(f *abi.Frame, size uint64, limits *Limits, v *Verdict) error {
	i.grant(limits, size)
	addr, err := i.frameBuffer(size)
	if err != nil {
		return err
	}
	if addr == 0 {
		*v = Verdict{Kind: Failed, Fuel: i.used(), Message: fmt.Sprintf("the handler has no room for a frame of %d bytes", size)}
		return nil
	}
	f.Encode(i.bytes()[addr:], addr)
	status, err := i.call(i.handle, addr)
	if err != nil {
		return err
	}
	var out abi.Output
	if err := out.Decode(i.bytes(), addr, int32(status), len(f.Versions)); err != nil {
		return &Trap{Reason: "malformed verdict: " + err.Error(), Fuel: i.used()}
	}
	v.setFromOutput(&out, f, limits)
	v.Fuel = i.used()
	if v.Kind == Set {
		i.peaks.Note(pluginlimits.Output, uint64(len(v.Value)), limits.OutputBytes)
	}
	return nil
}

// frameBuffer returns the address of a buffer for a frame of the given size, or 0 if the handler
// refuses to allocate one. A trap in kv_alloc counts as a refusal, because managed runtimes have no
// other way to refuse.
func (i *instance) frameBuffer(size uint64) (uint32, error) {
	if size <= abi.InitialFrameBytes {
		return i.frame, nil
	}
	size = bufferFor(size)
	if size > i.memory.limit {
		return 0, nil
	}
	addr, err := i.call(i.alloc, uint32(size))
	if errors.Is(err, ErrHost) {
		return 0, err
	}
	if err != nil || addr == 0 {
		return 0, nil //nolint:nilerr // see above
	}
	if !i.validBuffer(addr, size) {
		return 0, &Trap{Reason: fmt.Sprintf("malformed buffer: kv_alloc(%d) returned %#x", size, addr), Fuel: i.used()}
	}
	return addr, nil
}

// bufferFor returns the size of the buffer that the host requests for a frame.
func bufferFor(frameBytes uint64) uint64 {
	return 1 << bits.Len64(max(frameBytes, abi.InitialFrameBytes)-1)
}

// call calls an export of at most one parameter and one result. Its error is a *Trap, or ErrHost if
// the node has no memory for it.
func (i *instance) call(f api.Function, arg uint32) (uint32, error) {
	i.stack[0] = uint64(arg)
	switch err := f.CallWithStack(i.ctx, i.stack[:]); {
	case i.memory.charge.refusal != nil:
		return 0, i.memory.charge.refusal
	case err != nil:
		return 0, i.trap(err)
	}
	i.peaks.Note(pluginlimits.Fuel, i.used(), i.budget)
	i.peaks.Note(pluginlimits.Memory, i.memory.size, i.memory.limit)
	return uint32(i.stack[0]), nil
}

// trap converts the error of a call. The counters take precedence, because running out of fuel or
// stack also shows as "unreachable".
func (i *instance) trap(err error) *Trap {
	i.broken = true
	t := &Trap{Reason: reasonOf(err) + i.console.errorSuffix() + i.memory.limitSuffix(), Fuel: i.used()}
	switch {
	case i.left() < 0:
		t.Reason = fmt.Sprintf("out of fuel: more than %d units", i.budget)
	case int32(i.depth.Get()) < 0:
		t.Reason = "out of stack: calls nest too deep"
	}
	// After a runtime's panic message, the innermost functions are only those that abort.
	if len(i.console.cause) == 0 {
		t.Reason += backtraceSuffix(err, i.moduleName)
	}
	return t
}

// malformedAnswer returns the trap for an output that violates the ABI.
func (i *instance) malformedAnswer(err error) *Trap {
	return &Trap{Reason: "malformed answer: " + err.Error(), Fuel: i.used()}
}

// reasonOf returns wazero's message for a failed call, without the stack trace.
func reasonOf(err error) string {
	if v, ok := errors.AsType[*violation](err); ok {
		return v.reason
	}
	text, _, _ := strings.Cut(err.Error(), "\n")
	return strings.TrimPrefix(text, "wasm error: ")
}

// nextRandom steps the fixed stream that random_get reads.
func (i *instance) nextRandom() uint64 {
	z := splitMix(i.random)
	i.random += splitMixStep
	return z
}

// splitMixStep is the increment of SplitMix64.
const splitMixStep = 0x9e3779b97f4a7c15

// splitMix is the output function of SplitMix64 (Steele, Lea, Flood, OOPSLA 2014).
func splitMix(state uint64) uint64 {
	z := state + splitMixStep
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// close frees the instance, which may be partly constructed.
func (i *instance) close(ctx context.Context) error {
	defer i.memory.charge.free()
	defer i.memory.Free()
	if i.module == nil {
		return nil
	}
	return i.module.Close(ctx)
}
