package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// TestIndexesWorkAsTheManualAndTheHelpDescribe runs docs/guides/indexes.md, and then the examples in the help,
// which use the same table and plugin.
func TestIndexesWorkAsTheManualAndTheHelpDescribe(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	root, err := filepath.Abs("..")
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join(root, "docs", "guides/indexes.md"))
	require.NoError(t, err)
	var examples strings.Builder
	for _, command := range []string{"index", "index add", "index ls", "index drop", "transform"} {
		help, _, _ := run(t, strings.Fields("table "+command+" --help"))
		_, lines, found := strings.Cut(unwrapped(help), "EXAMPLES:\n")
		require.True(t, found, help)
		examples.WriteString(lines)
	}
	setup := "```sh\nln -s '" + root + "/plugins'\nkvnode start --name a --data data --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 1ms &\n```\n"
	runBlocks(t, setup+string(page)+"```sh\n"+examples.String()+"```\n")
}
