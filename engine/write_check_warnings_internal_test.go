package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/model/writecheck"
)

func TestANodeThatHearsOfACheckLateWarnsOfItsWrites(t *testing.T) {
	for pause, isMissed := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		s, job := inFlight(t, "old")
		sh := s.core().shared
		checking := catalogue.Plugin{Name: "shop", SHA256: "ab"}.WithCheck().Handler(job.t.epoch, sh.unixMilli())
		s.run(pause)
		s.fork("other")
		_, events, err := sh.putCatalogue(catalogue.KeyHandler+"carts", sh.codec.Encode(catalogue.Handlers{Active: checking}), sh.stamp())
		require.NoError(t, err)
		isWarning := func(e Event) bool { return e.Kind == writecheck.MissedEvent }
		require.Equal(t, isMissed, slices.ContainsFunc(events, isWarning), pause)
		require.Equal(t, isMissed, len(job.t.checks.warnings.describe("carts", s.now)) == 1, pause)
	}
}
