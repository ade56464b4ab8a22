package manual_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheFirstPagesAskForTheGoVersionOfTheModule(t *testing.T) {
	t.Parallel()
	needed := captures(`(?m)^go (\d+\.\d+(?:\.[1-9]\d*)?)`, read(t, "go.mod")) // 1.26.0 is written as 1.26
	require.Len(t, needed, 1)
	for _, page := range []string{"README.md", "docs/start/installing.md", "docs/start/tutorial.md"} {
		require.Equal(t, needed, captures(`\bGo\s+(\d+(?:\.\d+)+)`, read(t, page)), page)
	}
}
