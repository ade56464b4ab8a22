//go:build unix

package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// newProgramSandbox returns a repository with a program, a script that runs it, and a simulation.
func newProgramSandbox(t *testing.T) sandbox {
	t.Helper()
	s := newSandbox(t, listOf(
		"name: build, in: [gate], run: 'true', inputs: {programs: [./cmd]}",
		"name: real, in: [long], limit: 1h, run: 'echo real >>ran; : scripts/real.sh', needs: [build], inputs: {files: ['*.conf']}",
		"name: sim, in: [long], limit: 1h, run: echo sim >>ran, inputs: {tests: [./sim/...]}",
	)+"inputs: [go.mod]\n")
	s.commit(
		"cmd/main.go", "package main\nimport _ \"small\"\n",
		"cmd/main_windows.go", "//go:build windows\n\npackage main\nimport _ \"small/service\"\n",
		"small.go", "package small\nimport (\"embed\"; _ \"small/bus\")\n//go:embed all:static js/*.js\nvar files embed.FS\n",
		"service/service.go", "package service\n",
		"bus/frame_test.go", "package bus\n",
		"sim/sim_test.go", "package sim_test\nimport _ \"small/bus\"\nvar page = filepath.Join(\"..\", \"docs\", \"sim.md\")\n",
		"scripts/real.sh", "# See docs/other.md\nnode $ROOT/scripts/real.js\ngo run ./tool\n",
		"scripts/real.js", `read("../docs/real.md")`,
		"tool/main.go", "package main\nimport _ \"small/report\"\n",
		"report/report.go", "package report\n",
		"static/lib/app.css", "", "js/index.js", "", "js/README.md", "", "node.conf", "", "sim/testdata/broken.go", "",
		"sim/seeds.txt", "", "docs/real.md", "", "docs/sim.md", "", "docs/other.md", "",
	)
	return s
}

func TestInputsFollowImportsEmbeddedFilesAndPaths(t *testing.T) {
	s := newProgramSandbox(t)
	for want, files := range map[string][]string{
		"real sim": {"go.mod", "bus/frame.go"},
		"real":     {"service/service.go", "static/lib/app.css", "js/index.js", "node.conf", "docs/real.md", "report/report.go"},
		"sim":      {"sim/sim_test.go", "sim/seeds.txt", "sim/testdata/broken.go", "docs/sim.md"},
		"":         {"bus/frame_test.go", "js/README.md", "docs/other.md"},
	} {
		for _, file := range files {
			_, output := s.ci(0, "--affected", file)
			steps := strings.Fields(strings.ReplaceAll(output, "has never passed", ""))
			require.Equal(t, want, strings.Join(steps, " "), file)
		}
	}
	s.ci(2, "--affected", "no/such/file")
}

func TestReleaseRepeatsOnlyTheStepsWhoseInputsHaveChanged(t *testing.T) {
	s := newProgramSandbox(t)
	releaseAfter := func(files ...string) string {
		s.commit(files...)
		ran, _ := s.ci(0, "--release")
		return ran
	}
	require.Equal(t, "real sim", releaseAfter())
	require.Empty(t, releaseAfter("docs/other.md", "changed"))
	require.Equal(t, "sim", releaseAfter("docs/sim.md", "changed"))
	require.Equal(t, "real", releaseAfter("js/new.js", ""))
	require.NoError(t, os.Remove(s.path("docs/real.md")))
	require.Equal(t, "real", releaseAfter())
	require.Equal(t, "real", releaseAfter(listFile, strings.Replace(s.read(listFile), "'true'", "'true again'", 1)), "it needs that step")
}

func TestInputThatMatchesNothingIsAnError(t *testing.T) {
	s := newSandbox(t, listOf("name: a, in: [long], limit: 1h, run: echo a >>ran, inputs: {programs: [./a], tests: [./b/...], files: [c]}"))
	ran, output := s.ci(2, "--release")
	require.Empty(t, ran)
	for _, input := range []string{`"./a"`, `"./b/..."`, `"c"`} {
		require.Contains(t, output, input+" matches nothing")
	}
}

func TestEveryPackageIsInOnePart(t *testing.T) {
	steps := listOf(`name: race, in: [long, check], limit: 1h, split: true, inputs: {}, run: 'echo "$ONLY_CHANGED[$GO_PACKAGES]" >>ran'`) +
		"parts: [{name: bus, packages: [./bus/...]}, {name: other, packages: [./...]}]\n"
	s := newSandbox(t, steps)
	_, output := s.ci(1, "race-other")
	require.Contains(t, output, `the part "other" has no package`)

	s.commit("small.go", "package small\n", "bus/links/links.go", "package links\n")
	ran, _ := s.ci(0, "race")
	require.Equal(t, "false[./bus ./bus/links] false[./.]", ran)
	s.commit("busy/busy.go", "package busy\n")
	ran, _ = s.ci(0, "--check")
	require.Equal(t, "true[] true[./busy]", ran)
	ran, _ = s.ci(0, "--release")
	require.Equal(t, "false[./. ./busy]", ran)

	s.commit(listFile, strings.Replace(steps, "[./...]", "[./busy]", 1))
	_, output = s.ci(2, "race")
	require.Contains(t, output, "requires ./... as the packages of the last part")
}
