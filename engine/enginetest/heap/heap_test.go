package heap_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxLeft is the most bytes that all members together may retain for deleted entries.
	maxLeft = 64 << 10
	// grace is how long after the retention period of the change log the heap is measured.
	grace = 20 * time.Second
	// fewKeys is the number of keys that a full-size test puts and deletes.
	fewKeys = 6_000
	// stay is the number of keys that are never deleted.
	stay = 64
)

//nolint:gochecknoglobals // a flag of the test binary.
var keys = flag.Int("keys", testsize.Pick(fewKeys/12, fewKeys), "how many keys are put and deleted")

// TestMain sets the profiling rate before any relevant allocation: exact for few keys, and one
// sample per 512 bytes for more.
func TestMain(m *testing.M) {
	testsize.ExitUnderRace()
	flag.Parse()
	runtime.MemProfileRate = 1
	if *keys > fewKeys {
		runtime.MemProfileRate = 512
	}
	m.Run()
}

// profile is the bytes in use, by the function of this module that allocated them.
type profile map[string]int64

// measure profiles the live memory that this module's code has allocated.
func measure() profile {
	for range 3 { // a profile lags up to two collections behind
		runtime.GC()
	}
	var records []runtime.MemProfileRecord
	for n, ok := runtime.MemProfile(nil, false); !ok; n, ok = runtime.MemProfile(records, false) {
		records = make([]runtime.MemProfileRecord, n+100)
	}
	p := profile{}
	for _, r := range records {
		if where, ours := allocator(r.Stack()); ours && r.InUseBytes() > 0 {
			p[where] += unsampled(r)
		}
	}
	return p
}

// unsampled estimates the live bytes that a sampled record represents. An allocation of n bytes is
// sampled with probability 1-exp(-n/rate).
func unsampled(r runtime.MemProfileRecord) int64 {
	if runtime.MemProfileRate == 1 {
		return r.InUseBytes()
	}
	size := float64(r.InUseBytes()) / float64(r.InUseObjects())
	return int64(float64(r.InUseBytes()) / (1 - math.Exp(-size/float64(runtime.MemProfileRate))))
}

// allocator returns the innermost frames of this module in the stack, if there are any. It skips
// the network, which keeps one buffer per sender.
func allocator(stack []uintptr) (string, bool) {
	const module = "github.com/kvnode/kvnode/"
	var names []string
	for frames, more := runtime.CallersFrames(stack), true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if name, ours := strings.CutPrefix(f.Function, module); ours {
			names = append(names, fmt.Sprintf("%s:%d", name, f.Line))
		}
	}
	if len(names) == 0 || strings.HasPrefix(names[0], "bus.") {
		return "", false
	}
	where := strings.Join(names[:min(len(names), 3)], " < ")
	return where, !strings.Contains(where, "heap_test.measure")
}

func (p profile) total() (n int64) {
	for _, bytes := range p {
		n += bytes
	}
	return n
}

// growth lists the allocation sites that have grown most since before.
func (p profile) growth(before profile) string {
	grown := maps.Clone(p)
	for where, bytes := range before {
		grown[where] -= bytes
	}
	var b strings.Builder
	for _, where := range slices.SortedFunc(maps.Keys(grown), func(v, w string) int { return cmp.Compare(grown[w], grown[v]) })[:min(12, len(grown))] {
		fmt.Fprintf(&b, "%9d %s\n", grown[where], where)
	}
	return b.String()
}

// fixture is a cluster of three nodes with the table carts.
type fixture struct {
	*enginetest.Cluster
	tb testing.TB
}

func open(tb testing.TB, options kv.TableOptions) fixture {
	tb.Helper()
	s := fixture{enginetest.NewCluster(tb, 1), tb}
	quiet := func(cfg *engine.Config) { cfg.Events = func(engine.Event) {} }
	for _, name := range []string{"a", "b", "c"} {
		s.Start(name, quiet)
	}
	for _, name := range s.Names() {
		require.NoError(tb, s.Node(name).AwaitReady(tb.Context()))
	}
	_, err := s.Node("a").CreateTable(tb.Context(), "carts", options)
	require.NoError(tb, err)
	return s
}

// put writes keys through each node in turn, with acknowledgement by all.
func (s fixture) put(prefix string, count int) {
	s.tb.Helper()
	for i, keys := range s.batches(prefix, count) {
		kvs := make([]kv.KV, len(keys))
		for j, key := range keys {
			kvs[j] = kv.KV{Key: key, Value: fmt.Appendf(nil, "%064d", j)}
		}
		_, err := s.Node(s.Names()[i%3]).Put(s.tb.Context(), "carts", kvs)
		require.NoError(s.tb, err)
	}
}

// remove deletes keys through each node in turn, with acknowledgement by all.
func (s fixture) remove(prefix string, count int) {
	s.tb.Helper()
	for i, keys := range s.batches(prefix, count) {
		_, err := s.Node(s.Names()[(i+1)%3]).Delete(s.tb.Context(), "carts", keys)
		require.NoError(s.tb, err)
	}
}

func (s fixture) batches(prefix string, count int) func(func(int, []string) bool) {
	return func(yield func(int, []string) bool) {
		for i := 0; i*kv.MaxBatch < count; i++ {
			keys := make([]string, min(kv.MaxBatch, count-i*kv.MaxBatch))
			for j := range keys {
				keys[j] = fmt.Sprintf("%s/%09d", prefix, i*kv.MaxBatch+j)
			}
			if !yield(i, keys) {
				return
			}
		}
	}
}

func (s fixture) info(name string) kv.TableInfo {
	s.tb.Helper()
	info, err := s.Node(name).Table(s.tb.Context(), "carts")
	require.NoError(s.tb, err)
	return info
}

// cycle takes profiles before the keys are written, while they exist, and ten minutes after all
// members have acknowledged their deletion.
func (s fixture) cycle(keys int) (before, with, after profile) {
	s.tb.Helper()
	s.put("stay", stay)
	s.put("warm", 100)
	s.remove("warm", 100)
	s.awaitRetention()
	before = measure()
	s.put("gone", keys)
	with = measure()
	s.remove("gone", keys)
	s.awaitRetention()
	after = measure()
	for _, name := range s.Names() {
		require.Equal(s.tb, stay, s.info(name).Keys)
		require.Zero(s.tb, s.info(name).Unstable)
	}
	return before, with, after
}

// awaitRetention waits until the change log has expired. Profiling is paused until just before
// that, or it would take minutes.
func (s fixture) awaitRetention() {
	s.Pass(grace / 2)
	rate := runtime.MemProfileRate
	runtime.MemProfileRate = 0
	s.Pass(changes.Retention - grace/2)
	runtime.MemProfileRate = rate
	s.Pass(grace)
}

// watch reads all changes of carts at all nodes until the test ends.
func (s fixture) watch() {
	for _, name := range s.Names() {
		news := s.Node(name).Watch(s.tb.Context(), "carts", kv.Pattern{})
		go func() {
			for _, err := range news {
				if err != nil {
					return
				}
			}
		}()
	}
}

// title names a table in the output.
func title(o kv.TableOptions) string { return fmt.Sprintf("%s %s", o.Type, o.Deletes) }

func TestNothingRemainsOfDeletedEntries(t *testing.T) {
	tables := []kv.TableOptions{{Type: kv.OrderedSet, Deletes: kv.VisibleDeletes}, {Type: kv.Set, Deletes: kv.HiddenDeletes}}
	for _, options := range testsize.Pick(tables[:1], tables) {
		t.Run(title(options), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := open(t, options)
				s.watch()
				before, with, after := s.cycle(*keys)
				t.Logf("%d bytes with the keys, %d left of them", with.total()-before.total(), after.total()-before.total())
				require.Greater(t, with.total()-before.total(), int64(*keys*3*(64+14)), "the profile must show the entries")
				require.Less(t, after.total()-before.total(), int64(maxLeft), after.growth(before))
			})
		})
	}
}
