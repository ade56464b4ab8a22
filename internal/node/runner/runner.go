// Package runner is a node's [functions.Source]: it finds installed plugins, keeps them compiled,
// and decides when their functions may run.
//
// A call goes through three stages:
//
//  1. [Runner.Find] resolves the client's reference through the engine's catalogue. The result is
//     cached until any plugin is installed, removed or given other limits, so that most calls need
//     only one map lookup.
//  2. The module is compiled on first use, once for all callers. The compiled modules of a node
//     have a memory budget, and the least recently used are unloaded to keep it (modules.go).
//  3. Each run waits for one of a few slots, which the plugins share fairly (scheduler.go).
//
// The runner has its own WebAssembly host. Functions therefore share no instance with conflict
// handlers, and stay loaded when the node restarts in place. A trap is only the caller's error and
// a line in the plugin's log; the engine never learns of it.
package runner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"sync"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// maxReferences bounds the cache of resolved references. A module has many, since every prefix of
// its hash is one.
const maxReferences = 1024

// Node gives access to the engine, which a node replaces whenever it restarts in place.
type Node interface {
	// Engine returns the current engine, or nil during a restart.
	Engine() *engine.Engine
	// AwaitEngine returns the current engine. During a restart it waits for the next one.
	AwaitEngine(ctx context.Context) (*engine.Engine, error)
}

// Config configures a Runner.
type Config struct {
	// Host configures the WebAssembly host, which starts with the first call. Workers is ignored.
	Host plugins.Config
	// LogTrap receives the reasons for traps, at a limited rate. It must not block.
	LogTrap func(sha256, reason string)
}

// Runner runs the functions of one node. It is safe for concurrent use.
type Runner struct {
	node      Node
	logTrap   func(sha256, reason string)
	modules   *modules
	scheduler *scheduler

	// mu guards the fields below.
	mu sync.RWMutex
	// resolved is valid as long as the engine's PluginsChanged returns resolvedAt.
	resolved   map[reference]*function
	resolvedAt <-chan struct{}
	// plugins holds the installed plugins that have been called, by name.
	plugins map[string]*plugin
}

var _ functions.Source = (*Runner)(nil)

// reference is a function as a client names it.
type reference struct {
	plugin string
	kind   functions.Kind
}

// New returns a runner for a node. It does no I/O.
func New(cfg Config, node Node) *Runner {
	cfg.Host.Workers = slotsFor(runtime.GOMAXPROCS(0))
	r := &Runner{
		node: node, logTrap: cfg.LogTrap, scheduler: newScheduler(cfg.Host.Workers),
		resolved: map[reference]*function{}, plugins: map[string]*plugin{},
	}
	r.scheduler.memory = cfg.Host.Memory
	r.modules = newModules(cfg.Host, maxLoadedBytes, r.readModule)
	return r
}

// Find implements functions.Source.
func (r *Runner) Find(ctx context.Context, plugin string, kind functions.Kind) (functions.Function, error) {
	f, err := r.find(ctx, reference{plugin, kind})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// find returns a function whose module has been compiled.
func (r *Runner) find(ctx context.Context, ref reference) (*function, error) {
	f := r.cached(ref)
	if f == nil {
		var err error
		if f, err = r.resolve(ctx, ref); err != nil {
			return nil, err
		}
	}
	if err := r.modules.await(ctx, f.module); err != nil {
		return nil, fmt.Errorf("plugin %s: %w", f.plugin.name, err)
	}
	switch err := f.module.loaded.Exports(ref.kind); {
	case errors.Is(err, plugins.ErrExport):
		return nil, fmt.Errorf("%w: plugin %s does not export the function %s: add it, as 'kvnode plugin new --kind function' shows, and install the module again",
			kv.ErrUnsupported, f.plugin.name, ref.kind)
	case err != nil:
		return nil, fmt.Errorf("%w: plugin %s: %w; correct the export, and install the module again", kv.ErrUnsupported, f.plugin.name, err)
	}
	return f, nil
}

// cached returns the function that a reference was last resolved to, or nil if that is out of date.
// While the engine restarts or catches up, the cache stays valid, since strong tables keep serving.
func (r *Runner) cached(ref reference) *function {
	r.mu.RLock()
	f, resolvedAt := r.resolved[ref], r.resolvedAt
	r.mu.RUnlock()
	if f == nil || f.module.isUnloaded.Load() {
		return nil
	}
	if e := r.node.Engine(); e != nil && e.Ready() && e.PluginsChanged() != resolvedAt {
		return nil
	}
	return f
}

// resolve looks a reference up in the catalogue, starts to load its module, and caches the result.
func (r *Runner) resolve(ctx context.Context, ref reference) (*function, error) {
	e, err := r.node.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	at := e.PluginsChanged() // before the lookup, so that a change during it invalidates the result
	found, err := e.Plugin(ctx, ref.plugin)
	if err != nil {
		return nil, err
	}
	newest := found[len(found)-1]
	if !newest.Here {
		return nil, fmt.Errorf("%w: the module of %s@%d has not arrived at this node; if it does not, install it again",
			kv.ErrNotReady, newest.Name, newest.Number)
	}
	m, err := r.modules.start(moduleID{newest.SHA256, newest.Limits})
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.plugins[newest.Name] == nil {
		r.plugins[newest.Name] = &plugin{name: newest.Name}
	}
	if r.resolvedAt != at || len(r.resolved) >= maxReferences {
		clear(r.resolved)
	}
	f := &function{runner: r, plugin: r.plugins[newest.Name], module: m, kind: ref.kind}
	r.resolved[ref], r.resolvedAt = f, at
	return f, nil
}

// readModule returns the bytes of an installed module.
func (r *Runner) readModule(ctx context.Context, sha256 string) ([]byte, error) {
	e, err := r.node.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return e.ExportPlugin(ctx, sha256)
}

// Follow frees what the runner keeps of plugins that are removed or get other limits. It returns
// when the engine stops.
func (r *Runner) Follow(e *engine.Engine) {
	for {
		changed := e.PluginsChanged()
		if err := r.forgetRemoved(e); errors.Is(err, kv.ErrNotReady) {
			continue // the engine has waited a few seconds before it said so
		}
		select {
		case <-changed:
		case <-e.Done():
			return
		}
	}
}

func (r *Runner) forgetRemoved(e *engine.Engine) error {
	r.mu.RLock()
	isUnused := len(r.plugins) == 0
	r.mu.RUnlock()
	if isUnused {
		return nil
	}
	installed, err := e.Plugins(context.Background())
	if err != nil {
		return err
	}
	names, ids := map[string]bool{}, map[moduleID]bool{}
	for _, p := range installed {
		names[p.Name], ids[moduleID{p.SHA256, p.Limits}] = true, true
	}
	r.modules.unloadAllBut(ids)
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.plugins, func(name string, _ *plugin) bool { return !names[name] })
	maps.DeleteFunc(r.resolved, func(_ reference, f *function) bool { return !names[f.plugin.name] })
	return nil
}

// Close waits for the running functions and frees all modules. Later calls fail with kv.ErrClosed.
func (r *Runner) Close() error { return r.modules.close() }
