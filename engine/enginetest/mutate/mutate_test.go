package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/test/testsize"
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
	if testsize.Pick(true, false) {
		t.Skip("this test runs the compiler for each mutant; set KVNODE_FULL_TESTS=1")
	}
	root := t.TempDir()
	for file, text := range map[string]string{
		"go.mod": "module small\n\ngo 1.26\n",
		"a.go":   "package small\n\nfunc two() int {\n\treturn 2\n}\n",
		"a_test.go": "package small\n\nimport \"testing\"\n\nfunc TestTwo(t *testing.T) {\n\tif two() != 2 {\n\t\tt.Fatal(\"not two\")\n\t}\n}\n\n" +
			"func TestAny(*testing.T) {}\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(root, file), []byte(text), 0o600))
	}
	l, err := newWorkspace(root)
	require.NoError(t, err)
	defer l.close()
	h := runner{workspace: l}
	two := test{pkg: ".", name: "TestTwo"}
	stale := []mutant{{name: "stale", tests: []test{two}, edits: []edit{{file: "a.go", old: "\treturn 4"}}}}
	require.NoError(t, h.buildShared(t.Context(), stale), "a mutant that does not fit fails alone")
	require.NoError(t, h.checkTests(t.Context(), stale))
	require.ErrorIs(t, h.checkTests(t.Context(), []mutant{{tests: []test{{pkg: ".", name: "TestThree"}}}}), errNoTest)

	becomesThree := []edit{{file: "a.go", old: "\treturn 2", new: "\treturn 3"}}
	blind := test{pkg: ".", name: "TestAny"}
	for _, tests := range [][]test{{two, blind}, {blind, two}} {
		m := mutant{tests: tests, edits: becomesThree}
		require.True(t, h.runMutant(t.Context(), m).caught, "by one of them")
		strict := runner{workspace: l, all: true}
		require.False(t, strict.runMutant(t.Context(), m).caught, "not by all of them")
	}
	require.Len(t, h.runMutant(t.Context(), mutant{tests: []test{two, blind}, edits: becomesThree}).findings, 1, "the first that notices is enough")

	chase := func(old, becomes string) outcome {
		return h.runMutant(t.Context(), mutant{tests: []test{two}, edits: []edit{{file: "a.go", old: old, new: becomes}}})
	}
	require.True(t, chase("\treturn 2", "\treturn 3").caught)
	survivor := chase("\treturn 2", "\treturn 1 + 1")
	require.NoError(t, survivor.err)
	require.False(t, survivor.caught)
	require.ErrorIs(t, chase("\treturn 2", "\treturn").err, errBuild)
	require.ErrorIs(t, chase("\treturn 4", "\treturn 2").err, errStale)
}

// TestTablesFitTheSource fails quickly if a change to the source has made a mutant's patch stale.
func TestTablesFitTheSource(t *testing.T) {
	const root = "../../.."
	all, err := readTables("testdata")
	require.NoError(t, err)
	var misfits []error
	for _, m := range all {
		if _, err := m.mutate(root); err != nil {
			misfits = append(misfits, fmt.Errorf("%s: %w", m.name, err))
		}
	}
	require.NoError(t, errors.Join(misfits...))
}

func TestReportEndsWithTheMutantsThatSurvived(t *testing.T) {
	var out strings.Builder
	r := report{out: &out}
	r.add(outcome{mutant: mutant{name: "seen"}, caught: true})
	require.True(t, r.total(0))
	r.add(outcome{mutant: mutant{name: "unseen"}})
	r.add(outcome{mutant: mutant{name: "stale"}, err: errStale})
	out.Reset()
	require.False(t, r.total(0))
	require.Equal(t, "MISSED  unseen\nMISSED  stale\n1 of 3 mutants caught in 0s\n", out.String())
}
