package examples_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

const (
	// maxInput is the most that a built-in handler takes, and maxValue the longest value of a table.
	maxInput = 32 << 20
	maxValue = 8 << 20
	// worstFuelPerByte leaves a margin below the 596 that 20 billion units allow at maxInput.
	worstFuelPerByte = 500
)

var isLargest = flag.Bool("largest", false, "give the worst inputs the largest size that a handler takes, which needs minutes")

// loadBuiltin loads a module with the limits of a built-in handler, except that it may return as
// much as it gets, so that every result can be compared.
func loadBuiltin(t *testing.T, module []byte, memoryPerByte uint64) *plugins.Module {
	t.Helper()
	h, err := plugins.NewHost(plugins.Config{CacheDir: cacheDir})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Close(context.Background())) })
	m, err := h.Load(t.Context(), module, plugins.Limits{FuelPerByte: plugins.DefaultFuelPerByte, MemoryPerByte: memoryPerByte, OutputBytes: 2 * maxInput})
	require.NoError(t, err)
	return m
}

// name appends the name that line number i starts with.
type name func(to []byte, i int, rng *rand.Rand) []byte

// names are the shapes that take a sort the most fuel or memory for each byte.
func names() map[string]name {
	random := func(prefix string, n int) name {
		return func(to []byte, _ int, rng *rand.Rand) []byte {
			to = append(to, prefix...)
			for range n {
				to = append(to, byte('!'+rng.IntN(256-'!')))
			}
			return to
		}
	}
	return map[string]name{
		"one byte":      random("", 1),
		"three bytes":   random("", 3),
		"equal":         random("a", 0),
		"common prefix": random("12345678", 3),
		"longer prefix": random("123456789012", 3),
		"long prefix":   random(strings.Repeat("x", 1000), 3),
		"ascending":     func(to []byte, i int, _ *rand.Rand) []byte { return fmt.Appendf(to, "%06x", i) },
		"descending":    func(to []byte, i int, _ *rand.Rand) []byte { return fmt.Appendf(to, "%06x", 1<<24-1-i) },
	}
}

// lines returns a conflict of size bytes in all, whose lines are a name and a suffix. Empty lines
// fill each value up.
func lines(size, versions int, next name, suffix string) plugins.Input {
	in, rng, n := conflict("k", make([]string, versions)...), rand.New(rand.NewPCG(1, 1)), 0
	for i := range in.Versions {
		value := make([]byte, 0, size/versions+2000)
		for end := 0; ; end, n = len(value), n+1 {
			if value = append(next(value, n, rng), suffix...); len(value) > size/versions {
				in.Versions[i].Value = append(value[:end], bytes.Repeat([]byte("\n"), size/versions-end)...)
				break
			}
		}
	}
	return in
}

// requireCheap resolves a conflict of size bytes, and compares the verdict without printing it.
func requireCheap(t *testing.T, m *plugins.Module, in plugins.Input, size int, want plugins.Verdict) {
	t.Helper()
	v, err := m.Resolve(t.Context(), in)
	require.NoError(t, err)
	require.Equal(t, want.Kind, v.Kind, v.Message)
	require.Equal(t, want.Index, v.Index)
	if !bytes.Equal(want.Value, v.Value) {
		t.Fatalf("the value of %d bytes is not the expected one of %d", len(v.Value), len(want.Value))
	}
	t.Logf("%d units a byte", v.Fuel/uint64(size))
	require.Less(t, v.Fuel, uint64(size)*worstFuelPerByte)
}

// forWorstInputs runs a test on lines of every shape, and with as many versions as a conflict can have.
func forWorstInputs(t *testing.T, shapes map[string]name, suffix string, test func(t *testing.T, in plugins.Input, size int)) {
	t.Helper()
	size := testsize.Pick(256<<10, 2<<20)
	if *isLargest {
		size = maxInput
	}
	for shape, next := range shapes {
		t.Run(shape, func(t *testing.T) { test(t, lines(size, maxInput/maxValue, next, suffix), size) })
	}
	t.Run("256 versions", func(t *testing.T) { test(t, lines(size, 256, shapes["ascending"], suffix), size) })
	t.Run("empty lines", func(t *testing.T) {
		test(t, lines(size, maxInput/maxValue, func(to []byte, _ int, _ *rand.Rand) []byte { return to }, "\n"), size)
	})
}

func TestUnionMergesTheWorstInputsWithinItsLimits(t *testing.T) {
	m := loadBuiltin(t, examples.Union(), plugins.DefaultMemoryPerByte)
	forWorstInputs(t, names(), "\n", func(t *testing.T, in plugins.Input, size int) {
		t.Helper()
		requireCheap(t, m, in, size, unionOf(in))
	})
}

func TestUnionOrdersLinesThatDifferOnlyInZerosOrLength(t *testing.T) {
	m := load(t, examples.Union())
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		in := conflict("k", make([]string, 2+rng.IntN(3))...)
		for range rng.IntN(60) {
			v := &in.Versions[rng.IntN(len(in.Versions))]
			v.Value = append(v.Value, strings.Repeat("\x00", rng.IntN(19))+[]string{"\n", "\xff\n", "a"}[rng.IntN(3)]...)
		}
		require.Equal(t, unionOf(in).String(), resolve(t, m, in), "seed %d", seed)
	}
}

// unionOf is the verdict that set-union must give.
func unionOf(in plugins.Input) plugins.Verdict {
	var all []string
	for _, v := range in.Versions {
		all = slices.AppendSeq(all, strings.FieldsFuncSeq(string(v.Value), func(r rune) bool { return r == '\n' }))
	}
	slices.Sort(all)
	return plugins.Verdict{Kind: plugins.Set, Value: []byte(strings.Join(slices.Compact(all), "\n"))}
}

func TestPNCounterMergesTheWorstInputsWithinItsLimits(t *testing.T) {
	m, shapes := loadBuiltin(t, examples.PNCounter(), plugins.DefaultMemoryPerByte), names()
	shapes["homes"] = func(to []byte, _ int, rng *rand.Rand) []byte { return fmt.Appendf(to, "@%016x.%016x", 1, rng.Uint32()) }
	shapes["folds"] = func(to []byte, _ int, rng *rand.Rand) []byte { return fmt.Appendf(to, "@old.%016x", rng.Uint32()) }
	forWorstInputs(t, shapes, " 1 1\n", func(t *testing.T, in plugins.Input, size int) {
		t.Helper()
		requireCheap(t, m, in, size, mergeCounters(in))
	})
}

// filled returns a conflict of size bytes in all, whose values are a byte repeated between a prefix
// and a digit. The second version has the highest digit.
func filled(size, versions int, prefix, fill string) plugins.Input {
	in := conflict("k", make([]string, versions)...)
	for i := range in.Versions {
		in.Versions[i].Value = []byte(prefix + strings.Repeat(fill, size/versions-len(prefix)-1) + "1")
	}
	in.Versions[1].Value[size/versions-1] = '2'
	return in
}

func TestMaxAndNewestPickAmongTheLongestValues(t *testing.T) {
	size := testsize.Pick(256<<10, maxInput)
	greatest, newest := loadBuiltin(t, examples.Max(), plugins.DefaultMemoryPerByte), loadBuiltin(t, examples.Newest(), plugins.DefaultMemoryPerByte)
	for _, c := range []struct {
		versions     int
		prefix, fill string
	}{{4, "", "7"}, {4, "", "0"}, {4, "0.", "0"}, {256, "", "7"}} {
		in := filled(size, c.versions, c.prefix, c.fill)
		requireCheap(t, greatest, in, size, plugins.Verdict{Kind: plugins.Pick, Index: 1, Value: in.Versions[1].Value})
		requireCheap(t, newest, in, size, plugins.Verdict{Kind: plugins.Pick, Index: c.versions - 1, Value: in.Versions[0].Value})
	}
}

func TestBuiltinsRefuseOneByteMoreThan32MiB(t *testing.T) {
	in := filled(maxInput, maxInput/maxValue, "", "7")
	in.Base = &plugins.Version{Value: []byte("7")}
	for _, module := range [][]byte{examples.Newest(), examples.Max(), examples.Union(), examples.PNCounter()} {
		m := loadBuiltin(t, module, plugins.DefaultMemoryPerByte)
		require.Equal(t, `failed "the values have more than 32 MiB in all: resolve the conflict by hand"`, resolve(t, m, in))
	}
}

func TestBuiltinsFailWithoutMemory(t *testing.T) {
	for _, module := range [][]byte{examples.Union(), examples.PNCounter()} {
		in := lines(6<<20, 2, names()["equal"], " 1 1\n")
		require.Equal(t, `failed "the lines do not fit in memory"`, resolve(t, loadBuiltin(t, module, 0), in))
	}
	for _, module := range [][]byte{examples.Newest(), examples.Max()} {
		require.Contains(t, resolve(t, loadBuiltin(t, module, 0), filled(12<<20, 2, "", "7")), "no room for a frame")
	}
}
