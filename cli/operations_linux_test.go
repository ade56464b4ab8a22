package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// task is a section of the manual with commands for an operator.
type task struct{ page, heading string }

// text returns the section, up to the next heading of the same level.
func (k task) text(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("..", "docs", k.page))
	require.NoError(t, err)
	_, text, found := strings.Cut(string(page), "\n## "+k.heading+"\n")
	require.True(t, found, "%s has no section %q", k.page, k.heading)
	text, _, _ = strings.Cut(text, "\n## ")
	require.Contains(t, text, "\n```", "%q has no commands", k.heading)
	return text + "\n"
}

// TestOperationsTasksWorkAsTheManualDescribes runs each task's commands against real processes,
// starting from the manual's practice cluster. It does not fill a disk or change the binary:
// internal/dev/scripts/space.sh and internal/dev/scripts/upgrade.sh do that.
func TestOperationsTasksWorkAsTheManualDescribes(t *testing.T) {
	t.Parallel()
	var (
		setup   = task{"operations/maintenance.md", "A cluster to practise on"}
		restart = task{"operations/maintenance.md", "Restart a node"}
		add     = task{"operations/maintenance.md", "Add a node"}
		remove  = task{"operations/maintenance.md", "Remove a node"}
		replace = task{"operations/maintenance.md", "Replace a node"}
		shrink  = task{"operations/maintenance.md", "Shrink from three nodes to one"}
		grow    = task{"operations/maintenance.md", "Grow from one node to three"}
		free    = task{"operations/maintenance.md", "Free a full disk"}
		quorum  = task{"operations/recovery.md", "Recover from a lost majority"}
		restore = task{"operations/recovery.md", "Restore onto new machines"}
		upgrade = task{"operations/upgrading.md", "Upgrade a cluster"}
		shards  = []task{{"guides/strong-tables.md", "Shards"}, remove}
	)
	// Starting a cluster takes most of the time, so the short run chains several tasks on one.
	short := [][]task{{restart, upgrade, shrink, grow, free}}
	full := [][]task{{restart}, {add}, {remove}, {replace}, {shrink, grow}, {free}, {quorum}, {restore}, {upgrade}, shards}
	for _, tasks := range testsize.Pick(short, full) {
		t.Run(tasks[0].heading, func(t *testing.T) {
			t.Parallel()
			var text strings.Builder
			for _, k := range append([]task{setup}, tasks...) {
				text.WriteString(k.text(t))
			}
			runBlocks(t, text.String())
		})
	}
}

func TestTheRedisPageWorksWithRedisCLI(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	runPage(t, "guides/redis.md")
}

func TestTheDetailsOfRedisTablesWork(t *testing.T) {
	t.Parallel()
	testsize.SkipUnlessFull(t)
	runPage(t, "../internal/features/redis/README.md")
}
