package plugins

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/tetratelabs/wazero"

	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/plugins/abi"
)

// largeMemoryBytes is the memory limit above which a handler's call is large. A host runs one large
// call at a time, which bounds the memory of all calls together.
const largeMemoryBytes = 64 << 20

// hugePagesFrom is the frame size, in bytes, from which a call is likely to fill pages of 2 MiB.
const hugePagesFrom = 1 << 20

// Module is a compiled plugin with its pools of instances. It is safe for concurrent use.
type Module struct {
	info     Info
	limits   Limits
	globals  []string
	throttle *throttle
	// singleUse means that a call may change state that cannot be restored, so each call needs a
	// new instance.
	singleUse bool
	// reused is nil with ResetStrict, and if the module was already known to be impure when it was
	// loaded.
	reused *reused
	impure atomic.Pointer[ImpureError]
	// functions has the instances of command and query.
	functions *functionState
	// configErr says why the module accepts no configuration, or is nil.
	configErr error
	// lastRules caches the result of RulesWith.
	lastRules atomic.Pointer[combinedRules]
	// checksWrites means that the module exports check_write.
	checksWrites bool
	// large has the one instance for large calls, and largeTurn is the host's semaphore for them.
	large     *pool
	largeTurn chan struct{}
	// budget is the host's, and keptBytes what the code and the image count for in it.
	budget    *budget
	keptBytes int64
	// maxValueBytes is the largest value that the module declares, or 0.
	maxValueBytes int
	peaks         *pluginlimits.Peaks
	// jsonMerge is the copy that a plugin with rules is linked with, or nil, and rules is its configuration.
	jsonMerge *Module
	rules     []byte
	// derives is set in a plugin that has derived fields, and in its copy of json-merge.
	derives bool

	runtime  wazero.Runtime
	compiled wazero.CompiledModule
	cache    wazero.CompilationCache
	image    *image
	pool     *pool

	closing    sync.Once
	closeErr   error
	unregister func()
}

// Info describes the module.
func (m *Module) Info() Info { return m.info }

// Limits returns the module's limits, with defaults filled in.
func (m *Module) Limits() Limits { return m.limits }

// Resolve runs the handler on one conflict. ctx applies only to the wait for a free instance, or
// for other calls that may use more than 64 MiB. A running call is bounded by fuel alone, so that it
// ends the same way on every node.
//
// A plugin with derived fields also takes a single version. It computes those whose inputs differ from the base's.
//
// It returns a *Trap if the call was aborted, ErrHost if this node cannot run it now, and ErrInput
// if the versions are not a valid conflict. Everything else is a Verdict, including an error
// reported by the handler, and a call that was aborted on larger values than the module declares.
func (m *Module) Resolve(ctx context.Context, in Input) (Verdict, error) {
	if err := in.validate(m.derives); err != nil {
		return Verdict{}, err
	}
	var frame abi.Frame
	in.fill(&frame)
	if m.info.ListsChanges {
		frame.Stamps, frame.Edit = sortedByPlace(in.Stamps), in.Edit
	}
	size := frame.Size()
	if reason := m.limits.frameViolation(&frame, size); reason != "" {
		return Verdict{Kind: Failed, Message: reason}, nil
	}
	if m.refusesConfig(in.Config) {
		return Verdict{Kind: Failed, Message: m.configErr.Error()}, nil // it is a verdict, the same on every node
	}
	var v Verdict
	var err error
	if m.jsonMerge != nil {
		v, err = m.resolveByRules(ctx, in, size)
	} else if err = m.resolve(ctx, &frame, size, &v); err != nil {
		err = m.retryInTurn(ctx, err, size, func(i *instance) error { return i.resolve(&frame, size, &m.limits, &v) })
	}
	if m.maxValueBytes > 0 {
		return m.applyMaxValue(&in, v, err)
	}
	return v, err
}

func (m *Module) resolve(ctx context.Context, f *abi.Frame, size uint64, v *Verdict) error {
	if m.reuses(size) {
		return m.resolveReused(ctx, f, size, v)
	}
	return m.resolvePristine(ctx, f, size, v)
}

// resolvePristine runs the handler in the state after initialisation.
func (m *Module) resolvePristine(ctx context.Context, f *abi.Frame, size uint64, v *Verdict) error {
	return m.withPristine(ctx, size, func(i *instance) error { return i.resolve(f, size, &m.limits, v) })
}

// withPristine runs call on an instance in the state after initialisation, for a frame of the given
// size. A large call waits for its turn first, and takes no instance that a small call could use.
// Its memory is freed, or counts as spare memory, before the next one starts.
func (m *Module) withPristine(ctx context.Context, frameBytes uint64, call func(*instance) error) error {
	if m.isLarge(frameBytes) {
		select {
		case m.largeTurn <- struct{}{}:
			defer func() { <-m.largeTurn }()
		case <-ctx.Done():
			return fmt.Errorf("%w: wait for other large calls: %w", ErrHost, ctx.Err())
		}
	}
	p := m.poolFor(frameBytes)
	i, err := m.take(ctx, p, frameBytes)
	if err != nil {
		return err
	}
	err = call(i)
	if err == nil {
		pluginlimits.Record(ctx, pluginlimits.Call{InputBytes: frameBytes, Fuel: i.used(), MemoryBytes: i.memory.size})
	}
	m.release(i, p, err)
	return err
}

// isLarge reports whether a handler's call with a frame of this size is large.
func (m *Module) isLarge(frameBytes uint64) bool {
	return m.limits.memoryFor(frameBytes) > largeMemoryBytes
}

// poolFor returns the pool of pristine instances for a frame of this size.
func (m *Module) poolFor(frameBytes uint64) *pool {
	if m.isLarge(frameBytes) {
		return m.large
	}
	return m.pool
}

// createFirstInstance creates the first instance and takes the memory snapshot from which every
// call starts.
func (m *Module) createFirstInstance() error {
	i, err := m.newInstance(0, nil)
	if err != nil {
		if trap, ok := errors.AsType[*Trap](err); ok {
			return fmt.Errorf("%w: %s", ErrInitialise, trap.Reason)
		}
		return err
	}
	m.info.MemoryBytes, m.info.InitFuel = i.memory.size, i.initFuel
	if m.image, err = newImage(i.bytes()); err == nil {
		err = m.image.attach(i.memory)
	}
	if err != nil {
		return errors.Join(err, i.close(i.ctx))
	}
	m.keptBytes = runtimeBytes + int64(m.info.Size)*codeBytesPerByte + int64(m.info.MemoryBytes)
	m.budget.kept.Add(m.keptBytes)
	i.memory.charge.keep()
	m.poolFor(0).put(i)
	return nil
}

// take returns an idle instance from p, or a new one, that has address space for the memory limit of
// a frame of the given size.
func (m *Module) take(ctx context.Context, p *pool, frameBytes uint64) (*instance, error) {
	i, err := p.acquire(ctx)
	if err != nil {
		return nil, err
	}
	if i != nil {
		if m.limits.memoryFor(frameBytes) <= uint64(len(i.memory.reserved)) {
			return i, nil
		}
		m.closeInstance(i)
	}
	if i, err = m.spawn(frameBytes, nil); err != nil {
		p.release(nil)
		return nil, err
	}
	return i, nil
}

// spawn creates another instance. The first one initialised successfully, so a failure now is this
// node's fault.
func (m *Module) spawn(frameBytes uint64, a *advance) (*instance, error) {
	i, err := m.newInstance(frameBytes, a)
	switch {
	case errors.Is(err, ErrHost):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: make an instance: %s", ErrHost, err.Error())
	}
	if err = m.image.attach(i.memory); err != nil {
		return nil, errors.Join(err, i.close(i.ctx))
	}
	if frameBytes >= hugePagesFrom {
		i.memory.preferHugePages()
	}
	return i, nil
}

// release restores an instance and returns it to p, after a call that returned callErr. It
// discards an instance that trapped or cannot be restored.
func (m *Module) release(i *instance, p *pool, callErr error) {
	isIntact := callErr == nil && !i.broken && !m.singleUse
	if isIntact && m.restore(i) {
		m.keepIdle(i, p)
		return
	}
	m.discard(i, p)
}

// restore puts an instance back to the state after initialisation, and reports whether it could. What
// the instance has grown by becomes its spare memory.
func (m *Module) restore(i *instance) bool {
	growth := int64(i.memory.size - m.info.MemoryBytes)
	if growth > 0 && !m.budget.mayBeSpare(growth) {
		return false
	}
	if err := i.restore(m.image); err != nil {
		m.throttle.logger.Warn("instance not restored", "error", err)
		return false
	}
	return growth == 0 || i.shrink(m.info.MemoryBytes) && m.budget.keepSpare(i.memory)
}

// keepIdle returns an instance to p, unless the node cannot spare the memory.
func (m *Module) keepIdle(i *instance, p *pool) {
	if !m.budget.mayKeep(p) {
		m.discard(i, p)
		return
	}
	i.memory.charge.keep()
	p.release(i)
}

// discard closes an instance and frees its slot in p.
func (m *Module) discard(i *instance, p *pool) {
	m.closeInstance(i)
	p.release(nil)
}

// closeInstance closes an instance where nobody could act on an error.
func (m *Module) closeInstance(i *instance) {
	if err := i.close(i.ctx); err != nil {
		m.throttle.logger.Warn("instance not closed", "error", err)
	}
}

// Close waits for running calls and frees the module. Waiting and later calls return ErrClosed.
// Closing again has no effect.
func (m *Module) Close(ctx context.Context) error {
	m.closing.Do(func() {
		m.closeErr = m.close(context.WithoutCancel(ctx))
		m.unregister()
	})
	return m.closeErr
}

// close frees the module, which may be partly constructed.
func (m *Module) close(ctx context.Context) error {
	var errs []error
	if m.reused != nil {
		errs = append(errs, m.reused.pool.close(ctx))
	}
	errs = append(errs, m.pool.close(ctx), m.large.close(ctx), m.functions.close(ctx), m.closeRuntime(ctx))
	if m.jsonMerge != nil {
		errs = append(errs, m.jsonMerge.Close(ctx))
	}
	if m.image != nil {
		errs = append(errs, m.image.close())
	}
	m.budget.kept.Add(-m.keptBytes)
	return errors.Join(errs...)
}

// closeRuntime frees the compiled code.
func (m *Module) closeRuntime(ctx context.Context) error {
	var errs []error
	if m.runtime != nil {
		errs = append(errs, m.runtime.Close(ctx))
	}
	if m.cache != nil {
		errs = append(errs, m.cache.Close(ctx))
	}
	m.runtime, m.compiled, m.cache = nil, nil, nil
	return errors.Join(errs...)
}
