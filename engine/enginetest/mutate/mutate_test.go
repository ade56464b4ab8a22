package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// parse reads a table with one mutant.
func parse(t *testing.T, text string) mutant {
	t.Helper()
	ms, err := parseTable(text)
	require.NoError(t, err)
	require.Len(t, ms, 1)
	return ms[0]
}

const oneMutant = `# A comment.

mutant two is three
rule   Two is two.
test   ./some/pkg TestTwo
test   ./engine/sim TestHistories 30 7
edit   a.go
 func two() int {
-	return 2
+	return 3
 }
`

func TestTableSaysWhatIsChangedAndWhatMustNotice(t *testing.T) {
	require.Equal(t, mutant{
		name: "two is three", rule: "Two is two.",
		tests: []test{{pkg: "./some/pkg", name: "TestTwo"}, {pkg: "./engine/sim", name: "TestHistories", histories: 30, likely: 7}},
		edits: []edit{{file: "a.go", old: "func two() int {\n\treturn 2\n}", new: "func two() int {\n\treturn 3\n}"}},
	}, parse(t, oneMutant))
}

func TestTableThatSaysTooLittleIsRefused(t *testing.T) {
	for _, text := range []string{
		"rule before a mutant",
		"mutant m\nrule r\ntest ./p T\n",
		"mutant m\nrule r\nedit f\n-a\n+b\n",
		"mutant m\ntest ./p T\nedit f\n-a\n+b\n",
		"mutant m\nrule r\ntest ./p T\nedit f\n a\n",
		"mutant m\nrule r\ntest ./p T\nedit f\n+a\n",
		"mutant m\nrule r\ntest ./p T 10\nedit f\n-a\n",
		"mutant m\nrule r\ntest ./engine/sim T 10 11\nedit f\n-a\n",
		"mutant m\nwhat r\n",
	} {
		_, err := parseTable(text)
		require.ErrorIs(t, err, errSyntax, text)
	}
}

func TestOldTextMustBeThereExactlyOnce(t *testing.T) {
	root := t.TempDir()
	m := parse(t, oneMutant)
	for source, want := range map[string]string{
		"package a\n\nfunc two() int {\n\treturn 2\n}\n":                     "package a\n\nfunc two() int {\n\treturn 3\n}\n",
		"func two() int {\n\treturn 4\n}\n":                                  "",
		"func two() int {\n\treturn 2\n}\nfunc two() int {\n\treturn 2\n}\n": "",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(root, "a.go"), []byte(source), 0o600))
		files, err := m.mutate(root)
		if want == "" {
			require.ErrorIs(t, err, errStale)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, map[string]string{"a.go": want}, files)
	}
}

func TestSlowTestIsNotTakenForOneThatHangs(t *testing.T) {
	slow := test{pkg: ".", name: "TestSlow"}
	h := runner{usual: map[string]time.Duration{slow.id(): 2 * leastLimit}}
	require.Greater(t, h.limit(slow), 2*leastLimit)
	require.Equal(t, leastLimit, h.limit(test{pkg: ".", name: "TestQuick"}))
}

// The test runs the mutants of a small module of its own.
func TestRunnerTellsMutantsApart(t *testing.T) {
	testsize.SkipUnlessFull(t)
	root := t.TempDir()
	for file, text := range map[string]string{
		"go.mod": "module small\n\ngo 1.26\n",
		"a.go":   "package small\n\nfunc two() int {\n\treturn 2\n}\n",
		"a_test.go": "package small\n\nimport \"testing\"\n\nfunc TestTwo(t *testing.T) {\n\tif two() != 2 {\n\t\tt.Fatal(\"not two\")\n\t}\n}\n\n" +
			"func TestAny(*testing.T) {}\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(root, file), []byte(text), 0o600))
	}
	two, blind := test{pkg: ".", name: "TestTwo"}, test{pkg: ".", name: "TestAny"}
	replacing := func(old, becomes string, tests ...test) mutant {
		return mutant{name: "small: " + strings.TrimSpace(becomes), tests: tests, edits: []edit{{file: "a.go", old: old, new: becomes}}}
	}
	build := func(m mutant) (*workspace, error) {
		l, err := newWorkspace(root)
		require.NoError(t, err)
		t.Cleanup(l.close)
		return l, l.build(t.Context(), []mutant{m})
	}

	three := replacing("\treturn 2", "\treturn 3", two, blind)
	l, err := build(three)
	require.NoError(t, err)
	h, strict := runner{workspace: l}, runner{workspace: l, all: true}
	require.NoError(t, h.checkTests(t.Context(), []mutant{three}))
	require.ErrorIs(t, h.checkTests(t.Context(), []mutant{{tests: []test{{pkg: ".", name: "TestThree"}}}}), errNoTest)
	for _, tests := range [][]test{{two, blind}, {blind, two}} {
		require.True(t, h.runMutant(t.Context(), 1, mutant{tests: tests}).caught, "by one of them")
		require.False(t, strict.runMutant(t.Context(), 1, mutant{tests: tests}).caught, "not by all of them")
	}
	require.Len(t, h.runMutant(t.Context(), 1, three).findings, 1, "the first that notices is enough")
	survivor := h.runMutant(t.Context(), 1, mutant{tests: []test{blind}})
	require.NoError(t, survivor.err)
	require.False(t, survivor.caught)

	_, err = build(replacing("\treturn 2", "\treturn", two))
	require.ErrorIs(t, err, errBuild)
	require.ErrorContains(t, err, "mutant small: return/a.go")
	_, err = build(replacing("\treturn 4", "\treturn 2", two))
	require.ErrorIs(t, err, errStale)
}

// TestTablesFitTheSource fails quickly if a change to the source has made a mutant's patch stale.
func TestTablesFitTheSource(t *testing.T) {
	all, err := readTables("testdata")
	require.NoError(t, err)
	_, err = newSchema("../../..", all)
	require.NoError(t, err)
}

func TestReportEndsWithTheMutantsThatSurvived(t *testing.T) {
	var out strings.Builder
	r := report{out: &out}
	r.add(outcome{mutant: mutant{name: "seen"}, caught: true})
	require.True(t, r.total(0))
	r.add(outcome{mutant: mutant{name: "unseen"}})
	r.add(outcome{mutant: mutant{name: "unknown"}, err: errNoTest})
	out.Reset()
	require.False(t, r.total(0))
	require.Equal(t, "MISSED  unseen\nMISSED  unknown\n1 of 3 mutants caught in 0s\n", out.String())
}
