package resttest

import (
	"context"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// resolver accepts any module that starts with the WebAssembly magic number. Its handler picks the
// latest version, or keeps all siblings if that one is empty.
type resolver struct{}

var (
	_ engine.Resolver      = resolver{}
	_ engine.LoadedHandler = resolver{}
)

func (resolver) Check(_ context.Context, module []byte, _ kv.Limits) (engine.ModuleInfo, error) {
	if !strings.HasPrefix(string(module), "\x00asm") {
		return engine.ModuleInfo{}, fmt.Errorf("%w: it does not begin like WebAssembly", kv.ErrBadModule)
	}
	return engine.ModuleInfo{Imports: []string{"kvnode.log"}}, nil
}

func (r resolver) Load(context.Context, []byte, kv.Limits) (engine.LoadedHandler, error) {
	return r, nil
}

func (resolver) Defaults() kv.Limits { return kv.Limits{} }

func (resolver) Rewriter() int { return 1 }

func (resolver) Judge(_ context.Context, _ string, versions []engine.Sibling, _ *engine.Sibling) (engine.Verdict, error) {
	if latest := versions[len(versions)-1]; len(latest.Value) > 0 {
		return engine.Verdict{Kind: kv.VerdictValue, Value: latest.Value}, nil
	}
	return engine.Verdict{Kind: kv.VerdictKeep}, nil
}

func (resolver) Close() error { return nil }
