package backup

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/sync/continuous"
)

func TestTheHintForALostListOfTablesDependsOnWhatNeedsIt(t *testing.T) {
	t.Parallel()
	ofState := fmt.Errorf("%w: %w", continuous.ErrLostPositions, &continuous.FileError{File: "data/000000009-x-positions-1"})
	ofMembers := fmt.Errorf("%w: %w", continuous.ErrLatestMembers, ofState)
	for flag, err := range map[string]error{"--at": ofState, "--old-members": ofMembers} {
		var explained *shell.KeyError
		require.ErrorAs(t, explainReading(err), &explained)
		require.Contains(t, explained.Hint, flag)
	}
}
