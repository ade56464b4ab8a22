package runner

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

const (
	// maxLoadedBytes is the memory budget for compiled modules and their idle instances, before it is
	// scaled to the node's limit. The module that was loaded last stays even if it exceeds the budget alone.
	maxLoadedBytes = 512 << 20
	// minModuleBytes is the least that a module counts for, scaled likewise. It bounds their number,
	// since each may keep two files open.
	minModuleBytes = 4 << 20
	// compiledBytesPerByte estimates the memory of compiled code from the size of a module.
	compiledBytesPerByte = 8
)

// modules compiles modules and keeps the most recently used. It is safe for concurrent use.
//
// Each module is loaded by a goroutine of its own, so that the work is not lost if the caller that
// started it gives up. close waits for these goroutines.
type modules struct {
	hostConfig plugins.Config
	maxBytes   int
	read       func(ctx context.Context, sha256 string) ([]byte, error)

	ctx     context.Context //nolint:containedctx // ends the loads at close
	cancel  context.CancelFunc
	loads   sync.WaitGroup
	waiting atomic.Int64 // callers of await
	// useClock is the logical clock for module.lastUse. Only loads advance it, since only they evict,
	// so most runs need not write to shared memory.
	useClock atomic.Uint64

	// loadMu admits one load at a time, which bounds their memory. It guards host, and is taken
	// before mu.
	loadMu sync.Mutex
	host   *plugins.Host
	// startedHost is host, for callers that must not wait for a load.
	startedHost atomic.Pointer[plugins.Host]

	// mu guards the fields below, and module.bytes.
	mu    sync.Mutex
	byID  map[moduleID]*module
	bytes int
}

// moduleID is what a compiled module depends on.
type moduleID struct {
	sha256 string
	limits kv.Limits
}

// module is one attempt to load a module. done is closed once loaded or err is set.
type module struct {
	id     moduleID
	done   chan struct{}
	loaded *plugins.Module
	err    error

	bytes   int // 0 unless it is loaded
	lastUse atomic.Uint64
	// isUnloaded means that it has left modules.byID. loaded is closed then, or will be soon.
	isUnloaded atomic.Bool
}

func newModules(host plugins.Config, maxBytes int, read func(context.Context, string) ([]byte, error)) *modules {
	ctx, cancel := context.WithCancel(context.Background())
	return &modules{hostConfig: host, maxBytes: maxBytes, read: read, ctx: ctx, cancel: cancel, byID: map[moduleID]*module{}}
}

// start returns a module, and begins to load it if it is new.
func (ms *modules) start(id moduleID) (*module, error) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if ms.ctx.Err() != nil {
		return nil, kv.ErrClosed
	}
	if m, ok := ms.byID[id]; ok {
		return m, nil
	}
	m := &module{id: id, done: make(chan struct{})}
	ms.byID[id] = m
	ms.loads.Go(func() { ms.load(m) })
	return m, nil
}

// await waits until a module is loaded, and returns the error if that has failed.
func (ms *modules) await(ctx context.Context, m *module) error {
	select {
	case <-m.done:
		return m.err
	default:
	}
	defer ms.waiting.Add(-1)
	if ms.waiting.Add(1) > maxWaitingCalls {
		return errQueueFull
	}
	select {
	case <-m.done:
		return m.err
	case <-ctx.Done():
		return fmt.Errorf("%w: the module is still being compiled: %w", kv.ErrOverloaded, ctx.Err())
	}
}

// touch records that a module is in use.
func (ms *modules) touch(m *module) {
	if now := ms.useClock.Load(); m.lastUse.Load() != now {
		m.lastUse.Store(now)
	}
}

func (ms *modules) load(m *module) {
	ms.loadMu.Lock()
	defer ms.loadMu.Unlock()
	loaded, err := ms.compile(m.id)
	evicted := ms.finish(m, loaded, err)
	close(m.done)
	ms.closeAll(evicted)
}

// compile reads and compiles a module. The caller must hold loadMu. The error wraps kv.ErrBadModule
// if another attempt would fail too.
func (ms *modules) compile(id moduleID) (*plugins.Module, error) {
	code, err := ms.read(ms.ctx, id.sha256)
	if err != nil {
		return nil, err
	}
	if err := ms.openHost(); err != nil {
		return nil, err
	}
	loaded, err := ms.host.Load(ms.ctx, code, handlers.HostLimits(id.limits))
	switch {
	case err == nil:
		return loaded, nil
	case ms.ctx.Err() != nil:
		return nil, kv.ErrClosed
	case errors.Is(err, plugins.ErrHost):
		return nil, fmt.Errorf("%w: this node cannot load the module now: %w", kv.ErrOverloaded, err)
	}
	return nil, fmt.Errorf("%w: this node cannot load it: %w", kv.ErrBadModule, err)
}

// Host returns the WebAssembly host, or nil before the first call.
func (r *Runner) Host() *plugins.Host { return r.modules.startedHost.Load() }

// openHost starts the WebAssembly host unless it is running. If the disk has failed, it starts the
// host without a compilation cache.
func (ms *modules) openHost() (err error) {
	if ms.host != nil {
		return nil
	}
	cfg := ms.hostConfig
	if ms.host, err = plugins.NewHost(cfg); errors.Is(err, plugins.ErrCacheDir) {
		cfg.CacheDir = ""
		ms.host, err = plugins.NewHost(cfg)
	}
	ms.startedHost.Store(ms.host)
	return err
}

// finish stores the result of a load, and returns what the caller must close. A failure is kept only
// if it is permanent.
func (ms *modules) finish(m *module, loaded *plugins.Module, err error) (evicted []*plugins.Module) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	m.loaded, m.err = loaded, err
	switch {
	case errors.Is(err, kv.ErrBadModule):
		return nil
	case err != nil, m.isUnloaded.Load():
		return ms.unloadLocked(m)
	}
	scale := func(bytes int) int { return int(ms.hostConfig.Memory.Scale(int64(bytes))) }
	m.bytes = max(scale(minModuleBytes), memoryOf(loaded, ms.hostConfig.Workers))
	ms.bytes += m.bytes
	for ms.bytes > scale(ms.maxBytes) && ms.bytes > m.bytes {
		evicted = append(evicted, ms.unloadLocked(ms.leastRecentLocked(m))...)
	}
	m.lastUse.Store(ms.useClock.Add(2) - 1) // later than all runs so far, and earlier than the next
	return evicted
}

// memoryOf estimates the most memory that a module keeps between runs: its code, the image from
// which instances start, and an instance for each slot. Only instances that are not reset stay
// larger than the image.
func memoryOf(m *plugins.Module, slots int) int {
	info, limits := m.Info(), m.Limits()
	perSlot := info.MemoryBytes
	if limits.Reset == plugins.ResetNone {
		perSlot += limits.MemoryBytes
	}
	return info.Size*compiledBytesPerByte + int(info.MemoryBytes) + slots*int(perSlot)
}

// leastRecentLocked returns the loaded module that has been unused the longest, ignoring the given
// one.
func (ms *modules) leastRecentLocked(keep *module) (oldest *module) {
	for _, m := range ms.byID {
		if m != keep && m.bytes > 0 && (oldest == nil || m.lastUse.Load() < oldest.lastUse.Load()) {
			oldest = m
		}
	}
	return oldest
}

// unloadLocked forgets a module, and returns what the caller must close. One that is still loading
// is closed by its own goroutine.
func (ms *modules) unloadLocked(m *module) []*plugins.Module {
	if !m.isUnloaded.Swap(true) {
		delete(ms.byID, m.id)
		ms.bytes -= m.bytes
	}
	if m.loaded == nil {
		return nil
	}
	return []*plugins.Module{m.loaded}
}

// unloadAllBut frees every module that is not in keep.
func (ms *modules) unloadAllBut(keep map[moduleID]bool) {
	var unloaded []*plugins.Module
	ms.mu.Lock()
	for id, m := range ms.byID {
		if !keep[id] {
			unloaded = append(unloaded, ms.unloadLocked(m)...)
		}
	}
	ms.mu.Unlock()
	ms.closeAll(unloaded)
}

// closeAll closes modules, each after its running calls.
func (ms *modules) closeAll(unloaded []*plugins.Module) {
	for _, m := range unloaded {
		if err := m.Close(ms.ctx); err != nil {
			ms.hostConfig.Logger.Warn("module not closed", "module", m.Info().SHA256, "error", err)
		}
	}
}

func (ms *modules) loadedBytes() int {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.bytes
}

// close frees all modules, and refuses new ones.
func (ms *modules) close() error {
	ms.mu.Lock()
	ms.cancel() // under the lock, so that no load starts during the wait
	ms.mu.Unlock()
	ms.loads.Wait()
	ms.unloadAllBut(nil)
	if ms.host == nil {
		return nil
	}
	return ms.host.Close(context.Background())
}
