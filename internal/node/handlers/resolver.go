// Package handlers adapts the WebAssembly host (package plugins) to the engine, which runs conflict
// handlers through the interface engine.Resolver. Neither of the two packages imports the other, so
// their types for limits, versions, verdicts and errors are translated here.
package handlers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

// Resolver implements engine.Resolver on a WebAssembly host.
type Resolver struct {
	Host *plugins.Host
	// Recent saves repeated calls. It may be nil.
	Recent *RecentVerdicts
}

var _ engine.Resolver = Resolver{}

// Check implements engine.Resolver.
func (r Resolver) Check(ctx context.Context, module []byte, l kv.Limits) (engine.ModuleInfo, error) {
	info, err := r.Host.Check(ctx, module, HostLimits(l))
	switch {
	case errors.Is(err, plugins.ErrModule):
		return engine.ModuleInfo{}, reword.As(err.Error(), kv.ErrBadModule, err)
	case errors.Is(err, plugins.ErrConfig):
		return engine.ModuleInfo{}, reword.As(err.Error(), kv.ErrBadLimits, err)
	case errors.Is(err, plugins.ErrClosed):
		return engine.ModuleInfo{}, reword.As("the node is restarting or shutting down: try again", kv.ErrClosed, err)
	}
	return engine.ModuleInfo{Imports: info.Imports, ThreeWay: info.ThreeWay, InitFuel: info.InitFuel}, err
}

// Load implements engine.Resolver.
func (r Resolver) Load(ctx context.Context, module []byte, l kv.Limits) (engine.LoadedHandler, error) {
	m, err := r.Host.Load(ctx, module, HostLimits(l))
	if err != nil {
		return nil, err
	}
	return handler{module: m, recent: r.Recent}, nil
}

// Defaults implements engine.Resolver.
func (Resolver) Defaults() kv.Limits {
	d := plugins.DefaultLimits()
	return kv.Limits{
		MemoryBytes: d.MemoryBytes, Fuel: d.Fuel, OutputBytes: d.OutputBytes, Reset: kv.Reset(d.Reset),
		FuelPerByte: plugins.DefaultFuelPerByte, MemoryPerByte: plugins.DefaultMemoryPerByte,
	}
}

// Rewriter implements engine.Resolver.
func (Resolver) Rewriter() int { return plugins.Rewriter }

// HostLimits translates the limits of an installed plugin for the host.
func HostLimits(l kv.Limits) plugins.Limits {
	return plugins.Limits{
		MemoryBytes: l.MemoryBytes, Fuel: l.Fuel, OutputBytes: l.OutputBytes, Reset: plugins.Reset(l.Reset),
		FuelPerByte: l.FuelPerByte, MemoryPerByte: l.MemoryPerByte,
	}
}

// handler adapts one loaded module to the engine.
type handler struct {
	module      *plugins.Module
	recent      *RecentVerdicts
	config      []byte
	stamps      []abi.Stamp
	edit        int
	removalsWin bool
}

var (
	_ engine.NewKeyHandler       = handler{}
	_ engine.RemovalHandler      = handler{}
	_ engine.PurityReporter      = handler{}
	_ engine.ConfigurableHandler = handler{}
)

// Judge implements engine.LoadedHandler.
func (h handler) Judge(ctx context.Context, key string, versions []engine.Sibling, base *engine.Sibling) (engine.Verdict, error) {
	in := inputOf(key, versions)
	if base != nil {
		b := inputVersion(*base)
		in.Base = &b
	}
	return h.resolve(ctx, in)
}

// JudgeNew implements engine.NewKeyHandler.
func (h handler) JudgeNew(ctx context.Context, key string, versions []engine.Sibling) (engine.Verdict, error) {
	in := inputOf(key, versions)
	in.New = true
	return h.resolve(ctx, in)
}

// CheckConfig implements engine.ConfigurableHandler.
func (h handler) CheckConfig(ctx context.Context, config string) error {
	err := h.module.CheckConfig(ctx, []byte(config))
	if errors.Is(err, plugins.ErrHandlerConfig) {
		return reword.As(strings.TrimPrefix(err.Error(), plugins.ErrHandlerConfig.Error()+": "), kv.ErrBadOption)
	}
	return err
}

// WithConfig implements engine.ConfigurableHandler.
func (h handler) WithConfig(config string) engine.LoadedHandler {
	h.config = []byte(config)
	return h
}

// WithWinningRemovals implements engine.RemovalHandler.
func (h handler) WithWinningRemovals() engine.LoadedHandler {
	h.removalsWin = true
	return h
}

// Rules returns the configuration of json-merge within a plugin that has rules of its own, and otherwise "".
func (h handler) Rules() string { return string(h.module.RulesWith(h.config)) }

// Doubt implements engine.PurityReporter.
func (h handler) Doubt() error { return h.module.Doubt() }

// Close implements engine.LoadedHandler.
func (h handler) Close() error { return h.module.Close(context.Background()) }

func (h handler) resolve(ctx context.Context, in plugins.Input) (engine.Verdict, error) {
	in.Config, in.RemovalsWin = h.config, h.removalsWin
	in.Stamps, in.Edit = h.stamps, h.edit
	v, err := h.recent.resolve(ctx, h.module, in)
	if trap, ok := errors.AsType[*plugins.Trap](err); ok {
		return engine.Verdict{}, &engine.Trap{Reason: trap.Reason, Fuel: trap.Fuel}
	}
	if err != nil {
		return engine.Verdict{}, err
	}
	if v.Kind == plugins.Pick && in.Versions[v.Index].Deleted {
		return engine.Verdict{Kind: kv.VerdictDelete, Fuel: v.Fuel}, nil
	}
	return engine.Verdict{Kind: verdictKind(v.Kind), Value: v.Value, Reason: v.Message, Fuel: v.Fuel, Overlaps: v.Overlaps, NumOverlaps: v.NumOverlaps}, nil
}

// inputOf makes the times of the versions distinct where a module requires it. One node never issues a
// timestamp twice, but it may apply two edits that devices made in the same millisecond.
func inputOf(key string, versions []engine.Sibling) plugins.Input {
	in := plugins.Input{Key: []byte(key), Versions: make([]plugins.Version, len(versions))}
	for i, v := range versions {
		if in.Versions[i] = inputVersion(v); i == 0 || v.Time() < versions[i-1].Time() {
			continue
		}
		if last, next := &in.Versions[i-1], &in.Versions[i]; next.Time < last.Time || next.Time == last.Time && next.Origin <= last.Origin {
			next.Time = last.Time + 1
		}
	}
	return in
}

func inputVersion(v engine.Sibling) plugins.Version {
	return plugins.Version{Value: v.Value, Time: uint64(v.Time()), Origin: v.Dot.Actor.Origin(), Deleted: v.Deleted, Expires: uint64(v.Ends.UnixMilli())}
}

func verdictKind(k plugins.Kind) kv.VerdictKind {
	switch k {
	case plugins.Set, plugins.Pick:
		return kv.VerdictValue
	case plugins.Delete:
		return kv.VerdictDelete
	case plugins.Failed:
		return kv.VerdictError
	case plugins.Keep:
	}
	return kv.VerdictKeep
}

// Builtin looks up a built-in handler by name, for engine.Config.
func Builtin(name string) (engine.Builtin, bool) {
	h, ok := builtin.Find(name)
	if !ok {
		return engine.Builtin{}, false
	}
	return engineBuiltin(h), true
}

func engineBuiltin(h builtin.Handler) engine.Builtin {
	out := engine.Builtin{Module: h.Module(), Limits: kv.Limits{Fuel: h.Fuel}, Check: h.Report(), ThreeWay: h.ThreeWay, Hashes: h.Hashes()}
	out.Previous = func() (engine.Builtin, bool) {
		if before, ok := h.Previous(); ok {
			return engineBuiltin(before), true
		}
		return engine.Builtin{}, false
	}
	return out
}

// BuiltinNames lists the built-in handlers.
func BuiltinNames() []string {
	var names []string
	for _, h := range builtin.All() {
		names = append(names, h.Name)
	}
	return names
}

// Replay runs a module on recorded conflicts, in a temporary host. It has the limits that a new
// installation with l would get.
func Replay(ctx context.Context, module []byte, l kv.Limits, conflicts []kv.Conflict) ([]kv.Replayed, error) {
	return replay(ctx, nil, module, l, conflicts, func(*kv.Replayed) {})
}

// Replayer replays conflicts for a server.
type Replayer struct{ Memory *memlimit.Limit }

// Replay is like the function Replay, but its memory does not grow with the size of the values. It keeps
// the values only of verdicts that change, up to 4 MiB in all, and shortens long reasons.
func (p Replayer) Replay(ctx context.Context, module []byte, l kv.Limits, conflicts []kv.Conflict) ([]kv.Replayed, error) {
	room := 4 << 20
	return replay(ctx, p.Memory, module, l, conflicts, func(r *kv.Replayed) {
		r.Before.Reason, r.After.Reason = fmt.Sprintf("%.500s", r.Before.Reason), fmt.Sprintf("%.500s", r.After.Reason)
		if size := len(r.Before.Value) + len(r.After.Value); r.Changed && size <= room {
			room -= size
		} else {
			r.Before.Value, r.After.Value = nil, nil
		}
	})
}

// replay passes each result to trim before it computes the next.
func replay(ctx context.Context, memory *memlimit.Limit, module []byte, l kv.Limits, conflicts []kv.Conflict, trim func(*kv.Replayed)) (_ []kv.Replayed, err error) {
	host, err := plugins.NewHost(plugins.Config{Memory: memory})
	if err != nil {
		return nil, fmt.Errorf("handlers: %w", err)
	}
	defer func() { err = errors.Join(err, host.Close(context.WithoutCancel(ctx))) }()
	r := Resolver{Host: host}
	l = pluginlimits.Of(module).Limits.Installed(l, r.Defaults())
	if _, err := r.Check(ctx, module, l); err != nil {
		return nil, err
	}
	loaded, err := r.Load(ctx, module, l)
	if err != nil {
		return nil, err
	}
	all := []kv.Replayed{}
	for i := range conflicts {
		results, err := engine.ReplayOn(ctx, loaded, conflicts[i:i+1], time.Now)
		if err != nil {
			return nil, err
		}
		for _, result := range results {
			trim(&result)
			all = append(all, result)
		}
	}
	return all, nil
}
