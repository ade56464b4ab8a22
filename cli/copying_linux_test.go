package cli_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Ctrl-C reaches the whole pipeline, so the reader of the command's messages is the first to exit.
func TestCopyCatchesUpAfterTheReaderOfItsOutputHasExited(t *testing.T) {
	t.Parallel()
	runBlocks(t, "```sh\n"+
		"kvnode start --name a --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 1ms &\n"+
		"kvnode table create old\nkvnode table create new\nmkfifo messages\n"+
		"kvnode table copy old new --follow 2>messages & grep -q following messages; kvnode put old last write; kill $!; wait $!\n"+
		"kvnode get new last\n"+
		"```\n")
}

// TestCopyingWorksAsTheManualDescribes runs docs/guides/import.md with two clusters, and then the
// examples in the help. A command with --follow gets a signal as soon as it is following.
func TestCopyingWorksAsTheManualDescribes(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join("..", "docs", "guides/import.md"))
	require.NoError(t, err)
	const setup = "```sh\n" +
		"kvnode start --name a --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 1ms &\n" +
		"kvnode start --name b --data b --http 127.0.0.1:7071 --route 127.0.0.1:6223 --ready-wait 1ms &\n" +
		"```\n"
	help, _, _ := run(t, strings.Fields("table copy --help"))
	_, examples, found := strings.Cut(unwrapped(help), "EXAMPLES:\n")
	require.True(t, found, help)
	text := string(page) + "```sh\nkvnode table create carts\nkvnode table create carts2\n" +
		"kvnode table create carts --addr 127.0.0.1:7071\n" + examples + "```\n"
	const interrupted = `: >said; $0 >said 2>&1 & until grep -q following said; do kill -0 $$! || break; sleep 0.05; done; kill $$!; wait $$! && cat said`
	runBlocks(t, setup+regexp.MustCompile(`(?m)kvnode table copy .* --follow$`).ReplaceAllString(text, interrupted))
}
