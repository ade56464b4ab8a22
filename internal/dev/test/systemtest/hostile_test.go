package systemtest_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/plugintest/hostile"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

const (
	// hostileBytes is the size of the largest hostile module that these tests install.
	hostileBytes = 8 << 10
	// leftBytes is how much the heap of a node may have grown after it has run them all.
	leftBytes = 32 << 20
	// writtenKeys is the number of keys that are overwritten continuously meanwhile.
	writtenKeys = 1000
)

// writeUntilStopped writes 0, 1 and so on to the keys of a table in turn, retrying each write until
// it is acknowledged. It stops only once it has overwritten a key, and returns the number of writes.
func writeUntilStopped(n *kvnode.Node, table string, stop <-chan struct{}) (count int, err error) {
	for {
		select {
		case <-stop:
			if count > writtenKeys {
				return count, nil
			}
		default:
		}
		kvs := []kvnode.KV{{Key: strconv.Itoa(count % writtenKeys), Value: []byte(strconv.Itoa(count))}}
		switch _, err := n.Put(context.Background(), table, kvs); {
		case err == nil:
			count++
		case !isRestarting(err):
			return count, err
		}
	}
}

// runHostile installs a hostile module as the handler of a new table, and makes it run by reading a
// conflict.
func runHostile(t *testing.T, n *kvnode.Node, name string, m hostile.Module) error {
	t.Helper()
	ctx := testContext(t)
	if _, err := n.CreateTable(ctx, name, kvnode.TableOptions{}); err != nil {
		return err
	}
	_, err := n.InstallPlugin(ctx, name, m.Code, kvnode.Limits{})
	if m.Want == hostile.Refused && !isRestarting(err) {
		require.ErrorIs(t, err, kv.ErrBadModule, m.Name)
		return nil
	}
	if err != nil {
		return err
	}
	if _, err := n.Activate(ctx, name, name); err != nil {
		return err
	}
	if err := siblings(ctx, n, name, "k", "x", "y"); err != nil {
		return err
	}
	e, err := n.Get(ctx, name, "k")
	if err != nil {
		return err
	}
	want := map[hostile.Outcome][]kv.State{
		hostile.Trapped: {kvnode.Quarantined}, hostile.Resolved: {kvnode.Kept, kvnode.Resolved},
	}[m.Want]
	require.Contains(t, want, e.State, m.Name)
	require.Len(t, e.Siblings, 2, m.Name)
	return n.DropTable(ctx, name)
}

func TestHostileHandlersOfOneTableHarmNoOther(t *testing.T) {
	cfg := local(t, "a")
	cfg.LateBytes = 1 << 20 // so that the heap does not depend on how many values the writer replaces
	n := open(t, cfg)
	ctx := testContext(t)
	_, err := n.CreateTable(ctx, "other", kvnode.TableOptions{})
	require.NoError(t, err)
	before := liveHeapBytes()

	stop := make(chan struct{})
	var writer sync.WaitGroup
	var writes int
	var writeErr error
	writer.Go(func() { writes, writeErr = writeUntilStopped(n, "other", stop) })
	numRun := map[hostile.Outcome]int{}
	runsFew := testsize.UnderRace(true, testsize.Pick(true, false))
	for i, m := range hostile.Modules() {
		// For the node's goroutines, modules differ only in their outcome.
		if len(m.Code) > hostileBytes || runsFew && numRun[m.Want] >= 2 {
			continue
		}
		numRun[m.Want]++
		err := runHostile(t, n, "victim"+strconv.Itoa(i), m)
		for try := 0; try < 20 && isRestarting(err); try++ { // the merger ran into the trap before the reader did
			await(t, func() bool {
				_, err := n.Get(ctx, "other", "0")
				return !isRestarting(err)
			})
			err = runHostile(t, n, "victim"+strconv.Itoa(i)+"-"+strconv.Itoa(try), m)
		}
		require.NoError(t, err, m.Name)
	}
	close(stop)
	writer.Wait()
	require.NoError(t, writeErr)
	for i := writes - writtenKeys; i < writes; i++ {
		e, err := n.Get(ctx, "other", strconv.Itoa(i%writtenKeys))
		require.NoError(t, err)
		require.Equal(t, strconv.Itoa(i), string(e.Value), "the last write that was acknowledged")
	}
	// The merger may still be running the last module, or restarting because of it.
	isReleased := func() bool { return liveHeapBytes()-before < leftBytes }
	await(t, isReleased, "the heap stays large")
}

// liveHeapBytes returns the size of the heap after garbage collection.
func liveHeapBytes() int {
	runtime.GC()
	runtime.GC() // the first one runs finalizers
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// BenchmarkOtherTablesBesideHostileHandlers writes and reads one table, alternately alone and while
// the handler of another table loops, takes all its memory or keeps the compiler busy. It reports
// the best round of each, to exclude other load on the machine. Each case takes ten seconds: use
// -benchtime 1x.
func BenchmarkOtherTablesBesideHostileHandlers(b *testing.B) {
	modules := map[string][]byte{}
	for _, m := range hostile.Modules() {
		modules[m.Name] = m.Code
	}
	for _, c := range []struct {
		name string
		harm func(*testing.B, *kvnode.Node, int)
		each time.Duration
	}{
		{"nothing", func(*testing.B, *kvnode.Node, int) {}, time.Second},
		{"an endless loop each second", resolving(modules["endless loop"]), time.Second},
		{"ten endless loops each second", resolving(modules["endless loop"]), time.Second / 10},
		{"long loops at all processors", flooding(modules["long loop"]), time.Microsecond},
		{"all memory ten times each second", resolving(modules["all memory, written to"]), time.Second / 10},
		{"compilations without end", compiling(modules["6,500 branches"]), time.Microsecond},
	} {
		b.Run(c.name, func(b *testing.B) {
			n, err := kvnode.Open(b.Context(), local(b, "a"))
			require.NoError(b, err)
			defer func() { require.NoError(b, n.Close(context.WithoutCancel(b.Context()))) }()
			for _, table := range []string{"other", "victim"} {
				_, err = n.CreateTable(b.Context(), table, kvnode.TableOptions{})
				require.NoError(b, err)
			}
			for b.Loop() {
				alone, beside, calls := unmeasured(), unmeasured(), 0
				for range benchTurns {
					alone = alone.best(latencies(b, n))
					ctx, cancel := context.WithCancel(b.Context())
					var harm sync.WaitGroup
					harm.Go(func() { repeat(ctx, c.each, func() { c.harm(b, n, calls); calls++ }) })
					beside = beside.best(latencies(b, n))
					cancel()
					harm.Wait()
				}
				alone.report(b, "alone")
				beside.report(b, "beside")
			}
		})
	}
}

// repeat calls a function at an interval, or back to back if it takes longer, until ctx is done.
func repeat(ctx context.Context, each time.Duration, do func()) {
	tick := time.NewTicker(each)
	defer tick.Stop()
	for {
		do()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// resolving returns a load that runs a module on one new conflict for each call.
func resolving(module []byte) func(*testing.B, *kvnode.Node, int) {
	return func(b *testing.B, n *kvnode.Node, i int) {
		b.Helper()
		if i == 0 {
			_, err := n.InstallPlugin(context.Background(), "victim", module, kvnode.Limits{})
			require.NoError(b, err)
		}
		unlessRestarting(b, func() error {
			err := siblings(context.Background(), n, "victim", strconv.Itoa(i), "x", "y")
			if err != nil {
				return err
			}
			_, err = n.Get(context.Background(), "victim", strconv.Itoa(i))
			return err
		})
	}
}

// flooding returns a load that runs a module on one more conflict at a time than there are
// processors.
func flooding(module []byte) func(*testing.B, *kvnode.Node, int) {
	resolve := resolving(module)
	return func(b *testing.B, n *kvnode.Node, i int) {
		b.Helper()
		many := runtime.GOMAXPROCS(0) + 1
		if i == 0 {
			resolve(b, n, 0)
		}
		var readers sync.WaitGroup
		for r := range many {
			readers.Go(func() { resolve(b, n, i*many+r+1) })
		}
		readers.Wait()
	}
}

// compiling returns a load that installs a new module for each call. The modules differ only in a
// meaningless custom section.
func compiling(module []byte) func(*testing.B, *kvnode.Node, int) {
	return func(b *testing.B, n *kvnode.Node, i int) {
		b.Helper()
		other := append(slices.Clone(module), 0, 6, 1, 'n', byte(i), byte(i>>8), byte(i>>16), byte(i>>24))
		_, err := n.InstallPlugin(context.Background(), "victim", other, kvnode.Limits{})
		require.NoError(b, err)
	}
}

const (
	benchTurns    = 5
	benchTime     = time.Second
	benchInterval = 500 * time.Microsecond
)

// figures summarize the latency of a write followed by a read.
type figures struct{ p50, p99, longest time.Duration }

// unmeasured returns figures that are worse than any measurement.
func unmeasured() figures { return figures{time.Hour, time.Hour, time.Hour} }

// best returns the minimum of each figure.
func (f figures) best(g figures) figures {
	return figures{min(f.p50, g.p50), min(f.p99, g.p99), min(f.longest, g.longest)}
}

func (f figures) report(b *testing.B, when string) {
	b.Helper()
	b.ReportMetric(float64(f.p50.Microseconds()), "p50-"+when+"-µs")
	b.ReportMetric(float64(f.p99.Microseconds()), "p99-"+when+"-µs")
	b.ReportMetric(float64(f.longest.Microseconds()), "longest-"+when+"-µs")
}

// latencies writes and reads a key at a fixed interval.
func latencies(b *testing.B, n *kvnode.Node) figures {
	b.Helper()
	var all []time.Duration
	tick := time.NewTicker(benchInterval)
	defer tick.Stop()
	for end := time.Now().Add(benchTime); time.Now().Before(end); {
		<-tick.C
		key := strconv.Itoa(len(all) % 1000)
		from := time.Now()
		unlessRestarting(b, func() error {
			_, err := n.Put(b.Context(), "other", []kvnode.KV{{Key: key, Value: []byte("v")}})
			return err
		})
		unlessRestarting(b, func() error {
			_, err := n.Get(b.Context(), "other", key)
			return err
		})
		all = append(all, time.Since(from))
	}
	slices.Sort(all)
	return figures{all[len(all)/2], all[len(all)*99/100], all[len(all)-1]}
}

// unlessRestarting retries a call while the node is restarting after a trap.
func unlessRestarting(b *testing.B, do func() error) {
	b.Helper()
	err := do()
	for isRestarting(err) {
		err = do()
	}
	require.NoError(b, err)
}

func isRestarting(err error) bool {
	return errors.Is(err, kv.ErrClosed) || errors.Is(err, kv.ErrNotReady)
}
