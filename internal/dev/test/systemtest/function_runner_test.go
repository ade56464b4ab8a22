package systemtest_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

func functionNode(tb testing.TB) *kvnode.Node {
	tb.Helper()
	n, err := kvnode.Open(tb.Context(), local(tb, "a"))
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, n.Close(context.WithoutCancel(tb.Context()))) })
	require.NoError(tb, n.AwaitReady(tb.Context()))
	return n
}

// installCalcVersion installs the test module as "calc", and returns its SHA-256. Each version gives other
// bytes.
func installCalcVersion(tb testing.TB, n *kvnode.Node, version byte, l kv.Limits) string {
	tb.Helper()
	code, err := os.ReadFile(inRepo("testdata/modules/functions.wasm"))
	require.NoError(tb, err)
	info, err := n.InstallPlugin(tb.Context(), "calc", append(code, 0, 3, 1, 'v', version), l) // a custom section
	require.NoError(tb, err)
	return info.SHA256
}

func findCommand(tb testing.TB, n *kvnode.Node, plugin string) functions.Function {
	tb.Helper()
	f, err := nodetest.Functions(n).Find(tb.Context(), plugin, functions.Command)
	require.NoError(tb, err)
	return f
}

func runCommand(ctx context.Context, f functions.Function, arg string) (string, error) {
	out, err := f.Run(ctx, functions.Input{Arg: []byte(arg), Records: []functions.Record{{Key: "k", IsAbsent: true}}})
	return string(out.Reply), err
}

func awaitUnloaded(t *testing.T, n *kvnode.Node) {
	t.Helper()
	require.Eventually(t, func() bool { return nodetest.Functions(n).Stats().LoadedBytes == 0 }, time.Minute, time.Millisecond)
}

func TestNameMeansTheNewestModuleAndOtherReferencesPinOne(t *testing.T) {
	t.Parallel()
	n := functionNode(t)
	first := installCalcVersion(t, n, 1, kv.Limits{})
	require.Equal(t, first, findCommand(t, n, "calc").SHA256())
	second := installCalcVersion(t, n, 2, kv.Limits{})
	for ref, want := range map[string]string{"calc": second, "calc@1": first, "calc@2": second, first: first, second[:12]: second} {
		require.Equal(t, want, findCommand(t, n, ref).SHA256(), ref)
	}
	require.NoError(t, n.RemovePlugin(t.Context(), "calc@2"))
	require.Equal(t, first, findCommand(t, n, "calc").SHA256())
	_, err := nodetest.Functions(n).Find(t.Context(), "calc@2", functions.Command)
	require.ErrorIs(t, err, kv.ErrNoPlugin)
}

func TestFunctionThatWasFoundEarlierFollowsNewLimitsAndRemoval(t *testing.T) {
	t.Parallel()
	n := functionNode(t)
	sha := installCalcVersion(t, n, 1, kv.Limits{})
	f := findCommand(t, n, "calc")
	installCalcVersion(t, n, 1, kv.Limits{Fuel: 50_000})
	want := &kv.FunctionError{Trapped: true, Reason: "out of fuel: more than 50000 units", SHA256: sha}
	_, err := runCommand(t.Context(), findCommand(t, n, "calc"), "loop")
	require.Equal(t, want, err)
	require.Eventually(t, func() bool {
		_, err := runCommand(t.Context(), f, "loop")
		return err.Error() == want.Error()
	}, time.Minute, time.Millisecond)

	require.NoError(t, n.RemovePlugin(t.Context(), "calc"))
	awaitUnloaded(t, n)
	require.Eventually(t, func() bool { return len(nodetest.Functions(n).Stats().Functions) == 0 }, time.Minute, time.Millisecond)
	_, err = runCommand(t.Context(), f, "keep")
	require.ErrorIs(t, err, kv.ErrNoPlugin)
}

func TestEachRunHasItsOwnSeed(t *testing.T) {
	t.Parallel()
	n := functionNode(t)
	installCalcVersion(t, n, 1, kv.Limits{})
	f := findCommand(t, n, "calc")
	first, err := runCommand(t.Context(), f, "seed")
	require.NoError(t, err)
	second, err := runCommand(t.Context(), f, "seed")
	require.NoError(t, err)
	require.NotEqual(t, first, second)
}

func TestRunsAreCountedAndTheirOutputAndTrapsLogged(t *testing.T) {
	t.Parallel()
	n := functionNode(t)
	installCalcVersion(t, n, 1, kv.Limits{})
	for _, c := range []struct {
		arg  string
		want error
	}{{"log hello", nil}, {"keep", nil}, {"refuse no", kv.ErrRefused}, {"trap", kv.ErrTrapped}} {
		_, err := runCommand(t.Context(), findCommand(t, n, "calc"), c.arg)
		require.ErrorIs(t, err, c.want)
	}
	var lines []string
	for line, err := range n.HandlerLog(t.Context(), "calc", false) {
		require.NoError(t, err)
		lines = append(lines, line.Level+" "+line.Text)
	}
	require.Equal(t, []string{"info hello", "trap command: unreachable"}, lines)
	stats := nodetest.Functions(n).Stats().Functions
	require.Len(t, stats, 1)
	require.Equal(t, []uint64{2, 1, 1, 0}, []uint64{stats[0].Replies, stats[0].Refusals, stats[0].Traps, stats[0].Failures})
	require.Positive(t, stats[0].Fuel)
}

func TestMissingOrWrongExportIsUnsupported(t *testing.T) {
	t.Parallel()
	n := functionNode(t)
	code, err := os.ReadFile(inRepo("testdata/modules/functiontype.wasm"))
	require.NoError(t, err)
	_, err = n.InstallPlugin(t.Context(), "wrong", code, kv.Limits{})
	require.NoError(t, err)
	_, err = n.InstallPlugin(t.Context(), "handler", examples.Trap(), kv.Limits{})
	require.NoError(t, err)
	for plugin, want := range map[string]string{"wrong": "wrong signature", "handler": "does not export the function command"} {
		_, err = nodetest.Functions(n).Find(t.Context(), plugin, functions.Command)
		require.ErrorIs(t, err, kv.ErrUnsupported)
		require.ErrorContains(t, err, want)
	}
}

func TestClosedNodeRunsNoFunction(t *testing.T) {
	t.Parallel()
	n := functionNode(t)
	installCalcVersion(t, n, 1, kv.Limits{})
	f := findCommand(t, n, "calc")
	require.NoError(t, n.Close(t.Context()))
	_, err := runCommand(t.Context(), f, "keep")
	require.ErrorIs(t, err, kv.ErrClosed)
}

func BenchmarkFindFunction(b *testing.B) {
	n := functionNode(b)
	installCalcVersion(b, n, 1, kv.Limits{})
	source := nodetest.Functions(n)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := source.Find(b.Context(), "calc", functions.Command); err != nil {
			b.Fatal(err)
		}
	}
}
