package cli_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// TestFunctionsCanBeCalledAsTheManualAndTheHelpDescribe runs the section on calls of docs/guides/functions.md,
// and then the examples in the help, which also use a rate limiter.
func TestFunctionsCanBeCalledAsTheManualAndTheHelpDescribe(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	root, err := filepath.Abs("..")
	require.NoError(t, err)
	var examples strings.Builder
	examples.WriteString("kvnode table create limits --consistency strong\nkvnode plugin install ratelimit plugins/examples/ratelimit/ratelimit.wasm\n")
	for _, command := range []string{"call", "query"} {
		help, _, _ := run(t, []string{command, "--help"})
		_, lines, found := strings.Cut(unwrapped(help), "EXAMPLES:\n")
		require.True(t, found, help)
		examples.WriteString(lines)
	}
	// The data directory has the cache, without which each module is compiled twice.
	setup := "```sh\nln -s '" + root + "/plugins'\nkvnode start --name a --data data --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 1ms &\n```\n"
	runBlocks(t, setup+task{"guides/functions.md", "Call a function"}.text(t)+"```sh\n"+examples.String()+"```\n")
}
