package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestMutantsKeepTheirMeaningInOneProgram(t *testing.T) {
	testsize.SkipUnlessFull(t)
	root, mutants := smallModule(t, "mutants.txt")
	l, err := newWorkspace(root)
	require.NoError(t, err)
	defer l.close()

	h := runner{workspace: l}
	require.NoError(t, l.build(t.Context(), mutants))
	require.NoError(t, h.checkTests(t.Context(), mutants), "no mutant is active")
	for i, m := range mutants {
		o := h.runMutant(t.Context(), i+1, m)
		require.NoError(t, o.err, m.name)
		require.Equal(t, strings.HasPrefix(m.name, "caught:"), o.caught, m.name)
	}
}

func TestMutantThatCannotBeSwitchedOnIsRefused(t *testing.T) {
	root, mutants := smallModule(t, "refused.txt")
	for _, m := range mutants {
		_, err := newSchema(root, []mutant{m})
		require.ErrorIs(t, err, errNotInBody, m.name)
	}
}

// smallModule unpacks the module in testdata, and reads one of its tables.
func smallModule(t *testing.T, table string) (root string, mutants []mutant) {
	t.Helper()
	archive, err := txtar.ParseFile("testdata/small.txtar")
	require.NoError(t, err)
	root = t.TempDir()
	require.NoError(t, txtar.Write(archive, root))
	text, err := os.ReadFile(filepath.Join(root, table))
	require.NoError(t, err)
	mutants, err = parseTable(string(text))
	require.NoError(t, err)
	return root, mutants
}
