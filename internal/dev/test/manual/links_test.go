package manual_test

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// anchors returns the link targets that GitHub derives from a page's headings.
func anchors(t *testing.T, page string) []string {
	t.Helper()
	headings := captures(`(?m)^#+ (.+)$`, prose(t, page))
	punctuation := regexp.MustCompile(`[^\w -]`)
	for i, heading := range headings {
		headings[i] = strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
	}
	return headings
}

// links returns the targets of a page's relative links, as paths from the root with their anchors.
func links(t *testing.T, page string) []string {
	t.Helper()
	targets := captures(`\]\(([^):\s]+)\)`, regexp.MustCompile("`[^`]*`").ReplaceAllString(prose(t, page), ""))
	for i, target := range targets {
		if strings.HasPrefix(target, "#") {
			targets[i] = page + target
		} else {
			targets[i] = path.Join(path.Dir(page), target)
		}
	}
	return targets
}

func checkLink(t *testing.T, from, link string) {
	t.Helper()
	file, anchor, hasAnchor := strings.Cut(link, "#")
	if _, err := fs.Stat(repository(), file); err != nil {
		t.Errorf("%s refers to %s, which does not exist", from, file)
	} else if hasAnchor && !slices.Contains(anchors(t, file), anchor) {
		t.Errorf("%s refers to %s, but that page has no such heading", from, link)
	}
}

func TestLinksResolve(t *testing.T) {
	t.Parallel()
	for _, page := range pages(t, "") {
		for _, link := range links(t, page) {
			checkLink(t, page, link)
		}
	}
}

// This covers comments, help, error messages, alerts, scripts and the files of packages.
func TestPagesThatAnyFileNamesExist(t *testing.T) {
	t.Parallel()
	named := regexp.MustCompile(`docs/[\w/-]+\.md(#[\w-]+)?`)
	for _, file := range files(t) {
		if strings.HasPrefix(file, "internal/dev/ci/") && strings.HasSuffix(file, "_test.go") {
			continue // These tests make up repositories of their own.
		}
		for _, link := range slices.Compact(named.FindAllString(read(t, file), -1)) {
			checkLink(t, file, link)
		}
	}
}

// A path in backquotes is checked if it starts with a directory of the repository, or names a Go
// file. Other paths belong to the reader, such as those in a data directory.
func TestFilesInBackquotesExist(t *testing.T) {
	t.Parallel()
	directories := map[string]bool{}
	for _, file := range files(t) {
		if top, _, nested := strings.Cut(file, "/"); nested {
			directories[top] = true
		}
	}
	exists := func(pattern string) bool {
		found, _ := fs.Glob(repository(), pattern) // The expression below admits no malformed pattern.
		return len(found) > 0
	}
	for _, page := range pages(t, "") {
		for _, name := range captures("`(?:\\./)?(\\w[\\w./*-]*)[` ]", prose(t, page)) {
			top, rest, _ := strings.Cut(name, "/")
			ours := rest != "" && directories[top] || path.Ext(name) == ".go" && name != "main.go"
			name = strings.TrimSuffix(name, "/...")
			if ours && !exists(path.Clean(name)) && !exists(path.Join(path.Dir(page), name)) {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
}

func TestTheIndexLinksEveryPage(t *testing.T) {
	t.Parallel()
	const index = "docs/README.md"
	linked := map[string]bool{index: true}
	for _, link := range links(t, index) {
		file, _, _ := strings.Cut(link, "#")
		linked[file] = true
	}
	for _, page := range pages(t, "docs/") {
		if !linked[page] {
			t.Errorf("%s does not link to %s", index, page)
		}
	}
}

func TestTheIndexOfTestdataIsComplete(t *testing.T) {
	t.Parallel()
	const index = "testdata/README.md"
	// A property test that fails leaves the folder rapid behind, which git ignores.
	known := append(links(t, index), index, "testdata/rapid")
	names, _ := fs.Glob(repository(), "testdata/[^.]*") // The pattern is well formed.
	for _, name := range names {
		if !slices.Contains(known, name) {
			t.Errorf("%s does not link to %s", index, name)
		}
	}
}
