// Package handlers resolves conflicts with Go functions instead of WebAssembly modules, for tests
// and simulations.
package handlers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// Resolver is an engine.Resolver whose modules are the names of built-in functions. Any other name
// is a bad module.
//
//   - "union" merges comma-separated words.
//   - "latest" picks the latest version, and "remove" lets a delete win.
//   - "delete", "keep" and "fail" always return that verdict.
//   - "trap" always traps, and "broken" simulates a failure of the host.
//   - "some 30" traps on 30% of the keys and acts as "latest" on the rest.
//   - "poison" traps on the key "poison" and acts as "union" on the rest.
//   - "base" returns the base, ">" and the union. The base is "+" if the key is new on every side,
//     and "?" if it is unknown.
//   - "sum" is three-way, and adds up the changes to a decimal number. It traps on -666.
//   - "fields" is three-way, merges the members of JSON objects, and reports overlaps.
type Resolver struct{}

var (
	_ engine.Resolver      = Resolver{}
	_ engine.LoadedHandler = handler("")
	_ engine.NewKeyHandler = handler("")
	_ engine.LoadedHandler = some(0)
)

// Check implements engine.Resolver.
func (Resolver) Check(_ context.Context, module []byte, _ kv.Limits) (engine.ModuleInfo, error) {
	names := []string{"union", "latest", "remove", "delete", "keep", "fail", "trap", "some", "poison", "broken", "base", "sum", "fields"}
	name, _, _ := strings.Cut(string(module), " ") // the rest only gives the same handler a different hash
	if !slices.Contains(names, name) {
		return engine.ModuleInfo{}, fmt.Errorf("%w: %.20q", kv.ErrBadModule, module)
	}
	return engine.ModuleInfo{Imports: []string{"handlers." + name}, ThreeWay: name == "sum" || name == "fields"}, nil
}

// Load implements engine.Resolver.
func (Resolver) Load(_ context.Context, module []byte, _ kv.Limits) (engine.LoadedHandler, error) {
	name, rest, _ := strings.Cut(string(module), " ")
	if name == "sum" {
		return sum{}, nil
	}
	if name == "fields" {
		return fields{}, nil
	}
	if name != "some" {
		return handler(name), nil
	}
	share, _, _ := strings.Cut(rest, " ")
	percent, err := strconv.ParseUint(share, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("the share of keys: %w", err)
	}
	return some(percent), nil
}

// Defaults implements engine.Resolver.
func (Resolver) Defaults() kv.Limits {
	return kv.Limits{MemoryBytes: 1 << 20, Fuel: 1000, OutputBytes: 1 << 10, Reset: kv.ResetStrict}
}

// Rewriter implements engine.Resolver.
func (Resolver) Rewriter() int { return 1 }

type handler string

// Judge implements engine.LoadedHandler.
func (h handler) Judge(_ context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	switch {
	case h == "trap", h == "poison" && key == "poison":
		return engine.Verdict{}, &engine.Trap{Reason: "unreachable"}
	case h == "union", h == "poison":
		return engine.Verdict{Kind: kv.VerdictValue, Value: union(versions)}, nil
	case h == "latest":
		return pick(versions[len(versions)-1]), nil
	case h == "remove":
		at := slices.IndexFunc(versions, func(v replica.Version) bool { return v.Deleted })
		return pick(versions[max(at, 0)]), nil
	case h == "base":
		return engine.Verdict{Kind: kv.VerdictValue, Value: sinceBase(versions, base)}, nil
	case h == "delete":
		return engine.Verdict{Kind: kv.VerdictDelete}, nil
	case h == "fail":
		return engine.Verdict{Kind: kv.VerdictError, Reason: "the handler's own error"}, nil
	case h == "broken":
		return engine.Verdict{}, errors.New("no memory for an instance")
	}
	return engine.Verdict{Kind: kv.VerdictKeep}, nil
}

// JudgeNew implements engine.NewKeyHandler.
func (h handler) JudgeNew(ctx context.Context, key string, versions []replica.Version) (engine.Verdict, error) {
	if h == "base" {
		return engine.Verdict{Kind: kv.VerdictValue, Value: append([]byte("+>"), union(versions)...)}, nil
	}
	return h.Judge(ctx, key, versions, nil)
}

// pick returns the verdict by which v wins.
func pick(v replica.Version) engine.Verdict {
	if v.Deleted {
		return engine.Verdict{Kind: kv.VerdictDelete}
	}
	return engine.Verdict{Kind: kv.VerdictValue, Value: v.Value}
}

// sinceBase returns the base's value followed by the union of the versions.
func sinceBase(versions []replica.Version, base *replica.Version) []byte {
	if base == nil {
		return append([]byte("?>"), union(versions)...)
	}
	return append(append(slices.Clone(base.Value), '>'), union(versions)...)
}

func union(versions []replica.Version) []byte {
	var words []string
	for _, v := range versions {
		if !v.Deleted {
			words = append(words, strings.Split(string(v.Value), ",")...)
		}
	}
	slices.Sort(words)
	return []byte(strings.Join(slices.Compact(words), ","))
}

// Close implements engine.LoadedHandler.
func (handler) Close() error { return nil }

// some traps on this percentage of the keys.
type some uint64

// Judge implements engine.LoadedHandler.
func (s some) Judge(ctx context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	if xxh3.HashString(key)%100 < uint64(s) {
		return handler("trap").Judge(ctx, key, versions, base)
	}
	return handler("latest").Judge(ctx, key, versions, base)
}

// Close implements engine.LoadedHandler.
func (some) Close() error { return nil }
