package cli_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestEveryFlagThatTheDocsNameExists(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	var help strings.Builder
	for _, command := range cli.Commands() {
		out, _, _ := run(t, append(strings.Fields(command), "--help"))
		help.WriteString(out)
	}
	pages, err := filepath.Glob(filepath.Join("..", "docs", "*.md"))
	require.NoError(t, err)
	inFolders, err := filepath.Glob(filepath.Join("..", "docs", "*", "*.md"))
	require.NoError(t, err)
	require.NotEmpty(t, inFolders)
	known := regexp.MustCompile(`--[a-z-]+`).FindAllString(help.String(), -1)
	for _, page := range slices.Concat(pages, inFolders, []string{filepath.Join("..", "README.md"), filepath.Join("..", "CHANGELOG.md")}) {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		for _, flag := range regexp.MustCompile("`(--[a-z-]+)").FindAllStringSubmatch(string(text), -1) {
			if !slices.Contains(known, flag[1]) {
				t.Errorf("%s names the flag %s, which no command has", page, flag[1])
			}
		}
	}
}
