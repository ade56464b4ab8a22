package editcheck

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestOnlyEditsThatHadLeftADestroyedSiteMustSurviveIt(t *testing.T) {
	t.Parallel()
	for _, is := range []struct {
		level       kv.AckLevel
		node        string
		mustSurvive bool
	}{{kv.AckAll, "a", false}, {kv.AckRemote, "a", true}, {kv.AckLocal, "c", true}} {
		for _, onDisk := range []bool{false, true} {
			f := newFixture(t, onDisk)
			f.UseRemoteLevel()
			f.edit(sumAt(is.level), 0, Answer{Outcome: Acknowledged, Node: is.node, Acked: 2})
			f.BeginDestruction([]string{"a", "b"})()
			require.Equal(t, is.mustSurvive, f.check() != "", "%+v", is)
		}
	}
}
