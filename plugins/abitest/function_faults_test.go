package abitest_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abitest"
)

// functionFault is a probe with one injected fault in a function's input or output.
type functionFault struct {
	abitest.Caller

	in     func(*functions.Kind, *functions.Input)
	record func(*functions.Record)
	write  func(*functions.Write)
	err    func(error) error
}

func (f functionFault) Call(ctx context.Context, kind functions.Kind, in functions.Input) (functions.Output, error) {
	in.Records = slices.Clone(in.Records)
	if f.in != nil {
		f.in(&kind, &in)
	}
	for i := 0; f.record != nil && i < len(in.Records); i++ {
		f.record(&in.Records[i])
	}
	out, err := f.Caller.Call(ctx, kind, in)
	for i := 0; f.write != nil && i < len(out.Writes); i++ {
		f.write(&out.Writes[i])
	}
	if f.err != nil && err != nil {
		err = f.err(err)
	}
	return out, err
}

// replaceArg is a fault that makes one function see another argument.
func replaceArg(of functions.Kind, old, replacement string) functionFault {
	return functionFault{in: func(kind *functions.Kind, in *functions.Input) {
		if *kind == of && strings.HasPrefix(string(in.Arg), old) {
			in.Arg = []byte(replacement)
		}
	}}
}

// replaceAction is a fault that confuses two actions.
func replaceAction(old, replacement functions.Action) functionFault {
	return functionFault{write: func(w *functions.Write) {
		if w.Action == old {
			w.Action = replacement
		}
	}}
}

// functionFaults returns faults by the name of the first check that each fails.
func functionFaults() map[string]functionFault {
	return map[string]functionFault{
		"command reply: text":  replaceAction(functions.Keep, functions.Set),
		"command refuse: text": {err: func(error) error { return &kv.FunctionError{} }},
		"command log":          replaceArg(functions.Command, "log", "reply"),
		"command trap":         replaceArg(functions.Command, "trap", "refuse"),
		"command reply: every byte": {in: func(_ *functions.Kind, in *functions.Input) {
			in.Arg, _, _ = bytes.Cut(in.Arg, []byte{0})
		}},
		"command echo: a large time and seed": {in: func(_ *functions.Kind, in *functions.Input) {
			in.Seed &= 1<<53 - 1
		}},
		"command echo: an absent key and an empty value": {record: func(r *functions.Record) { r.IsAbsent = len(r.Value) == 0 }},
		"command echo: keys that expire":                 {record: func(r *functions.Record) { r.TTL %= 1 << 32 * time.Millisecond }},
		"command echo: a value of almost a MiB":          {record: func(r *functions.Record) { r.Value = r.Value[:min(len(r.Value), 1<<16)] }},
		"command write: set":                             replaceAction(functions.Set, functions.SetWithTTL),
		"command write: set with a time to live":         {write: func(w *functions.Write) { w.TTL %= 1 << 32 * time.Millisecond }},
		"command write: delete":                          replaceAction(functions.Delete, functions.Keep),
		"command write: a value of 128 KiB":              {write: func(w *functions.Write) { w.Value = w.Value[:min(len(w.Value), 1<<16)] }},
		"query echo: one key":                            {in: func(kind *functions.Kind, _ *functions.Input) { *kind = functions.Command }},
		"query write: is a trap or a refusal":            replaceArg(functions.Query, "write", "echo"),
	}
}

func TestEveryFaultOfAFunctionIsFound(t *testing.T) {
	for want, f := range functionFaults() {
		report, err := abitest.RunFunctionsThrough(t.Context(), readProbe(t, "c"), func(probe abitest.Caller) abitest.Caller {
			f.Caller = probe
			return f
		})
		require.NoError(t, err, want)
		require.NotEmpty(t, report.Failed(), want)
		require.Equal(t, want, report.Failed()[0].Name)
	}
}

// withoutQuery is a probe that exports only a command.
type withoutQuery struct{ abitest.Caller }

func (withoutQuery) Exports(kind functions.Kind) error {
	if kind == functions.Query {
		return plugins.ErrExport
	}
	return nil
}

func TestAProbeHasBothFunctionsOrNeither(t *testing.T) {
	report, err := abitest.RunFunctionsThrough(t.Context(), readProbe(t, "c"), func(probe abitest.Caller) abitest.Caller {
		return withoutQuery{probe}
	})
	require.NoError(t, err)
	require.Equal(t, []abitest.Check{{Name: "query", Failure: plugins.ErrExport.Error()}}, report.Failed())

	report, err = abitest.Run(t.Context(), readGolden(t, "probe/c.wasm"))
	require.NoError(t, err)
	require.Contains(t, report.String(), "unsupported  functions\n")
}
