package manual_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryGuaranteeHasTestsThatExist(t *testing.T) {
	t.Parallel()
	declared, tested := declaredTests(t), map[string]bool{}
	var guarantee string
	for _, line := range captures(`(?m)^([^#\n].*)$`, read(t, "testdata/guarantees.txt")) {
		name, indented := strings.CutPrefix(line, "\t")
		if !indented {
			guarantee = line
			continue
		}
		tested[guarantee] = true
		if !declared[name] {
			t.Errorf("testdata/guarantees.txt: %s: there is no test %s", guarantee, name)
		}
	}
	documented := captures(`(?m)^- \*\*(.+?)\.\*\*`, prose(t, "engine/GUARANTEES.md"))
	require.ElementsMatch(t, append(documented, "Not guaranteed"), slices.Collect(maps.Keys(tested)))

	_, table, _ := strings.Cut(prose(t, "docs/reference/guarantees.md"), "\n| Kind |")
	inManual := captures(`\*\*(.+?)\.\*\*`, table)
	require.NotEmpty(t, inManual)
	require.Subset(t, documented, inManual, "the manual promises only what has tests")
}

// declaredTests returns the names of all tests and fuzz targets in the repository, and the files of JavaScript tests.
func declaredTests(t *testing.T) map[string]bool {
	t.Helper()
	declared := map[string]bool{}
	for _, name := range files(t) {
		if strings.HasSuffix(name, ".test.js") {
			declared[name] = true
		}
		if strings.HasSuffix(name, "_test.go") {
			for _, test := range captures(`\nfunc ((?:Test|Fuzz)\w+)\(`, read(t, name)) {
				declared[test] = true
			}
		}
	}
	return declared
}
