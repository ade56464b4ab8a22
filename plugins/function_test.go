package plugins_test

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

// functionInput is a call with one key for each value. The value "-" is an absent key.
func functionInput(arg string, values ...string) functions.Input {
	in := functions.Input{Arg: []byte(arg), Now: time.UnixMilli(1234), Seed: 99}
	for i, v := range values {
		in.Records = append(in.Records, functions.Record{Key: "k" + strconv.Itoa(i), Value: []byte(v), IsAbsent: v == "-"})
	}
	return in
}

// replyOf returns the reply of a command that must succeed.
func replyOf(t *testing.T, m *plugins.Module, in functions.Input) string {
	t.Helper()
	out, err := m.Call(t.Context(), functions.Command, in)
	require.NoError(t, err)
	return string(out.Reply)
}

func TestCommandReturnsItsReplyAndWrites(t *testing.T) {
	m := load(t, plugintest.Module(t, "functions"), plugins.Limits{})
	set := func(v string) functions.Write { return functions.Write{Action: functions.Set, Value: []byte(v)} }
	timed := functions.Write{Action: functions.SetWithTTL, Value: []byte("v"), TTL: 1500 * time.Millisecond}
	for _, c := range []struct {
		arg, reply    string
		first, second functions.Write
	}{
		{"add -7", "-2", set("-2"), set("-7")},
		{"take 2", "3", set("3"), functions.Write{}},
		{"move 2", "3", set("3"), set("2")},
		{"set", "5", set(""), set("")},
		{"setttl 1500 v", "5", timed, timed},
		{"del", "5", functions.Write{Action: functions.Delete}, functions.Write{Action: functions.Delete}},
		{arg: "get", reply: "5,-"},
		{arg: "keys", reply: "k0,k1"},
		{arg: "now", reply: "1234"},
		{arg: "seed", reply: "99"},
	} {
		out, err := m.Call(t.Context(), functions.Command, functionInput(c.arg, "5", "-"))
		require.NoError(t, err, c.arg)
		replyOf(t, m, functionInput("add 1", "888", "888")) // overwrites the guest's memory
		require.Equal(t, c.reply, string(out.Reply), c.arg)
		require.Equal(t, []functions.Write{c.first, c.second}, out.Writes, c.arg)
		require.Positive(t, out.Fuel)
	}
}

func TestRefusalWritesNothing(t *testing.T) {
	m := load(t, plugintest.Module(t, "functions"), plugins.Limits{})
	for _, kind := range []functions.Kind{functions.Command, functions.Query} {
		out, err := m.Call(t.Context(), kind, functionInput("refuse sold out", "5"))
		require.Equal(t, &kv.FunctionError{Reason: "sold out", SHA256: m.Info().SHA256}, err)
		require.Empty(t, out.Writes)
		require.Positive(t, out.Fuel)
	}
}

func TestInvalidAnswersAreTraps(t *testing.T) {
	m := load(t, plugintest.Module(t, "functions"), plugins.Limits{Fuel: 1_000_000})
	for _, c := range []struct {
		kind        functions.Kind
		arg, reason string
	}{
		{functions.Command, "trap", "unreachable"},
		{functions.Query, "loop", "out of fuel"},
		{functions.Command, "badstatus", "unknown status: status 7"},
		{functions.Command, "badreply", "output outside memory"},
		{functions.Command, "badaction", "index 0: unknown action: action 4"},
		{functions.Command, "badpointer", "index 0: output outside memory"},
		{functions.Command, "badttl", "time to live above 100 years"},
		{functions.Query, "write", "a query changed the key"},
		{functions.Query, "reply 1048577", "the reply has 1048577 bytes"},
		{functions.Command, "fill 4194305", "the written values have 8388610 bytes"},
	} {
		out, err := m.Call(t.Context(), c.kind, functionInput(c.arg, "5", "6"))
		var trap *plugins.Trap
		require.ErrorAs(t, err, &trap, c.arg)
		require.Contains(t, trap.Reason, c.reason)
		require.Equal(t, functions.Output{Fuel: trap.Fuel}, out)
		require.Equal(t, "11", replyOf(t, m, functionInput("sum", "5", "6")), "the next call works")
	}
	require.Len(t, replyOf(t, m, functionInput("reply 1048576", "5")), kv.MaxCallBytes)
}

func TestValuesThatDoNotFitAreATrap(t *testing.T) {
	large := strings.Repeat("x", 1<<20)
	for reason, l := range map[string]plugins.Limits{"--memory-bytes": {MemoryBytes: 1 << 20}, "are allowed": {FrameBytes: 1 << 20}} {
		m := load(t, plugintest.Module(t, "functions"), l)
		_, err := m.Call(t.Context(), functions.Query, functionInput("get", large))
		var trap *plugins.Trap
		require.ErrorAs(t, err, &trap)
		require.Contains(t, trap.Reason, reason)
		require.Equal(t, large[:100_000], replyOf(t, m, functionInput("get", large[:100_000])))
	}
}

func TestFunctionSeesATimeToLiveThatItMayWriteBack(t *testing.T) {
	require.EqualValues(t, abi.MaxTTL, kv.MaxTTL.Milliseconds())
	m := load(t, plugintest.Module(t, "functions"), plugins.Limits{})
	for left, want := range map[time.Duration]uint64{0: 0, 1: 1, -time.Second: 1, time.Second + 1: 1001, kv.MaxTTL + time.Hour: abi.MaxTTL} {
		in := functionInput("ttl", "v")
		in.Records[0].TTL = left
		require.Equal(t, strconv.FormatUint(want, 10), replyOf(t, m, in), left)
	}
}

func TestSignaturesOfFunctionsAreCheckedOnlyWhenCalled(t *testing.T) {
	m := load(t, plugintest.Module(t, "functiontype"), plugins.Limits{})
	require.Equal(t, plugins.Keep, resolve(t, m, conflict("k", "a", "b")).Kind)
	for kind, want := range map[functions.Kind]error{functions.Command: plugins.ErrSignature, functions.Query: plugins.ErrExport, "kv_alloc": plugins.ErrExport} {
		require.ErrorIs(t, m.Exports(kind), want)
		_, err := m.Call(t.Context(), kind, functionInput("", "v"))
		require.ErrorIs(t, err, want)
	}
}

func TestBusyFunctionsDoNotDelayTheHandler(t *testing.T) {
	lines, resume := make(chan string), make(chan struct{})
	h := newHost(t, plugins.Config{Workers: 1, Listen: func(l plugins.Line) { lines <- l.Text; <-resume }})
	m, err := h.Load(t.Context(), plugintest.Module(t, "functions"), plugins.Limits{})
	require.NoError(t, err)
	done := make(chan error)
	go func() {
		_, err := m.Call(t.Context(), functions.Query, functionInput("log hello", "v"))
		done <- err
	}()
	require.Equal(t, "hello", <-lines)

	require.Equal(t, plugins.Failed, resolve(t, m, conflict("k", "a", "b")).Kind)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = m.Call(cancelled, functions.Command, functionInput("keep", "v"))
	require.ErrorIs(t, err, plugins.ErrHost)

	close(resume)
	require.NoError(t, <-done)
	require.NoError(t, m.Close(t.Context()))
	_, err = m.Call(t.Context(), functions.Command, functionInput("keep", "v"))
	require.ErrorIs(t, err, plugins.ErrClosed)
}

func TestFunctionsDoNotSeeEarlierCalls(t *testing.T) {
	for reset, warnings := range map[plugins.Reset]int{plugins.ResetStrict: 0, plugins.ResetNone: 1} {
		log := newRecorder()
		m, err := newHost(t, plugins.Config{Logger: slog.New(log)}).Load(t.Context(), plugintest.Module(t, "functions"), plugins.Limits{Reset: reset})
		require.NoError(t, err)
		for range 5 {
			require.Equal(t, "1", replyOf(t, m, functionInput("calls", "v")))
		}
		require.Len(t, log.all(), warnings)
		require.NoError(t, m.Doubt(), "the handler is not affected")
	}
}

func TestResetNoneReusesTheInstanceOfAPureFunction(t *testing.T) {
	m := load(t, plugintest.Module(t, "functions"), plugins.Limits{Reset: plugins.ResetNone})
	for range 3 {
		require.Equal(t, "6", replyOf(t, m, functionInput("add 1", "5")))
	}
	require.Equal(t, "4", replyOf(t, m, functionInput("calls", "v")))
}

func BenchmarkCall(b *testing.B) {
	in := functionInput("add 1", "41")
	for _, reset := range []plugins.Reset{plugins.ResetNone, plugins.ResetStrict} {
		b.Run(string(reset), func(b *testing.B) {
			m := load(b, plugintest.Module(b, "functions"), plugins.Limits{Reset: reset})
			b.ReportAllocs()
			for b.Loop() {
				if _, err := m.Call(b.Context(), functions.Command, in); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
