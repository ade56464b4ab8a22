package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// TestFunctionsCanBeCalledAsTheManualAndTheHelpDescribe runs the introduction of docs/guides/functions.md and its
// section on calls, and then the examples in the help, which use the same tables and plugins.
func TestFunctionsCanBeCalledAsTheManualAndTheHelpDescribe(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	root, err := filepath.Abs("..")
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join(root, "docs", "guides/functions.md"))
	require.NoError(t, err)
	introduction, _, _ := strings.Cut(string(page), "\n## ")
	var examples strings.Builder
	for _, command := range []string{"call", "query"} {
		help, _, _ := run(t, []string{command, "--help"})
		_, lines, found := strings.Cut(unwrapped(help), "EXAMPLES:\n")
		require.True(t, found, help)
		examples.WriteString(lines)
	}
	// The data directory has the cache, without which each module is compiled twice.
	setup := "```sh\nln -s '" + root + "/plugins'\nkvnode start --name a --data data --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 1ms &\n```\n"
	runBlocks(t, setup+introduction+task{"guides/functions.md", "Call a function"}.text(t)+"```sh\n"+examples.String()+"```\n")
}
