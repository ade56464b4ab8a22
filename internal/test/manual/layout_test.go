package manual_test

import (
	"strings"
	"testing"
)

// A signpost keeps a released link working, and must not become a place for text.
func TestSignpostsHaveOnlyHeadingsAndLinks(t *testing.T) {
	t.Parallel()
	for _, page := range pages(t, "docs/") {
		if !isSignpost(page) {
			continue
		}
		for paragraph := range strings.SplitSeq(strings.TrimSpace(read(t, page)), "\n\n") {
			if !strings.HasPrefix(paragraph, "#") && !strings.Contains(paragraph, "](") {
				t.Errorf("%s has a paragraph without a link: %.60q", page, paragraph)
			}
		}
	}
}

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
