// Package gauge benchmarks a plugin's handler or functions as a node runs them: throughput,
// latency, fuel, memory and compile time.
package gauge

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// DefaultTime is the default duration of a benchmark.
const DefaultTime = 3 * time.Second

// ErrConfig means that a field of Config is invalid. The message names it.
var ErrConfig = errors.New("bad gauge configuration")

// Config says what to measure. The zero Config is usable.
type Config struct {
	// Limits are those that the handler will be installed with.
	Limits plugins.Limits
	// Cases are the conflicts to run, in rotation; default one with two values of 64 bytes.
	// Their expectations are ignored. A sequence contributes its calls, up to the first that fails. The
	// default for a module with functions is a call of each, on one such value and without an argument.
	Cases []fixture.Case
	// HandlerConfig is the handler configuration of the default conflict. Cases have their own.
	HandlerConfig string
	// Merge is the mode of the handler's tables; default the module's. With kv.MergeThreeWay, a case
	// contributes the calls that fixture.ThreeWay makes for it.
	Merge kv.MergeMode
	// Time is the duration of the benchmark; default DefaultTime. Each case runs at least once.
	Time time.Duration
	// Workers is how many goroutines call at once, each with an instance of its own; default
	// GOMAXPROCS, as at a node.
	Workers int
	// Now is the clock, safe for concurrent use; default time.Now.
	Now func() time.Time
}

// Figures are the results. In JSON, times are in nanoseconds.
type Figures struct {
	// SHA256 identifies the module, in hex; Size is its length in bytes.
	SHA256 string `json:"sha256"`
	Size   int    `json:"size"`
	// Cold is the time to check, rewrite, compile and initialise the module. Cached is the same
	// with the compiled code in the disk cache.
	Cold   time.Duration `json:"compile_cold_ns"`
	Cached time.Duration `json:"compile_cached_ns"`
	// MemoryBytes is the memory of an instance after initialisation. InitFuel is the fuel that
	// initialisation used.
	MemoryBytes uint64 `json:"memory_bytes"`
	InitFuel    uint64 `json:"init_fuel"`
	// SingleUse says that each call needs a new instance, which is slow.
	SingleUse bool `json:"single_use"`
	// Cases, FunctionInputs and Workers are how many conflicts and writes, distinct calls of functions and
	// workers there were.
	Cases          int `json:"cases"`
	FunctionInputs int `json:"function_inputs,omitempty"`
	Workers        int `json:"workers"`
	// Calls is the number of calls, and Elapsed the time that they took. Traps counts those that
	// trapped, each of which costs an instance.
	Calls   uint64        `json:"calls"`
	Traps   uint64        `json:"traps"`
	Elapsed time.Duration `json:"elapsed_ns"`
	// Refusals counts the calls that a function or the check of writes refused.
	Refusals uint64 `json:"refusals,omitempty"`
	// PerSecond is the throughput of all workers together.
	PerSecond float64 `json:"calls_per_second"`
	Latency   Latency `json:"latency"`
	Fuel      Fuel    `json:"fuel"`
}

// Latency holds percentiles of the duration of a call, accurate to about 3%.
type Latency struct {
	P50 time.Duration `json:"p50_ns"`
	P90 time.Duration `json:"p90_ns"`
	P99 time.Duration `json:"p99_ns"`
	Max time.Duration `json:"max_ns"`
}

// Fuel holds percentiles of the fuel of a call, accurate to about 3%, and the limit of the largest
// input.
type Fuel struct {
	P50   uint64 `json:"p50"`
	P99   uint64 `json:"p99"`
	Max   uint64 `json:"max"`
	Limit uint64 `json:"limit"`
}

// Measure compiles a module twice and calls it from several goroutines. Its error is an ErrConfig,
// one of those of plugins, or ctx's.
func Measure(ctx context.Context, module []byte, c Config) (Figures, error) {
	if err := c.complete(); err != nil {
		return Figures{}, err
	}
	dir, err := os.MkdirTemp("", "kvnode-gauge-")
	if err != nil {
		return Figures{}, fmt.Errorf("%w: %w", plugins.ErrHost, err)
	}
	figures, err := c.measure(ctx, module, dir)
	return figures, errors.Join(err, os.RemoveAll(dir))
}

// complete fills the zero fields.
func (c *Config) complete() error {
	switch {
	case c.Time < 0:
		return fmt.Errorf("%w: Time is %s, want at least 0", ErrConfig, c.Time)
	case c.Merge != "" && c.Merge != kv.MergeThreeWay && c.Merge != kv.MergeSiblings:
		return fmt.Errorf("%w: Merge is %q, want three-way or siblings", ErrConfig, c.Merge)
	case c.Workers < 0:
		return fmt.Errorf("%w: Workers is %d, want at least 0", ErrConfig, c.Workers)
	}
	if c.Time == 0 {
		c.Time = DefaultTime
	}
	if c.Workers == 0 {
		c.Workers = runtime.GOMAXPROCS(0)
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	return nil
}

func (c *Config) measure(ctx context.Context, module []byte, dir string) (Figures, error) {
	cold, err := c.load(ctx, module, dir, func(*plugins.Module) error { return nil })
	if err != nil {
		return Figures{}, err
	}
	var figures Figures
	cached, err := c.load(ctx, module, dir, func(m *plugins.Module) error {
		var err error
		figures, err = c.call(ctx, m)
		return err
	})
	figures.Cold, figures.Cached = cold, cached
	return figures, err
}

// load calls do with the module, and returns how long loading it took.
func (c *Config) load(ctx context.Context, module []byte, dir string, do func(*plugins.Module) error) (time.Duration, error) {
	host, err := plugins.NewHost(plugins.Config{CacheDir: dir, Workers: c.Workers})
	if err != nil {
		return 0, err
	}
	start := c.Now()
	m, err := host.Load(ctx, module, c.Limits)
	took := c.Now().Sub(start)
	if err == nil {
		err = do(m)
	}
	return took, errors.Join(err, host.Close(context.WithoutCancel(ctx)))
}

// call runs all workers until the time is up.
func (c *Config) call(ctx context.Context, m *plugins.Module) (Figures, error) {
	inputs, err := newWorkload(ctx, m, c.Cases, c.HandlerConfig, c.Merge == kv.MergeThreeWay || c.Merge == "" && m.Info().ThreeWay)
	if err != nil {
		return Figures{}, err
	}
	workers := make([]worker, c.Workers)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	start := c.Now()
	for i := range workers {
		wg.Go(func() {
			if err := workers[i].run(ctx, c, m, inputs, i, start.Add(c.Time)); err != nil {
				cancel(err)
			}
		})
	}
	wg.Wait()
	elapsed := c.Now().Sub(start)
	var all worker
	for i := range workers {
		all.add(&workers[i])
	}
	info, err := m.Info(), context.Cause(ctx)
	return Figures{
		SHA256: info.SHA256, Size: info.Size, MemoryBytes: info.MemoryBytes, InitFuel: info.InitFuel, SingleUse: info.SingleUse,
		Cases: len(inputs.conflicts) + len(inputs.writes), FunctionInputs: len(inputs.calls), Workers: c.Workers,
		Calls: all.latency.count, Traps: all.traps, Refusals: all.refusals, Elapsed: elapsed,
		PerSecond: float64(all.latency.count) / elapsed.Seconds(),
		Latency: Latency{
			P50: time.Duration(all.latency.Quantile(50)), P90: time.Duration(all.latency.Quantile(90)),
			P99: time.Duration(all.latency.Quantile(99)), Max: time.Duration(all.latency.highest),
		},
		Fuel: Fuel{P50: all.fuel.Quantile(50), P99: all.fuel.Quantile(99), Max: all.fuel.highest, Limit: m.Limits().FuelFor(inputs.maxFrameBytes())},
	}, err
}

// worker is what one goroutine measures.
type worker struct {
	latency, fuel   Histogram
	traps, refusals uint64
}

// run calls the plugin until the end time, and at least once for each input. first is the index of
// the input to start with, so that the workers are staggered.
func (w *worker) run(ctx context.Context, c *Config, m *plugins.Module, inputs *workload, first int, end time.Time) error {
	for n, now := first, c.Now(); ; n++ {
		fuel, err := inputs.run(ctx, m, n)
		after := c.Now()
		switch _, trapped := errors.AsType[*plugins.Trap](err); {
		case trapped:
			w.traps++
		case errors.Is(err, kv.ErrRefused):
			w.refusals++
		case err != nil:
			return err
		}
		w.fuel.Add(fuel)
		w.latency.Add(uint64(after.Sub(now)))
		if now = after; !now.Before(end) && n-first >= inputs.size()-1 {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

func (w *worker) add(other *worker) {
	w.latency.merge(&other.latency)
	w.fuel.merge(&other.fuel)
	w.traps += other.traps
	w.refusals += other.refusals
}
