package cli_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// onOneNode is a block that starts the node which the guides on merging assume.
const onOneNode = "```sh\nkvnode start --name a --data data --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 1ms &\n```\n"

func TestMergingWorksAsTheManualDescribes(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	for _, name := range []string{"guides/conflicts.md", "guides/three-way.md", "guides/documents.md", "guides/schemas.md", "start/choosing-a-table.md"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(filepath.Join("..", "docs", name))
			require.NoError(t, err)
			runBlocks(t, onOneNode+withoutJQ(string(text)))
		})
	}
}

// TestAHandlerCanBeWrittenAsTheManualDescribes follows the guide, saving its source and fixtures where
// it says, and then has the installed handler merge two votes.
func TestAHandlerCanBeWrittenAsTheManualDescribes(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	guide, err := os.ReadFile(filepath.Join("..", "docs", "guides", "handlers.md"))
	require.NoError(t, err)
	text := string(guide)
	for _, change := range [][2]string{
		{"(?s)```go\n(.*?)```", "```yaml\n# main.go\n$1```\n```sh\nsed -i 1d main.go && rm main_test.go\n```"},
		{"(?s)```json\n(.*?)```", "```yaml\n# fixtures.json\n$1```\n```sh\nsed -i 1d fixtures.json\n```"},
		{`(?m)^kvnode plugin check$`, "$0 --runs 20 >report && ! grep -A 3 BROKEN report"},
	} {
		pattern := regexp.MustCompile(change[0])
		require.Regexp(t, pattern, text)
		text = pattern.ReplaceAllString(text, change[1])
	}
	runBlocks(t, goEnvironment(t)+onOneNode+withoutJQ(text+"```console"+`
$ kvnode put votes k 10
$ seen=$(kvnode get votes k --output json | jq -r .context)
$ kvnode put votes k 11 --context "$seen"
$ kvnode put votes k 11 --context "$seen"
$ kvnode get votes k
12
`+"```"))
}
