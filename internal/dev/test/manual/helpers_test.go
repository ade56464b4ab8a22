package manual_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func repository() fs.FS { return os.DirFS("../../../..") }

// files returns the paths of the repository's files, without those that builds and tools leave behind.
func files(t *testing.T) []string {
	t.Helper()
	ignored := []string{".git", ".mypy_cache", ".ruff_cache", "__pycache__", "bin", "dist", "node_modules", "target", "zig-cache"}
	var names []string
	require.NoError(t, fs.WalkDir(repository(), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (slices.Contains(ignored, entry.Name()) || name == "clients/python/build"):
			return fs.SkipDir
		case entry.Type().IsRegular():
			names = append(names, name)
		}
		return nil
	}))
	return names
}

// pages returns the paths of the Markdown files that begin with prefix.
func pages(t *testing.T, prefix string) []string {
	t.Helper()
	found := slices.DeleteFunc(files(t), func(name string) bool { return !strings.HasPrefix(name, prefix) || path.Ext(name) != ".md" })
	require.NotEmpty(t, found, prefix)
	return found
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository(), name)
	require.NoError(t, err)
	return string(text)
}

// prose returns a page without its code blocks.
func prose(t *testing.T, page string) string {
	t.Helper()
	return regexp.MustCompile("(?ms)^ *```.*?^ *```$").ReplaceAllString(read(t, page), "")
}

// captures returns the first group of every match of pattern in text.
func captures(pattern, text string) []string {
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}
