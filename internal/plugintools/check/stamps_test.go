package check_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/sdk"
)

// A stampedRegister has the whole value as its only field. Its text names its fault.
type stampedRegister string

func (fault stampedRegister) ListChanges(_ context.Context, e plugins.Edit) (plugins.Changes, error) {
	if fault == "traps on an empty value" && len(e.Value) == 0 {
		return plugins.Changes{}, &plugins.Trap{Reason: "unreachable"}
	}
	if fault != "lists everything" && bytes.Equal(e.Base, e.Value) {
		return plugins.Changes{}, nil
	}
	return plugins.Changes{List: []abi.Change{{Place: 1, Value: sdk.Hash(e.Value)}}}, nil
}

func (fault stampedRegister) Resolve(_ context.Context, in plugins.Input) (plugins.Verdict, error) {
	if len(in.Stamps) > 0 && fault != "ignores stamps" {
		for i, v := range in.Versions {
			if sdk.Hash(v.Value) == in.Stamps[0].Value {
				return plugins.Verdict{Kind: plugins.Pick, Index: i, Value: v.Value}, nil
			}
		}
		if fault == "expects a match" {
			return plugins.Verdict{}, &plugins.Trap{Reason: "unreachable"}
		}
	}
	return plugins.Verdict{Kind: plugins.Pick, Index: 1, Value: in.Versions[1].Value}, nil
}

func TestEachFaultWithFieldStampsBreaksItsProperty(t *testing.T) {
	for fault, want := range map[stampedRegister]string{
		"none":                    "",
		"expects a match":         "field-stamps",
		"traps on an empty value": "list-changes",
		"lists everything":        "list-changes",
		"ignores stamps":          "newer-change",
	} {
		s := subject(func(in plugins.Input) (plugins.Verdict, error) { return fault.Resolve(t.Context(), in) })
		s.Reused, s.Info = fault, plugins.Info{ThreeWay: true, ListsChanges: true}
		report := run(t, s, check.Config{Runs: 50})
		for _, name := range []string{"field-stamps", "list-changes", "newer-change"} {
			p := property(t, report, name)
			require.Positive(t, p.Count, name)
			require.Equal(t, name == want, p.State == check.Broken, "%s: %s: %s", fault, name, p.Problem)
		}
		if want == "field-stamps" {
			_, err := fault.Resolve(t.Context(), property(t, report, want).Counterexample.Input())
			require.Error(t, err, "the counterexample has the stamps")
		}
	}
}
