package manual_test

import (
	"strings"
	"testing"
)

func TestAGuideEndsWithAtMostFiveCautions(t *testing.T) {
	t.Parallel()
	for _, page := range pages(t, "docs/guides/") {
		_, cautions, _ := strings.Cut(prose(t, page), "\n## Cautions\n")
		if n := len(captures(`(?m)^ *([-*]|\d+\.) `, cautions)); n > 5 {
			t.Errorf("%s has %d cautions", page, n)
		}
		if strings.Contains(cautions, "\n#") {
			t.Errorf("%s has a section after its cautions", page)
		}
	}
}
