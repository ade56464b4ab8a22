package plugins_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

func TestCheckSaysWhatIsWrongWithAModule(t *testing.T) {
	h := newHost(t, plugins.Config{})
	for name, want := range map[string]struct {
		err  error
		text string
	}{
		"program":    {plugins.ErrNotReactor, "-buildmode=c-shared"},
		"browser":    {plugins.ErrImport, "imports the func __wbindgen_placeholder__.__wbindgen_describe; a crate expects a browser"},
		"importtype": {plugins.ErrSignature, "kvnode.log as (i32) -> (), but the host provides (i32 i32 i32) -> ()"},
		"noalloc":    {plugins.ErrExport, "the function kv_alloc(i32) -> (i32)"},
		"nohandler":  {plugins.ErrExport, "the function handle_conflict(i32) -> (i32)"},
		"nomemory":   {plugins.ErrExport, `the memory, named "memory"`},
		"exporttype": {plugins.ErrSignature, "handle_conflict as (i64) -> (i32), but the ABI requires (i32) -> (i32)"},
		"version2":   {plugins.ErrABIVersion, "the module uses version 2, this node supports version 1"},
		"noroom":     {plugins.ErrInitialise, "kv_alloc(65536) returned 0x0"},
		"bigmemory":  {plugins.ErrMemory, "67108864 bytes, at most 16777216"},
		"simd":       {plugins.ErrFeature, "SIMD"},
		"badtype":    {plugins.ErrMalformed, "invalid function"},
		"starttrap":  {plugins.ErrInitialise, "unreachable"},
		"startloop":  {plugins.ErrInitialise, "initialisation failed: out of fuel: more than 1000000000 units"},
		"startdeep":  {plugins.ErrInitialise, "initialisation failed: out of stack: calls nest too deep"},
		"initloop":   {plugins.ErrInitialise, "out of fuel: more than 1000000000 units"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := h.Check(t.Context(), plugintest.Module(t, name), plugins.Limits{})
			require.ErrorIs(t, err, want.err)
			require.ErrorIs(t, err, plugins.ErrModule)
			require.NotErrorIs(t, err, plugins.ErrHost)
			require.ErrorContains(t, err, want.text)
		})
	}
}

func TestCheckRefusesWhatIsNotAModule(t *testing.T) {
	h := newHost(t, plugins.Config{})
	_, err := h.Check(t.Context(), []byte("#!/bin/sh\n"), plugins.Limits{})
	require.ErrorIs(t, err, plugins.ErrNotModule)
	require.EqualError(t, err, `bad module: not WebAssembly; the file begins with "#!/bin/s"`, "said once, not by the rewriter too")
	_, err = h.Check(t.Context(), nil, plugins.Limits{})
	require.ErrorIs(t, err, plugins.ErrNotModule)
	_, err = h.Check(t.Context(), []byte("\x00asm\x0d\x00\x01\x00"), plugins.Limits{})
	require.ErrorIs(t, err, plugins.ErrComponent)
	_, err = h.Check(t.Context(), examples.Newest()[:60], plugins.Limits{})
	require.ErrorIs(t, err, plugins.ErrMalformed)
	require.NotContains(t, err.Error(), "malformed WebAssembly module")
	_, err = h.Check(t.Context(), examples.Newest(), plugins.Limits{ModuleBytes: 100})
	require.ErrorIs(t, err, plugins.ErrModuleTooLarge)
}

func TestCheckDescribesTheModule(t *testing.T) {
	h := newHost(t, plugins.Config{})
	info, err := h.Check(t.Context(), plugintest.Module(t, "imports"), plugins.Limits{})
	require.NoError(t, err)
	require.Len(t, info.SHA256, 64)
	require.Equal(t, len(plugintest.Module(t, "imports")), info.Size)
	require.Equal(t, uint64(128<<10), info.MemoryBytes)
	require.Contains(t, info.Imports, "kvnode.log")
	require.Contains(t, info.Imports, "wasi_snapshot_preview1.random_get")
	require.Positive(t, info.InitFuel)
	require.False(t, info.SingleUse)
}

func TestInitialisationOfAGoModuleLeavesAMarginOfFour(t *testing.T) {
	testsize.SkipUnderRace(t)
	info := loadLarge(t, examples.Cart()).Info()
	require.Less(t, 4*info.InitFuel, plugins.DefaultLimits().InitFuel)
	require.Less(t, info.MemoryBytes, plugins.DefaultLimits().MemoryBytes/2)
}

func TestLimitsAreValidated(t *testing.T) {
	require.NoError(t, plugins.Limits{}.Validate())
	require.NoError(t, plugins.DefaultLimits().Validate())
	for field, l := range map[string]plugins.Limits{
		"MemoryBytes": {MemoryBytes: 64 << 10}, "Fuel": {Fuel: 1 << 60}, "InitFuel": {InitFuel: 1 << 60},
		"FrameBytes": {FrameBytes: 1 << 40}, "Versions": {Versions: 1},
		"TableEntries": {TableEntries: 1 << 30}, "StackBytes": {StackBytes: 1 << 30},
	} {
		require.ErrorIs(t, l.Validate(), plugins.ErrConfig)
		require.ErrorContains(t, l.Validate(), field)
		_, err := newHost(t, plugins.Config{}).Load(t.Context(), examples.Newest(), l)
		require.ErrorIs(t, err, plugins.ErrConfig)
	}
}

func FuzzCheck(f *testing.F) {
	f.Add(examples.Newest())
	f.Add(examples.Union())
	for _, name := range []string{"imports", "table", "verdicts", "starttrap", "badtype"} {
		f.Add(plugintest.Module(f, name))
	}
	h := newHost(f, plugins.Config{})
	limits := plugins.Limits{MemoryBytes: 1 << 20, Fuel: 10_000, InitFuel: 10_000}
	f.Fuzz(func(t *testing.T, module []byte) {
		m, err := h.Load(t.Context(), module, limits)
		if err != nil {
			require.ErrorIs(t, err, plugins.ErrModule)
			return
		}
		first, firstErr := m.Resolve(t.Context(), carts())
		again, againErr := m.Resolve(t.Context(), carts())
		require.Equal(t, first, again)
		require.Equal(t, firstErr, againErr)
		require.NoError(t, m.Close(t.Context()))
	})
}

func TestLimitsTooTightForTheSmallestConflictAreRefusedWithWhatItTakes(t *testing.T) {
	h := newHost(t, plugins.Config{CacheDir: cacheDir})
	takes := resolve(t, load(t, examples.Union(), plugins.Limits{}), conflict("k", "a", "b")).Fuel
	for _, fuel := range []uint64{1, takes - 1} {
		_, err := h.Check(t.Context(), examples.Union(), plugins.Limits{Fuel: fuel})
		require.ErrorIs(t, err, plugins.ErrTightLimits)
		require.ErrorIs(t, err, plugins.ErrConfig)
		require.ErrorContains(t, err, fmt.Sprintf("%d units of fuel, and a conflict of two values of one byte takes %d", fuel, takes))
	}
	info, err := h.Check(t.Context(), examples.Union(), plugins.Limits{Fuel: takes})
	require.NoError(t, err)
	require.NotEmpty(t, info.SHA256)
}

func TestAHandlerThatNeedsMoreMemoryThanItIsGivenIsRefusedWithWhatItHas(t *testing.T) {
	h := newHostForLargeModules(t)
	info, err := h.Check(t.Context(), examples.Document(), plugins.Limits{})
	require.NoError(t, err)
	_, err = h.Check(t.Context(), examples.Document(), plugins.Limits{MemoryBytes: 128 << 10})
	require.ErrorIs(t, err, plugins.ErrTightLimits)
	require.ErrorContains(t, err, fmt.Sprintf("131072 bytes of memory, and an instance has %d", info.MemoryBytes))
}

func TestAHandlerThatUsesUpAnyFuelOrTrapsIsNotTheLimitsFault(t *testing.T) {
	h := newHost(t, plugins.Config{CacheDir: cacheDir})
	for _, module := range [][]byte{examples.Loop(), examples.Trap()} {
		_, err := h.Check(t.Context(), module, plugins.Limits{Fuel: 1000})
		require.NoError(t, err)
	}
}

func TestOutputOnTheSyntheticConflictIsNotLogged(t *testing.T) {
	said := 0
	h := newHost(t, plugins.Config{Listen: func(plugins.Line) { said++ }})
	_, err := h.Check(t.Context(), hostileModule(t, "a log line, and an endless loop"), plugins.Limits{Fuel: 1000})
	require.NoError(t, err)
	require.Zero(t, said)
}
