//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The tests in this file check the project's own .ci directory.

func TestTheListAndTheQueueCanBeRead(t *testing.T) {
	p, err := openProject("../../..", printer{t.Output()})
	require.NoError(t, err)
	_, err = p.readQueue()
	require.NoError(t, err)
}

func TestTheTestsOfAllMutantsAreInputs(t *testing.T) {
	l, err := readList("../../../" + listFile)
	require.NoError(t, err)
	tables, err := filepath.Glob("../../../engine/enginetest/mutate/testdata/*.txt")
	require.NoError(t, err)
	var packages []string
	for _, table := range tables {
		text, err := os.ReadFile(table)
		require.NoError(t, err)
		for _, match := range regexp.MustCompile(`(?m)^test +(\S+)`).FindAllStringSubmatch(string(text), -1) {
			packages = append(packages, match[1])
		}
	}
	slices.Sort(packages)
	require.ElementsMatch(t, slices.Compact(packages), l.Steps[indexOf(l.Steps, "mutate")].Inputs.Tests, "the inputs of mutate in "+listFile)
}

func TestLargeFileIsRefusedUnlessItIsListed(t *testing.T) {
	script, err := os.ReadFile("../../../.ci/lint.sh")
	require.NoError(t, err)
	s := newSandbox(t, "")
	lint := func() (string, error) {
		output, err := exec.CommandContext(t.Context(), "bash", s.path(".ci/lint.sh"), "sizes").CombinedOutput()
		return string(output), err
	}
	limit := strings.Repeat("x", 1_000_000)
	s.commit(".ci/lint.sh", string(script), "fits", limit, "bin/ignored", limit+"x", "plugins/examples/cart/cart.wasm.gz", limit+"x")
	output, err := lint()
	require.NoError(t, err, output)

	s.commit("cmd/a binary", limit+"x")
	output, err = lint()
	require.Error(t, err)
	require.Contains(t, output, "1000001 cmd/a binary")
}
