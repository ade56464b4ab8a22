package manual_test

import (
	"slices"
	"strings"
	"testing"
	"unicode"
)

// part is a part of the manual, and the number of words that it may have.
type part struct {
	name     string
	prefixes []string
	budget   int
}

// A new guide adds 1,200 words to the budget of the guides. For anything else, make room: a detail
// can move to the help, to godoc, or to the error message that a user meets.
func parts() []part {
	return []part{
		{"start", []string{"README.md", "docs/README.md", "docs/start/"}, 4_500},
		{"guides", []string{"docs/guides/"}, 21_000},
		{"operations", []string{"docs/operations/"}, 10_000},
		{"reference", []string{"docs/reference/"}, 6_520},
		{"internals", []string{"docs/internals/", "docs/RATIONALE.md"}, 9_000},
	}
}

func (p part) contains(page string) bool {
	return slices.ContainsFunc(p.prefixes, func(prefix string) bool { return strings.HasPrefix(page, prefix) })
}

// words counts the fields of a text that contain a letter or a digit, including those in code blocks.
func words(text string) int {
	return len(slices.DeleteFunc(strings.Fields(text), func(field string) bool {
		return !strings.ContainsFunc(field, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsNumber(r) })
	}))
}

func TestEachPartStaysWithinItsBudget(t *testing.T) {
	t.Parallel()
	all := pages(t, "")
	for _, p := range parts() {
		total := 0
		for _, page := range all {
			if p.contains(page) {
				total += words(read(t, page))
			}
		}
		if total > p.budget {
			t.Errorf("the part %q has %d words, and its budget is %d", p.name, total, p.budget)
		}
	}
}

func TestEveryPageBelongsToAPart(t *testing.T) {
	t.Parallel()
	for _, page := range pages(t, "docs/") {
		budgeted := slices.ContainsFunc(parts(), func(p part) bool { return p.contains(page) })
		if !budgeted && !isSignpost(page) && !strings.HasPrefix(page, "docs/generated/") {
			t.Errorf("%s belongs to no part of the manual", page)
		}
	}
}

// Signposts have no budget, so they must not become a place for text.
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
