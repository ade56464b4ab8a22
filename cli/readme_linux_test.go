package cli_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// TestTheCommandsOfTheReadmeWorkInOneSequence follows the README from its cluster to its transactions.
// It causes a conflict for the installed handler, kills all nodes, starts them again with the same
// commands, and reads both kinds of table.
func TestTheCommandsOfTheReadmeWorkInOneSequence(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	readme, err := os.ReadFile(filepath.Join("..", "README.md"))
	require.NoError(t, err)
	_, text, found := strings.Cut(string(readme), "## Start a cluster")
	require.True(t, found)
	for _, change := range [][2]string{
		{`(?m)^kvnode start --name a .*`, "$0 --http 127.0.0.1:7070 --route 127.0.0.1:6222"},
		{`(?m)^kvnode start .*`, "$0 &"},
		{`(?m)^kvnode plugin check`, "$0 --runs 1"}, // the tests of package project do more
	} {
		pattern := regexp.MustCompile(change[0])
		require.Regexp(t, pattern, text)
		text = pattern.ReplaceAllString(text, change[1])
	}
	starts := regexp.MustCompile(`(?m)^kvnode start .*\n`).FindAllString(text, -1)
	require.Len(t, starts, 3)
	// A reader takes longer to type the next command than the nodes take to find each other.
	const awaitCluster = "for addr in 127.0.0.1:7071 127.0.0.1:7072 127.0.0.1:7070; do kvnode cluster health --addr $addr --wait 1m || exit; done\n"
	text = strings.Replace(text, starts[2], starts[2]+awaitCluster, 1)

	runBlocks(t, goEnvironment(t)+withoutJQ(text+"```sh"+`
cd "$HOME"
kvnode put tasks t '{"status":"open"}'
seen=$(kvnode get tasks t --output json | jq -r .context)
kvnode put tasks t '{"status":"done"}' --context "$seen"
kvnode put tasks t '{"status":"started","n":1}' --context "$seen" --addr 127.0.0.1:7071
kill -KILL $(jobs -p); wait
`)+strings.Join(starts, "")+awaitCluster+"```\n```console"+`
$ kvnode get tasks t
{"status":"done","n":1}
$ kvnode get bank bob
30
`+"```")
}

// goEnvironment returns a block that lets a page, which has its own HOME, use this machine's build cache.
func goEnvironment(t *testing.T) string {
	t.Helper()
	cache, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE").Output()
	require.NoError(t, err)
	return fmt.Sprintf("```sh\nexport GOCACHE='%s'\n```\n", strings.TrimSpace(string(cache)))
}

// withoutJQ replaces jq by sed where a page extracts a string from JSON, so that the tests need only Go.
func withoutJQ(text string) string {
	return regexp.MustCompile(`jq -r \.(\w+)`).ReplaceAllString(text, `sed -n 's/^  "$1": *"\([^"]*\)".*/\1/p'`)
}
