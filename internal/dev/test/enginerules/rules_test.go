package enginerules_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestTheEngineKeepsItsRules(t *testing.T) {
	testsize.SkipUnderRace(t)
	s := loadEngine(t)
	step := findStepTypes(s)
	step.check()
	checkMutexes(s)
	checkLayers(s)
	checkChanges(t, s, step)

	for _, file := range s.files {
		for _, comment := range file.Comments {
			want, isPlanted := strings.CutPrefix(strings.TrimSpace(comment.Text()), "breach: ")
			if !isPlanted {
				continue
			}
			line := s.line(comment.Pos())
			if !slices.ContainsFunc(s.breaches[line], func(found string) bool { return strings.Contains(found, want) }) {
				t.Errorf("%s: the planted breach %q was not found, but %q", line, want, s.breaches[line])
			}
			delete(s.breaches, line)
		}
	}
	for _, line := range slices.Sorted(maps.Keys(s.breaches)) {
		t.Errorf("%s: %s", line, strings.Join(slices.Compact(s.breaches[line]), "; "))
	}
}
