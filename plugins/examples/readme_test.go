package examples_test

import (
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// row is a line of the table in README.md.
type row struct {
	builtin string
	breaks  []string
}

func readmeRows(t *testing.T) map[string]row {
	t.Helper()
	raw, err := os.ReadFile("README.md")
	require.NoError(t, err)
	rows := map[string]row{}
	line := regexp.MustCompile("(?m)^\\| \\[(\\w+)\\]\\((\\w+)\\) \\| [^|]+ \\| (?:`([\\w-]+)` )?\\| [^|]+ \\|([^|]*)\\|$")
	property := regexp.MustCompile(`(?:^ |; )([\w-]+):`)
	for _, m := range line.FindAllStringSubmatch(string(raw), -1) {
		require.Equal(t, m[1], m[2])
		var breaks []string
		for _, name := range property.FindAllStringSubmatch(m[4], -1) {
			breaks = append(breaks, name[1])
		}
		rows[m[1]] = row{m[3], breaks}
	}
	return rows
}

// functionExamples returns the names in the README's table of functions.
func functionExamples(t *testing.T) (names []string) {
	t.Helper()
	raw, err := os.ReadFile("README.md")
	require.NoError(t, err)
	for _, m := range regexp.MustCompile(`(?m)^\| \[(\w+)\]\((\w+)\) \| [^|]+ \| [^|]+ \|$`).FindAllStringSubmatch(string(raw), -1) {
		require.Equal(t, m[1], m[2])
		names = append(names, m[1])
	}
	require.NotEmpty(t, names)
	return names
}

func TestTheReadmeListsEveryExampleAndItsBuiltinName(t *testing.T) {
	rows := readmeRows(t)
	folders, err := filepath.Glob("*/README.md")
	require.NoError(t, err)
	for i := range folders {
		folders[i] = filepath.Dir(folders[i])
	}
	require.ElementsMatch(t, folders, slices.AppendSeq(append(functionExamples(t), "yjs"), maps.Keys(rows)), "yjs has no module, and so no row")
	named := map[string]string{}
	for name, r := range rows {
		if r.builtin != "" {
			named[r.builtin] = name
		}
	}
	require.Len(t, named, len(builtin.All()))
	for _, h := range builtin.All() {
		require.Equal(t, h.Example, named[h.Name])
	}
}

// moduleToCheck reads an example. At the default size it skips the test if the module includes a
// language's runtime, as those in Go and JavaScript do.
func moduleToCheck(t *testing.T, name string) []byte {
	t.Helper()
	module, err := examples.Read(os.DirFS("."), name)
	require.NoError(t, err)
	if len(module) > testsize.Pick(256<<10, math.MaxInt) {
		t.Skip("checking a large module takes seconds, so it runs only at full test size")
	}
	return module
}

func TestExamplesBreakThePropertiesThatTheReadmeNamesAndNoOther(t *testing.T) {
	for name, r := range readmeRows(t) {
		if name == "loop" || name == "trap" {
			continue // they are there to trap
		}
		t.Run(name, func(t *testing.T) {
			module := moduleToCheck(t, name)
			cases, err := fixture.ReadFile(filepath.Join(name, "fixtures.json"))
			require.NoError(t, err)
			c := check.Config{Fixtures: cases, Runs: 100, Seed: 1}
			if name == "document" { // as its README says
				c.Limits.Fuel, c.Merge = 100_000_000, kv.MergeThreeWay
			}
			if name == "textmerge" { // few histories have a move against a removal
				c.Runs = check.DefaultRuns
			}
			if r.builtin != "" {
				c.Limits = plugins.Limits{FuelPerByte: plugins.DefaultFuelPerByte, MemoryPerByte: plugins.DefaultMemoryPerByte}
			}
			report, err := check.Run(t.Context(), module, c)
			require.NoError(t, err)
			require.False(t, report.UsesBase, "an example that uses the base is three-way")
			require.Equal(t, r.breaks, report.Broken(), "%+v", report.Laws)
		})
	}
}

func TestFunctionExamplesHaveAllProperties(t *testing.T) {
	for _, name := range functionExamples(t) {
		t.Run(name, func(t *testing.T) {
			module := moduleToCheck(t, name)
			cases, err := fixture.ReadFile(filepath.Join(name, "fixtures.json"))
			require.NoError(t, err)
			report, err := check.Run(t.Context(), module, check.Config{Fixtures: cases, Runs: 100, Seed: 1})
			require.NoError(t, err)
			require.Empty(t, report.Broken(), "%+v", report.Laws)
		})
	}
}
