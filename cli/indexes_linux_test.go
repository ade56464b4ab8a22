package cli_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// TestIndexesWorkAsTheManualAndTheHelpDescribe runs the sections on indexes and transforms, and then the examples in the help,
// which use the same table and plugin.
func TestIndexesWorkAsTheManualAndTheHelpDescribe(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	root, err := filepath.Abs("..")
	require.NoError(t, err)
	sections := task{"guides/keys.md", "Indexes"}.text(t) +
		task{"guides/strong-tables.md", "Unique indexes"}.text(t) +
		task{"guides/strong-tables.md", "Change the format"}.text(t)
	var examples strings.Builder
	for _, command := range []string{"index", "index add", "index ls", "index drop", "transform"} {
		help, _, _ := run(t, strings.Fields("table "+command+" --help"))
		_, lines, found := strings.Cut(unwrapped(help), "EXAMPLES:\n")
		require.True(t, found, help)
		examples.WriteString(lines)
	}
	setup := "```sh\nln -s '" + root + "/plugins'\nkvnode start --name a --data data --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 1ms &\n```\n"
	runBlocks(t, setup+sections+"```sh\n"+examples.String()+"```\n")
}
