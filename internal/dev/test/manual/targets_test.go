package manual_test

import (
	"slices"
	"testing"
)

func TestTargetsAndStepsThatPagesNameExist(t *testing.T) {
	t.Parallel()
	const list = ".ci/steps.yaml"
	known := map[string][]string{
		"make":    captures(`(?m)^\.PHONY: (.+)$`, read(t, "Makefile")),
		".ci/run": captures(`(?m)^  - name: (.+)$`, read(t, list)),
	}
	for _, file := range append(pages(t, ""), list) {
		for command, names := range known {
			for _, name := range captures("(?:`|run: |release: )"+command+` ([a-z][\w.-]*)`, read(t, file)) {
				if !slices.Contains(names, name) {
					t.Errorf("%s names `%s %s`, which does not exist", file, command, name)
				}
			}
		}
	}
}
