package check_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

func reportOf(props ...check.Property) check.Report { return check.Report{SHA256: "ab", Laws: props} }

func TestSummarySaysHowManyPropertiesHeldAndWhichDidNot(t *testing.T) {
	held := check.Property{Name: "h", Needed: true, State: check.Held}
	good := check.Property{Name: "g", State: check.Broken}
	none := check.Property{Name: "n", Needed: true, State: check.NotApplicable}
	bad := check.Property{Name: "b", Needed: true, State: check.Broken}
	r := reportOf(held, none)
	require.Equal(t, "ok: 1 of 1 required properties held, 0 of 0 recommended", r.Summary())
	r = reportOf(held, good, none)
	require.True(t, r.OK())
	require.Equal(t, "ok: 1 of 1 required properties held, 0 of 1 recommended (broken: g)", r.Summary())
	r = reportOf(held, good, bad)
	require.False(t, r.OK())
	require.Equal(t, "broken: 1 of 2 required properties held, 0 of 1 recommended (broken: g, b)", r.Summary())
	require.Equal(t, []string{"g", "b"}, r.Broken())
}

func TestFitDropsTheLargestCounterexamplesAndNothingElse(t *testing.T) {
	small, large := counterexample(10), counterexample(100_000)
	r := reportOf(check.Property{Name: "a", Counterexample: small, Problem: "p"}, check.Property{Name: "b", Counterexample: large, Problem: "q"})
	fit := r.Fit(16 << 10)
	require.Equal(t, []check.Property{{Name: "a", Counterexample: small, Problem: "p"}, {Name: "b", Problem: "q"}}, fit.Laws)
	require.Equal(t, large, r.Laws[1].Counterexample, "the report itself stays")
	require.Nil(t, r.Fit(0).Laws[0].Counterexample)
	require.Equal(t, r, r.Fit(1<<20))
}

func TestFitShortensProblemsWhenThatIsNotEnough(t *testing.T) {
	r := reportOf(check.Property{Name: "a", State: check.Broken, Problem: strings.Repeat("x", 10_000)}, check.Property{Name: "b", Problem: "short"})
	fit := r.Fit(1000)
	require.Equal(t, strings.Repeat("x", 100)+"…", fit.Laws[0].Problem)
	require.Equal(t, check.Property{Name: "b", Problem: "short"}, fit.Laws[1])
	require.Len(t, r.Laws[0].Problem, 10_000)
}

func TestProblemsAreShort(t *testing.T) {
	fixtures := cases(strings.Repeat("ä\n", testsize.Pick(500, 5000)), "b")
	fixtures[0].Want = &fixture.Want{Kind: plugins.Set}
	problem := property(t, run(t, subject(set(union)), check.Config{Runs: 1, Fixtures: fixtures}), "fixtures").Problem
	require.LessOrEqual(t, len(problem), 510)
	require.True(t, utf8.ValidString(problem))
}

func counterexample(size int) *fixture.Case {
	c := fixture.New("c", plugins.Input{Key: []byte{}, Versions: []plugins.Version{
		{Value: []byte(strings.Repeat("x", size)), Time: 1, Origin: 1}, {Time: 2, Origin: 2, Deleted: true},
	}})
	return &c
}

// Reports are stored next to modules and on nodes, so their fields must keep their names.
func TestReportsStayReadable(t *testing.T) {
	golden, err := os.ReadFile(filepath.Join("testdata", "report.json"))
	require.NoError(t, err)
	var r check.Report
	d := json.NewDecoder(bytes.NewReader(golden))
	d.DisallowUnknownFields()
	require.NoError(t, d.Decode(&r))
	require.Equal(t, "broken: 1 of 2 required properties held, 0 of 0 recommended (broken: deletes)", r.Summary())
	require.Equal(t, plugins.Version{Time: 1, Origin: 1, Deleted: true}, r.Laws[1].Counterexample.Versions[0])
	summary, err := kv.ReadCheck(golden, r.SHA256)
	require.NoError(t, err)
	require.Equal(t, kv.CheckSummary{Needed: 2, NeededHeld: 1}, summary)
	again, err := json.MarshalIndent(r, "", "  ")
	require.NoError(t, err)
	require.JSONEq(t, string(golden), string(again))
}

func TestAReportSurvivesJSON(t *testing.T) {
	plum := trapIf(anyVersion(func(v plugins.Version) bool { return strings.Contains(string(v.Value), "plum") }))
	r := run(t, subject(plum), check.Config{Runs: 10})
	raw, err := json.Marshal(r)
	require.NoError(t, err)
	require.Less(t, len(raw), 16<<10)
	var again check.Report
	require.NoError(t, json.Unmarshal(raw, &again))
	require.Equal(t, r, again)
}
