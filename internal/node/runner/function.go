package runner

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// maxReloads is how often one run loads its module again. More unloads than that mean that the
// modules in use do not fit in the memory budget.
const maxReloads = 3

// function is the command or the query of one loaded module.
type function struct {
	runner *Runner
	plugin *plugin
	module *module
	kind   functions.Kind
}

var _ functions.Function = (*function)(nil)

// SHA256 implements functions.Function.
func (f *function) SHA256() string { return f.module.id.sha256 }

// Run implements functions.Function.
func (f *function) Run(ctx context.Context, in functions.Input) (functions.Output, error) {
	in.Seed = rand.Uint64()
	out, err := f.runReloading(ctx, in)
	if trap, ok := errors.AsType[*plugins.Trap](err); ok {
		f.logTrap(trap.Reason)
		err = &kv.FunctionError{Trapped: true, Reason: trap.Reason, SHA256: f.SHA256()}
	}
	counters := f.plugin.countersOf(f.kind)
	counters.runs[outcomeOf(err)].Add(1)
	counters.fuel.Add(out.Fuel)
	return out, err
}

// runReloading runs the function. If its module has been unloaded since Find, it loads the same
// bytes again, with the limits that they have now.
func (f *function) runReloading(ctx context.Context, in functions.Input) (functions.Output, error) {
	for current, reloads := f, 0; ; reloads++ {
		out, err := current.runInSlot(ctx, in)
		switch {
		case !errors.Is(err, plugins.ErrHost):
			return out, err
		case !errors.Is(err, plugins.ErrClosed) || reloads == maxReloads:
			return out, fmt.Errorf("%w: this node cannot run plugin %s now: %w", kv.ErrOverloaded, f.plugin.name, err)
		}
		if current, err = f.runner.find(ctx, reference{f.plugin.name + "@" + f.SHA256(), f.kind}); err != nil {
			return out, err
		}
	}
}

func (f *function) runInSlot(ctx context.Context, in functions.Input) (functions.Output, error) {
	s := f.runner.scheduler
	if err := s.acquire(ctx, &f.plugin.queue, bytesOf(in)); err != nil {
		return functions.Output{}, fmt.Errorf("plugin %s: %w", f.plugin.name, err)
	}
	begin := time.Now()
	defer func() {
		took := time.Since(begin)
		s.release(&f.plugin.queue, took)
		f.plugin.countersOf(f.kind).nanoseconds.Add(int64(took))
	}()
	f.runner.modules.touch(f.module)
	return f.module.loaded.Call(ctx, f.kind, in)
}

func bytesOf(in functions.Input) int {
	n := len(in.Arg)
	for _, r := range in.Records {
		n += len(r.Key) + len(r.Value)
	}
	return n
}

// logTrap passes the reason for a trap to the log, unless the plugin traps too often.
func (f *function) logTrap(reason string) {
	isLogged, dropped := f.plugin.traps.admit(time.Now())
	if !isLogged {
		return
	}
	text := string(f.kind) + ": " + reason
	if dropped > 0 {
		text += fmt.Sprintf(" (%d earlier traps were not logged)", dropped)
	}
	f.runner.logTrap(f.SHA256(), text)
}
