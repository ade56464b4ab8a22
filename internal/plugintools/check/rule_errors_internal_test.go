package check

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

const (
	// Only one side has changed the quantity, so that this fixture does not call the rule.
	oneSided = `{"key":"k","base":{"value":{"json":{"lines":[{"qty":1}]}}},
		"versions":[{"value":{"json":{"lines":[{"qty":1}],"a":1}}},{"value":{"json":{"lines":[{"qty":2}]}}}]}`
	elsewhere = `{"key":"k","new":true,"versions":[{"value":{"json":{"a":1}}},{"value":{"json":{"b":1}}}]}`
	expecting = `{"key":"k","versions":[{"value":"1"},{"value":"2"}],"want":{"verdict":"error","message":"not a function"}}`
)

func TestAnErrorThatNoFixtureExpectsFailsTheCheck(t *testing.T) {
	host, err := plugins.NewHost(plugins.Config{Workers: 1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.WithoutCancel(t.Context()))) })
	m, err := host.Load(t.Context(), ownrules.Link(plugintest.Module(t, "checked"), examples.JSONMerge()), plugins.Limits{})
	require.NoError(t, err)

	for name, c := range map[string]struct {
		fault, fixtures string
		want            State
	}{
		"a rule that no fixture calls":      {"errors", oneSided, Broken},
		"a rule for which none has a value": {"errors", elsewhere, Broken},
		"an expected error":                 {"errors", oneSided + "," + expecting, Held},
		"an error on another type":          {"other types", oneSided, Held},
		"an error on one of unknown types":  {"other types", elsewhere, Held},
	} {
		p, err := checkerWithFault(t, m, c.fault, c.fixtures).examineRuleErrors(t.Context())
		require.NoError(t, err)
		require.Equal(t, c.want, p.State, name)
	}

	all := ruleProperties(false)
	ruleTypes := all[slices.IndexFunc(all, func(p propertySpec) bool { return p.name == propRuleTypes })]
	ruleTypes.noShrink = true
	for fault, want := range map[string]State{"other types": Held, "global": Broken} {
		p, err := checkerWithFault(t, m, fault, oneSided).examine(t.Context(), ruleTypes)
		require.NoError(t, err)
		require.Equal(t, want, p.State, fault)
	}

	k := checkerWithFault(t, m, "missing", oneSided)
	deletion := writecheck.Write{Key: []byte("k"), Before: []byte("1"), User: writecheck.User{IsEndUser: true}, Config: []byte("missing")}
	writes := &writeChecker{checker: k, module: m, given: []writecheck.Write{deletion}, corpus: k.corpus}
	p, err := writes.examineTraps(t.Context(), "write-traps", (*writeGenerator).usual, "")
	require.NoError(t, err)
	require.Equal(t, "ReferenceError: Buffer", p.Problem)
}

// checkerWithFault returns a checker of the module "checked", whose configuration selects a fault.
func checkerWithFault(t *testing.T, m *plugins.Module, fault, fixtures string) *checker {
	t.Helper()
	cases, err := fixture.Read(strings.NewReader("[" + fixtures + "]"))
	require.NoError(t, err)
	for i := range cases {
		cases[i].Config = fault
	}
	return &checker{
		subject: Subject{Info: m.Info(), Limits: m.Limits(), Reused: m}, config: Config{Fixtures: cases, Runs: 5}, corpus: newCorpus(cases, nil, 5),
	}
}
