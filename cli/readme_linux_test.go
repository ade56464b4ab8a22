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

// TestTheCommandsOfTheReadmeWorkInOneSequence follows the README from its single node to its cluster. It causes a conflict
// for the installed handler. It kills all nodes, starts them again with the same commands, and reads both kinds of table.
func TestTheCommandsOfTheReadmeWorkInOneSequence(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	readme, err := os.ReadFile(filepath.Join("..", "README.md"))
	require.NoError(t, err)
	text := regexp.MustCompile(`(?s)## Run a node.*## Work offline`).FindString(string(readme))
	for _, change := range [][2]string{
		{`(?m)^kvnode start( --name a .*)?$`, "$0 --http 127.0.0.1:7070 --route 127.0.0.1:6222"},
		{`(?m)^kvnode start .*`, "$0 &"},
		{`(?m)^kvnode plugin check`, "$0 --runs 1"}, // the tests of package project do more
	} {
		pattern := regexp.MustCompile(change[0])
		require.Regexp(t, pattern, text)
		text = pattern.ReplaceAllString(text, change[1])
	}
	starts := regexp.MustCompile(`(?m)^kvnode start .*\n`).FindAllString(text, -1)
	require.Len(t, starts, 4)
	// A reader takes longer to type the next command than the nodes take to find each other.
	const (
		awaitNode    = "kvnode cluster health --wait 1m || exit\n"
		awaitCluster = "for addr in 127.0.0.1:7071 127.0.0.1:7072 127.0.0.1:7070; do kvnode cluster health --addr $addr --wait 1m || exit; done\n"
		killAll      = "kill -KILL $(jobs -p); wait\n"
	)
	text = strings.NewReplacer(starts[0], starts[0]+awaitNode, starts[3], starts[3]+awaitCluster).Replace(text)
	single, cluster, _ := strings.Cut(text, "## Start a cluster")

	runBlocks(t, goEnvironment(t)+withoutJQ(single+"```sh"+`
cd "$HOME"
kvnode put tasks t '{"status":"open"}'
seen=$(kvnode get tasks t --output json | jq -r .context)
kvnode put tasks t '{"status":"done"}' --context "$seen"
kvnode put tasks t '{"status":"started","n":1}' --context "$seen"
`)+killAll+starts[0]+awaitNode+"```\n```console"+`
$ kvnode get tasks t
{"status":"done","n":1}
`+"```\n```sh\n"+killAll+"```\n"+cluster+"\n```sh\n"+killAll+strings.Join(starts[1:], "")+awaitCluster+"```\n```console"+`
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
