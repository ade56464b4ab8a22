package check_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

// commandDouble is a test double for a plugin with a command, which sets the first key to its result.
type commandDouble struct {
	double

	command func(in functions.Input) (value string, traps bool)
}

func (commandDouble) Exports(kind functions.Kind) error {
	if kind != functions.Command {
		return plugins.ErrExport
	}
	return nil
}

func (d commandDouble) Call(_ context.Context, _ functions.Kind, in functions.Input) (functions.Output, error) {
	value, traps := d.command(in)
	if traps {
		return functions.Output{}, &plugins.Trap{Reason: "unreachable"}
	}
	out := functions.Output{Writes: make([]functions.Write, len(in.Records)), Fuel: 7}
	out.Writes[0] = functions.Write{Action: functions.Set, Value: []byte(value)}
	return out, nil
}

func noHandler(plugins.Input) (plugins.Verdict, error) {
	return plugins.Verdict{Kind: plugins.Failed}, nil
}

func commandSubject(handler double, command func(functions.Input) (string, bool)) check.Subject {
	d, s := commandDouble{handler, command}, subject(handler)
	s.Reused, s.Interpreted, s.Unreset = d, d, d
	s.Fresh = func(context.Context) (fixture.Resolver, error) { return d, nil }
	return s
}

// sequence is a fixture with these calls on the keys a and b.
func sequence(t *testing.T, calls string) []fixture.Case {
	t.Helper()
	all, err := fixture.Read(strings.NewReader(`{"keys": [{"key": "a", "value": "5"}, {"key": "b", "value": "6"}], "calls": [` + calls + `]}`))
	require.NoError(t, err)
	return all
}

func TestTrapsOfAFunctionAreFound(t *testing.T) {
	type input = functions.Input
	for name, c := range map[string]struct {
		traps  func(in input) bool
		broken string
	}{
		"never":            {func(input) bool { return false }, ""},
		"an absent key":    {func(in input) bool { return in.Records[0].IsAbsent }, "call-traps call-hostile"},
		"one key":          {func(in input) bool { return len(in.Records) == 1 }, "call-hostile"},
		"64 keys":          {func(in input) bool { return len(in.Records) == 64 }, "call-hostile"},
		"no argument":      {func(in input) bool { return len(in.Arg) == 0 }, "call-hostile"},
		"a negative count": {func(in input) bool { return string(in.Arg) == "take -1" }, "call-hostile"},
		"a time to live":   {func(in input) bool { return in.Records[0].TTL > 0 }, "call-hostile"},
		"its own writes":   {func(in input) bool { return strings.HasSuffix(string(in.Records[0].Value), "++++") }, "call-traps"},
	} {
		s := commandSubject(noHandler, func(in input) (string, bool) { return string(in.Records[0].Value) + "+", c.traps(in) })
		r := run(t, s, check.Config{Seed: 1, Runs: 1000, Fixtures: sequence(t, `{"command": "take 1"}`)})
		require.Equal(t, c.broken, broken(r), name)
		require.Equal(t, c.broken == "", r.OK(), name)
	}
}

func TestAFunctionMustRepeatItsAnswer(t *testing.T) {
	calls := 0
	s := commandSubject(noHandler, func(functions.Input) (string, bool) { calls++; return strings.Repeat("x", calls%2), false })
	r := run(t, s, check.Config{Runs: 5, Limits: plugins.Limits{Reset: plugins.ResetNone}})
	require.Equal(t, "call-determinism call-interpreter call-purity", broken(r))
	require.Contains(t, property(t, r, "call-determinism").Problem, "the writes differ")
}

func TestAHandlerBesideFunctionsIsCheckedToo(t *testing.T) {
	harmless := func(functions.Input) (string, bool) { return "", false }
	fixtures := append(cases("a", "b"), sequence(t, `{"command": ""}`)...)
	r := run(t, commandSubject(set(union), harmless), check.Config{Runs: 5, Fixtures: fixtures})
	require.Equal(t, check.Held, property(t, r, "commutativity").State)
	require.Equal(t, 1, property(t, r, "call-fixtures").Count)

	r = run(t, commandSubject(trapIf(func(plugins.Input) bool { return true }), harmless), check.Config{Runs: 5})
	require.Contains(t, r.Broken(), "traps")
}

func checkFunctions(t *testing.T, calls string, l plugins.Limits) check.Report {
	t.Helper()
	r, err := check.Run(t.Context(), plugintest.Module(t, "functions"), check.Config{Runs: 50, Seed: 1, Limits: l, Fixtures: sequence(t, calls)})
	require.NoError(t, err)
	return r
}

func TestAPluginWithOnlyFunctionsHasNoPropertiesOfHandlers(t *testing.T) {
	r := checkFunctions(t, `{"command": "move 1"}, {"query": "sum", "want": {"reply": "11"}}`, plugins.Limits{Reset: plugins.ResetNone})
	var held []string
	for _, l := range r.Laws {
		require.Equal(t, check.Held, l.State, "%+v", l)
		held = append(held, l.Name)
	}
	require.Equal(t, "no-handler call-determinism call-interpreter call-traps call-hostile call-purity call-fixtures", strings.Join(held, " "))
	require.Equal(t, []string{"command", "query"}, r.Functions)
	require.Positive(t, r.Fuel.Max)
}

func TestTheCounterexampleOfAFunctionIsASmallFixture(t *testing.T) {
	r := checkFunctions(t, `{"command": "echo trap", "want": {"reply": "x"}}`, plugins.Limits{})
	require.Contains(t, property(t, r, "call-fixtures").Problem, "the reply differs")
	raw, err := json.Marshal(property(t, r, "call-traps").Counterexample)
	require.NoError(t, err)
	require.JSONEq(t, `{"name": "call-traps", "keys": [{"key": "a", "value": ""}], "calls": [{"command": "trap"}]}`, string(raw))
}

func TestAFunctionThatKeepsStateIsImpure(t *testing.T) {
	r := checkFunctions(t, `{"command": "calls"}`, plugins.Limits{Reset: plugins.ResetNone})
	require.Equal(t, "call-purity", broken(r))
}

func TestFixturesOfAMissingFunctionEndTheCheck(t *testing.T) {
	_, err := check.Run(t.Context(), plugintest.Module(t, "echo"), check.Config{Runs: 1, Fixtures: sequence(t, `{"query": ""}`)})
	require.ErrorIs(t, err, plugins.ErrExport)
}
