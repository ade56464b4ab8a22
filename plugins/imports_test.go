package plugins_test

import (
	"encoding/binary"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/plugins"
)

func TestWASIReturnsFixedValues(t *testing.T) {
	m := load(t, plugintest.Module(t, "imports"), plugins.Limits{})
	value := func(key string) string { return string(resolve(t, m, conflict(key, "a", "b")).Value) }
	const zero8 = "\x00\x00\x00\x00\x00\x00\x00\x00"
	require.Equal(t, "\x01\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00", value("t"), "time and resolution")
	require.Equal(t, zero8+zero8, value("n"), "no arguments")
	require.Equal(t, "\x08\x00\x00\x00\x34\x00\x00\x00\x00\x00\x00\x00\x08\x00\x00\x00", value("c"), "read, poll, yield, write to 3")
	require.Equal(t, "\x00\x00\x00\x00\x0c\x00\x00\x00"+zero8, value("w"), "12 bytes written")
	require.Equal(t, "\x15\x00\x00\x00", value("W")[:4], "bad address")
}

func TestRandomnessIsAFixedStream(t *testing.T) {
	m := load(t, plugintest.Module(t, "imports"), plugins.Limits{})
	first := resolve(t, m, conflict("r", "a", "b")).Value
	require.NotEqual(t, first[:8], first[8:])
	require.Equal(t, first, resolve(t, m, conflict("r", "a", "b")).Value)
	require.Equal(t, first, resolve(t, m, conflict("random", "other", "values")).Value)
}

func TestWhatTheHostDoesForAHandlerCostsFuel(t *testing.T) {
	m := load(t, plugintest.Module(t, "imports"), plugins.Limits{})
	require.Contains(t, trap(t, m, conflict("R", "a", "b")).Reason, "out of fuel")
}

func TestTrapsOfHostFunctionsSayWhy(t *testing.T) {
	m := load(t, plugintest.Module(t, "imports"), plugins.Limits{})
	require.Equal(t, "abort at line 12 column 7: no", trap(t, m, conflict("a", "a", "b")).Reason)
	require.Equal(t, "exit status 2: world", trap(t, m, conflict("x", "a", "b")).Reason)
	require.Equal(t, "unreachable: hello", trap(t, m, conflict("E", "a", "b")).Reason)
	require.Equal(t, "out of bounds log message", trap(t, m, conflict("L", "a", "b")).Reason)
}

func TestAPanicInGoIsATrapThatNamesIt(t *testing.T) {
	testsize.SkipUnlessFull(t)
	m := load(t, plugintest.BuildGo(t, "testdata/modules/maporder"), plugins.Limits{})
	require.Equal(t, "exit status 2: panic: the key is trap (at main.go:31)", trap(t, m, conflict("trap", "a", "b")).Reason)
}

func TestATrapOfGoSaysWhyTheRuntimeEndsAndNotWhatWasPrintedBefore(t *testing.T) {
	testsize.SkipUnlessFull(t)
	m := load(t, plugintest.BuildGo(t, "testdata/modules/maporder"), plugins.Limits{})
	require.Equal(t, "exit status 2: panic: the key is noisy (at main.go:34)", trap(t, m, conflict("noisy", "a", "b")).Reason)
	require.Equal(t, "exit status 3: over", trap(t, m, conflict("exit", "a", "b")).Reason, "the last error line if there is no panic message")
	require.Equal(t, "exit status 2: thread 'main' panicked at src/lib.rs:3:5: no such item", trap(t, m, conflict("rust", "a", "b")).Reason)
}

func TestATrapWithoutMemoryInGoNamesTheLimit(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	m := load(t, plugintest.BuildGo(t, "testdata/modules/maporder"), plugins.Limits{})
	require.Equal(t, "unreachable: fatal error: out of memory (the memory limit of 16 MiB was reached)", trap(t, m, conflict("hoard", "a", "b")).Reason)
}

func TestWhatHandlersSayIsLoggedAtTheirLevel(t *testing.T) {
	log := newRecorder()
	m, err := newHost(t, plugins.Config{Logger: slog.New(log)}).Load(t.Context(), plugintest.Module(t, "imports"), plugins.Limits{})
	require.NoError(t, err)
	resolve(t, m, conflict("l", "a", "b"))
	resolve(t, m, conflict("w", "a", "b"))
	require.Equal(t, []record{"WARN plugin says hello", "INFO plugin says hello", "INFO plugin says world"}, log.all())
}

func TestTheLogIsRateLimited(t *testing.T) {
	log, now := newRecorder(), time.Unix(1000, 0)
	h := newHost(t, plugins.Config{Logger: slog.New(log), Now: func() time.Time { return now }})
	m, err := h.Load(t.Context(), plugintest.Module(t, "imports"), plugins.Limits{})
	require.NoError(t, err)
	for range 50 {
		resolve(t, m, conflict("l", "a", "b"))
	}
	require.Len(t, log.all(), 20)
	now = now.Add(time.Second)
	resolve(t, m, conflict("l", "a", "b"))
	require.Equal(t, []record{"WARN plugin log lines dropped 30", "WARN plugin says hello"}, log.all()[20:])
}

func TestTheLogHasAllLinesWhereTheHostIsToldSo(t *testing.T) {
	log := newRecorder()
	m, err := newHost(t, plugins.Config{Logger: slog.New(log), LinesPerSecond: -1}).Load(t.Context(), plugintest.Module(t, "imports"), plugins.Limits{})
	require.NoError(t, err)
	for range 50 {
		resolve(t, m, conflict("l", "a", "b"))
	}
	require.Len(t, log.all(), 50)
}

func TestFilesAndSocketsMayBeImportedAndFail(t *testing.T) {
	m := load(t, plugintest.Module(t, "system"), plugins.Limits{})
	const badFile, numImports = "\x08", 15
	require.Equal(t, strings.Repeat(badFile, numImports), string(resolve(t, m, conflict("files", "a", "b")).Value))
}

func TestTheWallClockShowsTheTimeOfAWriteOrCallButNotInAMerge(t *testing.T) {
	for _, reset := range []plugins.Reset{plugins.ResetStrict, plugins.ResetNone} {
		m := load(t, plugintest.Module(t, "system"), plugins.Limits{Reset: reset})
		for _, now := range []uint64{1_800_000_000_123, 5} {
			result, err := m.CheckWrite(t.Context(), writecheck.Write{Key: []byte("k"), After: []byte("{}"), Now: now})
			require.NoError(t, err)
			require.Empty(t, result.Refusal)
			require.Equal(t, clocks(1, 0), string(resolve(t, m, conflict("time", "a", "b")).Value))
		}
		require.Equal(t, clocks(1234_000_000, 1234), replyOf(t, m, functionInput("", "v"))[:24])
		require.Equal(t, clocks(1, 0), string(resolve(t, m, conflict("time", "a", "b")).Value))
	}
}

// clocks returns what the module "system" reads of the wall clock, the monotonic clock and Date.now.
func clocks(nanos, millis uint64) string {
	var b []byte
	for _, n := range []uint64{nanos, 1, millis} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return string(b)
}

func TestRandomBytesOfAFunctionDependOnItsSeed(t *testing.T) {
	m := load(t, plugintest.Module(t, "system"), plugins.Limits{})
	draw := func(seed uint64) string {
		in := functionInput("", "v")
		in.Seed = seed
		return replyOf(t, m, in)[24:]
	}
	first := draw(1)
	require.NotEqual(t, first, draw(2))
	require.Equal(t, first, draw(1))
}
