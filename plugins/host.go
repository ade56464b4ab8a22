package plugins

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/meter"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/plugins/abi"
)

// Rewriter is the version of the rules by which modules are rewritten. Nodes agree on what a module
// does, and on its fuel, when module, limits and Rewriter are the same.
const Rewriter = meter.Version

// Config configures a Host. The zero Config is usable.
type Config struct {
	// CacheDir keeps compiled modules across restarts, which makes loading about ten times faster.
	// It is created with mode 0700, and is refused if others can write to it, because its contents
	// are executed. The host trims the cache to 1 GiB, least recently used first. Empty disables
	// the cache. On Linux, large modules also run from nameless files there, which saves memory.
	CacheDir string
	// Logger receives the handlers' output and the host's own messages. Nil discards both.
	Logger *slog.Logger
	// Listen also receives the handlers' output, under the same rate limit. It is called
	// concurrently and must not block. It may be nil.
	Listen func(Line)
	// LinesPerSecond limits the lines per module that reach Logger and Listen. Further lines are
	// only counted. Default 20; negative is unlimited.
	LinesPerSecond int
	// Workers is how many instances of one module may run its handler at once; default GOMAXPROCS.
	// The same number again may run its functions. Each instance uses the memory that its module
	// touches. Workers does not affect compilation, which handles one module at a time on one
	// goroutine.
	Workers int
	// Now is the clock of the log's rate limit; default time.Now. Plugins never see it.
	Now func() time.Time
	// Random draws a number below n, to choose which calls of modules with ResetNone are repeated;
	// it must be safe for concurrent use. Default math/rand/v2.Uint64N.
	Random func(n uint64) uint64
	// Interpret runs modules in the interpreter, about 50 times slower, in order to compare it with
	// the compiler. The only other difference is that the interpreter runs out of stack earlier.
	Interpret bool
	// Memory is the node's memory limit. It is for internal use. Default: none.
	Memory *memlimit.Limit
}

// Host checks and loads modules. It is safe for concurrent use.
type Host struct {
	config Config
	// compiling is a semaphore that admits one compilation at a time, to bound their memory.
	compiling chan struct{}
	// largeTurn is a semaphore that admits one large call at a time; see largeMemoryBytes.
	largeTurn chan struct{}
	budget    *budget
	untrack   func()

	// mu guards all below.
	mu      sync.Mutex
	modules map[*Module]struct{}
	closed  bool
	// impure holds, by SHA-256, the modules found to depend on earlier calls. They get ResetStrict
	// whatever their limits say.
	impure map[string]*ImpureError
}

// Info describes a module.
type Info struct {
	// SHA256 identifies the module, in hex; Size is its length in bytes.
	SHA256 string
	Size   int
	// Imports are the host functions that it uses, as "module.name", in the module's order.
	Imports []string
	// MemoryBytes is the memory of an instance after initialisation. InitFuel is the fuel that
	// initialisation used.
	MemoryBytes, InitFuel uint64
	// SingleUse means that the module changes its tables or drops segments. That cannot be undone,
	// so each call needs a new instance, which is slow.
	SingleUse bool
	// ThreeWay means that the module exports a function named merge_three_way; see
	// [abi.ExportThreeWay].
	ThreeWay bool
	// Configurable means that the module accepts a handler configuration; see [Module.CheckConfig].
	Configurable bool
	// ListsChanges means that the module uses field stamps; see [Module.ListChanges].
	ListsChanges bool
	// Shape is that to which the module upgrades documents, or 0; see [Module.Upgrade].
	Shape int
}

// NewHost returns a host. It returns ErrConfig for a negative number of workers, and ErrCacheDir,
// saying why, for a cache directory that cannot be used.
func NewHost(c Config) (*Host, error) {
	if c.Workers < 0 {
		return nil, fmt.Errorf("%w: Workers is %d, want at least 0", ErrConfig, c.Workers)
	}
	orElse(&c.LinesPerSecond, defaultLines)
	orElse(&c.Workers, runtime.GOMAXPROCS(0))
	orElse(&c.Logger, slog.New(slog.DiscardHandler))
	if c.Listen == nil {
		c.Listen = func(Line) {}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Random == nil {
		c.Random = rand.Uint64N
	}
	if c.CacheDir != "" {
		if err := prepareCacheDir(c.CacheDir); err != nil {
			return nil, err
		}
	}
	b := &budget{limit: c.Memory}
	return &Host{
		config: c, compiling: make(chan struct{}, 1), largeTurn: make(chan struct{}, 1),
		budget: b, untrack: c.Memory.Track(memlimit.Plugins, b.kept.Load),
		modules: make(map[*Module]struct{}), impure: make(map[string]*ImpureError),
	}, nil
}

// prepareCacheDir creates the directory, and refuses one that others could put code into.
func prepareCacheDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("%w: %w", ErrCacheDir, err)
	}
	stat, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCacheDir, err)
	}
	if mode := stat.Mode().Perm(); mode&0o022 != 0 && runtime.GOOS != "windows" { // there, Go reports 0777 for any writable directory
		return fmt.Errorf("%w: %s has mode %#o and holds executable code: chmod 700 it", ErrCacheDir, dir, mode)
	}
	probe, err := os.CreateTemp(dir, "probe-")
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCacheDir, err)
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()), trimCache(dir))
}

// Load checks, rewrites and compiles a module, and initialises one instance. ctx bounds the wait
// for other compilations. Compiling takes about a second for 2 MB, and about ten seconds at most.
// Load does not retain module.
//
// Errors: an ErrModule that says what to change, ErrConfig for invalid limits, ErrClosed, or
// ErrHost if this node cannot load the module now.
func (h *Host) Load(ctx context.Context, module []byte, l Limits) (*Module, error) {
	if err := l.Validate(); err != nil {
		return nil, err
	}
	l = l.withDefaults()
	rewriteBytes := int64(min(uint64(len(module)), l.ModuleBytes)) * rewriteBytesPerByte
	if err := h.budget.admitModule(); err != nil {
		return nil, err
	}
	if err := h.budget.reserve(ctx, rewriteBytes); err != nil {
		return nil, err
	}
	defer h.budget.limit.Release(rewriteBytes)
	plugin, jsonMerge := ownrules.Split(module)
	var prepared *meter.Result
	err := catchPanic("the rewriter", func() (err error) {
		prepared, err = prepare(plugin, l)
		return err
	})
	if err != nil {
		return nil, err
	}
	m := &Module{
		limits: l, globals: prepared.Globals, singleUse: prepared.Unrestorable, pool: newPool(h.config.Workers),
		throttle: &throttle{logger: h.config.Logger, now: h.config.Now, limit: h.config.LinesPerSecond}, info: infoOf(module, prepared),
		functions: newFunctionState(&prepared.Info, l, h.config), configErr: acceptsConfig(&prepared.Info),
		large: newPool(1), largeTurn: h.largeTurn, budget: h.budget,
		maxValueBytes: pluginlimits.Of(module).MaxValueBytes, peaks: &pluginlimits.Peaks{Now: h.config.Now},
	}
	_, m.checksWrites = prepared.Export(abi.ExportCheckWrite)
	m.info.Configurable = m.configErr == nil
	m.info.ListsChanges = checkFunction(&prepared.Info, abi.ExportListChanges, "i:i") == nil
	m.throttle.logger = h.config.Logger.With("module", m.info.SHA256[:12])
	m.throttle.listen = func(level slog.Level, text string) {
		h.config.Listen(Line{SHA256: m.info.SHA256, Level: level, Text: text})
	}
	if err := h.admit(m); err != nil {
		return nil, err
	}
	err = h.build(ctx, m, prepared)
	if err == nil && jsonMerge != nil {
		err = h.loadRules(ctx, m, &prepared.Info, jsonMerge)
	}
	if err == nil && ownrules.HasShape(module) {
		err = m.loadShape(ctx, &prepared.Info)
	}
	if err == nil {
		err = h.register(m)
	}
	if err != nil {
		return nil, errors.Join(err, m.Close(ctx))
	}
	return m, nil
}

// infoOf returns the part of Info that needs no instance.
func infoOf(module []byte, prepared *meter.Result) Info {
	sum := sha256.Sum256(module)
	info := Info{SHA256: hex.EncodeToString(sum[:]), Size: len(module), SingleUse: prepared.Unrestorable}
	marker, ok := prepared.Export(abi.ExportThreeWay)
	info.ThreeWay = ok && marker.Kind == meter.KindFunc
	for _, i := range prepared.Imports {
		info.Imports = append(info.Imports, i.Module+"."+i.Name)
	}
	return info
}

// register makes the host responsible for closing m. It must have been built, because closing it
// frees memory that the build uses.
func (h *Host) register(m *Module) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return ErrClosed
	}
	h.modules[m] = struct{}{}
	if d, ok := h.impure[m.info.SHA256]; ok && m.reused != nil { // found during the build
		m.impure.Store(d)
	}
	return nil
}

// admit prepares m for its build.
func (h *Host) admit(m *Module) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return ErrClosed
	}
	m.unregister = func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.modules, m)
	}
	if m.limits.Reset == ResetNone {
		h.reuseLocked(m)
	}
	return nil
}

// reuseLocked enables ResetNone for m, unless the module is already known to be impure.
func (h *Host) reuseLocked(m *Module) {
	if d, ok := h.impure[m.info.SHA256]; ok {
		m.impure.Store(d)
		return
	}
	m.reused = &reused{pool: newPool(h.config.Workers), random: h.config.Random, markImpure: func(d *ImpureError) { h.markImpure(m.info.SHA256, d) }}
}

// markImpure switches every loaded copy of a module to ResetStrict. Only the first finding is kept.
func (h *Host) markImpure(sha256 string, d *ImpureError) {
	h.mu.Lock()
	var same []*Module
	if _, known := h.impure[sha256]; !known {
		h.impure[sha256] = d
		for m := range h.modules {
			if m.info.SHA256 == sha256 && m.reused != nil {
				m.impure.Store(d)
				same = append(same, m)
			}
		}
	}
	h.mu.Unlock()
	for _, m := range same {
		m.dropReused(m.reused, m.pool)
	}
}

// build compiles m and makes its first instance.
func (h *Host) build(ctx context.Context, m *Module, prepared *meter.Result) error {
	if err := h.compileExclusively(ctx, m, prepared.Module); err != nil {
		return err
	}
	h.shrink(m)
	if err := instantiateImports(ctx, m.runtime, prepared.Imports); err != nil {
		return fmt.Errorf("%w: instantiate imports: %w", ErrHost, err)
	}
	return m.createFirstInstance()
}

// compileExclusively waits until no other module is being compiled, and compiles on this goroutine
// only. That leaves the other cores free for requests, and lets a compiler panic be recovered.
func (h *Host) compileExclusively(ctx context.Context, m *Module, code []byte) error {
	select {
	case h.compiling <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: wait to compile: %w", ErrHost, ctx.Err())
	}
	defer func() { <-h.compiling }()
	if ctx.Err() != nil {
		return fmt.Errorf("%w: compile: %w", ErrHost, ctx.Err())
	}
	needed := compileBytes(m.info.Size)
	if err := h.budget.reserve(ctx, needed); err != nil {
		return err
	}
	defer h.budget.limit.Release(needed)
	return catchPanic("the compiler", func() error {
		return h.compile(experimental.WithCompilationWorkers(ctx, 1), m, code)
	})
}

// catchPanic runs work, and turns a panic into an error about the module.
func catchPanic(who string, work func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %s panicked: %v", ErrMalformed, who, p)
		}
	}()
	return work()
}

// compile fills m's runtime.
func (h *Host) compile(ctx context.Context, m *Module, code []byte) error {
	var err error
	if h.config.CacheDir == "" {
		err = h.compileWith(ctx, m, code, "")
	} else {
		err = h.compileCached(ctx, m, code)
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%w: compile: %w", ErrHost, ctx.Err())
	default:
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
}

// compileWith compiles code, caching the result in folder unless that is empty. Each module has its
// own runtime and cache, because closing a shared one would free the other modules' code.
func (h *Host) compileWith(ctx context.Context, m *Module, code []byte, folder string) error {
	c := wazero.NewRuntimeConfig()
	if h.config.Interpret {
		c = wazero.NewRuntimeConfigInterpreter()
	}
	// The memory limit is enforced by linear rather than here, so that a trap can report it.
	c = c.WithCoreFeatures(api.CoreFeaturesV2 &^ api.CoreFeatureSIMD).WithDebugInfoEnabled(false)
	if folder != "" {
		cache, err := wazero.NewCompilationCacheWithDir(folder)
		if err != nil {
			return err
		}
		m.cache = cache
		c = c.WithCompilationCache(cache)
	}
	m.runtime = wazero.NewRuntimeWithConfig(ctx, c)
	var err error
	m.compiled, err = m.runtime.CompileModule(ctx, code)
	return err
}

// Close closes every module, waiting for running calls. Later loads return ErrClosed. Closing again
// has no effect.
func (h *Host) Close(ctx context.Context) error {
	defer h.untrack()
	h.mu.Lock()
	h.closed = true
	modules := make([]*Module, 0, len(h.modules))
	for m := range h.modules {
		modules = append(modules, m)
	}
	h.mu.Unlock()
	var errs []error
	for _, m := range modules {
		errs = append(errs, m.Close(ctx))
	}
	return errors.Join(errs...)
}
