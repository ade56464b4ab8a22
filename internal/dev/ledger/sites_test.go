package ledger_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/ledger"
)

func TestOnlyWritesThatHadLeftADestroyedSiteMustSurviveIt(t *testing.T) {
	t.Parallel()
	for name, is := range map[string]struct {
		write       ledger.Write
		acked       int
		mustSurvive bool
	}{
		"within the site":           {ledger.Write{Receiver: "n0"}, 2, false},
		"at an unknown home node":   {ledger.Write{}, 1, false},
		"at the level remote":       {ledger.Write{Receiver: "n0", IsRemote: true}, 2, true},
		"at a surviving node":       {ledger.Write{Receiver: "n2"}, 1, true},
		"at more nodes than it has": {ledger.Write{Receiver: "n0"}, 3, true},
	} {
		for _, s := range []scenario{newScenario(t), newScenarioOnDisk(t)} {
			w := is.write
			w.ID = "a"
			s.writes(&w, is.acked)
			s.EndLoss(s.BeginDestruction("n0", "n1"))
			s.Checkpoint(nil)
			require.Equal(t, is.mustSurvive, len(s.Violations()) > 0, name)
		}
	}
}

func TestWriteOnDiskAfterADestructionIsDurable(t *testing.T) {
	t.Parallel()
	s := newScenarioOnDisk(t)
	s.EndLoss(s.BeginDestruction("n0", "n1"))
	s.wrote("a", 1, nil)
	s.loses()
	s.Checkpoint(nil)
	require.Len(t, s.Violations(), 1)
}
