package cli_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// TestTheGuidesWorkAtOneNode runs the guides that expect a running node, each at a new one. They need curl and jq.
func TestTheGuidesWorkAtOneNode(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	root, err := filepath.Abs("..")
	require.NoError(t, err)
	setup := "```sh\nln -s '" + root + "/plugins'\nkvnode start --name a --data data --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 100ms &\n```\n"
	for _, name := range []string{"keys", "strong-tables"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			page, err := os.ReadFile(filepath.Join("..", "docs", "guides", name+".md"))
			require.NoError(t, err)
			runBlocks(t, setup+string(page))
		})
	}
}

func TestRegionsWorkAsTheGuideDescribes(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	runPage(t, "guides/regions.md")
}

func TestDevicesWorkAsTheGuideDescribes(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	runPage(t, "guides/devices.md")
}

// The demo starts the running program again, so it cannot be tested in its own package.
func TestOfflineDemoEndsWithTheExactStock(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	runBlocks(t, "```console\n$ kvnode demo --offline\n… the hub shows 110 packets\n```\n")
}
