package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestContentTablesWorkAsTheManualDescribes(t *testing.T) {
	t.Parallel()
	runPage(t, "guides/content-tables.md")
}

func TestThePlainAPIWorksAsItsPageDescribes(t *testing.T) {
	t.Parallel()
	require.Contains(t, runPage(t, "../internal/features/content/README.md"), "node a-0-255 of cluster")
}
