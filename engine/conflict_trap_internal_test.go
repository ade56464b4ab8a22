package engine

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

func TestAHandlerThatItsTrapsHaveDisabledMergesAgain(t *testing.T) {
	s, job := inFlight(t, "old")
	sh := s.core().shared
	stored := catalogue.Handlers{Active: job.handler.Disable(job.handler.Time + 1)}
	_, _, err := sh.putCatalogue(catalogue.KeyHandler+"carts", sh.codec.Encode(stored), sh.stamp())
	require.NoError(t, err)
	s.step()
	require.Equal(t, stored.Active.Epoch, s.active().Epoch)
	require.False(t, s.active().Disabled)
}

func TestLateTrapOfAnOldRecordDoesNotRestart(t *testing.T) {
	for _, late := range []bool{false, true} {
		t.Run("late "+strconv.FormatBool(late), func(t *testing.T) {
			s, job := inFlight(t, "old")
			if late {
				s.install("good", "good")
				s.activate("carts", "good")
			}
			effects := s.step(handlerFinished{job: job, err: &Trap{Reason: "unreachable"}})
			effects = append(effects, s.run(3*time.Second)...)
			require.Equal(t, !late, slices.ContainsFunc(effects, func(e Effect) bool {
				_, restarts := e.(Restart)
				return restarts
			}))
		})
	}
}

// A node that starts may read of a restart before it hears from the member that restarted, whose
// clock is hours off.
func TestRestartIsDatedByTheClockOfTheMemberThatRestarted(t *testing.T) {
	s, job := inFlight(t, "old")
	c, theirs := s.core(), s.now.Add(-7*time.Hour)
	spent := job
	spent.key = "spent"
	rec := c.conflicts.quarantineOf(spent, "unreachable", true)
	rec.Who, rec.Actor, rec.Time = "b", peerActor(3), uint64(theirs.UnixMilli())
	c.boot.ready = false
	_, _, err := c.shared.putCatalogue(quarantineKey(spent), c.shared.codec.Encode(rec), c.shared.stamp())
	require.NoError(t, err)
	c.applyCatalogueChanges()
	c.boot.ready = true
	require.Empty(t, c.conflicts.restartsOf(job.handler, "carts"))
	s.step(s.hello("b", peerActor(2), func(h *hello) { h.Began = theirs.UnixMilli() }))
	require.Len(t, c.conflicts.restartsOf(job.handler, "carts"), 1)
}
