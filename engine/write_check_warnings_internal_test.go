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

func TestALaterActivationDoesNotHideUncheckedWrites(t *testing.T) {
	for _, hearsOfFirst := range []bool{false, true} {
		s, job := inFlight(t, "old")
		sh := s.core().shared
		checking := func(sha string) catalogue.Handler {
			return catalogue.Plugin{Name: "shop", SHA256: sha}.WithCheck().Handler(job.t.epoch, sh.unixMilli())
		}
		hear := func(h catalogue.Handlers) {
			_, _, err := sh.putCatalogue(catalogue.KeyHandler+"carts", sh.codec.Encode(h), sh.stamp())
			require.NoError(t, err)
		}
		first := catalogue.Handlers{Active: job.handler}.Then(checking("ab"))
		s.run(time.Minute)
		s.fork("other")
		if hearsOfFirst {
			hear(first)
		}
		s.run(time.Minute)
		hear(first.Then(checking("cd")))
		warnings := job.t.checks.warnings.describe("carts", s.now)
		require.Len(t, warnings, 1, hearsOfFirst)
		require.Contains(t, warnings[0], "between "+time.UnixMilli(int64(first.Active.Time)).UTC().Format(time.RFC3339))
	}
}
